import module java.base;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * A load of kafka-loads.sh: Java's producers write to an empty topic at a fixed rate, and Java's consumers share its
 * partitions. It prints name=value words, like benches/kafka-load. A latency counts from when its record was due.
 *
 * <pre>Traffic BOOTSTRAP TOPIC PARTITIONS RECORDS RECORDS_PER_SECOND</pre>
 */
record Traffic(String bootstrap, String topic, int partitions, int records, int rate) {
    private static final int PRODUCERS = 4;
    private static final int CONSUMERS = 4;
    private static final int RECORD_BYTES = 1024;
    private static final Duration POLL_TIMEOUT = Duration.ofMillis(100);

    static void main(String[] arguments) throws InterruptedException {
        Thread.setDefaultUncaughtExceptionHandler((_, error) -> fail(error));
        int[] numbers = Arrays.stream(arguments).skip(2).mapToInt(Integer::parseInt).toArray();
        new Traffic(arguments[0], arguments[1], numbers[0], numbers[1], numbers[2]).run();
    }

    private void run() throws InterruptedException {
        var producers = Stream.generate(this::producer).limit(PRODUCERS).toList();
        var consumers = IntStream.range(0, CONSUMERS).mapToObj(this::consumer).toList();
        var unread = new CountDownLatch(records);
        var latencies = new long[records];
        long start = System.nanoTime();
        for (var consumer : consumers) {
            Thread.ofPlatform().start(() -> consume(consumer, start, latencies, unread));
        }
        produce(producers, start);
        unread.await();
        double seconds = (System.nanoTime() - start) / 1e9;
        producers.forEach(KafkaProducer::close);

        // The first half warms up this JVM.
        long[] sorted = Arrays.stream(latencies, records / 2, records).sorted().toArray();
        IO.println(String.format(Locale.ROOT, "records=%d records_s=%.0f read_p50_ms=%.3f read_p99_ms=%.3f",
            records, records / seconds, sorted[sorted.length / 2] / 1e6, sorted[(int) (sorted.length * 0.99)] / 1e6));
    }

    private KafkaProducer<byte[], byte[]> producer() {
        var config = Map.<String, Object>of("bootstrap.servers", bootstrap, "linger.ms", 1);
        var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        producer.partitionsFor(topic);
        return producer;
    }

    private KafkaConsumer<byte[], byte[]> consumer(int number) {
        var config = Map.<String, Object>of("bootstrap.servers", bootstrap, "auto.offset.reset", "earliest");
        var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        var share = IntStream.range(0, partitions).filter(partition -> partition % CONSUMERS == number)
            .mapToObj(partition -> new TopicPartition(topic, partition)).toList();
        consumer.assign(share);
        share.forEach(consumer::position);
        return consumer;
    }

    /** The producers take turns. A record's key is its number, which spreads the records over all partitions. */
    private void produce(List<KafkaProducer<byte[], byte[]>> producers, long start) {
        var value = new byte[RECORD_BYTES];
        new Random(0).nextBytes(value);
        Callback onResponse = (_, error) -> Optional.ofNullable(error).ifPresent(Traffic::fail);
        for (int number = 0; number < records; number++) {
            while (System.nanoTime() < due(start, number)) {
                LockSupport.parkNanos(due(start, number) - System.nanoTime());
            }
            byte[] key = ByteBuffer.allocate(Integer.BYTES).putInt(number).array();
            producers.get(number % PRODUCERS).send(new ProducerRecord<>(topic, key, value), onResponse);
        }
    }

    private void consume(KafkaConsumer<byte[], byte[]> consumer, long start, long[] latencies, CountDownLatch unread) {
        try (consumer) {
            while (unread.getCount() > 0) {
                for (var record : consumer.poll(POLL_TIMEOUT)) {
                    int number = ByteBuffer.wrap(record.key()).getInt();
                    latencies[number] = System.nanoTime() - due(start, number);
                    unread.countDown();
                }
            }
        }
    }

    private long due(long start, int number) {
        return start + number * 1_000_000_000L / rate;
    }

    private static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }
}
