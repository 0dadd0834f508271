import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.NullNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.databind.node.TextNode;
import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import org.apache.kafka.connect.data.ConnectSchema;
import org.apache.kafka.connect.data.Date;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.data.Time;

/** Kafka Connect's data as JSON. notation.rs describes it. */
final class Notation {
    static final ObjectMapper JSON = new ObjectMapper();
    private static final long DAY_MS = 86_400_000;

    private Notation() {}

    static SchemaAndValue readData(JsonNode pair) {
        Schema schema = readSchema(pair.path(0));
        return new SchemaAndValue(schema, readValue(pair.path(1), schema));
    }

    static ArrayNode writeData(Schema schema, Object value) {
        return JSON.createArrayNode().add(writeSchema(schema)).add(writeValue(value, schema));
    }

    static Schema readSchema(JsonNode node) {
        if (node.isNull() || node.isMissingNode()) {
            return null;
        }
        Schema plain = readSchema(node, null);
        return node.has("default") ? readSchema(node, readValue(node.get("default"), plain)) : plain;
    }

    private static Schema readSchema(JsonNode node, Object defaultValue) {
        String type = (node.isTextual() ? node : node.get("type")).asText();
        List<Field> fields = new ArrayList<>();
        node.path("fields").forEach(it -> fields.add(new Field(it.get(0).asText(), fields.size(), readSchema(it.get(1)))));
        Map<String, String> parameters = new LinkedHashMap<>();
        node.path("parameters").forEach(it -> parameters.put(it.get(0).asText(), it.get(1).asText()));
        return new ConnectSchema(
            Schema.Type.valueOf(type.replace("?", "").toUpperCase(Locale.ROOT)),
            type.endsWith("?"),
            defaultValue,
            node.path("name").textValue(),
            node.has("version") ? Integer.valueOf(node.get("version").intValue()) : null,
            node.path("doc").textValue(),
            parameters.isEmpty() ? null : parameters,
            fields,
            readSchema(node.path("keys")),
            readSchema(node.path(node.has("items") ? "items" : "values")));
    }

    static JsonNode writeSchema(Schema schema) {
        if (schema == null) {
            return NullNode.instance;
        }
        ObjectNode node = JSON.createObjectNode().put("type", schema.type().getName() + (schema.isOptional() ? "?" : ""));
        if (schema.name() != null) {
            node.put("name", schema.name());
        }
        if (schema.version() != null) {
            node.put("version", schema.version());
        }
        if (schema.doc() != null) {
            node.put("doc", schema.doc());
        }
        if (schema.parameters() != null) {
            schema.parameters().forEach((name, value) -> node.withArray("parameters").addArray().add(name).add(value));
        }
        if (schema.defaultValue() != null) {
            node.set("default", writeValue(schema.defaultValue(), schema));
        }
        switch (schema.type()) {
            case ARRAY -> node.set("items", writeSchema(schema.valueSchema()));
            case MAP -> node.<ObjectNode>set("keys", writeSchema(schema.keySchema())).set("values", writeSchema(schema.valueSchema()));
            case STRUCT -> schema.fields().forEach(it -> node.withArray("fields").addArray().add(it.name()).add(writeSchema(it.schema())));
            default -> { }
        }
        return node.size() == 1 ? node.get("type") : node;
    }

    static Object readValue(JsonNode node, Schema schema) {
        return switch (node.getNodeType()) {
            case BOOLEAN -> node.booleanValue();
            case NUMBER -> node.longValue();
            case STRING -> node.textValue();
            case ARRAY -> {
                List<Object> items = new ArrayList<>();
                node.forEach(item -> items.add(readValue(item, schema == null ? null : schema.valueSchema())));
                yield items;
            }
            case OBJECT -> readTagged(node.fieldNames().next(), node.elements().next(), schema);
            default -> null;
        };
    }

    private static Object readTagged(String tag, JsonNode content, Schema schema) {
        return switch (tag) {
            case "int8" -> (byte) content.intValue();
            case "int16" -> (short) content.intValue();
            case "int32" -> content.intValue();
            case "float32" -> Float.valueOf(content.asText());
            case "float64" -> Double.valueOf(content.asText());
            case "bytes" -> HexFormat.of().parseHex(content.asText());
            case "decimal" -> new BigDecimal(content.asText());
            case "date" -> new java.util.Date(content.longValue() * DAY_MS);
            case "time", "timestamp" -> new java.util.Date(content.longValue());
            case "map" -> {
                Map<Object, Object> map = new LinkedHashMap<>();
                content.forEach(it -> map.put(
                    readValue(it.get(0), schema == null ? null : schema.keySchema()),
                    readValue(it.get(1), schema == null ? null : schema.valueSchema())));
                yield map;
            }
            case "struct" -> {
                Struct struct = new Struct(schema);
                for (Field field : schema.fields()) {
                    if (content.hasNonNull(field.index())) {
                        struct.put(field, readValue(content.get(field.index()), field.schema()));
                    }
                }
                yield struct;
            }
            default -> throw new IllegalArgumentException("unknown tag " + tag);
        };
    }

    static JsonNode writeValue(Object value, Schema schema) {
        ArrayNode items = JSON.createArrayNode();
        if (value instanceof List<?> list) {
            list.forEach(item -> items.add(writeValue(item, schema == null ? null : schema.valueSchema())));
            return items;
        } else if (value instanceof Map<?, ?> map) {
            map.forEach((key, item) -> items.addArray()
                .add(writeValue(key, schema == null ? null : schema.keySchema()))
                .add(writeValue(item, schema == null ? null : schema.valueSchema())));
            return tagged("map", items);
        } else if (value instanceof Struct struct) {
            struct.schema().fields().forEach(it -> items.add(writeValue(struct.getWithoutDefault(it.name()), it.schema())));
            return tagged("struct", items);
        } else if (value instanceof java.util.Date date) {
            return switch (schema == null ? "" : String.valueOf(schema.name())) {
                case Date.LOGICAL_NAME -> tagged("date", date.getTime() / DAY_MS);
                case Time.LOGICAL_NAME -> tagged("time", date.getTime());
                default -> tagged("timestamp", date.getTime());
            };
        } else if (value instanceof byte[] bytes) {
            return tagged("bytes", HexFormat.of().formatHex(bytes));
        }
        return value == null ? NullNode.instance : switch (value.getClass().getSimpleName()) {
            case "Byte" -> tagged("int8", value);
            case "Short" -> tagged("int16", value);
            case "Integer" -> tagged("int32", value);
            case "Float" -> tagged("float32", value.toString());
            case "Double" -> tagged("float64", value.toString());
            case "BigDecimal" -> tagged("decimal", value.toString());
            case "String" -> new TextNode(value.toString());
            default -> JSON.valueToTree(value);
        };
    }

    private static JsonNode tagged(String tag, Object content) {
        return JSON.createObjectNode().set(tag, JSON.valueToTree(content));
    }
}
