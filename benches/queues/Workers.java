import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * The members of a share group, each on its own thread. They have all joined before they start, so that no measurement
 * includes the joining. Records without a value are probes.
 */
final class Workers {
    static final Map<String, Object> ONE_RECORD = Map.of("share.acquire.mode", "record_limit", "max.poll.records", 1);
    private static final Duration POLL_TIMEOUT = Duration.ofMillis(100);

    /** Each member counts down when it has received a probe. */
    final CountDownLatch joined;
    /** And when no probes are left. */
    final CountDownLatch ready;
    private final CountDownLatch started = new CountDownLatch(1);
    private final List<Thread> threads = new ArrayList<>();
    private final AtomicInteger delivered = new AtomicInteger();
    private final boolean commitsEach;
    private Consumer<byte[]> observer;
    private volatile boolean isStopped;

    /** The group has the topic's name. In the mode "single", each poll takes one record and is followed by a commit. */
    Workers(String topic, int count, String mode) {
        commitsEach = mode.equals("single");
        joined = new CountDownLatch(count);
        ready = new CountDownLatch(count);
        for (int i = 0; i < count; i++) {
            threads.add(new Thread(() -> work(topic)));
        }
        threads.forEach(Thread::start);
    }

    static KafkaShareConsumer<byte[], byte[]> member(String topic, Map<String, Object> settings) {
        var config = new HashMap<>(settings);
        config.putAll(Map.of("bootstrap.servers", Generator.bootstrap, "group.id", topic));
        var consumer = new KafkaShareConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of(topic));
        return consumer;
    }

    /** The observer gets the value of each record at its first delivery. */
    void start(Consumer<byte[]> observer) {
        this.observer = observer;
        started.countDown();
    }

    /** Without probes and redeliveries. */
    int delivered() {
        return delivered.get();
    }

    void awaitDelivered(int count) throws InterruptedException {
        while (delivered() < count) {
            Thread.sleep(1);
        }
    }

    void stop() throws InterruptedException {
        isStopped = true;
        for (Thread thread : threads) {
            thread.join();
        }
    }

    private void work(String topic) {
        try (var consumer = member(topic, commitsEach ? ONE_RECORD : Map.of())) {
            while (consumer.poll(POLL_TIMEOUT).isEmpty()) {
                // It has no assignment yet, or others have taken the probes.
            }
            consumer.commitSync();
            joined.countDown();
            joined.await();
            while (!consumer.poll(Duration.ofSeconds(1)).isEmpty()) {
                // The remaining probes would take a part of the measured time.
            }
            ready.countDown();
            started.await();
            while (!isStopped) {
                for (var record : consumer.poll(POLL_TIMEOUT)) {
                    if (record.value() != null && record.deliveryCount().orElseThrow() == 1) {
                        observer.accept(record.value());
                        delivered.incrementAndGet();
                    }
                }
                if (commitsEach) {
                    consumer.commitSync();
                }
            }
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }
}
