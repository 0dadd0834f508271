import com.fasterxml.jackson.core.io.NumberOutput;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.Map;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.BinaryDecoder;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.storage.HeaderConverter;

/**
 * Answers each line of stdin, whose fields are separated by tabs. Bytes are in hexadecimal, or "null".
 *
 * <p>READER, WRITER, BYTES: what one of Kafka's converters writes of what another has read, or "error".
 *
 * <p>"avro", SCHEMA, BYTES: the schema as Apache Avro prints it, and the bytes that it writes of what it has read.
 */
public final class Judge {
    private static final HexFormat HEX = HexFormat.of();
    private static final Map<String, HeaderConverter> CONVERTERS = new HashMap<>();

    private Judge() {}

    public static void main(String[] arguments) throws IOException, ReflectiveOperationException {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] fields = line.split("\t", -1);
            byte[] bytes = fields[2].equals("null") ? null : HEX.parseHex(fields[2]);
            String answer = fields[0].equals("avro") ? avro(fields[1], bytes) : convert(fields[0], fields[1], bytes);
            System.out.write((answer + "\n").getBytes(StandardCharsets.UTF_8));
        }
        System.out.flush();
    }

    private static String convert(String from, String to, byte[] bytes) throws ReflectiveOperationException {
        HeaderConverter reader = converter(from);
        HeaderConverter writer = converter(to);
        try {
            SchemaAndValue data = reader.toConnectHeader("topic", "name", bytes);
            Object value = data == null ? null : data.value();
            if (to.equals("String") && Runtime.version().feature() < 19) {
                value = asInJava19(value);
            }
            byte[] written = writer.fromConnectHeader("topic", "name", data == null ? null : data.schema(), value);
            return written == null ? "null" : HEX.formatHex(written);
        } catch (RuntimeException error) {
            return "error";
        }
    }

    /** Earlier versions print some numbers with needless digits. Jackson has the later algorithm. */
    private static Object asInJava19(Object value) {
        if (value instanceof Double number) {
            return NumberOutput.toString(number, true);
        }
        return value instanceof Float number ? NumberOutput.toString(number, true) : value;
    }

    /** The description is a name and its settings: "Json;schemas.enable=false". */
    private static HeaderConverter converter(String description) throws ReflectiveOperationException {
        if (!CONVERTERS.containsKey(description)) {
            String[] parts = description.split(";");
            String folder = switch (parts[0]) {
                case "Json" -> "json";
                case "String", "SimpleHeader" -> "storage";
                default -> "converters";
            };
            Map<String, String> config = new HashMap<>(Map.of("converter.type", "header"));
            for (int index = 1; index < parts.length; index++) {
                String[] setting = parts[index].split("=", 2);
                config.put(setting[0], setting[1]);
            }
            Class<?> type = Class.forName("org.apache.kafka.connect." + folder + "." + parts[0] + "Converter");
            HeaderConverter converter = (HeaderConverter) type.getConstructor().newInstance();
            converter.configure(config);
            CONVERTERS.put(description, converter);
        }
        return CONVERTERS.get(description);
    }

    private static String avro(String text, byte[] bytes) throws IOException {
        Schema schema = new Schema.Parser().parse(text);
        BinaryDecoder decoder = DecoderFactory.get().binaryDecoder(bytes, null);
        Object datum = new GenericDatumReader<>(schema).read(null, decoder);
        if (!decoder.isEnd()) {
            throw new IOException("bytes are left after a value of " + text);
        }
        ByteArrayOutputStream written = new ByteArrayOutputStream();
        new GenericDatumWriter<>(schema).write(datum, EncoderFactory.get().directBinaryEncoder(written, null));
        return schema + "\t" + HEX.formatHex(written.toByteArray());
    }
}
