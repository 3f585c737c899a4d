import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;

/** Counts the values of a topic with Kafka Streams, until its input ends. Takes an address, the topic and a folder. */
public class Count {
  public static void main(String[] args) throws Exception {
    var builder = new StreamsBuilder();
    builder.<String, String>stream(args[1]).groupBy((key, value) -> value).count().toStream()
        .mapValues(count -> count.toString()).to(args[1] + ".counts");
    var settings = Map.of("bootstrap.servers", args[0], "application.id", args[1], "state.dir", args[2],
        "commit.interval.ms", 200, "session.timeout.ms", 10000,
        "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class);
    try (var streams = new KafkaStreams(builder.build(), new StreamsConfig(settings))) {
      streams.start();
      System.in.read();
    }
  }
}
