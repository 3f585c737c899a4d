import jakarta.jms.*;
import org.apache.activemq.ActiveMQConnectionFactory;

/**
 * Starts listeners that each have a connection and never send, so only the end of a socket can make them fail over.
 * The arguments are the URL, the user, the password and their number. It runs until its standard input ends.
 */
public class IdleListeners {
    public static void main(String[] args) throws Exception {
        ConnectionFactory factory = new ActiveMQConnectionFactory(args[1], args[2], args[0]);
        for (int left = Integer.parseInt(args[3]); left > 0; left--) {
            Connection connection = factory.createConnection();
            Session session = Case.session(connection);
            session.createConsumer(session.createQueue("idle")).setMessageListener(message -> {});
            connection.start();
        }
        System.in.read();
        System.exit(0);
    }
}
