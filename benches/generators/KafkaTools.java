import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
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
                case "create" -> {
                    var settings = new HashMap<String, String>();
                    Arrays.stream(words).skip(4).map(it -> it.split("=")).forEach(it -> settings.put(it[0], it[1]));
                    var topic = new NewTopic(words[2], Integer.parseInt(words[3]), (short) 3).configs(settings);
                    try (var admin = admin(words[1])) {
                        admin.createTopics(List.of(topic)).all().get();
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

    private static Admin admin(String address) {
        return Admin.create(Map.of("bootstrap.servers", address));
    }
}
