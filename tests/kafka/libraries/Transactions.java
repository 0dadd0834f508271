import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The transactions that tools-transactions.sh describes, by Kafka's own client, and one that stays open. */
public class Transactions {
    public static void main(String[] args) throws Exception {
        String bootstrap = args[1];
        String name = args[2];
        String output = name + "-out";
        var consumer = consumer(bootstrap, name);
        consumer.subscribe(List.of(name + "-in"));

        var producer = producer(bootstrap, name);
        var consumed = next(consumer);
        begin(producer, output, "first");
        producer.sendOffsetsToTransaction(consumed.nextOffsets(), consumer.groupMetadata());
        producer.commitTransaction();
        consumed = next(consumer);
        begin(producer, output, "aborted");
        producer.sendOffsetsToTransaction(consumed.nextOffsets(), consumer.groupMetadata());
        producer.abortTransaction();

        begin(producer, output, "zombie");
        var successor = producer(bootstrap, name);
        try {
            producer.commitTransaction();
        } catch (ProducerFencedException error) {
            System.out.println("fenced");
        }
        begin(successor, output, "last");
        successor.commitTransaction();

        consumer.unsubscribe();
        consumer.assign(List.of(new TopicPartition(output, 0)));
        for (String value = ""; !value.equals("last"); ) {
            var record = next(consumer).iterator().next();
            value = record.value();
            System.out.println(record.offset() + " " + value);
        }
        // Closing this producer would abort its transaction.
        begin(producer(bootstrap, "txn-open"), "txn-open", "open");
    }

    private static void begin(KafkaProducer<String, String> producer, String topic, String value) throws Exception {
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(topic, value)).get();
    }

    /** One record. */
    private static ConsumerRecords<String, String> next(KafkaConsumer<String, String> consumer) {
        while (true) {
            var records = consumer.poll(Duration.ofSeconds(1));
            if (!records.isEmpty()) {
                return records;
            }
        }
    }

    private static KafkaProducer<String, String> producer(String bootstrap, String id) {
        Map<String, Object> config =
            Map.of("bootstrap.servers", bootstrap, "transactional.id", id, "transaction.timeout.ms", 600_000);
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        return producer;
    }

    private static KafkaConsumer<String, String> consumer(String bootstrap, String group) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "group.id", group, "max.poll.records", 1,
            "auto.offset.reset", "earliest", "enable.auto.commit", false, "isolation.level", "read_committed");
        return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }
}
