import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.ExecutionException;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import kafka.server.KafkaConfig;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.ConfigKey;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.server.config.ConfigSynonym;
import org.apache.kafka.server.config.ServerTopicConfigSynonyms;
import org.apache.kafka.storage.internals.log.LogConfig;

/**
 * From the same server.properties, Klamm describes the same values as Kafka for the broker, a new topic and a new group. A value
 * may differ if a notice names its setting, or if the file doesn't set it and the manual lists it among the differing defaults.
 */
final class SameValues {
    /** Klamm describes the listeners for clients as they are, and nothing of Kafka's controller. */
    private static final Set<String> OF_THE_NODE = Set.of("listeners", "advertised.listeners", "listener.security.protocol.map",
            "process.roles", "controller.listener.names", "controller.quorum.voters");
    /** Klamm leaves these out of a topic's description, so that tools can copy the rest to a cluster of Kafka 4.3. */
    private static final Set<String> LISTED_ONLY_IF_SET = Set.of("errors.deadletterqueue.group.enable", "max.decompressed.message.bytes");
    /** All negative numbers mean that there is no limit. */
    private static final Set<String> UNLIMITED_IF_NEGATIVE = Set.of("log.retention.bytes", "retention.bytes");

    private final Klamm klamm;
    private final Set<String> differingDefaults;
    private final List<String> failures = new ArrayList<>();
    private final Set<String> differing = new TreeSet<>();
    private int comparedCount;

    SameValues(Klamm klamm, Path manual) throws IOException {
        this.klamm = klamm;
        var name = Pattern.compile("`([a-z.]+)`");
        differingDefaults = Files.readAllLines(manual).stream()
                .dropWhile(line -> !line.strip().equals("| Setting | Klamm | Kafka |"))
                .takeWhile(line -> !line.isBlank())
                .flatMap(line -> name.matcher(line.split("\\|")[1]).results().map(match -> match.group(1)))
                .collect(Collectors.toSet());
        if (differingDefaults.isEmpty()) {
            throw new IOException(manual + " has no table of differing defaults");
        }
    }

    /** Also shows that a running Kafka answers as {@link Kafka#describe} does, on which the random files rely. */
    List<String> ofRealBroker(Path settings) throws Exception {
        String text = Files.readString(settings);
        Node node = Node.in(klamm.directory());
        Path file = node.write(text);
        var server = Kafka.start(file);
        Map<ConfigResource, Map<String, String>> expected;
        try {
            expected = describe(node);
        } finally {
            server.shutdown();
            server.awaitShutdown();
        }
        KafkaConfig config = Kafka.read(file);
        for (ConfigResource resource : Node.RESOURCES) {
            if (!expected.get(resource).equals(Kafka.describe(config, resource))) {
                failures.add("Kafka's handler alone describes " + resource + " otherwise than a running Kafka");
            }
        }
        // The same place, so that addresses and paths are equal too.
        Files.move(node.directory().resolve("data"), node.directory().resolve("kafka-data"));
        compare(settings.getFileName().toString(), node, file, klamm.importFile(file), expected);
        return finish();
    }

    List<String> ofRandomFiles(long firstSeed, int count) throws Exception {
        for (long seed = firstSeed; seed < firstSeed + count; seed++) {
            ofRandomFile(seed);
        }
        return finish();
    }

    private List<String> finish() {
        System.out.println(comparedCount + " values compared");
        if (comparedCount == 0) {
            failures.add("no value was compared");
        }
        return failures;
    }

    /** Takes refused settings out until Klamm accepts the file, so that one refusal doesn't hide the other settings. */
    private void ofRandomFile(long seed) throws Exception {
        Node node = Node.in(klamm.directory());
        var random = new RandomFile(seed);
        Map<String, String> settings = random.settings(node);
        var lines = new LinkedHashMap<String, String>();
        settings.forEach((name, value) -> lines.put(name, random.spell(name, value)));
        while (Kafka.accepts(node, settings)) {
            Path file = node.write(settings.keySet().stream().map(lines::get).collect(Collectors.joining()));
            Klamm.Import result = klamm.importFile(file);
            if (!result.isRefused()) {
                KafkaConfig config = Kafka.read(file);
                var expected = new HashMap<ConfigResource, Map<String, String>>();
                Node.RESOURCES.forEach(resource -> expected.put(resource, Kafka.describe(config, resource)));
                compare("seed " + seed, node, file, result, expected);
                return;
            }
            System.out.print("seed " + seed + ": " + result.refusal().messages());
            if (!settings.keySet().removeIf(result.refusal()::names)) {
                failures.add("seed " + seed + ": the refusal names no setting of the file: " + result.refusal().messages().strip());
                return;
            }
        }
        System.out.println("seed " + seed + ": Kafka doesn't accept the rest of the file");
    }

    private void compare(String label, Node node, Path file, Klamm.Import notices, Map<ConfigResource, Map<String, String>> expected)
            throws Exception {
        Map<String, Object> given = Kafka.read(file).originals();
        Map<ConfigResource, Map<String, String>> described;
        try (var _ = klamm.start(file)) {
            described = describe(node);
        } catch (IOException | ExecutionException error) {
            failures.add(label + ": " + error + "\n" + Node.lines(new TreeMap<>(Kafka.read(file).originalsStrings())));
            return;
        }
        for (ConfigResource resource : Node.RESOURCES) {
            for (String name : new TreeSet<>(expected.get(resource).keySet())) {
                List<String> sources = sourcesOf(resource, name);
                List<String> inFile = sources.stream().filter(given::containsKey).toList();
                boolean hasOtherDefault = differingDefaults.contains(name) || sources.stream().anyMatch(differingDefaults::contains);
                if (inFile.isEmpty() ? hasOtherDefault : notices.names(inFile.getFirst())) {
                    continue;
                }
                var inputs = inFile.stream().map(source -> source + "=" + given.get(source).toString().strip()).toList();
                differenceIn(resource, name, expected, described.get(resource), !inFile.isEmpty()).ifPresent(difference -> {
                    // One example of each is enough.
                    if (differing.add(resource.type() + name + inFile)) {
                        failures.add("%s: %s %s %s, given %s".formatted(label, resource.type(), name, difference, inputs));
                    }
                });
            }
        }
    }

    private Optional<String> differenceIn(ConfigResource resource, String name, Map<ConfigResource, Map<String, String>> expected,
            Map<String, String> described, boolean isGiven) {
        ConfigKey key = keyOf(resource, name);
        String kafkas = expected.get(resource).get(name);
        String klamms = described.get(name);
        if (resource == Node.BROKER) {
            // Kafka also lists the names in the file that it doesn't know, which are Klamm's own keys.
            if (key == null || OF_THE_NODE.contains(name)) {
                return Optional.empty();
            }
            // Kafka repeats each unit of a time as it was given. Klamm describes the time that applies.
            Optional<String> ofTopics = topicConfigWithUnits(name);
            if (ofTopics.isPresent() && !sourcesOf(Node.TOPIC, ofTopics.get()).getFirst().equals(name)) {
                boolean fits = !(parse(key, klamms) instanceof ConfigException);
                return fits ? Optional.empty() : Optional.of("is " + klamms + " in Klamm, which is no " + key.type);
            }
            kafkas = ofTopics.map(expected.get(Node.TOPIC)::get).orElse(kafkas);
            // Klamm needn't describe a setting that nobody has changed.
            if (!described.containsKey(name) && (!isGiven || Objects.equals(parse(key, kafkas), key.defaultValue))) {
                return Optional.empty();
            }
        }
        if (resource == Node.TOPIC && !isGiven && !described.containsKey(name) && LISTED_ONLY_IF_SET.contains(name)) {
            return Optional.empty();
        }
        comparedCount++;
        if (described.containsKey(name) && (Objects.equals(kafkas, klamms) || Objects.equals(parse(key, kafkas), parse(key, klamms)))) {
            return Optional.empty();
        }
        return Optional.of("is " + kafkas + " in Kafka, but " + described.getOrDefault(name, "missing") + " in Klamm");
    }

    /** The topics' config that this setting is one of several synonyms for, as `log.roll.hours` is for `segment.ms`. */
    private static Optional<String> topicConfigWithUnits(String name) {
        return LogConfig.configNames().stream()
                .filter(config -> sourcesOf(Node.TOPIC, config).size() > 1 && sourcesOf(Node.TOPIC, config).contains(name))
                .findFirst();
    }

    /** The broker's settings that a value comes from. The first that is given counts. */
    private static List<String> sourcesOf(ConfigResource resource, String name) {
        return switch (resource.type()) {
            case TOPIC -> ServerTopicConfigSynonyms.ALL_TOPIC_CONFIG_SYNONYMS.getOrDefault(name, List.of()).stream()
                    .map(ConfigSynonym::name).toList();
            case GROUP -> GroupConfig.brokerSynonym(name).stream().toList();
            default -> topicConfigWithUnits(name).map(config -> sourcesOf(Node.TOPIC, config)).orElse(List.of(name));
        };
    }

    private static ConfigKey keyOf(ConfigResource resource, String name) {
        return switch (resource.type()) {
            case TOPIC -> LogConfig.configKeys().get(name);
            case GROUP -> GroupConfig.CONFIG_DEF.configKeys().get(name);
            default -> Kafka.SETTINGS.get(name);
        };
    }

    /** The value that Kafka reads from a text, or its error. */
    private static Object parse(ConfigKey key, String text) {
        if (text == null) {
            return null;
        }
        try {
            boolean ignoresCase = key.validator instanceof ConfigDef.CaseInsensitiveValidString;
            Object value = ConfigDef.parseType(key.name, ignoresCase ? text.toLowerCase(Locale.ROOT) : text, key.type);
            return UNLIMITED_IF_NEGATIVE.contains(key.name) ? Long.valueOf(Math.max((Long) value, -1)) : value;
        } catch (ConfigException error) {
            return error;
        }
    }

    /** Creates the topic, and describes all resources. */
    private static Map<ConfigResource, Map<String, String>> describe(Node node) throws InterruptedException, ExecutionException {
        try (Admin admin = node.admin()) {
            admin.createTopics(List.of(new NewTopic(Node.TOPIC.name(), 1, (short) 1))).all().get();
            while (true) {
                try {
                    var values = new HashMap<ConfigResource, Map<String, String>>();
                    admin.describeConfigs(Node.RESOURCES).all().get().forEach((resource, config) -> {
                        values.put(resource, new HashMap<>());
                        config.entries().forEach(entry -> values.get(resource).put(entry.name(), entry.value()));
                    });
                    return values;
                } catch (ExecutionException error) {
                    // Kafka's broker learns of the topic after its controller has answered.
                    if (!(error.getCause() instanceof UnknownTopicOrPartitionException)) {
                        throw error;
                    }
                }
            }
        }
    }
}
