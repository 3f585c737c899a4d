import com.rabbitmq.client.amqp.*;
import com.rabbitmq.client.amqp.Publisher.Status;
import com.rabbitmq.client.amqp.impl.AmqpEnvironmentBuilder;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;

/** RabbitMQ's AMQP 1.0 client. Arguments: relay or features, the virtual host, three ports. */
public class Rabbit extends Expect {
    public static void main(String[] args) {
        andExit(() -> {
            var attempts = new AtomicInteger();
            var connection = new AmqpEnvironmentBuilder().build().connectionBuilder().virtualHost(args[1]).username("guest").password("guest")
                .addressSelector(all -> new Address("127.0.0.1", Integer.parseInt(args[2 + attempts.getAndIncrement() % 3]))).build();
            if (args[0].equals("relay")) relay(connection);
            topology(connection);
            streams(connection);
            requests(connection);
            connection.close();
        });
    }

    static void relay(Connection connection) throws Exception {
        var publisher = connection.publisherBuilder().queue("out").build();
        connection.consumerBuilder().queue("in").initialCredits(5).messageHandler((delivery, message) -> {
            try {
                publisher.publish(publisher.message(message.body()), result -> {
                    if (result.status() == Status.ACCEPTED) delivery.accept();
                    else delivery.requeue();
                });
            } catch (AmqpException recovering) {
                delivery.requeue();
            }
        }).build();
        Thread.currentThread().join();
    }

    static Status send(Publisher publisher, Message message) throws Exception {
        var status = new CompletableFuture<Status>();
        publisher.publish(message, result -> status.complete(result.status()));
        return status.get();
    }

    static void topology(Connection connection) throws Exception {
        var management = connection.management();
        var name = "a b/ü";
        var info = management.queue(name).type(Management.QueueType.QUORUM).declare();
        same(info.type() + " " + info.members().size() + " " + info.members().contains(info.leader()), "QUORUM 3 true");
        fails("409", () -> management.queue(name).type(Management.QueueType.STREAM).declare());
        fails("DoesNotExist", () -> management.queueInfo("missing"));
        fails("DoesNotExist", () -> connection.publisherBuilder().exchange("missing").build());
        management.exchange("x").type(Management.ExchangeType.HEADERS).declare();
        management.binding().sourceExchange("x").destinationQueue(name).key("k k").argument("n", 1).bind();
        var publisher = connection.publisherBuilder().exchange("x").build();
        same(send(publisher, publisher.message().property("n", 1)), Status.ACCEPTED);
        same(send(publisher, publisher.message().property("n", 2)), Status.RELEASED);
        same(management.queueInfo(name).messageCount(), 1L);
        same(management.queuePurge(name).messageCount(), 1L);

        var got = new LinkedBlockingQueue<Message>();
        var consumer = connection.consumerBuilder().queue(name).priority(3).messageHandler((delivery, message) -> got.add(message)).build();
        consumer.pause();
        send(publisher, publisher.message().property("n", 1).subject("later"));
        same(management.queueInfo(name).messageCount(), 1L);
        consumer.unpause();
        same(got.take().subject(), "later");
        consumer.close();

        management.unbind().sourceExchange("x").destinationQueue(name).key("k k").argument("n", 1).unbind();
        same(send(publisher, publisher.message().property("n", 1)), Status.RELEASED);
        management.exchangeDelete("x");
        management.queueDelete(name);
    }

    static void streams(Connection connection) throws Exception {
        connection.management().queue("s").type(Management.QueueType.STREAM).declare();
        var publisher = connection.publisherBuilder().queue("s").build();
        for (var colour : "red blue red blue red".split(" ")) send(publisher, publisher.message().annotation("x-stream-filter-value", colour));
        var offsets = new LinkedBlockingQueue<Object>();
        var builder = connection.consumerBuilder().queue("s").messageHandler((delivery, message) -> offsets.add(message.annotation("x-stream-offset")));
        builder.stream().offset(1).filterValues("red").builder().build();
        same(offsets.take() + " " + offsets.take(), "2 4");
        fails("not supported", () -> builder.stream().filter().subject("a").stream().builder().build());
        fails("400", () -> connection.management().queuePurge("s"));
    }

    static void requests(Connection connection) throws Exception {
        var queue = connection.management().queue().exclusive(true).declare().name();
        connection.responderBuilder().requestQueue(queue).handler((context, request) -> context.message(request.body())).build();
        var requester = connection.requesterBuilder().requestAddress().queue(queue).requester().build();
        same(new String(requester.publish(requester.message("ping".getBytes())).get().body()), "ping");
    }
}
