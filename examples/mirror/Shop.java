import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * The clients of a shop, which know nothing of the mirror. Each runs until SIGTERM, and prints a line of partition,
 * offset and value for each order that it has committed or read.
 *
 * <pre>Shop checkout|billing BOOTSTRAP</pre>
 */
public final class Shop {
    private static final String TOPIC = "orders";
    private static final int PARTITIONS = 3;
    private static volatile boolean stops;

    public static void main(String[] args) throws InterruptedException, ExecutionException {
        var stopped = new CountDownLatch(1);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            stops = true;
            try {
                stopped.await();
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
        }));
        try {
            if (args[0].equals("checkout")) {
                checkout(args[1]);
            } else {
                billing(args[1]);
            }
        } finally {
            stopped.countDown();
        }
    }

    /** Writes orders in transactions, and aborts every fifth. */
    private static void checkout(String bootstrap) throws InterruptedException, ExecutionException {
        try (var admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            if (!admin.listTopics().names().get().contains(TOPIC)) {
                admin.createTopics(List.of(new NewTopic(TOPIC, PARTITIONS, (short) 1))).all().get();
            }
        }
        Map<String, Object> config =
            Map.of("bootstrap.servers", bootstrap, "transactional.id", "checkout", "compression.type", "lz4");
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            for (int cart = 0; !stops; cart++) {
                producer.beginTransaction();
                var lines = new StringBuilder();
                for (int partition = 0; partition < PARTITIONS; partition++) {
                    String order = "cart " + cart + " at " + bootstrap;
                    var written = producer.send(new ProducerRecord<>(TOPIC, partition, "customer", order)).get();
                    lines.append(line(partition, written.offset(), order));
                }
                if (cart % 5 == 4) {
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                    System.out.print(lines);
                }
            }
        }
    }

    /** Reads orders in a group. */
    private static void billing(String bootstrap) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "group.id", "billing", "client.id", "biller",
            "isolation.level", "read_committed", "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(TOPIC));
            while (!stops) {
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    System.out.print(line(record.partition(), record.offset(), record.value()));
                }
            }
        }
    }

    private static String line(int partition, long offset, String order) {
        return partition + "\t" + offset + "\t" + order + "\n";
    }
}
