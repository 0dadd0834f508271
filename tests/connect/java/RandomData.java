import java.math.BigDecimal;
import java.math.BigInteger;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.function.Supplier;
import org.apache.kafka.connect.data.Date;
import org.apache.kafka.connect.data.Decimal;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.data.Time;
import org.apache.kafka.connect.data.Timestamp;

/** Schemas and values from a seed. Its floats are ones that all versions of Java print alike. */
final class RandomData {
    static final List<String> NAMES = List.of("id", "name", "price", "at", "tags", "city", "a", "b", "a.b", "größe");
    private static final long DAY_MS = 86_400_000;

    final Random random;
    /** Whether times are after 1970-01-01. Java writes only the time of day for earlier ones, and Klamm also the date. */
    boolean avoidsEarlyTimes;

    RandomData(long seed) {
        random = new Random(seed);
    }

    boolean oneIn(int count) {
        return random.nextInt(count) == 0;
    }

    @SafeVarargs
    final <T> T pick(T... choices) {
        return choices[random.nextInt(choices.length)];
    }

    <T> T pick(List<T> choices) {
        return choices.get(random.nextInt(choices.size()));
    }

    /** At least one and at most this many, each once. */
    <T> List<T> some(List<T> choices, int max) {
        List<T> shuffled = new ArrayList<>(choices);
        Collections.shuffle(shuffled, random);
        return shuffled.subList(0, 1 + random.nextInt(Math.min(max, choices.size())));
    }

    /** With structs, arrays and maps down to this depth. */
    Schema schema(int depth) {
        SchemaBuilder builder = switch (random.nextInt(depth > 0 ? 20 : 15)) {
            case 0, 1, 2 -> SchemaBuilder.string();
            case 3, 4 -> SchemaBuilder.int64();
            case 5 -> Decimal.builder(pick(0, 2, 9));
            case 6 -> Date.builder();
            case 7 -> Time.builder();
            case 8 -> Timestamp.builder();
            case 15, 16, 17 -> struct(depth - 1, 3);
            case 18 -> SchemaBuilder.array(schema(depth - 1));
            case 19 -> SchemaBuilder.map(pick(Schema.STRING_SCHEMA, Schema.INT32_SCHEMA), schema(0));
            default -> new SchemaBuilder(pick(Schema.Type.BOOLEAN, Schema.Type.INT8, Schema.Type.INT16, Schema.Type.INT32,
                Schema.Type.FLOAT32, Schema.Type.FLOAT64, Schema.Type.BYTES));
        };
        return decorated(builder);
    }

    SchemaBuilder struct(int depth, int fieldsMax) {
        SchemaBuilder builder = SchemaBuilder.struct();
        some(NAMES, fieldsMax).forEach(name -> builder.field(name, schema(depth)));
        return builder;
    }

    /** Possibly optional, with a default and with metadata. */
    Schema decorated(SchemaBuilder builder) {
        if (builder.type().isPrimitive() && oneIn(3)) {
            builder.defaultValue(present(builder.build()));
        }
        if (oneIn(2)) {
            builder.optional();
        }
        if (builder.name() == null && oneIn(6)) {
            builder.name("x.Y").version(3).doc("d").parameter("p", "q");
        }
        return builder.build();
    }

    Object value(Schema schema) {
        return schema.isOptional() && oneIn(3) ? null : present(schema);
    }

    /** A value that isn't null. */
    Object present(Schema schema) {
        return switch (String.valueOf(schema.name())) {
            case Decimal.LOGICAL_NAME -> new BigDecimal(
                new BigInteger(pick(4, 20, 90), random).multiply(BigInteger.valueOf(pick(1, -1))),
                Integer.parseInt(schema.parameters().get(Decimal.SCALE_FIELD)));
            case Date.LOGICAL_NAME -> new java.util.Date(Math.floorDiv(millis(), DAY_MS) * DAY_MS);
            case Time.LOGICAL_NAME -> new java.util.Date(Math.floorMod(millis(), DAY_MS));
            case Timestamp.LOGICAL_NAME -> new java.util.Date(millis());
            default -> plain(schema);
        };
    }

    /** Mostly recent, but also around a new year, and back to the Julian calendar. */
    long millis() {
        long millis = switch (random.nextInt(6)) {
            case 0 -> random.nextLong(-62_135_000_000_000L, 253_402_300_000_000L);
            case 1 -> (long) (random.nextInt(60) * 365.25 * DAY_MS) + random.nextLong(-7 * DAY_MS, 7 * DAY_MS);
            default -> random.nextLong(1_900_000_000_000L);
        };
        return avoidsEarlyTimes ? Math.abs(millis) + DAY_MS : millis;
    }

    private Object plain(Schema schema) {
        return switch (schema.type()) {
            case BOOLEAN -> random.nextBoolean();
            case INT8 -> (byte) random.nextInt();
            case INT16 -> (short) random.nextInt();
            case INT32 -> random.nextInt() >> random.nextInt(32);
            case INT64 -> random.nextLong() >> random.nextInt(8, 64);
            case FLOAT32 -> pick(0f, -0f, 0.1f, -2.5f, 300.75f, 1e10f, 3e-5f, Float.NaN, Float.NEGATIVE_INFINITY);
            case FLOAT64 -> pick(0d, 0.1, -0.9, 70000.5, 1e7, -3e9, 1e300, 1.5e-4, Double.NaN, Double.POSITIVE_INFINITY);
            case STRING -> pick("", "text", "Grüße 😀", "0", "17", "-128", "+300", "70000", "1.5", " 2e3 ", "4f", "TRUE", "NaN", "inf");
            case BYTES -> pick(new byte[0], new byte[] {1}, new byte[] {-1, 0, 62, 63});
            case ARRAY -> several(() -> value(schema.valueSchema()));
            case MAP -> {
                Map<Object, Object> map = new LinkedHashMap<>();
                several(() -> present(schema.keySchema())).forEach(key -> map.put(key, value(schema.valueSchema())));
                yield map;
            }
            case STRUCT -> {
                Struct struct = new Struct(schema);
                for (Field field : schema.fields()) {
                    // A required field may be unset if it has a default.
                    if (field.schema().defaultValue() == null || !oneIn(4)) {
                        struct.put(field, value(field.schema()));
                    }
                }
                yield struct;
            }
        };
    }

    private List<Object> several(Supplier<Object> item) {
        List<Object> items = new ArrayList<>();
        for (int left = random.nextInt(3); left > 0; left--) {
            items.add(item.get());
        }
        return items;
    }

    /** The value with maps in place of its structs. */
    static Object schemaless(Object value) {
        if (value instanceof Struct struct) {
            Map<Object, Object> map = new LinkedHashMap<>();
            struct.schema().fields().forEach(it -> map.put(it.name(), schemaless(struct.getWithoutDefault(it.name()))));
            return map;
        }
        return value instanceof List<?> list ? list.stream().map(RandomData::schemaless).toList() : value;
    }
}
