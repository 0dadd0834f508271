import com.fasterxml.jackson.databind.ObjectMapper;
import io.apicurio.registry.rules.compatibility.AvroCompatibilityChecker;
import io.apicurio.registry.rules.compatibility.CompatibilityChecker;
import io.apicurio.registry.rules.compatibility.CompatibilityLevel;
import io.apicurio.registry.rules.compatibility.JsonSchemaCompatibilityChecker;
import io.apicurio.registry.rules.compatibility.JsonSchemaCompatibilityDifference;
import io.apicurio.registry.rules.compatibility.ProtobufCompatibilityChecker;
import io.apicurio.registry.rules.compatibility.protobuf.ProtobufCompatibilityCheckerLibrary;
import io.apicurio.registry.utils.protobuf.schema.ProtobufFile;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;

/**
 * Reads a JSON array from each line of stdin: a format, the reader's schema and the writer's. Writes a line with the verdict
 * at the level BACKWARD: {"Ok": [reasons to refuse the reader]}, or {"Err": "an exception"}.
 */
class Judge {
    private static final Map<String, CompatibilityChecker> CHECKERS = Map.of(
            "AVRO", new AvroCompatibilityChecker(),
            "JSON", new JsonSchemaCompatibilityChecker(),
            "PROTOBUF", new ProtobufCompatibilityChecker());

    public static void main(String[] args) throws Exception {
        var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        var out = new PrintStream(System.out, false, StandardCharsets.UTF_8);
        var json = new ObjectMapper();
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] fields = json.readValue(line, String[].class);
            Map<String, Object> verdict;
            try {
                verdict = Map.of("Ok", reasons(fields[0], fields[1], fields[2]).sorted().distinct().toList());
            } catch (RuntimeException | StackOverflowError e) {
                verdict = Map.of("Err", e.toString());
            }
            out.println(json.writeValueAsString(verdict));
        }
        out.flush();
    }

    private static Stream<String> reasons(String format, String reader, String writer) {
        var result = CHECKERS.get(format).testCompatibility(CompatibilityLevel.BACKWARD, List.of(writer), reader);
        if (result.isCompatible()) {
            return Stream.empty();
        }
        return switch (format) {
            case "JSON" -> result.getIncompatibleDifferences().stream()
                    .map(one -> ((JsonSchemaCompatibilityDifference) one).getDifference().getDiffType().name());
            // The checker drops the reasons that its library finds.
            case "PROTOBUF" -> new ProtobufCompatibilityCheckerLibrary(new ProtobufFile(writer), new ProtobufFile(reader))
                    .findDifferences().stream().map(one -> one.getMessage());
            // The message only repeats both schemas.
            default -> Stream.of("unable to read");
        };
    }
}
