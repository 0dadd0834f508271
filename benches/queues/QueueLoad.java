import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import java.util.function.IntFunction;
import java.util.function.IntUnaryOperator;
import java.util.stream.DoubleStream;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The loads of run.sh. Each has a new topic and group, from "join" to "leave". The argument is the nodes' addresses. */
public class QueueLoad extends Generator {
    private static final int PROBE_INTERVAL_MS = 20;
    private static final int DELIVERIES_AROUND_KILL = 20;
    private static final int TIMED_BYTES = 100;

    private static int loads;
    private static String topic;
    private static int partitions;
    private static Workers workers;
    private static KafkaShareConsumer<byte[], byte[]> holder;
    /** Without probes. */
    private static int written;
    /** How long after its due time each record has arrived. */
    private static DoubleStream.Builder lateness;
    private static long firstDueMs;

    public static void main(String[] args) throws Exception {
        serve(args[0], words -> {
            IntUnaryOperator number = index -> Integer.parseInt(words[index]);
            return switch (words[0]) {
                case "join" -> join(number.applyAsInt(1), number.applyAsInt(2), words[3]);
                case "hold" -> hold();
                case "fill" -> fill(number.applyAsInt(1), number.applyAsInt(2));
                case "drain" -> drain(number.applyAsInt(1));
                case "trickle" -> trickle(number.applyAsInt(1));
                case "kill-leader" -> killLeader(Arrays.copyOfRange(words, 1, words.length));
                case "fill-delayed" -> fillDelayed(number.applyAsInt(1), number.applyAsInt(2));
                case "await-read" -> awaitRead();
                case "lateness" -> lateness();
                case "leave" -> leave();
                default -> throw new IllegalArgumentException(words[0]);
            };
        });
    }

    private static String join(int partitionCount, int members, String mode) throws Exception {
        topic = "queue-" + ++loads;
        partitions = partitionCount;
        written = 0;
        lateness = DoubleStream.builder();
        create(topic, partitions);
        configure(ConfigResource.Type.GROUP, "share.auto.offset.reset", "earliest");
        // A held record stays locked while the topic is filled and drained.
        configure(ConfigResource.Type.GROUP, "share.record.lock.duration.ms", "60000");
        if (mode.equals("delayed")) {
            configure(ConfigResource.Type.TOPIC, "klamm.delay.max.ms", "86400000");
        }
        workers = new Workers(topic, members, mode);
        probeUntil(() -> workers.joined.await(PROBE_INTERVAL_MS, TimeUnit.MILLISECONDS));
        workers.ready.await();
        return "";
    }

    /** A further member takes a record, and doesn't acknowledge it. */
    private static String hold() throws Exception {
        holder = Workers.member(topic, Workers.ONE_RECORD);
        return probeUntil(() -> !holder.poll(Duration.ofMillis(PROBE_INTERVAL_MS)).isEmpty());
    }

    private static String probeUntil(Callable<Boolean> isDone) throws Exception {
        try (var producer = producer(AT_ONCE)) {
            for (int i = 0; !isDone.call(); i++) {
                producer.send(new ProducerRecord<>(topic, i % partitions, null, null)).get();
            }
        }
        return "";
    }

    private static String fill(int records, int bytes) {
        byte[] value = randomBytes(bytes);
        return write(Map.of(), records, i -> new ProducerRecord<>(topic, value));
    }

    /** The members work until they have got all records, or until the time is over. */
    private static String drain(int durationMs) throws Exception {
        long start = System.nanoTime();
        workers.start(value -> {});
        // The holder's client fetches one more record in the background, and holds that too.
        int expected = holder == null ? written : written - 1;
        while (workers.delivered() < expected && msSince(start) < durationMs) {
            Thread.sleep(1);
        }
        int records = workers.delivered();
        return "records=" + records + " records_s=" + Math.round(records * 1000.0 / msSince(start));
    }

    /** Writes a record each millisecond. Each is due when it should be sent, so a stalled producer hides no latency. */
    private static String trickle(int records) {
        // Delayed records aren't awaited.
        written = workers.delivered();
        workers.start(QueueLoad::noteLateness);
        long startMs = System.currentTimeMillis() + 1000;
        return write(AT_ONCE, records, i -> {
            while (nowMs() < startMs + i) {
                LockSupport.parkNanos((long) ((startMs + i - nowMs()) * 1e6));
            }
            return new ProducerRecord<>(topic, dueAt(startMs + i));
        });
    }

    /** The pause is the longest time between two deliveries, since one may be under way during the kill. */
    private static String killLeader(String[] pidsOfNodes) throws Exception {
        int node = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().get(0).leader().id();
        boolean isController = admin.describeMetadataQuorum().quorumInfo().get().leaderId() == node;
        var process = ProcessHandle.of(Long.parseLong(pidsOfNodes[node - 1])).orElseThrow();
        var last = new AtomicLong();
        var longest = new AtomicLong();
        workers.start(value -> {
            long now = System.nanoTime();
            longest.accumulateAndGet(now - last.getAndSet(now), Math::max);
        });
        workers.awaitDelivered(DELIVERIES_AROUND_KILL);
        longest.set(0);
        if (!process.destroyForcibly()) {
            throw new IllegalStateException("can't kill node " + node);
        }
        workers.awaitDelivered(workers.delivered() + DELIVERIES_AROUND_KILL);
        return "node=" + node + " is_controller=" + isController + " pause_ms=" + longest.get() / 1_000_000;
    }

    /** After the delay, one record of each partition is due each millisecond. Each partition ends with one that has no delay. */
    private static String fillDelayed(int records, int delayMs) {
        // This answers the member's pending fetch, for which the leader would read the records while they are written.
        write(AT_ONCE, 1, i -> new ProducerRecord<>(topic, new byte[0]));
        firstDueMs = System.currentTimeMillis() + delayMs;
        write(Map.of(), records, i -> {
            long dueMs = firstDueMs + i / partitions;
            var record = new ProducerRecord<byte[], byte[]>(topic, i % partitions, null, dueAt(dueMs));
            record.headers().add("klamm.deliver.at", Long.toString(dueMs).getBytes(StandardCharsets.US_ASCII));
            return record;
        });
        return write(AT_ONCE, partitions, i -> new ProducerRecord<>(topic, i, null, new byte[0]));
    }

    /** When the records without a delay arrive, the leader has read all others. */
    private static String awaitRead() throws Exception {
        long start = System.nanoTime();
        workers.start(QueueLoad::noteLateness);
        workers.awaitDelivered(1 + partitions);
        if (nowMs() >= firstDueMs) {
            throw new IllegalStateException("records were due before all were read: the delay is too short for this machine");
        }
        return "read_ms=" + Math.round(msSince(start));
    }

    private static synchronized void noteLateness(byte[] value) {
        if (value.length == TIMED_BYTES) {
            lateness.add(nowMs() - ByteBuffer.wrap(value).getLong());
        }
    }

    private static String lateness() throws Exception {
        workers.awaitDelivered(written);
        double[] times = lateness.build().toArray();
        return summary("late", times, times.length);
    }

    private static String leave() throws Exception {
        workers.stop();
        if (holder != null) {
            holder.close();
            holder = null;
        }
        return "";
    }

    private static String write(Map<String, Object> settings, int count, IntFunction<ProducerRecord<byte[], byte[]>> record) {
        var failure = new AtomicReference<Exception>();
        try (var producer = producer(settings)) {
            for (int i = 0; i < count; i++) {
                producer.send(record.apply(i), (metadata, error) -> failure.compareAndSet(null, error));
            }
        }
        if (failure.get() != null) {
            throw new IllegalStateException(failure.get());
        }
        written += count;
        return "";
    }

    private static KafkaProducer<byte[], byte[]> producer(Map<String, Object> settings) {
        var config = new HashMap<>(settings);
        config.put("bootstrap.servers", bootstrap);
        return new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
    }

    private static void configure(ConfigResource.Type type, String name, String value) throws Exception {
        var change = new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(type, topic), List.of(change))).all().get();
    }

    private static byte[] dueAt(long ms) {
        return ByteBuffer.allocate(TIMED_BYTES).putLong(ms).array();
    }

    /** The wall clock, with fractions. */
    private static double nowMs() {
        Instant now = Instant.now();
        return now.getEpochSecond() * 1e3 + now.getNano() / 1e6;
    }
}
