import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Prints the records of topics from their beginning, each as a line of topic, key and value with tabs between them.
 *
 * <pre>ReadTopics BOOTSTRAP read_committed|read_uncommitted follow|to-end TOPIC...</pre>
 *
 * <p>With to-end it stops at the offsets where the partitions ended when it started. With read_committed it
 * therefore waits for all transactions that were open then.
 */
public class ReadTopics {
    public static void main(String[] args) {
        String bootstrap = args[0];
        boolean follows = args[2].equals("follow");
        Map<TopicPartition, Long> ends = endOffsets(bootstrap, Arrays.asList(args).subList(3, args.length));
        try (var consumer = consumer(bootstrap, args[1])) {
            consumer.assign(ends.keySet());
            consumer.seekToBeginning(ends.keySet());
            while (follows || ends.keySet().stream().anyMatch(p -> consumer.position(p) < ends.get(p))) {
                var lines = new StringBuilder();
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    lines.append(String.join("\t", record.topic(), record.key(), record.value())).append('\n');
                }
                System.out.print(lines);
            }
        }
    }

    private static Map<TopicPartition, Long> endOffsets(String bootstrap, List<String> topics) {
        try (var consumer = consumer(bootstrap, "read_uncommitted")) {
            var ends = new HashMap<TopicPartition, Long>();
            for (String topic : topics) {
                ends.putAll(consumer.endOffsets(consumer.partitionsFor(topic).stream()
                    .map(info -> new TopicPartition(topic, info.partition()))
                    .toList()));
            }
            return ends;
        }
    }

    private static KafkaConsumer<String, String> consumer(String bootstrap, String isolation) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "isolation.level", isolation);
        return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }
}
