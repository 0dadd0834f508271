import java.util.ArrayList;
import java.util.List;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.ConfigKey;

/** Guesses values for a setting from Kafka's definition of it. The caller asks Kafka which of them are valid. */
final class Values {
    private static final Pattern NUMBER = Pattern.compile("-?\\d+");
    private static final Pattern WORD = Pattern.compile("[A-Za-z]\\w+");

    private Values() {}

    /** Ordinary values first, then extreme ones. */
    static List<String> of(ConfigKey key) {
        var values = new ArrayList<String>();
        switch (key.type) {
            case BOOLEAN -> values.addAll(List.of("true", "false"));
            case SHORT, INT, LONG -> {
                if (key.defaultValue instanceof Number number) {
                    long usual = number.longValue();
                    List.of(usual + 1, usual - 1, usual * 2, usual / 2).forEach(value -> values.add(value.toString()));
                }
                values.addAll(List.of("2", "3", "1000", "86400000"));
                values.addAll(inValidator(key, NUMBER));
                values.addAll(List.of("1", "0", "-1", "-2", "" + max(key), "" + (-max(key) - 1)));
            }
            case DOUBLE -> values.addAll(List.of("0.25", ".75", "1e-3", "1048576", "0", "1", "" + Double.MAX_VALUE));
            case CLASS -> values.add(Object.class.getName());
            case LIST -> {
                var words = inValidator(key, WORD);
                values.addAll(words);
                if (key.defaultValue instanceof List<?> items) {
                    items.forEach(item -> values.add(item.toString()));
                }
                values.addAll(List.of(String.join(",", words), String.join(" , ", words.reversed()), "other", "one,two", ""));
            }
            case STRING, PASSWORD -> {
                values.addAll(inValidator(key, WORD));
                values.addAll(List.of("other", ""));
            }
        }
        return values.stream().distinct().toList();
    }

    static boolean isWhole(ConfigKey key) {
        return List.of(ConfigDef.Type.SHORT, ConfigDef.Type.INT, ConfigDef.Type.LONG).contains(key.type);
    }

    /** The largest number of the setting's type. */
    static long max(ConfigKey key) {
        return switch (key.type) {
            case SHORT -> Short.MAX_VALUE;
            case INT -> Integer.MAX_VALUE;
            default -> Long.MAX_VALUE;
        };
    }

    /** A validator prints its range or its choices. */
    private static List<String> inValidator(ConfigKey key, Pattern pattern) {
        return pattern.matcher(key.validator == null ? "" : key.validator.toString()).results().map(MatchResult::group).toList();
    }
}
