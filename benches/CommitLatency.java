import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Inserts one row at a time into PostgreSQL, and measures how long it takes from the answer to its commit until a
 * consumer with read_committed has the event. The first third of the rows is warm-up.
 *
 * <p>Arguments: JDBC_URL STATEMENT BOOTSTRAP TOPIC SECONDS
 */
public final class CommitLatency {
    private static final int ROWS_MAX = 100_000;
    private static final int PAUSE_MS_MAX = 20;

    private CommitLatency() {}

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", arguments[2], "isolation.level", "read_committed");
        try (Connection database = DriverManager.getConnection(arguments[0]);
                PreparedStatement insert = database.prepareStatement(arguments[1]);
                var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            TopicPartition partition = new TopicPartition(arguments[3], 0);
            consumer.assign(List.of(partition));
            consumer.seekToEnd(List.of(partition));
            consumer.position(partition);
            long end = System.nanoTime() + Duration.ofSeconds(Long.parseLong(arguments[4])).toNanos();
            double[] times = new double[ROWS_MAX];
            int rows = 0;
            while (System.nanoTime() < end && rows < ROWS_MAX) {
                consumer.poll(Duration.ofMillis(ThreadLocalRandom.current().nextInt(PAUSE_MS_MAX)));
                insert.execute();
                long committed = System.nanoTime();
                if (consumer.poll(Duration.ofSeconds(30)).count() != 1) {
                    throw new IllegalStateException("the row didn't arrive as one event");
                }
                times[rows++] = (System.nanoTime() - committed) / 1e6;
            }
            double[] warm = Arrays.stream(times, rows / 3, rows).sorted().toArray();
            System.out.println("p50=" + warm[warm.length / 2] + " p99=" + warm[warm.length * 99 / 100]);
        }
    }
}
