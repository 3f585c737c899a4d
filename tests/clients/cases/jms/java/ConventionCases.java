import jakarta.jms.*;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/** What ActiveMQ adds to JMS. */
public class ConventionCases extends Case {
    static final long DELAY_MS = 1500;

    MessageConsumer deadLetters() throws JMSException {
        return session.createConsumer(session.createQueue("ActiveMQ.DLQ"), "owner = '" + name + "'");
    }

    public void poisonMessageGoesToDlq() throws Exception {
        send(queue, text("poison", "owner", name));
        Connection limited = connectWith("jms.redeliveryPolicy.maxRedeliveries=1", "jms.redeliveryPolicy.maximumRedeliveries=1");
        Session transacted = session(limited, Session.SESSION_TRANSACTED);
        MessageConsumer consumer = transacted.createConsumer(queue);
        for (int attempt = 0; attempt < 2; attempt++) {
            expect(consumer, "poison");
            transacted.rollback();
        }
        send(queue, "next");
        expect(consumer, "next");
        transacted.commit();
        expect(deadLetters(), "poison");
    }

    public void expiredPersistentMessageGoesToDlq() throws Exception {
        MessageProducer producer = session.createProducer(queue);
        producer.send(text("transient", "owner", name), DeliveryMode.NON_PERSISTENT, 4, 300);
        producer.send(text("persistent", "owner", name), DeliveryMode.PERSISTENT, 4, 300);
        equal(0L, expect(deadLetters(), "persistent").getJMSExpiration());
        expectOnly(queue);
    }

    public void virtualTopic() throws Exception {
        Topic virtual = session.createTopic("VirtualTopic." + name);
        Queue absent = session.createQueue("Consumer.A.VirtualTopic." + name);
        session.createConsumer(absent).close();
        MessageConsumer present = session.createConsumer(session.createQueue("Consumer.B.VirtualTopic." + name));
        MessageConsumer subscriber = session.createConsumer(virtual);
        send(virtual, "1", "2");
        expect(present, "1", "2");
        expect(subscriber, "1", "2");
        expectOnly(absent, "1", "2");
    }

    public void wildcardVirtualTopic() throws Exception {
        MessageConsumer consumer = session.createConsumer(session.createQueue("Consumer.A.VirtualTopic." + name + ".>"));
        send(session.createTopic("VirtualTopic." + name + ".eu"), "1");
        expect(consumer, "1");
    }

    public void compositeSend() throws Exception {
        MessageConsumer subscriber = session.createConsumer(topic);
        Queue composite = session.createQueue(name + "," + name + ".b,topic://" + name);
        send(composite, "1");
        Session transacted = session(connection, Session.SESSION_TRANSACTED);
        transacted.createProducer(null).send(composite, text("2"));
        transacted.commit();
        expectOnly(queue, "1", "2");
        expectOnly(session.createQueue(name + ".b"), "1", "2");
        expect(subscriber, "1", "2");
    }

    public void compositeQueueConsumer() throws Exception {
        for (int prefetch : new int[] {0, 1, 100}) {
            send(queue, "1", "2");
            send(session.createQueue(name + ".b"), "3", "4");
            Session own = withPrefetch(prefetch, Session.AUTO_ACKNOWLEDGE);
            MessageConsumer consumer = own.createConsumer(own.createQueue(name + "," + name + ".b"));
            expectInAnyOrder(consumer, "1", "2", "3", "4");
            equal(null, consumer.receive(50));
            resources.pop().close();
        }
    }

    public void compositeTopicConsumer() throws Exception {
        MessageConsumer consumer = session.createConsumer(session.createTopic(name + "," + name + ".b"));
        send(topic, "1");
        send(session.createTopic(name + ".b"), "2");
        expect(consumer, "1", "2");
    }

    public void wildcardQueue() throws Exception {
        send(session.createQueue(name + ".eu"), "1");
        expect(session.createConsumer(session.createQueue(name + ".>")), "1");
    }

    public void advisoryTopic() throws Exception {
        MessageConsumer advisories = session.createConsumer(session.createTopic("ActiveMQ.Advisory.Consumer.Queue." + name));
        session.createConsumer(queue);
        next(advisories);
    }

    public void exclusiveConsumer() throws Exception {
        Queue exclusive = session.createQueue(name + "?consumer.exclusive=true");
        MessageConsumer first = session.createConsumer(exclusive), second = session.createConsumer(exclusive);
        send(queue, "1", "2", "3");
        expect(first, "1", "2", "3");
        first.close();
        send(exclusive, "4");
        expect(second, "4");
    }

    public void consumerPriority() throws Exception {
        session.createConsumer(queue);
        MessageConsumer preferred = session.createConsumer(session.createQueue(name + "?consumer.priority=10"));
        send(queue, "1", "2", "3");
        expect(preferred, "1", "2", "3");
    }

    public void messageGroups() throws Exception {
        record Received(int consumer, Message message) {}
        BlockingQueue<Received> got = new LinkedBlockingQueue<>();
        for (int consumer : List.of(0, 1)) {
            session(connectAs(null)).createConsumer(queue).setMessageListener(message -> got.add(new Received(consumer, message)));
        }
        for (int n = 0; n < 15; n++) send(queue, text("" + (n / 3 + 1), "JMSXGroupID", "g" + n % 3));
        Map<String, Integer> owners = new HashMap<>(), counts = new HashMap<>();
        for (int n = 0; n < 15; n++) {
            Received next = got.poll(TIMEOUT_MS, TimeUnit.MILLISECONDS);
            String group = next.message.getStringProperty("JMSXGroupID");
            equal(owners.computeIfAbsent(group, first -> next.consumer), next.consumer);
            equal("" + counts.merge(group, 1, Integer::sum), body(next.message));
        }
    }

    Message expectDelayed(Destination from, Action sending) throws Exception {
        MessageConsumer consumer = session.createConsumer(from);
        long start = System.currentTimeMillis();
        sending.run();
        Message got = expect(consumer, "later");
        // ActiveMQ rounds the start of a delay down to a half second.
        check(System.currentTimeMillis() - start >= DELAY_MS - 500, "it came early");
        return got;
    }

    public void scheduledDelay() throws Exception {
        Message got = expectDelayed(queue, () -> send(queue, text("later", "AMQ_SCHEDULED_DELAY", DELAY_MS, "n", 1)));
        equal(1, got.getObjectProperty("n"));
        equal(null, got.getObjectProperty("AMQ_SCHEDULED_DELAY"));
    }

    public void scheduledDelayOnTopicInTransaction() throws Exception {
        Session transacted = session(connection, Session.SESSION_TRANSACTED);
        expectDelayed(topic, () -> {
            transacted.createProducer(topic).send(text("later", "AMQ_SCHEDULED_DELAY", DELAY_MS));
            transacted.commit();
        });
    }

    public void scheduledRepeat() throws Exception {
        send(queue, text("again", "AMQ_SCHEDULED_PERIOD", 500L, "AMQ_SCHEDULED_REPEAT", 1));
        expect(session.createConsumer(queue), "again", "again");
    }

    public void deliveryDelay() throws Exception {
        MessageProducer producer = session.createProducer(queue);
        MessageProducer.class.getMethod("setDeliveryDelay", long.class).invoke(producer, DELAY_MS);
        expectDelayed(queue, () -> producer.send(text("later")));
    }
}
