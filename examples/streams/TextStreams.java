import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Properties;
import java.util.regex.Pattern;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.processor.TimestampExtractor;

/**
 * Word count and a windowed join with exactly-once processing. Nothing in it is specific to Klamm.
 *
 * <pre>TextStreams BOOTSTRAP NAME STATE_DIRECTORY START_MS</pre>
 *
 * <p>It reads NAME-lines, whose keys are line numbers, and writes NAME-counts and NAME-mentions.
 */
public class TextStreams {
    private static final Pattern NOT_LETTERS = Pattern.compile("[^A-Za-z]+");
    /** Line n has the time START_MS + n milliseconds, so this window is 20 lines long. */
    private static final Duration WINDOW = Duration.ofMillis(20);
    /** Longer than the whole text, so that no record is dropped for being late after a crash. */
    private static final Duration GRACE = Duration.ofHours(1);

    public static void main(String[] args) {
        String name = args[1];
        var streams = new KafkaStreams(topology(name, Long.parseLong(args[3])), config(args[0], name, args[2]));
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.setStateListener((state, previous) -> System.out.println(state));
        streams.start();
    }

    private static Topology topology(String name, long startMs) {
        TimestampExtractor byLineNumber = (record, partitionTime) -> startMs + Long.parseLong((String) record.key());
        var builder = new StreamsBuilder();
        KStream<String, String> lines = builder.stream(name + "-lines", Consumed.with(byLineNumber));

        // Each occurrence of a word gives a record with the word's count so far.
        lines.flatMapValues(TextStreams::words)
            .groupBy((number, word) -> word)
            .count()
            .toStream()
            .mapValues(count -> count.toString())
            .to(name + "-counts");

        // Each word of a heading is joined with the lines in the window after it that mention the word.
        var headings = lines.filter((number, line) -> line.startsWith("#")).flatMap(TextStreams::byWord);
        var body = lines.filterNot((number, line) -> line.startsWith("#")).flatMap(TextStreams::byWord);
        var window = JoinWindows.ofTimeDifferenceAndGrace(WINDOW, GRACE).before(Duration.ZERO);
        headings.join(body, (heading, line) -> "heading " + heading + ", line " + line, window).to(name + "-mentions");

        return builder.build();
    }

    private static List<String> words(String line) {
        return Arrays.stream(NOT_LETTERS.split(line))
            .filter(word -> !word.isEmpty())
            .map(word -> word.toLowerCase(Locale.ROOT))
            .toList();
    }

    /** The line's number under each of its different words. */
    private static List<KeyValue<String, String>> byWord(String number, String line) {
        return words(line).stream().distinct().map(word -> KeyValue.pair(word, number)).toList();
    }

    private static Properties config(String bootstrap, String name, String stateDirectory) {
        var config = new Properties();
        config.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, bootstrap);
        config.put(StreamsConfig.APPLICATION_ID_CONFIG, name);
        config.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        config.put(StreamsConfig.STATE_DIR_CONFIG, stateDirectory);
        config.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        // A cache would merge updates of a count, and which ones would depend on timing.
        config.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
        // With the default of 100 ms, a kill would often come between two transactions.
        config.put(StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, 1000);
        if ("streams".equals(System.getenv("GROUP_PROTOCOL"))) {
            config.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, "streams");
            return config;
        }
        // The tasks of a killed instance move after this time. The default is 45 s.
        config.put(ConsumerConfig.SESSION_TIMEOUT_MS_CONFIG, 6000);
        config.put(ConsumerConfig.HEARTBEAT_INTERVAL_MS_CONFIG, 1000);
        return config;
    }
}
