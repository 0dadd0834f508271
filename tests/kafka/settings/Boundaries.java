import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.ExecutionException;
import java.util.function.Predicate;
import kafka.server.ControllerConfigurationValidator;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.AlterConfigsOptions;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.CreateTopicsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.config.ConfigDef.ConfigKey;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Klamm accepts the extreme values of topics' and groups' configs that Kafka's controller accepts. */
final class Boundaries {
    /** What Klamm may refuse, as a regular expression for NAME=VALUE, and why. An entry that excuses nothing fails the check. */
    private static final Map<String, String> EXCEPTIONS = Map.of(
            "internal\\.segment\\.bytes=.*", "Kafka has it for its own tests, and hides it from users",
            "errors\\.deadletterqueue\\.topic\\.name=other", "Klamm checks the prefix of the name at once, not at the first dead letter");

    /** Values with a syntax of their own. */
    private static final Map<String, List<String>> MORE_VALUES = Map.of(
            "leader.replication.throttled.replicas", List.of("*", "0:1,1:2"),
            "follower.replication.throttled.replicas", List.of("*", "0:1,1:2"),
            "share.auto.offset.reset", List.of("by_duration:PT0S", "by_duration:P365DT1H1M1.5S"),
            "streams.assignor.name", List.of("sticky"),
            "errors.deadletterqueue.topic.name", List.of("dlq.orders"));

    private Boundaries() {}

    static List<String> check(Klamm klamm) throws Exception {
        Node node = Node.in(klamm.directory());
        var file = node.write("");
        var validator = new ControllerConfigurationValidator(Kafka.read(file));
        var refusals = new TreeMap<String, String>();
        int count = 0;
        try (var _ = klamm.start(file); Admin admin = node.admin()) {
            admin.createTopics(List.of(new NewTopic(Node.TOPIC.name(), 1, (short) 1))).all().get();
            for (ConfigResource resource : List.of(Node.TOPIC, Node.GROUP)) {
                var keys = resource == Node.TOPIC ? LogConfig.configKeys() : GroupConfig.CONFIG_DEF.configKeys();
                for (ConfigKey key : keys.values()) {
                    for (String value : valuesOf(key, guess -> accepts(validator, resource, key.name, guess))) {
                        refusalOf(admin, resource, key.name, value).ifPresent(reason -> refusals.put(key.name + "=" + value, reason));
                        count++;
                    }
                }
            }
        }
        System.out.printf("%d values that Kafka accepts, %d refused%n", count, refusals.size());
        var failures = new ArrayList<String>();
        EXCEPTIONS.forEach((pattern, reason) -> {
            if (!refusals.keySet().removeIf(config -> config.matches(pattern))) {
                failures.add("the exception for " + pattern + " is out of date: " + reason);
            }
        });
        refusals.forEach((config, reason) -> failures.add(config + " is refused: " + reason));
        return failures;
    }

    private static boolean accepts(ControllerConfigurationValidator validator, ConfigResource resource, String name, String value) {
        try {
            validator.validate(resource, Map.of(name, value), Map.of());
            return true;
        } catch (RuntimeException _) {
            return false;
        }
    }

    private static Collection<String> valuesOf(ConfigKey key, Predicate<String> isValid) {
        var values = new LinkedHashSet<>(Values.of(key));
        values.addAll(MORE_VALUES.getOrDefault(key.name, List.of()));
        values.removeIf(isValid.negate());
        if (values.isEmpty()) {
            throw new IllegalStateException("this check knows no value of " + key.name + " that Kafka accepts");
        }
        if (Values.isWhole(key)) {
            // A group's limits depend on the broker's settings, so its definition doesn't have them.
            long valid = Long.parseLong(values.getFirst());
            values.add("" + farthest(valid, Values.max(key), isValid));
            values.add("" + farthest(valid, -Values.max(key) - 1, isValid));
        }
        return values;
    }

    /** The last valid number on the way to the limit, by bisection. */
    private static long farthest(long valid, long limit, Predicate<String> isValid) {
        if (isValid.test("" + limit)) {
            return limit;
        }
        long middle = (valid & limit) + ((valid ^ limit) >> 1);
        if (middle == valid || middle == limit) {
            return valid;
        }
        return isValid.test("" + middle) ? farthest(middle, limit, isValid) : farthest(valid, middle, isValid);
    }

    private static Optional<String> refusalOf(Admin admin, ConfigResource resource, String name, String value) throws InterruptedException {
        var answers = new ArrayList<KafkaFuture<Void>>();
        var change = new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
        answers.add(admin.incrementalAlterConfigs(Map.of(resource, List.of(change)), new AlterConfigsOptions().validateOnly(true)).all());
        if (resource == Node.TOPIC) {
            var topic = new NewTopic("validated", 1, (short) 1).configs(Map.of(name, value));
            answers.add(admin.createTopics(List.of(topic), new CreateTopicsOptions().validateOnly(true)).all());
        }
        try {
            for (var answer : answers) {
                answer.get();
            }
            return Optional.empty();
        } catch (ExecutionException error) {
            return Optional.of(error.getCause().getMessage());
        }
    }
}
