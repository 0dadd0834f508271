import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.errors.RetriableException;

/**
 * The base of the loads that generator.sh drives, on any brokers that speak Kafka's protocol. Each line of stdin is a
 * command, and is answered by a line of name=value words. Times are in milliseconds. Any error ends the program.
 */
abstract class Generator {
    static final Map<String, Object> BATCHED = Map.of("batch.size", 262144);
    static final Map<String, Object> AT_ONCE = Map.of("linger.ms", 0);

    static String bootstrap;
    static Admin admin;
    private static short nodes;

    interface Commands {
        String answer(String[] words) throws Exception;
    }

    /** The addresses are those of all nodes, with commas between them. */
    static void serve(String addresses, Commands commands) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        bootstrap = addresses;
        nodes = (short) addresses.split(",").length;
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        var lines = new BufferedReader(new InputStreamReader(System.in));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            String[] words = line.split(" ");
            System.out.println(switch (words[0]) {
                case "await-in-sync" -> awaitInSync();
                case "create" -> create(words[1], Integer.parseInt(words[2]));
                default -> commands.answer(words);
            });
        }
    }

    /** Waits until all nodes are there, and all replicas of all topics are in sync. */
    private static String awaitInSync() throws Exception {
        while (!isInSync()) {
            Thread.sleep(100);
        }
        return "";
    }

    private static boolean isInSync() throws Exception {
        try {
            var names = admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get();
            return admin.describeCluster().nodes().get().size() == nodes
                && admin.describeTopics(names).allTopicNames().get().values().stream()
                    .flatMap(topic -> topic.partitions().stream())
                    .allMatch(partition -> partition.isr().size() == nodes);
        } catch (ExecutionException error) {
            if (error.getCause() instanceof RetriableException) {
                return false;
            }
            throw error;
        }
    }

    static String create(String topic, int partitions) throws Exception {
        admin.createTopics(List.of(new NewTopic(topic, partitions, nodes))).all().get();
        return awaitInSync();
    }

    /** Of so many times without their first third, which warms up the JVMs. */
    static String summary(String name, double[] times, int count) {
        double[] sorted = Arrays.stream(times, count / 3, count).sorted().toArray();
        double mean = Arrays.stream(sorted).average().orElseThrow();
        return String.format(Locale.ROOT, "%1$s_mean=%2$.3f %1$s_p50=%3$.3f %1$s_p99=%4$.3f",
            name, mean, sorted[sorted.length / 2], sorted[sorted.length * 99 / 100]);
    }

    static double msSince(long nanoTime) {
        return (System.nanoTime() - nanoTime) / 1e6;
    }

    static byte[] randomBytes(int count) {
        byte[] bytes = new byte[count];
        new Random(count).nextBytes(bytes);
        return bytes;
    }
}
