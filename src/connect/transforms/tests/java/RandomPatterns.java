import java.util.ArrayList;
import java.util.List;

/** Regular expressions and date patterns from a seed, within the syntax that Klamm accepts. */
final class RandomPatterns {
    /** A regular expression, and a text that it probably matches. */
    record Regex(String pattern, String sample) {
        Regex then(Regex next) {
            return new Regex(pattern + next.pattern, sample + next.sample);
        }
    }

    /** Patterns, each with the characters of its samples. */
    private static final String[][] ATOMS = {
        {"a", "a"}, {"b", "b"}, {"B", "B"}, {"_", "_"}, {"-", "-"}, {"é", "é"}, {".", "ab.é"}, {".", "a1"}, {"\\.", "."}, {"\\-", "-"},
        {"\\d", "12٣"}, {"\\D", "a-"}, {"\\w", "aB1_é"}, {"\\W", ".é"}, {"\\S", "a"}, {"[a-c]", "abc"}, {"[^.]", "aB"}, {"[\\w-.]", "a-."},
        {"[]a]", "]a"}, {"[a-z&&[^b]]", "ab"}, {"[+--]", ",-"}, {"[a[1-3]]", "a2"}, {"[^a[b]]", "bc"}, {"[~~&]", "~&"}, {"[^\\W_]", "a_"},
        {"\\Q.\\E", "."}, {"\\x41", "A"}, {"\\u00e9", "é"}, {"}", "}"}, {"#", "#"}, {"\\<", "<"}, {"(?i:[a-b]é)", "A"}, {"(?i:k)", "kKK"},
        {"\\p{Alpha}", "aé"}, {"\\p{L}", "aé"}, {"\\P{Lower}", "Aa"}, {"\\p{Punct}", "._"},
    };

    private final RandomData data;
    /** How many groups the regular expression has so far. */
    int groups;

    RandomPatterns(RandomData data) {
        this.data = data;
    }

    /** It never matches empty text, so it may be repeated. */
    Regex regex(int depth) {
        Regex regex = repeated(atom(depth), "", "", "+", "+?", "{2}", "{1,3}");
        for (int left = data.random.nextInt(3); left > 0; left--) {
            if (data.oneIn(10)) {
                regex = regex.then(new Regex(data.pick("(?!b)", "(?=\\w)", "(?<!\\.)", "(?<=a)"), ""));
            }
            regex = regex.then(repeated(atom(depth), "", "", "*", "*", "?", "+", "*?", "??", "*+", "{0,2}"));
        }
        return regex;
    }

    private Regex atom(int depth) {
        if (depth == 0 || data.oneIn(2)) {
            String[] atom = data.pick(ATOMS);
            return new Regex(atom[0], String.valueOf(atom[1].charAt(data.random.nextInt(atom[1].length()))));
        }
        String start = data.oneIn(4) ? "(?:" : data.pick("(", "(?<g" + ++groups + ">");
        Regex first = regex(depth - 1);
        if (data.oneIn(2)) {
            return new Regex(start + first.pattern + ")", first.sample);
        }
        Regex second = regex(0);
        return new Regex(start + first.pattern + "|" + second.pattern + ")", data.pick(first, second).sample);
    }

    private Regex repeated(Regex atom, String... quantifiers) {
        String quantifier = data.pick(quantifiers);
        if (quantifier.equals("*+") && atom.pattern.startsWith("(")) {
            // Java would keep what the group has captured in an attempt that failed.
            quantifier = "*";
        }
        int count = switch (quantifier) {
            case "" -> 1;
            case "{2}" -> 2;
            case "?", "??" -> data.random.nextInt(2);
            default -> data.random.nextInt(quantifier.startsWith("*") ? 0 : 1, 3);
        };
        return new Regex(atom.pattern + quantifier, atom.sample.repeat(count));
    }

    /** Any fields. */
    String writtenDate() {
        StringBuilder pattern = new StringBuilder();
        for (int left = data.random.nextInt(2, 8); left > 0; left--) {
            char letter = "GyYMLwWDdFEuaHkKhmsSzZX".charAt(data.random.nextInt(23));
            pattern.append(String.valueOf(letter).repeat(data.random.nextInt(1, letter == 'X' ? 4 : 6)));
            pattern.append(data.pick("-", "_", "'T'", "'o''clock'", "'' "));
        }
        return pattern.toString();
    }

    /** Fields that don't contradict each other. */
    String readableDate() {
        List<String> fields = new ArrayList<>(List.of(data.pick("yyyy", "yyyy", "y", "yyyy G")));
        fields.addAll(List.of(data.pick("MM dd", "MM dd", "M d", "MMM d", "dd MMMM", "EEE MM dd", "DDD", "MM").split(" ")));
        fields.addAll(List.of(data.pick("HH mm ss", "HH mm ss SSS", "H m s S", "hh mm a", "K a", "kk mm", "h", "ss SSSSSS").split(" ")));
        if (data.oneIn(2)) {
            fields.add(data.pick("Z", "X", "XX", "XXX"));
        }
        // Without separators, only fields of fixed width can be told apart.
        boolean isCompact = data.oneIn(2) && fields.stream().noneMatch(field -> field.matches("[yMdHhK]"));
        StringBuilder pattern = new StringBuilder();
        fields.forEach(field -> pattern.append(pattern.isEmpty() || isCompact ? "" : data.pick("-", ":", " ", "/", "'T'")).append(field));
        return pattern.toString();
    }
}
