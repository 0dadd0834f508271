package shop;

import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.boot.ApplicationArguments;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Profile;
import org.springframework.kafka.annotation.BackOff;
import org.springframework.kafka.annotation.DltHandler;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.stereotype.Component;

/** An application of Spring Boot. Retry topics and a container's transactions exclude each other, so each has a profile. */
@SpringBootApplication
@EnableScheduling
public class Shop {
    public static void main(String[] arguments) {
        SpringApplication.run(Shop.class, arguments);
    }

    /** The order "flaky" succeeds at its second attempt, and "broken" never does. */
    @Component
    @Profile("retries")
    static class Orders {
        private final KafkaTemplate<String, String> template;

        Orders(KafkaTemplate<String, String> template) {
            this.template = template;
        }

        @RetryableTopic(attempts = "3", backOff = @BackOff(delay = 500, multiplier = 2))
        @KafkaListener(topics = "orders", groupId = "orders")
        void ship(ConsumerRecord<String, String> order) {
            if (order.value().equals("broken") || order.value().equals("flaky") && order.topic().equals("orders")) {
                throw new IllegalStateException("out of stock");
            }
            template.send("outcomes", "shipped " + order.value() + " from " + order.topic()).join();
        }

        @DltHandler
        void cancel(ConsumerRecord<String, String> order) {
            template.send("outcomes", "cancelled " + order.value() + " from " + order.topic()).join();
        }
    }

    /** Sends payments in transactions, and a receipt for each in the container's. One of either kind is aborted. */
    @Component
    @Profile("transactions")
    static class Payments implements ApplicationRunner {
        private static final class Declined extends RuntimeException {
            private static final long serialVersionUID = 1;
        }

        private final KafkaTemplate<String, String> template;
        private final AtomicInteger attempts = new AtomicInteger();

        Payments(KafkaTemplate<String, String> template) {
            this.template = template;
        }

        @Override
        public void run(ApplicationArguments arguments) {
            for (String payment : List.of("first", "declined", "second", "third")) {
                try {
                    template.executeInTransaction(transaction -> {
                        transaction.send("payments", payment).join();
                        if (payment.equals("declined")) {
                            throw new Declined();
                        }
                        return null;
                    });
                } catch (Declined expected) {
                    // Its record stays in the log.
                }
            }
        }

        @KafkaListener(topics = "payments", groupId = "payments")
        void confirm(String payment) {
            int attempt = attempts.incrementAndGet();
            template.send("receipts", payment + ":" + attempt).join();
            if (attempt == 2) {
                throw new IllegalStateException("out of paper");
            }
        }
    }
}
