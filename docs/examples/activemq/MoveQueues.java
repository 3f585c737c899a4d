import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQSession;
import org.apache.activemq.advisory.AdvisorySupport;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.DestinationInfo;
import org.apache.activemq.command.MessageId;
import org.apache.activemq.command.ProducerId;
import org.apache.activemq.command.ProducerInfo;
import org.apache.activemq.command.SessionId;

/**
 * Moves the named queues, or all, from the broker OLD_URL to the broker NEW_URL: see docs/from-activemq.md.
 * It names no JMS type, so it runs with the libraries of ActiveMQ 5 and 6. It never reads a message's body.
 */
public class MoveQueues {
    static final int BATCH_MESSAGES = 200, BATCH_BYTES = 8 << 20, IDLE_MS = 2000, TIMEOUT_MS = 30_000;
    static long producers;

    public static void main(String[] names) {
        try {
            ActiveMQConnection from = connect("OLD", BATCH_MESSAGES), to = connect("NEW", 0);
            if (System.getenv("OLD_URL").equals(System.getenv("NEW_URL"))) throw new IllegalArgumentException("both URLs are the same");
            boolean isComplete = true;
            for (String name : names.length > 0 ? List.of(names) : queuesOf(from)) {
                // Holdfast reserves these names, so such a queue needs another one.
                String[] oldAndNew = name.startsWith("amq.") ? name.split("=", 2) : new String[] {name};
                var target = new ActiveMQQueue(oldAndNew[oldAndNew.length - 1]);
                if (create(target, to)) {
                    System.out.println(name + ": " + move(new ActiveMQQueue(oldAndNew[0]), target, from, to) + " moved");
                } else {
                    isComplete = false;
                }
            }
            from.close();
            to.close();
            if (!isComplete) System.exit(1);
        } catch (Exception error) {
            System.err.println("The move has stopped, and the remaining messages are still in the old broker: " + error);
            System.exit(1);
        }
    }

    static ActiveMQConnection connect(String side, int prefetch) throws Exception {
        String url = System.getenv(side + "_URL");
        if (url == null) throw new IllegalArgumentException("set " + side + "_URL, as in tcp://HOST:61616");
        var factory = new ActiveMQConnectionFactory(System.getenv(side + "_USER"), System.getenv(side + "_PASSWORD"), url);
        factory.getPrefetchPolicy().setQueuePrefetch(prefetch);
        // Otherwise the client would treat often redelivered messages, and copies in the DLQ, as poison.
        factory.getRedeliveryPolicy().setMaximumRedeliveries(-1);
        factory.setCheckForDuplicates(false);
        var connection = (ActiveMQConnection) factory.createConnection();
        connection.start();
        return connection;
    }

    static Set<String> queuesOf(ActiveMQConnection broker) throws Exception {
        var advisories = broker.createSession(false, ActiveMQSession.AUTO_ACKNOWLEDGE).createConsumer(AdvisorySupport.QUEUE_ADVISORY_TOPIC);
        Set<String> names = new TreeSet<>();
        for (ActiveMQMessage advisory; (advisory = (ActiveMQMessage) advisories.receive(names.isEmpty() ? TIMEOUT_MS : IDLE_MS)) != null; ) {
            var queue = ((DestinationInfo) advisory.getDataStructure()).getDestination();
            if (!queue.isPattern()) names.add(queue.getPhysicalName());
        }
        advisories.close();
        if (names.isEmpty()) throw new IllegalStateException("the old broker lists no queues: name them as arguments");
        return names;
    }

    /** Creates even an empty queue, which may have to collect a virtual topic's messages. False if the broker rejects it. */
    static boolean create(ActiveMQQueue queue, ActiveMQConnection to) throws Exception {
        requireSingle(queue);
        var session = to.createSession(true, ActiveMQSession.SESSION_TRANSACTED);
        try {
            session.createConsumer(queue).close();
            return true;
        } catch (Exception error) {
            if (to.isTransportFailed()) throw error;
            String name = queue.getPhysicalName();
            String advice = name.startsWith("amq.") ? "; give it another name with the argument " + name + "=NEW_NAME" : "";
            System.err.println(name + ": not moved, since the new broker rejects it: " + error.getMessage() + advice);
            return false;
        } finally {
            session.close();
        }
    }

    static void requireSingle(ActiveMQQueue queue) {
        if (queue.isPattern() || queue.isComposite()) throw new IllegalArgumentException("name each queue of " + queue + " by itself");
    }

    static long move(ActiveMQQueue queue, ActiveMQQueue newQueue, ActiveMQConnection from, ActiveMQConnection to) throws Exception {
        requireSingle(queue);
        var source = from.createSession(true, ActiveMQSession.SESSION_TRANSACTED);
        var target = (ActiveMQSession) to.createSession(true, ActiveMQSession.SESSION_TRANSACTED);
        var producer = new ProducerId(new SessionId(to.getConnectionInfo().getConnectionId(), -1), ++producers);
        to.syncSendPacket(new ProducerInfo(producer));
        var consumer = source.createConsumer(queue);
        long moved = 0;
        while (true) {
            var received = (ActiveMQMessage) consumer.receive(IDLE_MS);
            if (received == null) {
                var browser = from.createSession(false, ActiveMQSession.AUTO_ACKNOWLEDGE);
                boolean isEmpty = !browser.createBrowser(queue).getEnumeration().hasMoreElements();
                browser.close();
                received = (ActiveMQMessage) consumer.receive(isEmpty ? 1 : TIMEOUT_MS);
                if (received == null && isEmpty) break;
                if (received == null) throw new IllegalStateException(queue + " still has messages: stop its clients, and run this again");
            }
            for (long count = 1, bytes = 0; received != null; count++) {
                send(received, new MessageId(producer, ++moved), newQueue, target);
                bytes += received.getSize();
                received = count < BATCH_MESSAGES && bytes < BATCH_BYTES ? (ActiveMQMessage) consumer.receiveNoWait() : null;
            }
            // In this order, a crash repeats a batch, and loses none.
            target.commit();
            source.commit();
        }
        source.close();
        target.close();
        return moved;
    }

    /** A producer's `send` would replace the message's id, timestamp and expiration. */
    static void send(ActiveMQMessage received, MessageId id, ActiveMQQueue queue, ActiveMQSession target) throws Exception {
        var message = received.copy();
        id.setTextView(received.getJMSMessageID());
        message.setMessageId(id);
        message.setProducerId(id.getProducerId());
        message.setDestination(queue);
        target.getTransactionContext().begin();
        message.setTransactionId(target.getTransactionContext().getTransactionId());
        target.getConnection().syncSendPacket(message);
    }
}
