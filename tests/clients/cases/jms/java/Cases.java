import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.net.URI;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;

/**
 * Usage: Cases URL USER PASSWORD [REGEX]. With amqp://HOST:PORT it uses Qpid JMS, and with tcp://HOST:PORT ActiveMQ's client.
 * Prints "NAME ok" or "NAME failed: WHY" for each case. The cases use JMS 1.1, so that they also compile with javax.
 */
public class Cases {
    static final List<Class<? extends Case>> GROUPS = List.of(
        MessageCases.class, DeliveryCases.class, TopicCases.class, SelectorCases.class, ConventionCases.class, FailoverCases.class);

    public static void main(String[] args) throws Exception {
        Case.url = URI.create(args[0]);
        Case.user = args[1];
        Case.password = args[2];
        String wanted = args.length > 3 ? args[3] : "";
        ExecutorService pool = Executors.newFixedThreadPool(6);
        for (Class<? extends Case> group : GROUPS) {
            for (Method method : group.getMethods()) {
                if (method.getDeclaringClass() == group && method.getName().matches(".*(" + wanted + ").*")) {
                    pool.execute(() -> System.out.println(method.getName() + " " + result(group, method)));
                }
            }
        }
        pool.shutdown();
        pool.awaitTermination(1, TimeUnit.HOURS);
        System.exit(0);
    }

    static String result(Class<? extends Case> group, Method method) {
        FutureTask<String> task = new FutureTask<>(() -> {
            try (Case it = group.getConstructor().newInstance()) {
                it.open(method.getName());
                method.invoke(it);
                return "ok";
            } catch (InvocationTargetException error) {
                error.getCause().printStackTrace();
                return "failed: " + error.getCause();
            }
        });
        new Thread(task).start();
        try {
            return task.get(3 * Case.TIMEOUT_MS, TimeUnit.MILLISECONDS).replace('\n', ' ');
        } catch (Exception error) {
            return "failed: " + error;
        }
    }
}
