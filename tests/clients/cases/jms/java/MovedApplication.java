import jakarta.jms.*;
import java.net.URI;

/** An application before and after its move. Both runs print the headers of the orders, which must be the same. */
public class MovedApplication extends Case {
    static final int ORDERS = 450;
    static final String BILLING = "Consumer.billing.VirtualTopic.paid", MAIL = "Consumer.mail.VirtualTopic.shipped";

    public static void main(String[] args) throws Exception {
        url = URI.create(System.getenv("SPRING_ACTIVEMQ_BROKER_URL"));
        user = System.getenv("SPRING_ACTIVEMQ_USER");
        password = System.getenv("SPRING_ACTIVEMQ_PASSWORD");
        try (MovedApplication application = new MovedApplication()) {
            application.open("moved");
            if (args[0].equals("before")) application.before();
            else application.after();
        }
    }

    static void print(Message it) throws JMSException {
        Object body = it instanceof ObjectMessage object ? object.getObject() : body(it);
        System.out.printf("%s %s %d %d %d %s%n", body, it.getJMSMessageID(), it.getJMSTimestamp(), it.getJMSExpiration(),
            it.getJMSPriority(), it.getStringProperty("JMSXGroupID"));
    }

    void before() throws Exception {
        session.createConsumer(session.createQueue(BILLING)).close();
        session.createConsumer(session.createQueue(MAIL)).close();
        send(session.createTopic("VirtualTopic.paid"), "old");
        send(session.createQueue("ActiveMQ.DLQ"), "dead");
        Session transacted = session(connection, Session.SESSION_TRANSACTED);
        MessageProducer producer = transacted.createProducer(session.createQueue("orders"));
        for (int n = 0; n < ORDERS; n++) {
            Message order = n % 2 == 0 ? text("" + n, "JMSXGroupID", "g" + n % 7) : session.createObjectMessage("" + n);
            producer.send(order, DeliveryMode.PERSISTENT, 6, n % 3 * 3_600_000);
            print(order);
        }
        transacted.commit();
    }

    void after() throws Exception {
        send(session.createTopic("VirtualTopic.paid,VirtualTopic.shipped"), "new");
        expectOnly(session.createQueue(BILLING), "old", "new");
        expectOnly(session.createQueue(MAIL), "new");
        expectOnly(session.createQueue("ActiveMQ.DLQ"), "dead");
        MessageConsumer consumer = session.createConsumer(session.createQueue("orders"));
        for (int n = 0; n < ORDERS; n++) print(next(consumer));
        consumer.close();
        expectOnly(session.createQueue("orders"));
    }
}
