// Runs cases in Kafka Streams' test driver. Each line of stdin has a topology and its records, separated by tabs. Each line of
// stdout has a field for each record: its results, a semicolon, and how many records have been dropped so far.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.List;
import java.util.Properties;
import java.util.StringJoiner;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.StreamsConfig.InternalConfig;
import org.apache.kafka.streams.state.BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers;

final class Judge {
    public static void main(String[] arguments) {
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
            var fields = List.of(line.split("\t"));
            System.out.println(run(fields.get(0), fields.subList(1, fields.size()), arguments[0]));
        });
    }

    private static String run(String words, List<String> records, String directory) {
        var settings = settings(words, directory);
        try (var driver = new TopologyTestDriver(new Builder(words, settings).build(), settings)) {
            var output = driver.createOutputTopic("out", new StringDeserializer(), new StringDeserializer());
            var drops = driver.metrics().values().stream()
                .filter(it -> it.metricName().name().equals("dropped-records-total")).toList();
            var steps = new StringJoiner("\t");
            for (var record : records) {
                var parts = record.split(" ");
                driver.createInputTopic(parts[0], new StringSerializer(), new StringSerializer())
                    .pipeInput(nullable(parts[1]), nullable(parts[2]), Long.parseLong(parts[3]));
                var results = new StringJoiner(", ");
                output.readRecordsToList().forEach(it -> results.add(it.key() + " " + it.value() + " " + it.timestamp()));
                steps.add(results + ";" + (long) drops.stream().mapToDouble(it -> (Double) it.metricValue()).sum());
            }
            return steps.toString();
        }
    }

    private static Properties settings(String words, String directory) {
        var settings = new Properties();
        settings.put("application.id", "judge");
        settings.put("bootstrap.servers", "unused.invalid:9092");
        settings.put("state.dir", directory);
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        // Otherwise the results would depend on the wall clock.
        settings.put("statestore.cache.max.bytes", 0);
        settings.put(InternalConfig.EMIT_INTERVAL_MS_KSTREAMS_WINDOWED_AGGREGATION, 0L);
        settings.put(InternalConfig.EMIT_INTERVAL_MS_KSTREAMS_OUTER_JOIN_SPURIOUS_RESULTS_FIX, 0L);
        if (!words.contains("+defaults")) {
            settings.put("dsl.store.suppliers.class", InMemoryDslStoreSuppliers.class);
            settings.put("processor.wrapper.class", PunctualJoins.class);
        }
        return settings;
    }

    private static String nullable(String text) {
        return text.equals("null") ? null : text;
    }
}
