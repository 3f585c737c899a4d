import jakarta.jms.*;
import java.net.URI;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.Deque;
import java.util.Enumeration;
import java.util.List;
import java.util.Objects;
import java.util.UUID;

/** Each public method of a subclass is a case, with a connection, a queue and a topic of its own. */
public abstract class Case implements AutoCloseable {
    /** Only a case that fails waits so long. */
    static final long TIMEOUT_MS = Long.getLong("timeout", 30_000);
    static URI url;
    static String user, password;

    interface Action {
        void run() throws Exception;
    }

    final Deque<AutoCloseable> resources = new ArrayDeque<>();
    final boolean isQpid = url.getScheme().equals("amqp");
    String name;
    Connection connection;
    Session session;
    Queue queue;
    Topic topic;

    void open(String method) throws Exception {
        name = method + "-" + UUID.randomUUID().toString().substring(0, 8);
        connection = connect(url.toString(), null);
        session = session(connection, Session.AUTO_ACKNOWLEDGE);
        queue = session.createQueue(name);
        topic = session.createTopic(name);
    }

    @Override
    public void close() throws Exception {
        while (!resources.isEmpty()) resources.pop().close();
    }

    Connection connect(String address, String clientId) throws Exception {
        String type = isQpid ? "org.apache.qpid.jms.JmsConnectionFactory" : "org.apache.activemq.ActiveMQConnectionFactory";
        ConnectionFactory factory = (ConnectionFactory) Class.forName(type).getConstructor(String.class).newInstance(address);
        Connection opened = factory.createConnection(user, password);
        resources.push(opened::close);
        if (clientId != null) opened.setClientID(clientId);
        opened.start();
        return opened;
    }

    /** A connection with options in its URL, which each client names in its own way. */
    Connection connectWith(String ofQpid, String ofActiveMQ) throws Exception {
        return connect(url + "?" + (isQpid ? ofQpid : ofActiveMQ), null);
    }

    Connection connectAs(String clientId) throws Exception {
        return connect(url.toString(), clientId);
    }

    Session withPrefetch(int count, int mode) throws Exception {
        return session(connect(url + "?jms.prefetchPolicy.all=" + count, null), mode);
    }

    static Session session(Connection connection, int mode) throws JMSException {
        return connection.createSession(mode == Session.SESSION_TRANSACTED, mode);
    }

    static Session session(Connection connection) throws JMSException {
        return session(connection, Session.AUTO_ACKNOWLEDGE);
    }

    /** The properties are pairs of a name and a value. */
    Message text(String body, Object... properties) throws JMSException {
        Message message = session.createTextMessage(body);
        for (int at = 0; at < properties.length; at += 2) message.setObjectProperty((String) properties[at], properties[at + 1]);
        return message;
    }

    void send(Destination to, Message... messages) throws JMSException {
        MessageProducer producer = session.createProducer(to);
        for (Message message : messages) producer.send(message);
        producer.close();
    }

    void send(Destination to, String... bodies) throws JMSException {
        send(session, to, bodies);
    }

    static void send(Session through, Destination to, String... bodies) throws JMSException {
        MessageProducer producer = through.createProducer(to);
        for (String body : bodies) producer.send(through.createTextMessage(body));
    }

    static Message next(MessageConsumer consumer) throws JMSException {
        Message message = consumer.receive(TIMEOUT_MS);
        check(message != null, "no message came");
        return message;
    }

    static String body(Message message) throws JMSException {
        return ((TextMessage) message).getText();
    }

    /** Returns the last message. */
    static Message expect(MessageConsumer consumer, String... bodies) throws JMSException {
        Message last = null;
        for (String body : bodies) equal(body, body(last = next(consumer)));
        return last;
    }

    static void expectInAnyOrder(MessageConsumer consumer, String... sorted) throws JMSException {
        List<String> got = new ArrayList<>();
        while (got.size() < sorted.length) got.add(body(next(consumer)));
        Collections.sort(got);
        equal(List.of(sorted), got);
    }

    /** Proves with a further message that the queue has only these. */
    void expectOnly(Queue from, String... bodies) throws JMSException {
        send(from, "end");
        MessageConsumer consumer = session.createConsumer(from);
        expect(consumer, bodies);
        expect(consumer, "end");
        consumer.close();
    }

    List<String> browse(String selector) throws JMSException {
        List<String> bodies = new ArrayList<>();
        QueueBrowser browser = session.createBrowser(queue, selector);
        for (Enumeration<?> all = browser.getEnumeration(); all.hasMoreElements(); ) bodies.add(body((Message) all.nextElement()));
        browser.close();
        return bodies;
    }

    static void check(boolean holds, String otherwise) {
        if (!holds) throw new AssertionError(otherwise);
    }

    static void equal(Object wanted, Object got) {
        if (!Objects.deepEquals(wanted, got)) throw new AssertionError("wanted, and got: " + Arrays.asList(wanted, got));
    }

    static void fails(Class<? extends Exception> wanted, Action action) throws Exception {
        try {
            action.run();
        } catch (Exception error) {
            if (wanted.isInstance(error)) return;
            throw error;
        }
        throw new AssertionError("no " + wanted.getSimpleName());
    }
}
