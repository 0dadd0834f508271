import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collection;

/**
 * Compares how Klamm and Apache Kafka take a broker's settings. Names, ranges and expected values all come from Kafka's classes.
 *
 * <p>Arguments: KLAMM DIRECTORY, and then {@code every}, {@code boundaries}, {@code real MANUAL FILE} or
 * {@code random MANUAL SEED COUNT}.
 */
public class Settings {
    public static void main(String[] args) {
        try {
            Collection<String> failures = run(args);
            failures.forEach(failure -> System.out.println("fails: " + failure));
            System.exit(failures.isEmpty() ? 0 : 1);
        } catch (Exception error) {
            // Kafka's threads would keep the process alive.
            error.printStackTrace();
            System.exit(2);
        }
    }

    private static Collection<String> run(String[] args) throws Exception {
        var klamm = new Klamm(Path.of(args[0]), Files.createDirectories(Path.of(args[1])));
        return switch (args[2]) {
            case "every" -> new EverySetting(klamm).check();
            case "boundaries" -> Boundaries.check(klamm);
            case "real" -> new SameValues(klamm, Path.of(args[3])).ofRealBroker(Path.of(args[4]));
            case "random" -> new SameValues(klamm, Path.of(args[3])).ofRandomFiles(Long.parseLong(args[4]), Integer.parseInt(args[5]));
            default -> throw new IllegalArgumentException("no such check: " + args[2]);
        };
    }
}
