import jakarta.jms.*;
import java.io.FileInputStream;
import java.net.URI;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import javax.net.ssl.TrustManagerFactory;
import javax.transaction.xa.XAResource;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQSession;
import org.apache.activemq.ActiveMQSslConnectionFactory;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.BrokerInfo;
import org.apache.activemq.command.XATransactionId;
import org.apache.activemq.jms.pool.PooledConnectionFactory;

/** What only ActiveMQ's client has. Usage: Features TCP_URL SSL_URL CA_FILE, with the properties of {@link Frameworks}. */
public class Features {
    static final String URL = System.getProperty("spring.activemq.broker-url");
    static final String USER = System.getProperty("spring.activemq.user"), PASSWORD = System.getProperty("spring.activemq.password");
    static final long TIMEOUT_MS = 60_000;

    interface Action {
        void run() throws Exception;
    }

    public static void main(String[] args) throws Exception {
        exitOnErrors();
        for (String options : List.of("useAsyncSend=true&jms.producerWindowSize=4096", "optimizeAcknowledge=true", "sendAcksAsync=false",
                "watchTopicAdvisories=false", "useCompression=true", "messagePrioritySupported=true")) {
            exchange(factory(URL + "&jms.prefetchPolicy.all=10&jms." + options));
        }
        exchange(factory(args[0] + "?wireFormat.version=10&jms.prefetchPolicy.all=0"));
        exchange(withTls(args[1], args[2]));
        PooledConnectionFactory pool = new PooledConnectionFactory();
        pool.setConnectionFactory(factory(URL));
        exchange(pool);
        unusualValues();
        temporaryQueueOfAnotherMember();
        namedErrors(args[0]);
        System.exit(0);
    }

    /** Also turns the client's log off, which would go to standard output. */
    static void exitOnErrors() {
        ((ch.qos.logback.classic.Logger) org.slf4j.LoggerFactory.getLogger("ROOT")).setLevel(ch.qos.logback.classic.Level.OFF);
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
    }

    static void inBackground(Action action) {
        new Thread(() -> {
            try {
                action.run();
            } catch (Exception error) {
                throw new AssertionError(error);
            }
        }).start();
    }

    static ConnectionFactory factory(String url) {
        return new ActiveMQConnectionFactory(USER, PASSWORD, url);
    }

    static Session session(ConnectionFactory factory, int mode) throws JMSException {
        Connection connection = factory.createConnection();
        connection.start();
        return connection.createSession(mode == Session.SESSION_TRANSACTED, mode);
    }

    static ConnectionFactory withTls(String url, String caFile) throws Exception {
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null);
        try (var file = new FileInputStream(caFile)) {
            store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(file));
        }
        TrustManagerFactory trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(store);
        ActiveMQSslConnectionFactory factory = new ActiveMQSslConnectionFactory(url);
        factory.setKeyAndTrustManagers(null, trust.getTrustManagers(), null);
        factory.setUserName(USER);
        factory.setPassword(PASSWORD);
        return factory;
    }

    static void exchange(ConnectionFactory factory) throws JMSException {
        try (Session session = session(factory, Session.AUTO_ACKNOWLEDGE)) {
            Queue queue = session.createQueue("q" + System.nanoTime());
            MessageProducer producer = session.createProducer(queue);
            for (int number = 0; number < 120; number++) producer.send(session.createTextMessage("é😀" + number));
            java.util.Enumeration<?> browsed = session.createBrowser(queue).getEnumeration();
            equal(120, Collections.list(browsed).size());
            MessageConsumer consumer = session.createConsumer(queue);
            for (int number = 0; number < 120; number++) equal("é😀" + number, ((TextMessage) consumer.receive(TIMEOUT_MS)).getText());
            consumer.close();
            equal(false, session.createBrowser(queue).getEnumeration().hasMoreElements());
        }
    }

    static void unusualValues() throws JMSException {
        Session session = session(factory(URL), Session.AUTO_ACKNOWLEDGE);
        Queue queue = session.createQueue("unusual");
        MessageConsumer consumer = session.createConsumer(queue);
        Map<String, Object> properties = Map.of("CC", "other", "nan", Double.NaN, "char", 'c', "list", List.of(1, 2L), "n".repeat(300), 1);
        for (String text : new String[] {null, "", "\0", "half \ud83d"}) {
            Message sent = session.createTextMessage(text);
            for (var property : properties.entrySet()) sent.setObjectProperty(property.getKey(), property.getValue());
            sent.setJMSCorrelationID("c".repeat(300));
            session.createProducer(queue).send(sent);
            TextMessage got = (TextMessage) consumer.receive(TIMEOUT_MS);
            equal(text, got.getText());
            equal(sent.getJMSCorrelationID(), got.getJMSCorrelationID());
            for (var property : properties.entrySet()) equal(property.getValue(), got.getObjectProperty(property.getKey()));
        }
    }

    /** As in a pool, the sender has an anonymous producer, and has never got a message that names the queue. */
    static void temporaryQueueOfAnotherMember() throws Exception {
        Session sender = session(factory(URL + "&jms.alwaysSessionAsync=false"), Session.AUTO_ACKNOWLEDGE);
        Session owner = session(factory(URL), Session.AUTO_ACKNOWLEDGE);
        TemporaryQueue queue = owner.createTemporaryQueue();
        MessageProducer producer = sender.createProducer(null);
        producer.send(queue, sender.createMessage());
        try (MessageConsumer consumer = owner.createConsumer(queue)) {
            equal(queue, consumer.receive(TIMEOUT_MS).getJMSDestination());
        }
        queue.delete();
        fails("Cannot publish to a deleted Destination", () -> sender.createProducer(null).send(queue, sender.createMessage()));
    }

    static void namedErrors(String url) throws Exception {
        fails("JMSSecurityException", () -> factory(URL).createConnection(USER, "wrong").start());
        XAResource xa = new ActiveMQXAConnectionFactory(USER, PASSWORD, url).createXAConnection().createXASession().getXAResource();
        XATransactionId xid = new XATransactionId();
        xid.setGlobalTransactionId(new byte[] {1});
        xid.setBranchQualifier(new byte[] {1});
        // The client does not wait for a response to the start.
        xa.start(xid, XAResource.TMNOFLAGS);
        fails("XA transactions", () -> xa.end(xid, XAResource.TMSUCCESS));
        fails("XA transactions", () -> xa.recover(XAResource.TMSTARTRSCAN));
        ActiveMQSession session = (ActiveMQSession) session(factory(url), Session.AUTO_ACKNOWLEDGE);
        Message blob = session.createBlobMessage(URI.create("file:/nothing").toURL());
        fails("blob messages", () -> session.createProducer(new ActiveMQQueue("blobs")).send(blob));
        fails("advisory topics", () -> session.createConsumer(session.createTopic("ActiveMQ.Advisory.Connection")));
        ActiveMQConnection connection = session.getConnection();
        CompletableFuture<JMSException> error = new CompletableFuture<>();
        connection.addTransportListener(new org.apache.activemq.transport.DefaultTransportListener() {
            @Override
            public void onCommand(Object command) {
                if (command instanceof org.apache.activemq.command.ConnectionError it) error.completeExceptionally(it.getException());
            }
        });
        connection.asyncSendPacket(new BrokerInfo());
        fails("networks of brokers", () -> error.get(TIMEOUT_MS, TimeUnit.MILLISECONDS));
    }

    static void equal(Object wanted, Object got) {
        if (!Objects.equals(wanted, got)) throw new AssertionError("wanted " + wanted + ", and got " + got);
    }

    static void fails(String words, Action action) throws Exception {
        try {
            action.run();
        } catch (Exception error) {
            if (error.toString().contains(words)) return;
            throw error;
        }
        throw new AssertionError("no error with: " + words);
    }
}
