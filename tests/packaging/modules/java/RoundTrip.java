import com.rabbitmq.client.ConnectionFactory;
import org.testcontainers.rabbitmq.RabbitMQContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts the given image with Testcontainers, and prints a message that has passed through it. */
public class RoundTrip {
  public static void main(String[] arguments) throws Exception {
    try (var broker = new RabbitMQContainer(DockerImageName.parse(arguments[0]).asCompatibleSubstituteFor("rabbitmq"))) {
      broker.withAdminPassword("secret").start();
      var factory = new ConnectionFactory();
      factory.setUri(broker.getAmqpUrl());
      factory.setPassword("secret");
      try (var connection = factory.newConnection()) {
        var channel = connection.createChannel();
        channel.queueDeclare("orders", true, false, false, null);
        channel.confirmSelect();
        channel.basicPublish("", "orders", null, "hello".getBytes());
        channel.waitForConfirmsOrDie();
        System.out.println(new String(channel.basicGet("orders", true).getBody()));
      }
    }
  }
}
