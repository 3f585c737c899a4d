import jakarta.jms.*;
import java.net.URI;
import java.util.Arrays;
import java.util.List;
import org.apache.activemq.ActiveMQConnection;

/** Cases for ActiveMQ's client alone, and together with Qpid JMS. The arguments are both URLs, and the case's name. */
public class MixedClients extends Case {
    static String amqpUrl;

    public static void main(String[] args) {
        url = URI.create(args[0]);
        amqpUrl = args[1];
        user = password = "guest";
        try (MixedClients cases = new MixedClients()) {
            cases.open(args[2]);
            MixedClients.class.getMethod(args[2]).invoke(cases);
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    Session qpid() throws Exception {
        Class<?> type = Class.forName("org.apache.qpid.jms.JmsConnectionFactory");
        Connection opened = ((ConnectionFactory) type.getConstructor(String.class).newInstance(amqpUrl)).createConnection(user, password);
        resources.push(opened::close);
        opened.start();
        return session(opened);
    }

    static List<Object> headers(Message it) throws JMSException {
        return Arrays.asList(it.getJMSMessageID(), it.getJMSCorrelationID(), it.getJMSType(), it.getJMSTimestamp(), it.getJMSExpiration(),
            it.getJMSPriority(), it.getJMSDeliveryMode(), it.getStringProperty("JMSXGroupID"), it.getIntProperty("JMSXGroupSeq"));
    }

    static String named(Destination to) throws JMSException {
        return to instanceof Topic ? "topic " + ((Topic) to).getTopicName() : "queue " + ((Queue) to).getQueueName();
    }

    void request(Session requester, Session responder, Destination replyTo) throws JMSException {
        MessageConsumer replies = requester.createConsumer(replyTo), requests = responder.createConsumer(responder.createQueue(name));
        Message sent = requester.createTextMessage("request");
        sent.setJMSReplyTo(replyTo);
        sent.setJMSCorrelationID("correlated");
        sent.setJMSType("order");
        sent.setStringProperty("JMSXGroupID", "group");
        sent.setIntProperty("JMSXGroupSeq", 3);
        requester.createProducer(requester.createQueue(name)).send(sent, DeliveryMode.PERSISTENT, 7, 600_000);
        Message got = expect(requests, "request");
        equal(headers(sent), headers(got));
        boolean isTemporary = replyTo instanceof TemporaryQueue || replyTo instanceof TemporaryTopic;
        if (!isTemporary) equal(named(replyTo), named(got.getJMSReplyTo()));
        send(responder, got.getJMSReplyTo(), "reply");
        expect(replies, "reply");
        requests.close();
        replies.close();
    }

    public void headersAndRepliesCrossBothWays() throws Exception {
        Session qpid = qpid();
        for (Session requester : List.of(session, qpid)) {
            Session responder = requester == qpid ? session : qpid;
            request(requester, responder, requester.createTopic(name + ".replies"));
            request(requester, responder, requester.createQueue(name + ".replies"));
            request(requester, responder, requester.createTemporaryTopic());
            request(requester, responder, requester.createTemporaryQueue());
        }
    }

    /** As the resource adapter does when a connection returns to its pool. */
    public void removedConnectionLogsInAgain() throws Exception {
        ActiveMQConnection pooled = (ActiveMQConnection) connectAs(name);
        for (String body : List.of("1", "2")) {
            Session own = session(pooled);
            send(own, queue, body);
            expect(own.createConsumer(queue), body);
            pooled.doCleanup(true);
            pooled.setClientID(name);
            pooled.start();
        }
    }

    public void pullOutlastsHiddenDuplicate() throws Exception {
        FaultyRelay relay = new FaultyRelay(url);
        resources.push(relay);
        Connection failing = connect("failover:(" + relay.url + ")?jms.prefetchPolicy.all=0", null);
        // The open transaction has the first message, so the client hides its redelivery.
        MessageConsumer consumer = session(failing, Session.SESSION_TRANSACTED).createConsumer(queue);
        send(queue, "1", "2");
        expect(consumer, "1");
        relay.cutBoth();
        Message next = null;
        while (next == null) next = consumer.receive(3000);
        equal("2", body(next));
    }
}
