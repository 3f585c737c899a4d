import jakarta.jms.*;
import java.util.List;

/** Message selectors. */
public class SelectorCases extends Case {
    void sendColours(Destination to) throws JMSException {
        send(to, text("1", "colour", "red", "n", 1), text("2", "colour", "blue", "n", 2.5), text("3"), text("4", "colour", "r_d", "n", 40L));
    }

    public void selectorOnQueue() throws Exception {
        sendColours(queue);
        MessageConsumer consumer = session.createConsumer(queue, "n > 2");
        expect(consumer, "2", "4");
        consumer.close();
        expectOnly(queue, "1", "3");
    }

    public void selectorOnTopic() throws Exception {
        MessageConsumer consumer = session.createConsumer(topic, "colour <> 'red'");
        sendColours(topic);
        expect(consumer, "2", "4");
    }

    public void selectorOnDurableSubscription() throws Exception {
        Session named = session(connectAs(name));
        named.createDurableSubscriber(topic, "s", "n > 2", false).close();
        sendColours(topic);
        expect(named.createDurableSubscriber(topic, "s", "n > 2", false), "2", "4");
    }

    public void selectorOnBrowser() throws Exception {
        sendColours(queue);
        equal(List.of("1", "4"), browse("colour LIKE 'r_d'"));
        equal(List.of("4"), browse("colour LIKE '%!_%' ESCAPE '!'"));
        equal(List.of("1", "2"), browse("colour IN ('red', 'blue')"));
        equal(List.of("2"), browse("n * 2 BETWEEN 3 AND 5"));
        equal(List.of("3", "4"), browse("colour IS NULL or n = 40"));
        equal(List.of("1"), browse("NOT (n > 2)"));
    }

    public void selectorOnHeaders() throws Exception {
        Message wanted = text("urgent");
        wanted.setJMSType("order");
        send(queue, "usual");
        session.createProducer(queue).send(wanted, DeliveryMode.PERSISTENT, 8, 0);
        expect(session.createConsumer(queue, "JMSPriority > 4 AND JMSType = 'order' AND JMSDeliveryMode = 'PERSISTENT'"), "urgent");
    }

    public void sharedReplyQueue() throws Exception {
        for (String id : List.of("a", "b", "c")) {
            Message reply = text(id);
            reply.setJMSCorrelationID(id);
            send(queue, reply);
        }
        for (String id : List.of("c", "a", "b")) {
            MessageConsumer consumer = session.createConsumer(queue, "JMSCorrelationID = '" + id + "'");
            expect(consumer, id);
            consumer.close();
        }
    }

    public void selectorAfterTimeout() throws Exception {
        send(queue, "other");
        MessageConsumer consumer = withPrefetch(0, Session.AUTO_ACKNOWLEDGE).createConsumer(queue, "n = 40");
        equal(null, consumer.receive(50));
        sendColours(queue);
        expect(consumer, "4");
    }

    public void selectorBehindBacklog() throws Exception {
        Session transacted = session(connection, Session.SESSION_TRANSACTED);
        send(transacted, queue, "x".repeat(600).split(""));
        transacted.commit();
        sendColours(queue);
        expect(session.createConsumer(queue, "n = 40"), "4");
    }

    public void invalidSelector() throws Exception {
        fails(InvalidSelectorException.class, () -> session.createConsumer(queue, "colour = = 1"));
    }
}
