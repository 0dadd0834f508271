// Builds a topology from the words that topologies.txt explains. Its twin is src/streams/tests/java/builder.rs.

import java.time.Duration;
import java.util.*;
import java.util.function.Supplier;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;

final class Builder {
    private static final Initializer<String> INITIAL = () -> "0";
    private static final Aggregator<String, String, String> ADD = (key, value, sum) -> sum + "+" + value;
    private static final Reducer<String> COMBINE = (sum, value) -> sum + "*" + value;
    private static final ValueJoiner<String, String, String> PAIR = (left, right) -> left + "&" + right;
    private static final Predicate<Object, String> HOLDS = (key, value) -> hash(value) % 3 > 0;

    private final Deque<KStream<String, String>> streams = new ArrayDeque<>();
    private final Deque<KTable<String, String>> tables = new ArrayDeque<>();
    private final Deque<String> words;
    private final StreamsBuilder builder;
    private final Retention retention;

    Builder(String text, Properties settings) {
        words = new ArrayDeque<>(Arrays.stream(text.split(" ")).filter(it -> !it.startsWith("+")).toList());
        builder = new StreamsBuilder(new TopologyConfig(new StreamsConfig(settings)));
        retention = new Retention(text.contains("+defaults"));
    }

    Topology build() {
        while (!words.isEmpty()) {
            apply(words.pop(), "operator-" + words.size());
        }
        (streams.isEmpty() ? tables.pop().toStream() : streams.pop()).to("out");
        return builder.build();
    }

    private void apply(String word, String name) {
        switch (word) {
            case "stream", "nullable" -> streams.push(builder.stream(words.pop()));
            case "table" -> tables.push(builder.table(words.pop()));
            case "twice" -> streams.push(streams.peek());
            case "table.twice" -> tables.push(tables.peek());
            case "branch" -> streams.pop().split()
                .branch(HOLDS, Branched.withConsumer(streams::push)).defaultBranch(Branched.withConsumer(streams::push));
            case "changes" -> streams.push(tables.pop().toStream());
            case "updates" -> streams.push(tables.pop().toStream().filter((key, value) -> value != null));
            case "to_table" -> tables.push(streams.pop().toTable());
            case "count" -> tables.push(text(streams.pop().groupByKey().count()));
            case "reduce" -> tables.push(streams.pop().groupByKey().reduce(COMBINE));
            case "aggregate" -> tables.push(streams.pop().groupByKey().aggregate(INITIAL, ADD));
            default -> {
                if (word.startsWith("table.")) {
                    tables.push(onTable(tables.pop(), word, name));
                } else {
                    streams.push(onStream(streams.pop(), word, name));
                }
            }
        }
    }

    private KStream<String, String> onStream(KStream<String, String> stream, String word, String name) {
        return switch (word) {
            case "filter" -> stream.filter(HOLDS);
            case "inspect" -> stream.peek((key, value) -> { });
            case "map_values", "try_map_values" -> stream.mapValues(value -> value + "!");
            case "flat_map_values" -> stream.flatMapValues(Builder::parts);
            case "key_by" -> stream.selectKey((key, value) -> group(value));
            case "map" -> stream.map((key, value) -> KeyValue.pair(group(value), PAIR.apply(key, value)));
            case "flat_map" -> stream.flatMap((key, value) -> parts(value).stream().map(it -> KeyValue.pair(group(it), it)).toList());
            case "repartition" -> stream.repartition();
            case "merge" -> streams.pop().merge(stream);
            case "join_table" -> stream.join(tables.pop(), PAIR);
            case "left_join_table" -> stream.leftJoin(tables.pop(), PAIR);
            case "windows" -> results(windows(stream));
            case "sessions" -> results(sessions(stream));
            default -> join(streams.pop(), stream, word, name);
        };
    }

    private KTable<String, String> onTable(KTable<String, String> table, String word, String name) {
        Supplier<KGroupedTable<String, String>> grouped = () -> table.groupBy((key, value) -> KeyValue.pair(group(value), value));
        return switch (word) {
            case "table.filter" -> table.filter(HOLDS);
            case "table.map_values" -> table.mapValues(value -> value + "!");
            case "table.materialize" -> table.mapValues(value -> value, Materialized.as(name));
            case "table.count" -> text(grouped.get().count());
            case "table.aggregate" -> grouped.get().aggregate(INITIAL, ADD, (key, value, sum) -> sum + "-" + value);
            case "table.join" -> tables.pop().join(table, PAIR);
            case "table.left_join" -> tables.pop().leftJoin(table, PAIR);
            case "table.outer_join" -> tables.pop().outerJoin(table, PAIR);
            default -> throw new IllegalArgumentException(word);
        };
    }

    private KStream<String, String> join(KStream<String, String> left, KStream<String, String> right, String word, String name) {
        Duration before = millis(), after = millis(), grace = millis();
        var window = JoinWindows.ofTimeDifferenceAndGrace(before, grace).after(after);
        return switch (word) {
            case "join" -> left.join(right, PAIR, window, retention.of(window, name));
            case "left_join" -> left.leftJoin(right, PAIR, window, retention.of(window, name));
            case "outer_join" -> left.outerJoin(right, PAIR, window, retention.of(window, name));
            default -> throw new IllegalArgumentException(word);
        };
    }

    private KTable<Windowed<String>, String> windows(KStream<String, String> stream) {
        Duration size = millis(), advance = millis(), grace = millis();
        var grouped = stream.groupByKey().windowedBy(TimeWindows.ofSizeAndGrace(size, grace).advanceBy(advance))
            .emitStrategy(strategy(accept("final")));
        return switch (words.pop()) {
            case "count" -> text(grouped.count(retention.ofWindows()));
            case "reduce" -> grouped.reduce(COMBINE, retention.ofWindows());
            default -> grouped.aggregate(INITIAL, ADD, retention.ofWindows());
        };
    }

    private KTable<Windowed<String>, String> sessions(KStream<String, String> stream) {
        var sessions = SessionWindows.ofInactivityGapAndGrace(millis(), millis());
        boolean isFinal = accept("final");
        var grouped = stream.groupByKey().windowedBy(sessions).emitStrategy(strategy(isFinal));
        return switch (words.pop()) {
            case "count" -> text(grouped.count(retention.of(sessions, isFinal)));
            case "reduce" -> grouped.reduce(COMBINE, retention.of(sessions, isFinal));
            default -> grouped.aggregate(INITIAL, ADD, (key, one, other) -> one + "/" + other, retention.of(sessions, isFinal));
        };
    }

    private KStream<String, String> results(KTable<Windowed<String>, String> table) {
        return (accept("table.filter") ? table.filter(HOLDS) : table)
            .toStream((it, value) -> it.key() + "@" + it.window().start() + "-" + it.window().end());
    }

    private boolean accept(String word) {
        return word.equals(words.peek()) && words.remove(word);
    }

    private Duration millis() {
        return Duration.ofMillis(Long.parseLong(words.pop()));
    }

    private static EmitStrategy strategy(boolean isFinal) {
        return isFinal ? EmitStrategy.onWindowClose() : EmitStrategy.onWindowUpdate();
    }

    private static <K> KTable<K, String> text(KTable<K, Long> counts) {
        return counts.mapValues(count -> count.toString());
    }

    private static int hash(String value) {
        return String.valueOf(value).chars().sum();
    }

    private static String group(String value) {
        return Arrays.asList("a", "b", "c", "a", "b", "a", null).get(hash(value) % 7);
    }

    private static List<String> parts(String value) {
        return List.of(value + "x", value + "y").subList(0, hash(value) % 3);
    }
}
