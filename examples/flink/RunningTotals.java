import java.util.Map;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * For each record of the topic payments, writes what its card has spent so far to the topic totals, exactly once.
 *
 * <pre>RunningTotals BOOTSTRAP CHECKPOINT_DIRECTORY [CHECKPOINT_TO_RESTORE]</pre>
 */
public class RunningTotals {
    /** A value of either topic, such as "card-7 1250". */
    public record Amount(String card, long cents) {
        static Amount parse(String text) {
            String[] fields = text.split(" ");
            return new Amount(fields[0], Long.parseLong(fields[1]));
        }

        Amount plus(Amount other) {
            return new Amount(card, cents + other.cents);
        }

        String format() {
            return card + " " + cents;
        }
    }

    public static void main(String[] args) throws Exception {
        var config = Configuration.fromMap(Map.of(
            // The sink commits its transactions when a checkpoint is complete.
            "execution.checkpointing.interval", "10 s",
            "execution.checkpointing.min-pause", "10 s",
            "execution.checkpointing.dir", "file://" + args[1],
            "execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION",
            // An error ends the process instead of being retried forever.
            "restart-strategy.type", "none",
            // Flink runs inside this process. Without the jar flink-runtime-web it has no web UI.
            "jobmanager.bind-host", "127.0.0.1",
            "taskmanager.bind-host", "127.0.0.1",
            "rest.bind-address", "127.0.0.1"));
        if (args.length > 2) {
            config.setString("execution.state-recovery.path", "file://" + args[2]);
        }

        var flink = StreamExecutionEnvironment.createLocalEnvironment(2, config);
        flink.fromSource(payments(args[0]), WatermarkStrategy.noWatermarks(), "payments")
            .map(Amount::parse)
            .keyBy(Amount::card)
            .reduce(Amount::plus)
            .map(Amount::format)
            .sinkTo(totals(args[0]));
        flink.execute("running-totals");
    }

    private static KafkaSource<String> payments(String bootstrap) {
        return KafkaSource.<String>builder()
            .setBootstrapServers(bootstrap)
            .setTopics("payments")
            .setGroupId("running-totals")
            .setProperty("isolation.level", "read_committed")
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
    }

    private static KafkaSink<String> totals(String bootstrap) {
        return KafkaSink.<String>builder()
            .setBootstrapServers(bootstrap)
            .setRecordSerializer(KafkaRecordSerializationSchema.builder()
                .setTopic("totals")
                .setValueSerializationSchema(new SimpleStringSchema())
                .build())
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix("running-totals")
            // Reuses a few transactional ids. The default leaves new ones on the broker with every checkpoint.
            .setTransactionNamingStrategy(TransactionNamingStrategy.POOLING)
            .build();
    }
}
