import com.rabbitmq.jms.admin.RMQConnectionFactory;
import jakarta.jms.*;
import java.util.Collections;
import java.util.List;
import java.util.stream.IntStream;
import org.apache.camel.builder.RouteBuilder;
import org.apache.camel.component.jms.JmsComponent;
import org.apache.camel.impl.DefaultCamelContext;

/** Selectors and noLocal with Qpid JMS, Camel and RabbitMQ's JMS client. Arguments: the virtual host, three ports. */
public class Selectors extends Jms {
    public static void main(String[] given) {
        args = given;
        andExit(() -> {
            main = connect("", JMSContext.AUTO_ACKNOWLEDGE);
            drains(main.createQueue("backlog"));
            drains(main.createTemporaryQueue());
            rollbacks();
            headerFields();
            noLocal();
            durable();
            errors();
            camel();
            rabbit();
        });
    }

    static void numbers(JMSContext from, Destination to, int... numbers) {
        for (int n : numbers) from.createProducer().setProperty("n", n).send(to, n + " ");
    }

    static String taken(JMSContext context, Queue queue, String selector) {
        try (var consumer = context.createConsumer(queue, selector)) {
            return all(consumer);
        }
    }

    static void drains(Queue queue) throws Exception {
        try (var sender = connect("&jms.forceAsyncSend=true", JMSContext.SESSION_TRANSACTED)) {
            numbers(sender, queue, IntStream.range(0, 2000).toArray());
            sender.commit();
        }
        try (var browser = main.createBrowser(queue, "n = 3 OR n > 1997")) {
            same(Collections.list((java.util.Enumeration<?>) browser.getEnumeration()).size(), 3);
        }
        same(taken(main, queue, "n < 0"), "");
        same(taken(main, queue, "n = 3 OR n > 1997"), "3 1998 1999 ");
    }

    static void rollbacks() {
        var queue = main.createQueue("backlog");
        try (var context = connect("&jms.prefetchPolicy.all=0", JMSContext.SESSION_TRANSACTED)) {
            var consumer = context.createConsumer(queue, "n = 5 OR n = 1500");
            same(all(consumer), "5 1500 ");
            context.rollback();
            same(all(consumer), "5 1500 ");
            same(consumer.receive(50), null);
        }
        same(main.createConsumer(queue, "JMSRedelivered AND n > 5").receiveBody(String.class, 60_000), "1500 ");
    }

    static void headerFields() throws Exception {
        var queue = main.createQueue("fields");
        send(queue, "other");
        for (var idType : List.of("DEFAULT", "UUID")) {
            try (var context = connect("&jms.messageIDPolicy.messageIDType=" + idType, JMSContext.AUTO_ACKNOWLEDGE)) {
                var message = context.createTextMessage("wanted");
                message.setJMSType("order");
                message.setJMSCorrelationID("c".repeat(300));
                message.setStringProperty("JMSXGroupID", "g");
                message.setIntProperty("JMSXGroupSeq", -1);
                context.createProducer().setPriority(7).setTimeToLive(3_600_000).send(queue, message);
                var selector = "JMSMessageID = '%s' AND JMSCorrelationID = '%s' AND JMSTimestamp = %d AND JMSExpiration = %d"
                    .formatted(message.getJMSMessageID(), message.getJMSCorrelationID(), message.getJMSTimestamp(), message.getJMSExpiration())
                    + " AND JMSType = 'order' AND JMSPriority = 7 AND JMSDeliveryMode = 'PERSISTENT' AND JMSXGroupID = 'g' AND JMSXGroupSeq = -1";
                same(taken(context, queue, selector), "wanted");
            }
        }
        same(taken(main, queue, "JMSType IS NULL AND JMSPriority = 4"), "other");
    }

    static void noLocal() {
        var topic = main.createTopic("chat");
        try (var context = connect("", JMSContext.AUTO_ACKNOWLEDGE)) {
            JMSConsumer foreign = context.createConsumer(topic, "n > 1", true), any = context.createConsumer(topic, "n > 1");
            numbers(main, topic, 1, 2);
            numbers(context, topic, 3);
            same(all(foreign) + "| " + all(any), "2 | 2 3 ");
        }
    }

    static void durable() {
        var topic = main.createTopic("prices");
        try (var context = connect("&jms.clientID=ann", JMSContext.AUTO_ACKNOWLEDGE)) {
            context.createDurableConsumer(topic, "s", "n > 1", true).close();
        }
        try (var context = connect("&jms.clientID=ann", JMSContext.AUTO_ACKNOWLEDGE)) {
            numbers(main, topic, 1, 2);
            numbers(context, topic, 3);
            try (var consumer = context.createDurableConsumer(topic, "s", "n > 1", true)) {
                same(all(consumer), "2 ");
            }
            numbers(main, topic, 4);
            try (var replaced = context.createDurableConsumer(topic, "s", "n = 1", true)) {
                numbers(main, topic, 1, 2);
                same(all(replaced), "1 ");
            }
            context.unsubscribe("s");
        }
    }

    static void errors() {
        try (var context = connect("&jms.validateSelector=false", JMSContext.AUTO_ACKNOWLEDGE)) {
            fails("invalid selector at position 5", () -> context.createConsumer(context.createQueue("never"), "n = = 1"));
        }
    }

    /** Camel makes a new consumer for each receive, whose selector names the open requests. */
    static void camel() throws Exception {
        send(main.createQueue("replies"), "for another application");
        try (var camel = new DefaultCamelContext()) {
            camel.addComponent("jms", JmsComponent.jmsComponent(factory("")));
            RouteBuilder.addRoutes(camel, routes -> routes.from("jms:questions").transform().simple("re ${body}"));
            camel.start();
            var producer = camel.createProducerTemplate();
            var endpoint = "jms:questions?replyTo=replies&receiveTimeout=200&requestTimeout=60000";
            var replies = IntStream.range(0, 8).mapToObj(n -> producer.asyncRequestBody(endpoint, "" + n)).toList();
            for (int n = 0; n < replies.size(); n++) same(replies.get(n).get(), "re " + n);
        }
        same(taken(main, main.createQueue("replies"), null), "for another application");
    }

    /** It binds each subscriber with a selector to an exchange of the type x-jms-topic. */
    static void rabbit() throws Exception {
        var factory = new RMQConnectionFactory();
        factory.setUri("amqp://guest:guest@127.0.0.1:" + args[1] + "/" + args[0]);
        try (var connection = factory.createConnection()) {
            var session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            var topic = session.createTopic("stock");
            var selector = "n * 2 NOT BETWEEN -1 AND 2.5 AND (s LIKE '\"!%_' ESCAPE '!' OR s IN ('x', 'y')) AND s NOT LIKE '%3'"
                + " AND NOT (n <= 0) AND absent IS NULL AND JMSDeliveryMode = 'PERSISTENT' AND JMSPriority = 4";
            var consumers = List.of(session.createConsumer(topic, selector), session.createDurableSubscriber(topic, "kept", selector, false));
            connection.start();
            for (int n = 1; n <= 4; n++) {
                var message = session.createTextMessage("" + n);
                message.setIntProperty("n", n);
                message.setStringProperty("s", "\"%" + n);
                session.createProducer(topic).send(message);
            }
            for (var consumer : consumers) same(consumer.receive(60_000).getBody(String.class) + consumer.receive(60_000).getBody(String.class), "24");
        }
    }
}
