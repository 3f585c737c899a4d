import jakarta.jms.*;
import java.util.Map;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.jms.core.JmsTemplate;

/** Qpid JMS. `receiveNoWait` drains, so it finds every message that was sent before. Arguments: the virtual host, three ports. */
public class Jms extends Expect {
    static String[] args;
    static int connections;
    static JMSContext main;

    public static void main(String[] given) {
        args = given;
        andExit(() -> {
            main = connect("", JMSContext.AUTO_ACKNOWLEDGE);
            queues();
            template();
            browsers();
            groups();
            topics();
            subscriptions();
            temporaries();
            transactions();
            refusals();
            main.close();
        });
    }

    static JMSContext connect(String options, int mode) {
        return factory(options).createContext(mode);
    }

    static ConnectionFactory factory(String options) {
        var uri = "amqp://127.0.0.1:" + args[1 + connections++ % 3] + "?amqp.vhost=vhost:" + args[0] + options;
        return new JmsConnectionFactory("guest", "guest", uri);
    }

    static void send(Destination to, String... texts) {
        for (var text : texts) main.createProducer().send(to, text);
    }

    static String all(JMSConsumer consumer) {
        var text = consumer.receiveBodyNoWait(String.class);
        return text == null ? "" : text + all(consumer);
    }

    static void queues() throws Exception {
        var queue = main.createQueue("orders/eu");
        var large = "x".repeat(3 << 20);
        main.createProducer().setProperty("CC", "ann").setJMSType("t").setPriority(7).send(queue, Map.of("n", 1L)).send(queue, large);
        try (var context = connect("&jms.prefetchPolicy.all=0", JMSContext.CLIENT_ACKNOWLEDGE)) {
            var message = (MapMessage) context.createConsumer(queue).receiveNoWait();
            same(message.getLong("n") + message.getStringProperty("CC") + message.getJMSType() + message.getJMSPriority(), "1annt7");
            same(message.getJMSDestination() + " " + message.getJMSRedelivered(), "orders/eu false");
        }
        var consumer = main.createConsumer(queue);
        same(consumer.receive().getIntProperty("JMSXDeliveryCount") + consumer.receive().getIntProperty("JMSXDeliveryCount"), 3);
        send(queue, large);
        same(all(consumer).equals(large), true);
    }

    /** The queue has a delivery limit, and each `receive` prefetches all its messages. */
    static void template() throws Exception {
        for (int number = 0; number < 40; number++) send(main.createQueue("limited"), "" + number);
        for (int number = 0; number < 40; number++) {
            var template = new JmsTemplate(factory(""));
            template.setReceiveTimeout(number % 2 == 0 ? 30_000 : JmsTemplate.RECEIVE_TIMEOUT_NO_WAIT);
            template.setSessionTransacted(number % 5 == 4);
            var message = template.receive("limited");
            same(message == null ? null : message.getBody(String.class) + " " + message.getJMSRedelivered(), number + " false");
        }
    }

    static String browsed(JMSContext context, Queue queue) throws Exception {
        var texts = new StringBuilder();
        try (var browser = context.createBrowser(queue)) {
            for (var messages = browser.getEnumeration(); messages.hasMoreElements(); ) texts.append(((TextMessage) messages.nextElement()).getText());
        }
        return texts.toString();
    }

    /** The queue has a delivery limit, which browsing must not use up. */
    static void browsers() throws Exception {
        var queue = main.createQueue("limited");
        same(browsed(main, queue), "");
        var sent = "0123456789".repeat(13);
        send(queue, sent.split(""));
        for (int prefetch : new int[] {0, 7, 1000}) {
            int mode = prefetch == 7 ? JMSContext.SESSION_TRANSACTED : JMSContext.CLIENT_ACKNOWLEDGE;
            try (var context = connect("&jms.prefetchPolicy.all=" + prefetch, mode)) {
                same(browsed(context, queue), sent);
            }
        }
        try (var consumer = main.createConsumer(queue)) {
            same(consumer.receive().getJMSRedelivered() + all(consumer), "false" + sent.substring(1));
        }
    }

    static void groups() {
        var queue = main.createQueue("grouped");
        for (var text : "a1 a2 b1".split(" ")) main.createProducer().setProperty("JMSXGroupID", text.substring(0, 1)).send(queue, text);
        try (var context = connect("", JMSContext.CLIENT_ACKNOWLEDGE)) {
            var consumer = context.createConsumer(queue);
            same(all(consumer), "a1b1");
            context.acknowledge();
            same(all(consumer), "a2");
        }
    }

    static void topics() {
        send(main.createTopic("news.a"), "unheard");
        JMSConsumer one = main.createConsumer(main.createTopic("news.*")), any = main.createConsumer(main.createTopic("news.>"));
        send(main.createTopic("news.a"), "1");
        send(main.createTopic("news.a.b"), "2");
        same(all(one) + " " + all(any), "1 12");
    }

    static void subscriptions() {
        Topic a = main.createTopic("a"), b = main.createTopic("b");
        try (var context = connect("&jms.clientID=c", JMSContext.AUTO_ACKNOWLEDGE)) {
            context.createDurableConsumer(a, "d").close();
        }
        send(a, "kept");
        try (var context = connect("&jms.clientID=c", JMSContext.AUTO_ACKNOWLEDGE); var twin = connect("&jms.clientID=c", JMSContext.AUTO_ACKNOWLEDGE)) {
            try (var consumer = context.createDurableConsumer(a, "d")) {
                same(all(consumer), "kept");
                fails("exclusive use", () -> twin.createDurableConsumer(a, "d"));
                fails("exclusive use", () -> twin.unsubscribe("d"));
            }
            send(a, "replaced");
            try (var consumer = context.createDurableConsumer(b, "d")) {
                send(b, "new");
                same(all(consumer), "new");
            }
            context.unsubscribe("d");
            fails("InvalidDestination", () -> context.unsubscribe("d"));
        }
        try (var context = connect("&jms.prefetchPolicy.all=0", JMSContext.AUTO_ACKNOWLEDGE); var other = connect("&jms.prefetchPolicy.all=0", JMSContext.AUTO_ACKNOWLEDGE)) {
            JMSConsumer first = context.createSharedConsumer(a, "s"), second = other.createSharedConsumer(a, "s");
            var durable = context.createSharedDurableConsumer(a, "s");
            send(a, "1", "2", "3");
            same(first.receiveBodyNoWait(String.class) + " " + all(second), "1 23");
            fails("in use", () -> other.unsubscribe("s"));
            same(durable.receiveBodyNoWait(String.class) + " " + all(other.createSharedDurableConsumer(a, "s")), "1 23");
        }
    }

    static void temporaries() throws Exception {
        try (var context = connect("", JMSContext.AUTO_ACKNOWLEDGE)) {
            var requests = main.createConsumer(main.createQueue("requests"));
            var queue = context.createTemporaryQueue();
            for (var replies : new Destination[] {queue, context.createTemporaryTopic()}) {
                try (var consumer = context.createConsumer(replies)) {
                    context.createProducer().setJMSReplyTo(replies).send(main.createQueue("requests"), "ping");
                    send(requests.receive().getJMSReplyTo(), "pong");
                    same(all(consumer), "pong");
                }
            }
            context.createProducer().setJMSReplyTo(queue).send(main.createQueue("requests"), "given up");
            queue.delete();
            var gone = requests.receive().getJMSReplyTo();
            send(gone, "too late");
            try (var connection = factory("").createConnection()) {
                connection.createSession().createProducer(gone).send(main.createTextMessage("too late"));
                var transacted = connection.createSession(Session.SESSION_TRANSACTED);
                transacted.createProducer(gone).send(main.createTextMessage("too late"));
                transacted.commit();
            }
            fails("no queue", () -> context.createConsumer(context.createQueue(queue.getQueueName())));
        }
    }

    static void transactions() throws Exception {
        Queue from = main.createQueue("from"), to = main.createQueue("to");
        var results = main.createConsumer(to);
        send(from, "1", "2");
        try (var context = connect("", JMSContext.SESSION_TRANSACTED)) {
            var consumer = context.createConsumer(from);
            context.createProducer().send(to, all(consumer));
            context.rollback();
            context.createProducer().send(to, all(consumer)).send(context.createQueue("/exchanges/missing"), "x");
            fails("no exchange 'missing'", context::commit);
            context.createProducer().send(to, all(consumer)).send(to, "!");
            consumer.close();
            same(all(results), "");
            context.commit();
            same(all(results), "12!");
            context.createProducer().send(to, "never committed");
        }
        same(all(results) + all(main.createConsumer(from)), "");
    }

    static void refusals() {
        var queue = main.createQueue("from");
        fails("AMQ_SCHEDULED_REPEAT", () -> main.createProducer().setProperty("AMQ_SCHEDULED_REPEAT", 1000L).send(queue, "x"));
        fails("32 KiB", () -> main.createProducer().setProperty("large", "x".repeat(40_000)).send(queue, "x"));
        fails("percent-encoded", () -> send(main.createQueue("/jms/x"), "x"));
        send(main.createQueue("queue:///jms/x"), "x");
        same(all(main.createConsumer(main.createQueue("queue:///jms/x"))), "x");
    }
}
