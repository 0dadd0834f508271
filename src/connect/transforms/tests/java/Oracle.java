import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.databind.node.TextNode;
import java.io.BufferedOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.ServiceLoader;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.function.UnaryOperator;
import org.apache.kafka.common.Configurable;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.record.TimestampType;
import org.apache.kafka.connect.connector.ConnectRecord;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.header.ConnectHeaders;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.transforms.Transformation;
import org.apache.kafka.connect.transforms.predicates.Predicate;

/**
 * Oracle FILE SEED ROUNDS: writes a file of cases, which ../java.rs describes, with the answers of Java's classes. It has
 * the cases of FILE that have no seed, and then random ones.
 */
public final class Oracle {
    private static final String KAFKA = "org.apache.kafka.connect.transforms.";
    private static final List<String> PACKAGES =
        List.of(KAFKA, KAFKA + "predicates.", "io.debezium.transforms.", "io.debezium.transforms.outbox.");

    private Oracle() {}

    public static void main(String[] arguments) throws IOException {
        List<ObjectNode> cases = new ArrayList<>();
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            if (Notation.JSON.readTree(line) instanceof ObjectNode it && it.has("chain") && !it.has("seed")) {
                cases.add(it);
            }
        }
        for (int round = 0; round < Integer.parseInt(arguments[2]); round++) {
            cases.addAll(new RandomCases(Long.parseLong(arguments[1]) + round).round());
        }
        try (PrintStream out = new PrintStream(new BufferedOutputStream(System.out), false, StandardCharsets.UTF_8)) {
            out.println(classes());
            cases.forEach(it -> out.println(it.set("answers", answers(it)).toString()));
        }
    }

    /** Kafka's transforms and predicates with their keys. */
    @SuppressWarnings("rawtypes")
    private static JsonNode classes() {
        Map<String, ConfigDef> definitions = new TreeMap<>();
        ServiceLoader.load(Transformation.class).stream().filter(it -> it.type().getName().startsWith(KAFKA))
            .forEach(it -> definitions.put(it.type().getName(), it.get().config()));
        ServiceLoader.load(Predicate.class).stream().filter(it -> it.type().getName().startsWith(KAFKA))
            .forEach(it -> definitions.put(it.type().getName(), it.get().config()));
        ObjectNode classes = Notation.JSON.createObjectNode();
        definitions.forEach((name, it) -> classes.set(name, Notation.JSON.valueToTree(new TreeSet<>(it.names()))));
        return classes;
    }

    private static <R extends ConnectRecord<R>> JsonNode answers(JsonNode testCase) {
        List<UnaryOperator<R>> chain = new ArrayList<>();
        try {
            testCase.get("chain").forEach(config -> chain.add(stage(config)));
        } catch (RuntimeException refusal) {
            return new TextNode("refused");
        }
        ArrayNode answers = Notation.JSON.createArrayNode();
        testCase.get("records").forEach(it -> answers.add(answer(chain, Oracle.<R>unchecked(read(it)))));
        return answers;
    }

    private static <R extends ConnectRecord<R>> JsonNode answer(List<UnaryOperator<R>> chain, R input) {
        ObjectNode before = write(input);
        R record = input;
        for (UnaryOperator<R> stage : chain) {
            try {
                record = stage.apply(record);
            } catch (RuntimeException failure) {
                return new TextNode("failed");
            }
            if (record == null) {
                return new TextNode("dropped");
            }
        }
        ObjectNode after = write(record);
        after.properties().removeIf(it -> it.getValue().equals(before.get(it.getKey())));
        return after;
    }

    private static <R extends ConnectRecord<R>> UnaryOperator<R> stage(JsonNode config) {
        Transformation<R> transform = unchecked(create(config));
        if (!config.has("predicate")) {
            return transform::apply;
        }
        Predicate<R> predicate = unchecked(create(config.get("predicate")));
        boolean isNegated = config.path("negate").asBoolean();
        return record -> predicate.test(record) != isNegated ? transform.apply(record) : record;
    }

    private static Configurable create(JsonNode config) {
        Map<String, String> keys = new HashMap<>();
        config.properties().forEach(it -> keys.put(it.getKey(), it.getValue().asText()));
        for (String prefix : PACKAGES) {
            try {
                Configurable plugin = (Configurable) Class.forName(prefix + keys.get("type")).getConstructor().newInstance();
                plugin.configure(keys);
                return plugin;
            } catch (ReflectiveOperationException notInThisPackage) {
                continue;
            }
        }
        throw new AssertionError("no class for " + config);
    }

    private static ConnectRecord<?> read(JsonNode node) {
        String topic = node.path("topic").asText("t");
        Integer partition = node.has("partition") ? Integer.valueOf(node.get("partition").intValue()) : null;
        Long timestamp = node.has("timestamp") ? Long.valueOf(node.get("timestamp").longValue()) : null;
        SchemaAndValue key = Notation.readData(node.path("key"));
        SchemaAndValue value = Notation.readData(node.path("value"));
        ConnectHeaders headers = new ConnectHeaders();
        node.path("headers").forEach(it -> headers.add(it.get(0).asText(), Notation.readData(it.get(1))));
        return node.has("offset")
            ? new SinkRecord(topic, partition, key.schema(), key.value(), value.schema(), value.value(),
                node.get("offset").longValue(), timestamp, TimestampType.CREATE_TIME, headers)
            : new SourceRecord(null, null, topic, partition, key.schema(), key.value(), value.schema(), value.value(), timestamp, headers);
    }

    private static ObjectNode write(ConnectRecord<?> record) {
        ObjectNode node = Notation.JSON.createObjectNode();
        node.put("topic", record.topic()).put("partition", record.kafkaPartition()).put("timestamp", record.timestamp());
        node.set("key", Notation.writeData(record.keySchema(), record.key()));
        node.set("value", Notation.writeData(record.valueSchema(), record.value()));
        ArrayNode headers = node.putArray("headers");
        record.headers().forEach(it -> headers.addArray().add(it.key()).add(Notation.writeData(it.schema(), it.value())));
        return node;
    }

    /** The transforms don't depend on whether a record is a source's or a sink's. */
    @SuppressWarnings("unchecked")
    private static <T> T unchecked(Object object) {
        return (T) object;
    }
}
