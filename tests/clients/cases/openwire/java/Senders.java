import jakarta.jms.*;
import java.util.concurrent.atomic.LongAdder;

/**
 * Usage: Senders QUEUE SENDERS WARM_UP_SECONDS SECONDS. Each sender has a connection, and waits for each persistent message of 1 KiB.
 * Prints how many messages a second were both sent and consumed.
 */
public class Senders {
    public static void main(String[] args) throws Exception {
        Features.exitOnErrors();
        ConnectionFactory factory = Features.factory(Features.URL);
        LongAdder sent = new LongAdder(), consumed = new LongAdder();
        // Acknowledgements come in batches, so that the consumer holds up neither broker.
        Session receiving = Features.session(factory, Session.SESSION_TRANSACTED);
        Queue queue = receiving.createQueue(args[0]);
        MessageConsumer consumer = receiving.createConsumer(queue);
        Features.inBackground(() -> {
            while (consumer.receive() != null) {
                consumed.increment();
                if (consumed.sum() % 100 == 0) receiving.commit();
            }
        });
        for (int count = Integer.parseInt(args[1]); count > 0; count--) {
            Session session = Features.session(factory, Session.AUTO_ACKNOWLEDGE);
            MessageProducer producer = session.createProducer(queue);
            Message message = session.createTextMessage("x".repeat(1024));
            Features.inBackground(() -> {
                while (true) {
                    producer.send(message);
                    sent.increment();
                }
            });
        }
        Thread.sleep(1000 * Long.parseLong(args[2]));
        long sentBefore = sent.sum(), consumedBefore = consumed.sum(), began = System.nanoTime();
        Thread.sleep(1000 * Long.parseLong(args[3]));
        System.out.println(Math.min(sent.sum() - sentBefore, consumed.sum() - consumedBefore) * 1e9 / (System.nanoTime() - began));
        System.exit(0);
    }
}
