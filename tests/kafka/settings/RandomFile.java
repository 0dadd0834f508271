import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;
import java.util.regex.Pattern;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.ConfigKey;
import org.apache.kafka.server.config.ConfigSynonym;
import org.apache.kafka.server.config.ServerTopicConfigSynonyms;

/** Random settings that Kafka accepts together, and odd ways to write them. */
final class RandomFile {
    /** The settings of topics, groups, transactions and limits. None of them is an address or a path. */
    private static final Pattern CHOSEN = Pattern.compile("log\\.(?!dirs?$).*|(compression|group|offsets?|transaction(al)?|producer|errors)\\..*"
            + "|auto\\.create\\..*|delete\\.topic\\..*|num\\.partitions|default\\..*|min\\..*|unclean\\..*|message\\..*|replica\\.lag\\..*"
            + "|max\\.connections(\\.per\\.ip)?|connections\\.max\\..*|socket\\.request\\..*|queued\\..*");
    /** With lower limits, the check's own client couldn't describe the broker. */
    private static final Map<String, Integer> NEEDED_BY_CLIENT =
            Map.of("max.connections", 10, "max.connections.per.ip", 10, "connections.max.idle.ms", 10_000);
    private static final int SETTINGS_MAX = 60;
    private static final int GUESSES_MAX = 4;

    private final Random random;

    RandomFile(long seed) {
        random = new Random(seed);
    }

    Map<String, String> settings(Node node) {
        var names = new ArrayList<>(Kafka.SETTINGS.keySet().stream().filter(CHOSEN.asMatchPredicate()).toList());
        Collections.shuffle(names, random);
        var settings = new LinkedHashMap<String, String>();
        for (String name : names.subList(0, random.nextInt(SETTINGS_MAX / 4, SETTINGS_MAX))) {
            add(node, settings, name);
        }
        // Synonyms would rarely meet by chance.
        for (var synonyms : new TreeMap<>(ServerTopicConfigSynonyms.ALL_TOPIC_CONFIG_SYNONYMS).values()) {
            for (ConfigSynonym synonym : synonyms) {
                if (synonyms.size() > 1 && random.nextBoolean()) {
                    add(node, settings, synonym.name());
                }
            }
        }
        return settings;
    }

    private void add(Node node, Map<String, String> settings, String name) {
        for (int guess = 0; guess < GUESSES_MAX && !settings.containsKey(name); guess++) {
            settings.put(name, value(Kafka.SETTINGS.get(name)));
            if (locksOutTheCheck(name, settings.get(name)) || !Kafka.accepts(node, settings)) {
                settings.remove(name);
            }
        }
    }

    private static boolean locksOutTheCheck(String name, String value) {
        return NEEDED_BY_CLIENT.containsKey(name) && Long.parseLong(value) > 0 && Long.parseLong(value) < NEEDED_BY_CLIENT.get(name);
    }

    private String value(ConfigKey key) {
        if (Values.isWhole(key) && random.nextBoolean()) {
            // All orders of magnitude are equally likely.
            return "" + (long) Math.pow(Values.max(key), random.nextDouble());
        }
        return oneOf(Values.of(key));
    }

    /** The lines for a setting, in a spelling that means the same to Kafka. */
    String spell(String name, String value) {
        ConfigKey key = Kafka.SETTINGS.get(name);
        String end = oneOf(List.of("\n", "\r\n"));
        if (key.type == ConfigDef.Type.BOOLEAN && random.nextBoolean()) {
            value = value.toUpperCase(Locale.ROOT);
        } else if (Values.isWhole(key) && !value.startsWith("-") && random.nextInt(8) == 0) {
            value = oneOf(List.of("+", "0")) + value;
        }
        String before = oneOf(List.of("", "", "", "  ", "\t", end, "# " + name + "=7" + end, "! a comment" + end, name + "=overridden" + end));
        String separator = oneOf(List.of("=", "=", " = ", ":", " : ", " ", "\t", "=\\" + end + "    "));
        return before + name + separator + value + oneOf(List.of("", "", " ", "\t")) + end;
    }

    private String oneOf(List<String> choices) {
        return choices.get(random.nextInt(choices.size()));
    }
}
