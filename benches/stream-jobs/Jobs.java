import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import com.fasterxml.jackson.databind.ObjectWriter;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.TimeWindows;

/** The jobs of jobs.rs in Kafka Streams. Arguments: BOOTSTRAP JOB STATE_DIRECTORY. */
public final class Jobs {
    public record Payment(long id, long cents, String shop) {}

    public record Customer(String name) {}

    public record Bill(Payment payment, Customer customer) {}

    private static final Serde<String> TEXT = Serdes.String();

    public static void main(String[] arguments) {
        String job = arguments[1], input = job + "-in", output = job + "-out";
        StreamsBuilder builder = new StreamsBuilder();
        switch (job) {
            case "words" -> builder.stream(input, Consumed.with(Serdes.ByteArray(), TEXT))
                    .flatMapValues(line -> Arrays.asList(line.split(" ")))
                    .map((key, word) -> KeyValue.pair(word, ""))
                    .groupByKey(Grouped.with(TEXT, TEXT))
                    .count()
                    .toStream()
                    .to(output, Produced.with(TEXT, Serdes.Long()));
            case "window" -> builder.stream(input, Consumed.with(TEXT, json(Payment.class)))
                    .groupByKey()
                    .windowedBy(TimeWindows.ofSizeWithNoGrace(Duration.ofMinutes(1)))
                    .aggregate(() -> 0L, (card, payment, sum) -> sum + payment.cents(), Materialized.with(TEXT, Serdes.Long()))
                    .toStream((window, sum) -> window.key() + "@" + window.window().start())
                    .to(output, Produced.with(TEXT, Serdes.Long()));
            default -> builder.stream(input, Consumed.with(TEXT, json(Payment.class)))
                    .join(builder.table("customers", Consumed.with(TEXT, json(Customer.class))), Bill::new)
                    .to(output, Produced.with(TEXT, json(Bill.class)));
        }
        Properties config = new Properties();
        config.put("bootstrap.servers", arguments[0]);
        config.put("application.id", job);
        config.put("state.dir", arguments[2]);
        config.put("processing.guarantee", "exactly_once_v2");
        config.put("group.instance.id", "only");
        config.put("producer.batch.size", 256 * 1024);
        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }

    private static <T> Serde<T> json(Class<T> type) {
        ObjectWriter writer = new ObjectMapper().writerFor(type);
        ObjectReader reader = new ObjectMapper().readerFor(type);
        return Serdes.serdeFrom(
                (topic, value) -> value == null ? null : unchecked(() -> writer.writeValueAsBytes(value)),
                (topic, bytes) -> bytes == null ? null : unchecked(() -> reader.<T>readValue(bytes)));
    }

    private interface Fallible<T> {
        T get() throws IOException;
    }

    private static <T> T unchecked(Fallible<T> call) {
        try {
            return call.get();
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
