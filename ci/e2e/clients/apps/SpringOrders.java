import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.EnableKafka;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.config.TopicBuilder;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaAdmin;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/**
 * Sends each line of input to topic "orders", and prints each order that its listener has billed.
 * Orders that begin with "flaky" succeed only from a retry topic. Argument: the brokers.
 */
@Configuration
@EnableKafka
public class SpringOrders {
    static Map<String, Object> config;

    public static class Billing {
        @RetryableTopic(kafkaTemplate = "kafkaTemplate")
        @KafkaListener(topics = "orders", groupId = "billing")
        public void bill(ConsumerRecord<String, String> order) {
            if (order.value().startsWith("flaky") && order.topic().equals("orders")) {
                throw new IllegalStateException("the first attempt fails");
            }
            System.out.println(order.value());
        }
    }

    @Bean
    Billing billing() {
        return new Billing();
    }

    @Bean
    KafkaAdmin admin() {
        return new KafkaAdmin(config);
    }

    @Bean
    NewTopic prices() {
        return TopicBuilder.name("prices").partitions(2).compact().build();
    }

    @Bean
    ThreadPoolTaskScheduler scheduler() {
        return new ThreadPoolTaskScheduler();
    }

    @Bean
    KafkaTemplate<String, String> kafkaTemplate() {
        return new KafkaTemplate<>(new DefaultKafkaProducerFactory<>(config, new StringSerializer(), new StringSerializer()));
    }

    @Bean
    ConcurrentKafkaListenerContainerFactory<String, String> kafkaListenerContainerFactory() {
        var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
        factory.setConsumerFactory(new DefaultKafkaConsumerFactory<>(config, new StringDeserializer(), new StringDeserializer()));
        return factory;
    }

    public static void main(String[] args) throws Exception {
        config = Map.of("bootstrap.servers", args[0], "auto.offset.reset", "earliest");
        try (var app = new AnnotationConfigApplicationContext(SpringOrders.class)) {
            var template = app.getBean(SpringOrders.class).kafkaTemplate();
            for (var input = new Scanner(System.in); input.hasNextLine(); ) {
                template.send("orders", input.nextLine()).get();
            }
        }
    }
}
