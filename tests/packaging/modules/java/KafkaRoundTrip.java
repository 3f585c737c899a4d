import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts the given image with the Kafka module of Testcontainers, and prints a record that has passed through it. */
public class KafkaRoundTrip {
  public static void main(String[] arguments) throws Exception {
    try (var broker = new KafkaContainer(DockerImageName.parse(arguments[0]).asCompatibleSubstituteFor("apache/kafka"))) {
      broker.start();
      Map<String, Object> settings =
          Map.of("bootstrap.servers", broker.getBootstrapServers(), "group.id", "billing", "auto.offset.reset", "earliest");
      try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
          var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
        producer.send(new ProducerRecord<>("orders", "hello")).get();
        consumer.subscribe(List.of("orders"));
        consumer.poll(Duration.ofSeconds(90)).forEach(record -> System.out.println(record.value()));
      }
    }
  }
}
