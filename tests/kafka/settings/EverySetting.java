import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.ConfigKey;
import org.apache.kafka.common.config.provider.FileConfigProvider;
import org.apache.kafka.common.security.auth.KafkaPrincipalBuilder;
import org.apache.kafka.coordinator.group.assignor.SimpleAssignor;
import org.apache.kafka.coordinator.group.streams.assignor.StickyTaskAssignor;

/** Each of Kafka's settings, with a valid value other than its default, changes the imported config or is named in a message. */
final class EverySetting {
    /** What Klamm says of a name that it doesn't know. */
    private static final String UNKNOWN = "Kafka has no such setting";

    private final Klamm klamm;
    private final Node node;
    private final Map<String, Change> special;

    EverySetting(Klamm klamm) throws IOException {
        this.klamm = klamm;
        this.node = Node.in(klamm.directory());
        this.special = specialChanges(node);
    }

    /** Sets one setting, on top of others that are the same with and without it. */
    private record Change(String name, String value, Map<String, String> others) {
        Change(String name, String value) {
            this(name, value, Map.of());
        }

        Map<String, String> settings() {
            return merged(others, Map.of(name, value));
        }
    }

    List<String> check() throws Exception {
        if (!importOf(Map.of("made.up", "1")).messages().contains(UNKNOWN)) {
            return List.of("an unknown setting isn't reported with the words: " + UNKNOWN);
        }
        var failures = new ArrayList<String>();
        var changes = new ArrayList<Change>();
        for (ConfigKey key : Kafka.SETTINGS.values()) {
            changeOf(key).ifPresentOrElse(changes::add, () -> failures.add(key.name + ": this check knows no value that Kafka accepts"));
        }
        int total = changes.size();
        changes.removeAll(namedTogether(changes));
        System.out.printf("%d settings: %d named in one import, %d imported alone%n", total, total - changes.size(), changes.size());
        Klamm.Import plain = importOf(Map.of());
        var tasks = changes.stream().<Callable<Optional<String>>>map(change -> () -> failureOf(change, plain)).toList();
        try (var pool = Executors.newFixedThreadPool(Runtime.getRuntime().availableProcessors())) {
            for (var result : pool.invokeAll(tasks)) {
                result.get().ifPresent(failures::add);
            }
        }
        return failures;
    }

    /** The settings that a notice names in one file with all but the refused ones. It saves a process for each of them. */
    private List<Change> namedTogether(List<Change> changes) throws Exception {
        var settings = new TreeMap<String, String>();
        changes.stream().filter(change -> !special.containsKey(change.name)).forEach(change -> settings.put(change.name, change.value));
        while (true) {
            Klamm.Import result = importOf(settings);
            if (result.messages().contains(UNKNOWN)) {
                return List.of();
            } else if (!result.isRefused()) {
                return changes.stream().filter(change -> settings.containsKey(change.name) && result.names(change.name)).toList();
            } else if (!settings.keySet().removeIf(result.refusal()::names)) {
                return List.of();
            }
        }
    }

    private Optional<String> failureOf(Change change, Klamm.Import plain) throws Exception {
        Klamm.Import before = change.others.isEmpty() ? plain : importOf(change.others);
        Klamm.Import after = importOf(change.settings());
        String problem;
        if (after.messages().contains(UNKNOWN)) {
            problem = "is reported as unknown";
        } else if (after.isRefused()) {
            problem = after.refusal().names(change.name) ? null : "is refused without its name: " + after.messages();
        } else if (before.isRefused()) {
            problem = "can't be checked, since the file is refused without it: " + before.messages();
        } else {
            problem = after.names(change.name) || !after.toml().equals(before.toml()) ? null : "is dropped silently";
        }
        return Optional.ofNullable(problem).map(text -> change.name + "=" + change.value + " " + text.strip());
    }

    private Optional<Change> changeOf(ConfigKey key) {
        Stream<Change> changes = special.containsKey(key.name)
                ? Stream.of(special.get(key.name))
                : Values.of(key).stream().map(value -> new Change(key.name, value));
        return changes.filter(change -> Kafka.accepts(node, change.settings()) && !isDefault(key, change.value)).findFirst();
    }

    private static boolean isDefault(ConfigKey key, String value) {
        return Objects.equals(ConfigDef.parseType(key.name, value, key.type), key.defaultValue);
    }

    private static Map<String, String> merged(Map<String, String> first, Map<String, String> second) {
        var settings = new HashMap<>(first);
        settings.putAll(second);
        return settings;
    }

    /** Values that have a syntax of their own, or only matter with other settings. An import opens none of these addresses. */
    private static Map<String, Change> specialChanges(Node node) throws IOException {
        String controller = "127.0.0.1:" + node.controllerPort();
        String listeners = node.settings().get("listeners");
        Path values = Files.writeString(node.directory().resolve("values.properties"), "rack=north");
        var withoutVoters = Map.of("controller.quorum.voters", "", "controller.quorum.bootstrap.servers", controller);
        var scram = Map.of("sasl.enabled.mechanisms", "SCRAM-SHA-256", "sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-256");
        var observer = merged(scram, Map.of(
                "process.roles", "broker",
                "controller.quorum.voters", "2@" + controller,
                "listeners", "PLAINTEXT://127.0.0.1:19092,SASL_PLAINTEXT://127.0.0.2:19094",
                "listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
                "klamm.cluster.secret", "0123456789abcdef".repeat(2)));
        return Stream.of(
                new Change("node.id", "7", withoutVoters),
                new Change("broker.id", "7", merged(withoutVoters, Map.of("node.id", ""))),
                new Change("process.roles", "controller", Map.of("listeners", "CONTROLLER://" + controller)),
                new Change("log.dir", "other", Map.of("log.dirs", "")),
                new Change("cordoned.log.dirs", "*"),
                new Change("controller.quorum.voters", "1@localhost:" + node.controllerPort()),
                new Change("controller.quorum.bootstrap.servers", "127.0.0.2:19093", Map.of("controller.quorum.voters", "")),
                new Change("listeners", "PLAINTEXT://127.0.0.1:19092,CONTROLLER://" + controller),
                new Change("advertised.listeners", "PLAINTEXT://localhost:19092"),
                new Change("controller.listener.names", "CONTROLLER,OTHER", Map.of(
                        "listeners", listeners + ",OTHER://127.0.0.1:19093",
                        "listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OTHER:PLAINTEXT")),
                new Change("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
                        merged(scram, Map.of("inter.broker.listener.name", "PLAINTEXT", "klamm.listeners.http.bind", ""))),
                new Change("inter.broker.listener.name", "SASL_PLAINTEXT", observer),
                new Change("security.inter.broker.protocol", "SASL_PLAINTEXT", observer),
                new Change("max.connections.per.ip.overrides", "127.0.0.1:5"),
                new Change("config.providers", "file", Map.of(
                        "config.providers.file.class", FileConfigProvider.class.getName(),
                        "broker.rack", "${file:" + values + ":rack}")),
                new Change("principal.builder.class", KafkaPrincipalBuilder.class.getName()),
                new Change("group.share.assignors", SimpleAssignor.class.getName()),
                new Change("group.streams.assignors", StickyTaskAssignor.class.getName()))
                .collect(Collectors.toMap(Change::name, change -> change));
    }

    private Klamm.Import importOf(Map<String, String> settings) throws IOException, InterruptedException {
        Path file = Files.createTempFile(node.directory(), "server", ".properties");
        return klamm.importFile(Files.writeString(file, Node.lines(node.settingsWith(settings))));
    }
}
