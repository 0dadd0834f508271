import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The loads of compare-transactions.sh. The argument is the nodes' addresses. */
public class TransactionLoad extends Generator {
    /** How many times a measurement of latency takes, whatever its duration. */
    private static final int TIMES_MIN = 10;
    private static final int TIMES_MAX = 30_000;
    private static final int TRANSACTIONS_BEFORE_KILL = 20;
    private static final byte[] SMALL = randomBytes(100);
    private static final byte[] LARGE = randomBytes(1024);

    public static void main(String[] args) throws Exception {
        serve(args[0], words -> switch (words[0]) {
            case "produce" -> produce(words[1], Integer.parseInt(words[2]), Integer.parseInt(words[3]));
            case "copy" -> copy(words[1], Integer.parseInt(words[2]));
            case "commit" -> commit(Integer.parseInt(words[1]));
            case "kill-coordinator" -> killCoordinator(words[1], Arrays.copyOfRange(words, 2, words.length));
            default -> throw new IllegalArgumentException(words[0]);
        });
    }

    /** Records as fast as they go, with a commit after each interval, or without transactions if that is 0. */
    private static String produce(String topic, int records, int intervalMs) throws Exception {
        boolean transacts = intervalMs > 0;
        var failure = new AtomicReference<Exception>();
        Callback noteFailure = (metadata, error) -> {
            if (error != null) {
                failure.set(error);
            }
        };
        try (var producer = producer(transacts ? topic : null, BATCHED)) {
            // Connections and the producer id are there before the clock starts.
            if (transacts) {
                producer.beginTransaction();
            }
            sendToAllPartitions(producer, topic);
            long start = System.nanoTime();
            long transactionStart = start;
            for (int i = 0; i < records; i++) {
                producer.send(new ProducerRecord<>(topic, LARGE), noteFailure);
                if (msSince(transactionStart) >= intervalMs && transacts) {
                    producer.commitTransaction();
                    producer.beginTransaction();
                    transactionStart = System.nanoTime();
                }
            }
            if (transacts) {
                producer.commitTransaction();
            }
            producer.flush();
            if (failure.get() != null) {
                throw failure.get();
            }
            return "records_s=" + Math.round(records * 1000.0 / msSince(start));
        }
    }

    /** A member of a group copies one record at a time and commits its offset, in a transaction or "plain". */
    private static String copy(String mode, int durationMs) throws Exception {
        boolean transacts = !mode.equals("plain");
        String input = mode + "-in";
        String output = mode + "-out";
        double[] times = new double[TIMES_MAX];
        int count = 0;
        create(input, 1);
        create(output, 1);
        try (var producer = producer(null, BATCHED)) {
            for (int i = 0; i <= TIMES_MAX; i++) {
                producer.send(new ProducerRecord<>(input, SMALL));
            }
        }
        try (var consumer = consumer(mode); var producer = producer(transacts ? mode : null, AT_ONCE)) {
            consumer.subscribe(List.of(input));
            // Joining the group doesn't count.
            nextRecord(consumer);
            for (long first = System.nanoTime(); goesOn(count, first, durationMs); count++) {
                long start = System.nanoTime();
                var consumed = nextRecord(consumer);
                var copy = new ProducerRecord<byte[], byte[]>(output, consumed.iterator().next().value());
                if (transacts) {
                    producer.beginTransaction();
                    producer.send(copy);
                    producer.sendOffsetsToTransaction(consumed.nextOffsets(), consumer.groupMetadata());
                    producer.commitTransaction();
                } else {
                    producer.send(copy).get();
                    consumer.commitSync(consumed.nextOffsets());
                }
                times[count] = msSince(start);
            }
        }
        return summary("copy", times, count);
    }

    /**
     * Transactions of one record, back to back. All times count from the call of commitTransaction: until it returns,
     * until a consumer has the record, and until the record of the next transaction is acknowledged.
     */
    private static String commit(int durationMs) throws Exception {
        String topic = "commit";
        create(topic, 1);
        long[] commits = new long[TIMES_MAX];
        double[] answered = new double[TIMES_MAX];
        double[] next = new double[TIMES_MAX];
        int count = 0;
        var arrivals = CompletableFuture.supplyAsync(() -> arrivals(topic));
        try (var producer = producer(topic, AT_ONCE)) {
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, SMALL)).get();
            for (long first = System.nanoTime(); goesOn(count, first, durationMs); count++) {
                commits[count] = System.nanoTime();
                producer.commitTransaction();
                answered[count] = msSince(commits[count]);
                producer.beginTransaction();
                producer.send(new ProducerRecord<>(topic, SMALL)).get();
                next[count] = msSince(commits[count]);
            }
            producer.send(new ProducerRecord<>(topic, null));
            producer.commitTransaction();
        }
        List<Long> arrived = arrivals.get();
        double[] readable = new double[count];
        Arrays.setAll(readable, i -> (arrived.get(i) - commits[i]) / 1e6);
        return String.join(" ",
            summary("answered", answered, count), summary("readable", readable, count), summary("next", next, count));
    }

    /** When a consumer with read_committed gets each record of the topic, up to one without a value. */
    private static List<Long> arrivals(String topic) {
        var times = new ArrayList<Long>();
        try (var consumer = consumer(null)) {
            consumer.assign(List.of(new TopicPartition(topic, 0)));
            while (nextRecord(consumer).iterator().next().value() != null) {
                times.add(System.nanoTime());
            }
        }
        return times;
    }

    /** Kills the node of a producer's coordinator right after a commit, and times the next transaction. */
    private static String killCoordinator(String topic, String[] pidsOfNodes) throws Exception {
        try (var producer = producer(topic, AT_ONCE)) {
            int node = admin.describeTransactions(List.of(topic)).description(topic).get().coordinatorId();
            var process = ProcessHandle.of(Long.parseLong(pidsOfNodes[node - 1])).orElseThrow();
            for (int i = 0; i < TRANSACTIONS_BEFORE_KILL; i++) {
                transact(producer, topic);
            }
            boolean isController = admin.describeMetadataQuorum().quorumInfo().get().leaderId() == node;
            long start = System.nanoTime();
            if (!process.destroyForcibly()) {
                throw new IllegalStateException("can't kill node " + node);
            }
            transact(producer, topic);
            return "node=" + node + " is_controller=" + isController + " commit_ms=" + Math.round(msSince(start));
        }
    }

    private static void transact(KafkaProducer<byte[], byte[]> producer, String topic) {
        producer.beginTransaction();
        sendToAllPartitions(producer, topic);
        producer.commitTransaction();
    }

    private static void sendToAllPartitions(KafkaProducer<byte[], byte[]> producer, String topic) {
        for (var partition : producer.partitionsFor(topic)) {
            producer.send(new ProducerRecord<>(topic, partition.partition(), null, SMALL));
        }
        producer.flush();
    }

    private static ConsumerRecords<byte[], byte[]> nextRecord(KafkaConsumer<byte[], byte[]> consumer) {
        while (true) {
            var records = consumer.poll(Duration.ofSeconds(1));
            if (!records.isEmpty()) {
                return records;
            }
        }
    }

    /** Without a transactional id it is an idempotent producer. */
    private static KafkaProducer<byte[], byte[]> producer(String transactionalId, Map<String, Object> settings) {
        var config = new HashMap<>(settings);
        config.put("bootstrap.servers", bootstrap);
        config.put("transactional.id", transactionalId);
        config.values().removeIf(value -> value == null);
        var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        if (transactionalId != null) {
            producer.initTransactions();
        }
        return producer;
    }

    /** The group may be null. */
    private static KafkaConsumer<byte[], byte[]> consumer(String group) {
        var config = new HashMap<String, Object>(Map.of("bootstrap.servers", bootstrap, "max.poll.records", 1,
            "auto.offset.reset", "earliest", "enable.auto.commit", false, "isolation.level", "read_committed"));
        if (group != null) {
            config.put("group.id", group);
        }
        return new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    /** Whether a measurement of latency takes another time. */
    private static boolean goesOn(int count, long start, int durationMs) {
        return count < TIMES_MIN || count < TIMES_MAX && msSince(start) < durationMs;
    }
}
