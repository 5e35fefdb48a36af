import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.EnableKafka;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.util.backoff.FixedBackOff;

/**
 * Inserts each record of topic "orders" into table "invoices" of the database that the PG* variables
 * name. It has Spring Kafka's default error handler, unless its argument is --retry-forever.
 */
@Configuration
@EnableKafka
public class SpringInvoices {
    static boolean retryForever;

    public static class Billing {
        private final Connection database;

        Billing(Connection database) {
            this.database = database;
        }

        @KafkaListener(topics = "orders", groupId = "billing")
        public void bill(String order) throws SQLException {
            try (var insert = database.prepareStatement("insert into invoices (id) values (?)")) {
                insert.setString(1, order);
                insert.executeUpdate();
            }
        }
    }

    @Bean
    Connection database() throws SQLException {
        var env = System.getenv();
        var url = "jdbc:postgresql://%s:%s/%s".formatted(env.get("PGHOST"), env.get("PGPORT"), env.get("PGDATABASE"));
        return DriverManager.getConnection(url, env.get("PGUSER"), env.get("PGPASSWORD"));
    }

    @Bean
    Billing billing(Connection database) {
        return new Billing(database);
    }

    @Bean
    ConcurrentKafkaListenerContainerFactory<String, String> kafkaListenerContainerFactory() {
        Map<String, Object> config = Map.of("bootstrap.servers", System.getenv("ASSAY_BROKERS"), "auto.offset.reset", "earliest");
        var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
        factory.setConsumerFactory(new DefaultKafkaConsumerFactory<>(config, new StringDeserializer(), new StringDeserializer()));
        if (retryForever) {
            factory.setCommonErrorHandler(new DefaultErrorHandler(new FixedBackOff(1000, FixedBackOff.UNLIMITED_ATTEMPTS)));
        }
        return factory;
    }

    public static void main(String[] args) {
        retryForever = List.of(args).contains("--retry-forever");
        new AnnotationConfigApplicationContext(SpringInvoices.class).registerShutdownHook();
    }
}
