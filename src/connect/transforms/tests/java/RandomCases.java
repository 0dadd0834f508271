import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import io.debezium.data.Envelope;
import java.text.SimpleDateFormat;
import java.util.ArrayList;
import java.util.List;
import java.util.TimeZone;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.kafka.connect.data.Date;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.data.Time;
import org.apache.kafka.connect.data.Timestamp;

/** Configs and records from a seed. */
final class RandomCases {
    private static final List<String> CLASSES = List.of("Cast$", "Cast$", "ExtractField$", "Flatten$", "HeaderFrom$", "HoistField$",
        "InsertField$", "MaskField$", "ReplaceField$", "SetSchemaMetadata$", "ValueToKey", "InsertHeader", "DropHeaders");
    private static final String[] CASTS = {"int8", "int16", "int32", "int64", "float32", "float64", "boolean", "string", "STRING"};

    private final long seed;
    private final RandomData data;
    private final List<ObjectNode> cases = new ArrayList<>();
    private ArrayNode chain;
    private ArrayNode records;

    RandomCases(long seed) {
        this.seed = seed;
        // Neighbouring seeds begin with similar numbers.
        data = new RandomData(seed * 0x9E3779B97F4A7C15L);
    }

    /** At least one case for each transform. */
    List<ObjectNode> round() {
        CLASSES.forEach(name -> fields(List.of(name)));
        fields(data.some(CLASSES.subList(1, CLASSES.size()), 3));
        for (int left = 4; left > 0; left--) {
            castWhole();
            regexRouter();
            timestampRouter();
            readDates();
        }
        convertTimestamps();
        convertTimestamps();
        filter();
        changeEvents();
        return cases;
    }

    private void begin() {
        ObjectNode node = Notation.JSON.createObjectNode().put("seed", seed);
        chain = node.putArray("chain");
        records = node.putArray("records");
        cases.add(node);
        data.avoidsEarlyTimes = false;
    }

    private ObjectNode stage(String type) {
        return chain.addObject().put("type", type);
    }

    private ObjectNode record(String part, Schema schema, Object value) {
        return records.addObject().set(part, Notation.writeData(schema, value));
    }

    private void maybe(ObjectNode config, String key, String... choices) {
        if (data.oneIn(2)) {
            config.put(key, data.pick(choices));
        }
    }

    private void fields(List<String> classes) {
        begin();
        data.avoidsEarlyTimes = classes.contains("Cast$");
        String part = classes.contains("ValueToKey") || !data.oneIn(4) ? "Value" : "Key";
        Schema schema = data.decorated(data.struct(classes.contains("Flatten$") ? 2 : 1, 5));
        for (String name : classes) {
            ObjectNode config = stage(name.endsWith("$") ? name + part : name);
            configure(config, name, schema);
            if (!List.of("Flatten$", "HoistField$", "InsertHeader", "DropHeaders").contains(name)) {
                maybe(config, "replace.null.with.default", "false");
            }
        }
        Schema other = data.oneIn(2) ? schema : data.schema(1);
        part = part.toLowerCase();
        withMetadata(record(part, schema, data.present(schema)));
        withMetadata(record(part, null, RandomData.schemaless(data.present(schema))));
        withMetadata(data.oneIn(4) ? record(part, null, null) : record(part, other, data.value(other)));
    }

    private void withMetadata(ObjectNode record) {
        if (!data.oneIn(3)) {
            record.put("partition", 2).put("offset", 71);
        }
        if (data.oneIn(2)) {
            record.put("timestamp", Math.abs(data.millis()));
        }
        while (data.oneIn(3)) {
            record.withArray("headers").addArray().add(data.pick("h", "i")).add(Notation.writeData(null, "v"));
        }
    }

    private void configure(ObjectNode config, String name, Schema schema) {
        List<String> own = schema.fields().stream().map(Field::name).toList();
        Supplier<List<String>> some = () -> data.some(data.oneIn(8) ? RandomData.NAMES : own, 3);
        switch (name) {
            case "Cast$" -> config.put("spec", list(some.get().stream().limit(2).map(it -> it + ":" + data.pick(CASTS))));
            case "ExtractField$" -> {
                boolean isNested = data.oneIn(2);
                config.put("field", isNested ? path(schema) : some.get().get(0)).put("field.syntax.version", isNested ? "v2" : "V1");
            }
            case "Flatten$" -> maybe(config, "delimiter", "_", "", "::");
            case "HeaderFrom$" -> {
                List<String> fields = some.get();
                config.put("fields", list(fields.stream())).put("headers", list(fields.stream().map(it -> data.pick("h", it))));
                config.put("operation", data.pick("move", "copy"));
            }
            case "HoistField$" -> config.put("field", data.pick(RandomData.NAMES));
            case "InsertField$" -> {
                for (String key : data.some(List.of("topic", "partition", "offset", "timestamp", "static"), 4)) {
                    config.put(key + ".field", (data.oneIn(12) ? own.get(0) : key) + data.pick("", "?", "!"));
                }
                config.put("static.value", data.pick("fixed", "5", ""));
            }
            case "MaskField$" -> maybe(config.put("fields", list(some.get().stream())), "replacement", "***", "7", "-300.5", "1e3");
            case "ReplaceField$" -> {
                maybe(config, "exclude", list(some.get().stream()));
                maybe(config, "include", list(some.get().stream()));
                maybe(config, "renames", list(some.get().stream().map(it -> it + ":new_" + it)));
            }
            case "SetSchemaMetadata$" -> {
                maybe(config, "schema.name", "new.Name");
                maybe(config, "schema.version", "7");
            }
            case "ValueToKey" -> config.put("fields", list(some.get().stream()));
            case "InsertHeader" -> config.put("header", data.pick("h", "new"))
                .put("value.literal", data.pick("text", "", "7", "70000", "1.5", "true", "2024-02-29", "[1,300]", "{\"a\":1}", "a b"));
            default -> config.put("headers", data.pick("h", "h,i", "other"));
        }
    }

    private String path(Schema schema) {
        Field field = data.pick(schema.fields());
        String step = field.name().contains(".") || data.oneIn(4) ? "`" + field.name() + "`" : field.name();
        return field.schema().type() == Schema.Type.STRUCT ? step + "." + path(field.schema()) : step + (data.oneIn(8) ? ".a" : "");
    }

    private static String list(Stream<String> items) {
        return items.collect(Collectors.joining(", "));
    }

    private void castWhole() {
        begin();
        data.avoidsEarlyTimes = true;
        stage("Cast$Value").put("spec", data.pick(CASTS));
        for (int left = 4; left > 0; left--) {
            Schema schema = data.schema(0);
            // Java fails for the default of a logical type, since it keeps the type's name.
            boolean isSchemaless = data.oneIn(4) || schema.name() != null && schema.defaultValue() != null;
            record("value", isSchemaless ? null : schema, data.value(schema));
        }
    }

    private void regexRouter() {
        begin();
        RandomPatterns patterns;
        RandomPatterns.Regex regex;
        // On a long text, Java may backtrack for hours.
        do {
            patterns = new RandomPatterns(data);
            regex = patterns.regex(2);
        } while (regex.sample().length() > 12);
        String replacement = data.pick("$0", "x", "\\$\\\\");
        for (int group = 1; group <= patterns.groups; group++) {
            replacement += "<" + (regex.pattern().contains("<g" + group + ">") ? "${g" + group + "}" : "$" + group);
        }
        String pattern = data.pick("", "", "^") + regex.pattern() + data.pick("", "", "$", ".*", ".*?");
        stage("RegexRouter").put("regex", pattern).put("replacement", replacement + data.pick("", "0"));
        String sample = regex.sample();
        List.of(sample, sample + data.pick("a", ".b", "1"), sample.substring(1)).forEach(it -> records.addObject().put("topic", it));
    }

    private void timestampRouter() {
        begin();
        ObjectNode config = stage("TimestampRouter").put("timestamp.format", new RandomPatterns(data).writtenDate());
        maybe(config, "topic.format", "${timestamp}", "$1.${topic}.${topic}.${timestamp}");
        for (int left = 3; left > 0; left--) {
            records.addObject().put("timestamp", data.millis());
        }
    }

    private void readDates() {
        begin();
        String pattern = new RandomPatterns(data).readableDate();
        stage("TimestampConverter$Value").put("target.type", "unix").put("format", pattern);
        SimpleDateFormat format = new SimpleDateFormat(pattern);
        for (int left = 4; left > 0; left--) {
            format.setTimeZone(TimeZone.getTimeZone(data.pick("UTC", "GMT+05:30", "GMT-08:00")));
            StringBuilder text = new StringBuilder(format.format(new java.util.Date(data.millis())));
            // Not in the year, since one of two digits depends on today's date.
            int at = data.random.nextInt(Math.min(5, text.length()), text.length() + 1);
            switch (data.random.nextInt(8)) {
                case 0 -> text.setLength(at);
                case 1 -> text.insert(at, data.pick(" ", "9", "x"));
                default -> { }
            }
            record("value", null, text.toString());
        }
    }

    private void convertTimestamps() {
        begin();
        ObjectNode config = stage("TimestampConverter$Value").put("target.type", data.pick("string", "unix", "Date", "Time", "Timestamp"));
        config.put("format", "yyyy-MM-dd HH:mm:ss.SSS");
        maybe(config, "unix.precision", "seconds", "microseconds", "nanoseconds");
        maybe(config, "replace.null.with.default", "false");
        maybe(config, "field", "at");
        for (int left = 4; left > 0; left--) {
            Schema schema = data.pick(data.decorated(data.pick(Date.builder(), Time.builder(), Timestamp.builder())),
                data.decorated(Timestamp.builder()), Schema.OPTIONAL_INT64_SCHEMA, Schema.STRING_SCHEMA, data.pick(Schema.INT64_SCHEMA, Schema.INT32_SCHEMA));
            Object value = data.value(schema);
            if (value instanceof String || value instanceof Long) {
                value = value instanceof String ? "2024-02-29 23:59:58.007" : (Object) (data.millis() / 1000);
            }
            if (config.has("field")) {
                schema = data.decorated(SchemaBuilder.struct().field("id", SchemaBuilder.int64().optional().defaultValue(5L).build())
                    .field("at", schema));
                value = new Struct(schema).put("at", value);
            }
            if (data.oneIn(3)) {
                record("value", null, RandomData.schemaless(value));
            } else {
                record("value", schema, value);
            }
        }
    }

    private void filter() {
        begin();
        ObjectNode config = stage("Filter");
        maybe(config, "negate", "true", "false");
        ObjectNode predicate = config.putObject("predicate");
        switch (data.random.nextInt(3)) {
            case 0 -> predicate.put("type", "RecordIsTombstone");
            case 1 -> predicate.put("type", "HasHeaderKey").put("name", "h");
            default -> predicate.put("type", "TopicNameMatches").put("pattern", data.pick("a", "a.*", "(?i)A|b"));
        }
        for (int left = 4; left > 0; left--) {
            withMetadata(record("value", Schema.OPTIONAL_STRING_SCHEMA, data.pick("v", null)).put("topic", data.pick("a", "ab", "B")));
        }
    }

    private void changeEvents() {
        begin();
        int kind = data.random.nextInt(4);
        if (kind < 2) {
            ObjectNode config = stage(data.pick("ByLogicalTableRouter", "ToLogicalTopicRouter"));
            config.put("topic.regex", "(.*)_\\d").put("topic.replacement", data.pick("$1", "1-$1_é"));
            maybe(config, "key.enforce.uniqueness", "false");
            maybe(config, "key.field.name", "shard");
            maybe(config, "schema.name.adjustment.mode", "avro", "avro_unicode");
            maybe(config.put("key.field.replacement", "$1"), "key.field.regex", ".*_(\\d)", "(other)");
        }
        if (kind > 0) {
            ObjectNode config = stage("ExtractNewRecordState");
            config.put("delete.tombstone.handling.mode", data.pick("drop", "tombstone", "delete-to-tombstone", "rewrite", "rewrite-with-tombstone"));
            List<String> references = List.of("op", "table", "source.ts_ms", "ts_ms:when", "id", "missing", "source.op:kind", "after.target");
            for (String key : List.of("add.fields", "add.headers")) {
                maybe(config, key, list(data.some(references, 4).stream()));
                maybe(config, key + ".prefix", "x_", "");
            }
            maybe(config, "route.by.field", "target");
            maybe(config, "replace.null.with.default", "false");
        }
        Schema row = data.struct(0, 2).field("target", Schema.OPTIONAL_STRING_SCHEMA).name("db.t_1.Value").optional().build();
        Schema envelope = SchemaBuilder.struct().name(Envelope.schemaName("db.t_1")).field("before", row).field("after", row)
            .field("source", SchemaBuilder.struct().field("table", SchemaBuilder.string().defaultValue("t").build()).field("ts_ms", Schema.INT64_SCHEMA).build())
            .field("transaction", SchemaBuilder.struct().field("id", Schema.STRING_SCHEMA).optional().build())
            .field("op", Schema.STRING_SCHEMA).field("ts_ms", Schema.OPTIONAL_INT64_SCHEMA).build();
        Schema key = SchemaBuilder.struct().name("db.t_1.Key").field("id", Schema.INT64_SCHEMA).build();
        for (String op : List.of(data.pick("c", "u"), data.pick("d", "d", "d", "t"))) {
            Struct event = ((Struct) data.present(envelope)).put("op", op);
            event.put("before", "ud".contains(op) ? data.present(row) : null).put("after", "cu".contains(op) ? data.present(row) : null);
            record("value", envelope, event);
        }
        record("value", null, data.pick(null, null, "not an event"));
        records.forEach(it -> ((ObjectNode) it).put("topic", "db.t_1").set("key", Notation.writeData(key, data.oneIn(6) ? null : data.present(key))));
    }
}
