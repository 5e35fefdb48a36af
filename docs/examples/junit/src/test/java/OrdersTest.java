import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

@Timeout(180)
class OrdersTest {
    static void place(String brokers, int retries, String... ids) {
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "retries", retries);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (String id : ids) producer.send(new ProducerRecord<>("orders", 0, null, id));
        }
    }

    static List<String> bill(String brokers, int count) {
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "group.id", "billing", "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            var billed = new ArrayList<String>();
            while (billed.size() < count) consumer.poll(Duration.ofSeconds(1)).forEach(order -> billed.add(order.value()));
            consumer.commitSync();
            return billed;
        }
    }

    @Test
    void eachOrderIsBilled(@TempDir Path tmp) throws Exception {
        try (var cluster = new Cluster(tmp)) {
            place(cluster.brokers, 1000, "order-1", "order-2");
            cluster.request("""
                {"do": "kill", "nodes": ["leader:orders/0"]}""");
            place(cluster.brokers, 1000, "order-3");
            cluster.request("""
                {"do": "handled", "ids": ["%s"]}""".formatted(String.join("\", \"", bill(cluster.brokers, 3))));
            cluster.request("""
                {"do": "processed"}""");
        }
    }

    @Test
    void oneRetryIsTooFew(@TempDir Path tmp) throws Exception {
        try (var cluster = new Cluster(tmp)) {
            cluster.request("""
                {"do": "fail", "api": "Produce", "error": "NOT_ENOUGH_REPLICAS", "times": 3}""");
            place(cluster.brokers, 1, "order-1");
            var failure = assertThrows(AssertionError.class, () -> cluster.request("""
                {"do": "stored"}"""));
            assertTrue(failure.getMessage().contains("its producer gave up after 2 attempts"), failure.getMessage());
        }
    }
}
