import jakarta.jms.*;
import java.util.concurrent.FutureTask;

/** What the clients do after timeouts and lost connections. */
public class FailoverCases extends Case {
    FaultyRelay relay;

    Connection throughRelay(String clientId, String options) throws Exception {
        resources.push(relay = new FaultyRelay(url));
        return connect("failover:(" + relay.url + ")" + options, clientId);
    }

    public void consumerResumesAfterFailover() throws Exception {
        MessageConsumer consumer = session(throughRelay(null, "")).createConsumer(queue);
        relay.cutBoth();
        send(queue, "1");
        expect(consumer, "1");
    }

    public void staleConnectionDoesNotBlockFailover() throws Exception {
        MessageConsumer consumer = session(throughRelay(name, "")).createDurableSubscriber(topic, "s");
        relay.cutClients();
        send(topic, "1", "2");
        expect(consumer, "1", "2");
    }

    public void sendThatTimedOutIsStored() throws Exception {
        MessageProducer producer = session(throughRelay(null, "?jms.sendTimeout=5000")).createProducer(queue);
        producer.send(text("1"));
        relay.responses.acquire();
        try {
            fails(JMSException.class, () -> producer.send(text("2")));
        } finally {
            relay.responses.release();
        }
        producer.send(text("3"));
        expectOnly(queue, "1", "2", "3");
    }

    public void replayedSendIsStoredOnce() throws Exception {
        MessageProducer producer = session(throughRelay(null, "")).createProducer(queue);
        MessageConsumer consumer = session.createConsumer(queue);
        producer.send(text("1"));
        Message second = text("2");
        relay.responses.acquire();
        FutureTask<Void> sending = new FutureTask<>(() -> {
            producer.send(second);
            return null;
        });
        new Thread(sending).start();
        expect(consumer, "1", "2");
        consumer.close();
        relay.cutBoth();
        relay.responses.release();
        sending.get();
        expectOnly(queue);
    }

    public void transactionIsWholeAfterFailover() throws Exception {
        Session transacted = session(throughRelay(null, ""), Session.SESSION_TRANSACTED);
        send(transacted, queue, "1", "2");
        relay.cutBoth();
        try {
            transacted.commit();
        } catch (JMSException rolledBack) {
            send(transacted, queue, "1", "2");
            transacted.commit();
        }
        expectOnly(queue, "1", "2");
    }
}
