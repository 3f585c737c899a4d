import jakarta.jms.*;
import java.util.Map;
import java.util.Random;

/** Bodies, headers and properties. */
public class MessageCases extends Case {
    Message echo(Message message) throws JMSException {
        send(queue, message);
        return next(session.createConsumer(queue));
    }

    public void textBody() throws Exception {
        String[] bodies = {"plain", "", null, "\u00e4\u20ac\ud83d\ude00\0"};
        send(queue, bodies);
        expect(session.createConsumer(queue), bodies);
    }

    public void largeBytesBody() throws Exception {
        byte[] sent = new byte[1 << 20], got = new byte[sent.length];
        new Random(1).nextBytes(sent);
        BytesMessage message = session.createBytesMessage();
        message.writeBytes(sent);
        message = (BytesMessage) echo(message);
        equal((long) sent.length, message.getBodyLength());
        message.readBytes(got);
        equal(sent, got);
    }

    public void mapBody() throws Exception {
        Map<String, Object> entries = Map.of("text", "a", "long", 1L << 40, "bytes", new byte[] {1, 2}, "flag", true);
        MapMessage message = session.createMapMessage();
        for (String key : entries.keySet()) message.setObject(key, entries.get(key));
        message = (MapMessage) echo(message);
        for (String key : entries.keySet()) equal(entries.get(key), message.getObject(key));
    }

    public void streamBody() throws Exception {
        Object[] values = {7, "seven", 7.5};
        StreamMessage message = session.createStreamMessage();
        for (Object value : values) message.writeObject(value);
        message = (StreamMessage) echo(message);
        for (Object value : values) equal(value, message.readObject());
    }

    public void objectBody() throws Exception {
        equal("serialised", ((ObjectMessage) echo(session.createObjectMessage("serialised"))).getObject());
    }

    public void noBody() throws Exception {
        Message message = session.createMessage();
        message.setIntProperty("n", 1);
        equal(1, echo(message).getIntProperty("n"));
    }

    public void compressedBody() throws Exception {
        send(session(connectWith("jms.forceSyncSend=true", "jms.useCompression=true")), queue, "ab".repeat(5000));
        expect(session.createConsumer(queue), "ab".repeat(5000));
    }

    public void propertyTypes() throws Exception {
        Object[] pairs = {"a", true, "b", (byte) -1, "c", (short) 2, "d", 3, "e", 4L, "f", 5f, "g", 6d, "h", "\u00e4".repeat(300)};
        Message got = echo(text("x", pairs));
        for (int at = 0; at < pairs.length; at += 2) equal(pairs[at + 1], got.getObjectProperty((String) pairs[at]));
    }

    public void headers() throws Exception {
        Message sent = text("x");
        sent.setJMSCorrelationID("order-7");
        sent.setJMSType("order");
        sent.setJMSReplyTo(topic);
        session.createProducer(queue).send(sent, DeliveryMode.PERSISTENT, 7, 3_600_000);
        Message got = next(session.createConsumer(queue));
        equal(sent.getJMSMessageID(), got.getJMSMessageID());
        equal(sent.getJMSTimestamp(), got.getJMSTimestamp());
        equal(sent.getJMSExpiration(), got.getJMSExpiration());
        equal("order-7", got.getJMSCorrelationID());
        equal("order", got.getJMSType());
        equal(7, got.getJMSPriority());
        equal(DeliveryMode.PERSISTENT, got.getJMSDeliveryMode());
        equal(false, got.getJMSRedelivered());
        check(((Topic) got.getJMSReplyTo()).getTopicName().endsWith(name), "another JMSReplyTo");
        check(((Queue) got.getJMSDestination()).getQueueName().endsWith(name), "another JMSDestination");
    }

    public void nonPersistentMessagesKeepTheirOrder() throws Exception {
        MessageProducer producer = session.createProducer(null);
        producer.setDeliveryMode(DeliveryMode.NON_PERSISTENT);
        for (int n = 0; n < 100; n++) producer.send(queue, text("" + n));
        MessageConsumer consumer = session.createConsumer(queue);
        for (int n = 0; n < 100; n++) equal(DeliveryMode.NON_PERSISTENT, expect(consumer, "" + n).getJMSDeliveryMode());
    }

    public void forwardedMessage() throws Exception {
        Queue other = session.createQueue(name + ".other");
        send(other, echo(text("x", "n", 1)));
        equal(1, expect(session.createConsumer(other), "x").getIntProperty("n"));
    }

    public void hugeProperty() throws Exception {
        equal(100_000, echo(text("x", "trace", "t".repeat(100_000))).getStringProperty("trace").length());
    }
}
