import jakarta.jms.Session;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Relays the messages of an unshared durable subscription, which a dead member's consumer occupies for a while. */
public class Durable {
    public static void main(String[] args) throws Exception {
        var uri = "failover:(amqp://127.0.0.1:%2$s,amqp://127.0.0.1:%3$s)?jms.clientID=c&failover.nested.amqp.vhost=vhost:%1$s";
        var connection = new JmsConnectionFactory("guest", "guest", uri.formatted((Object[]) args)).createConnection();
        var session = connection.createSession(Session.CLIENT_ACKNOWLEDGE);
        var consumer = session.createDurableConsumer(session.createTopic("t"), "d");
        var producer = session.createProducer(session.createQueue("out"));
        connection.start();
        while (true) {
            var message = consumer.receive();
            producer.send(message);
            message.acknowledge();
        }
    }
}
