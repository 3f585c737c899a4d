import jakarta.jms.*;
import java.util.concurrent.CountDownLatch;

/**
 * Sends and receives through failovers, and prints "QUEUE STEP" for each step of a ledger's history.
 * After a line on standard input, the producers stop, and the queue `kept` is read.
 */
public class Ledger {
    static final CountDownLatch DRAINING = new CountDownLatch(1);
    /** The client would hide a message that was stored twice. */
    static final String SHOWS_DUPLICATES = "&jms.checkForDuplicates=false";

    public static void main(String[] args) throws Exception {
        Features.exitOnErrors();
        for (int number = 0; number < 3; number++) {
            int producer = number;
            Features.inBackground(() -> produce("kept", producer, Session.AUTO_ACKNOWLEDGE));
        }
        Features.inBackground(() -> produce("plain", 0, Session.AUTO_ACKNOWLEDGE));
        Features.inBackground(() -> consume("plain", SHOWS_DUPLICATES, Session.CLIENT_ACKNOWLEDGE));
        Features.inBackground(() -> produce("transacted", 0, Session.SESSION_TRANSACTED));
        Features.inBackground(() -> consume("transacted", "", Session.SESSION_TRANSACTED));
        System.in.read();
        DRAINING.countDown();
        consume("kept", SHOWS_DUPLICATES, Session.CLIENT_ACKNOWLEDGE);
    }

    /** No message is sent twice by the application, so each second copy is a duplicate. */
    static void produce(String queue, int id, int mode) throws Exception {
        Session session = Features.session(Features.factory(Features.URL), mode);
        MessageProducer producer = session.createProducer(session.createQueue(queue));
        int batch = session.getTransacted() ? 3 : 1;
        for (int first = 1; DRAINING.getCount() > 0; first += batch) {
            try {
                for (int number = first; number < first + batch; number++) {
                    Thread.sleep(40);
                    System.out.println(queue + " sent " + id + "." + number);
                    producer.send(session.createTextMessage(id + "." + number));
                }
                if (session.getTransacted()) session.commit();
                for (int number = first; number < first + batch; number++) System.out.println(queue + " confirmed " + id + "." + number);
            } catch (JMSException error) {
                System.err.println(queue + ": " + error);
                if (session.getTransacted()) session.rollback();
            }
        }
        System.out.println("producers ended " + queue + id);
    }

    static void consume(String queue, String options, int mode) throws Exception {
        Session session = Features.session(Features.factory(Features.URL + options), mode);
        MessageConsumer consumer = session.createConsumer(session.createQueue(queue));
        while (true) {
            TextMessage message = (TextMessage) consumer.receive();
            boolean isRepeated = message.getJMSRedelivered() || message.getBooleanProperty("JMS_Holdfast_Requeued");
            System.out.println(queue + (isRepeated ? " redelivered " : " delivered ") + message.getText() + " 0");
            System.out.println(queue + " settling " + message.getText());
            try {
                if (session.getTransacted()) session.commit();
                else message.acknowledge();
            } catch (TransactionRolledBackException error) {
                System.err.println(queue + ": " + error);
            }
        }
    }
}
