import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Scanner;
import java.util.concurrent.ExecutionException;
import java.util.function.UnaryOperator;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.tools.ConsumerPerformance;
import org.apache.kafka.tools.ProducerPerformance;

/**
 * Runs Kafka's perf tools again and again in one Java process, so that their code is compiled once.
 * A line of input has a command and its arguments, with tabs between them.
 */
public class KafkaTools {
    public static void main(String[] none) throws Exception {
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            var words = input.nextLine().split("\t");
            var arguments = Arrays.copyOfRange(words, 1, words.length);
            switch (words[0]) {
                case "produce" -> ProducerPerformance.main(arguments);
                case "consume" -> ConsumerPerformance.main(arguments);
                case "transact" -> transact(List.of(arguments));
                case "create" -> {
                    var settings = new HashMap<String, String>();
                    Arrays.stream(words).skip(4).map(it -> it.split("=")).forEach(it -> settings.put(it[0], it[1]));
                    var topic = new NewTopic(words[2], Integer.parseInt(words[3]), (short) 3).configs(settings);
                    try (var admin = admin(words[1])) {
                        admin.createTopics(List.of(topic)).all().get();
                    } catch (ExecutionException error) {
                        // Names are unique, so an earlier attempt of this request has created the topic.
                        if (!(error.getCause() instanceof TopicExistsException)) throw error;
                    }
                }
                case "delete" -> {
                    try (var admin = admin(words[1])) {
                        admin.deleteTopics(List.of(words[2])).all().get();
                    }
                }
                default -> throw new IllegalArgumentException("unknown command " + words[0]);
            }
            System.out.println("ended");
        }
    }

    /** Prints transactions a second. The perf tool can only commit by time. The first transaction does not count. */
    private static void transact(List<String> arguments) {
        UnaryOperator<String> option = name -> arguments.get(arguments.indexOf("--" + name) + 1);
        String topic = option.apply("topic");
        int each = Integer.parseInt(option.apply("each")), count = Integer.parseInt(option.apply("num-records")) / each;
        var value = new byte[Integer.parseInt(option.apply("record-size"))];
        new Random().nextBytes(value);
        Map<String, Object> settings = Map.of("bootstrap.servers", option.apply("bootstrap-server"), "transactional.id", topic);
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.initTransactions();
            int partitions = producer.partitionsFor(topic).size();
            long began = 0;
            for (int done = 0; done < count; done++) {
                if (done == 1) began = System.nanoTime();
                producer.beginTransaction();
                for (int at = 0; at < each; at++) producer.send(new ProducerRecord<>(topic, at % partitions, null, value));
                producer.commitTransaction();
            }
            System.out.println(1e9 * (count - 1) / (System.nanoTime() - began));
        }
    }

    private static Admin admin(String address) {
        return Admin.create(Map.of("bootstrap.servers", address));
    }
}
