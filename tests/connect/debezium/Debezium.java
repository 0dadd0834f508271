import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import io.debezium.embedded.Connect;
import io.debezium.engine.ChangeEvent;
import io.debezium.engine.DebeziumEngine;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.header.Header;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.source.SourceRecord;

/**
 * Runs Debezium's connectors in its embedded engine, until stdin ends.
 *
 * <p>Each line of stdin is a connector's config as a JSON object. Each line of stdout is a record of one of them, with
 * the fields connector, topic, key, value, headers and offset. Keys, values and headers are written by JsonConverter,
 * with their schemas.
 */
public final class Debezium {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final JsonConverter CONVERTER = new JsonConverter();

    private Debezium() {}

    public static void main(String[] arguments) throws IOException {
        CONVERTER.configure(Map.of("replace.null.with.default", "false"), false);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            Properties config = new Properties();
            config.put("offset.storage", "org.apache.kafka.connect.storage.MemoryOffsetBackingStore");
            config.put("record.processing.threads", "1");
            for (Map.Entry<String, JsonNode> entry : JSON.readTree(line).properties()) {
                config.put(entry.getKey(), entry.getValue().asText());
            }
            start(config);
        }
        Runtime.getRuntime().halt(0);
    }

    private static void start(Properties config) {
        DebeziumEngine<ChangeEvent<SourceRecord, SourceRecord>> engine = DebeziumEngine.create(Connect.class)
                .using(config)
                .using((boolean success, String message, Throwable error) -> {
                    System.err.println(message);
                    if (error != null) {
                        error.printStackTrace();
                    }
                    Runtime.getRuntime().halt(1);
                })
                .notifying((ChangeEvent<SourceRecord, SourceRecord> event) -> print(config.getProperty("name"), event.value()))
                .build();
        new Thread(engine).start();
    }

    private static synchronized void print(String connector, SourceRecord record) {
        ObjectNode line = JSON.createObjectNode().put("connector", connector).put("topic", record.topic());
        line.set("key", convert(record.keySchema(), record.key()));
        line.set("value", convert(record.valueSchema(), record.value()));
        ArrayNode headers = line.putArray("headers");
        for (Header header : record.headers()) {
            headers.addArray().add(header.key()).add(convert(header.schema(), header.value()));
        }
        line.set("offset", JSON.valueToTree(new HashMap<>(record.sourceOffset())));
        System.out.writeBytes((line + "\n").getBytes(StandardCharsets.UTF_8));
        System.out.flush();
    }

    /** The converter's own text, since parsing it again would change its numbers. */
    private static JsonNode convert(Schema schema, Object value) {
        byte[] json = CONVERTER.fromConnectData("", schema, value);
        return json == null ? JSON.nullNode() : JSON.getNodeFactory().textNode(new String(json, StandardCharsets.UTF_8));
    }
}
