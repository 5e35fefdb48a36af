import java.time.Duration;
import java.util.*;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

/** The client program of Apache's Java client. */
class Client extends Line {
    private static final String SETTING = "retention.ms";
    private final String brokers;
    private Admin admin;
    private String topic;
    private KafkaProducer<String, String> producer;
    private final Map<String, KafkaProducer<String, String>> writers = new HashMap<>(); // transactional

    Client(String brokers) { this.brokers = brokers; }

    public static void main(String[] args) throws Exception { new Client(args[0]).serve(); }

    private Properties with(Object... more) {
        var p = new Properties();
        p.put("bootstrap.servers", brokers);
        for (int i = 0; i < more.length; i += 2) p.put(more[i], more[i + 1]);
        return p;
    }

    private Admin admin() { return admin != null ? admin : (admin = Admin.create(with())); }

    @Override String run(String op, List<String> args) throws Exception {
        String name = args.isEmpty() ? "" : args.get(0);
        var about = new ConfigResource(ConfigResource.Type.TOPIC, name);
        switch (op) {
            case "version": return version();
            case "create":
                var topic = new NewTopic(name, Integer.parseInt(args.get(1)), Short.parseShort(args.get(2)));
                admin().createTopics(List.of(topic.configs(Map.of(SETTING, args.get(3))))).all().get();
                return null;
            case "describe":
                int partitions = admin().describeTopics(List.of(name)).allTopicNames().get().get(name).partitions().size();
                return partitions + " " + admin().describeConfigs(List.of(about)).all().get().get(about).get(SETTING).value();
            case "alter":
                var set = new AlterConfigOp(new ConfigEntry(SETTING, args.get(1)), AlterConfigOp.OpType.SET);
                admin().incrementalAlterConfigs(Map.of(about, List.of(set))).all().get();
                return null;
            case "grow":
                admin().createPartitions(Map.of(name, NewPartitions.increaseTo(Integer.parseInt(args.get(1))))).all().get();
                return null;
            case "delete":
                admin().deleteTopics(List.of(name)).all().get();
                return null;
            case "produce": return produce(name, args.get(1));
            case "read": return read(name, args.subList(1, args.size()), "read_uncommitted");
            case "member": return member(name, args);
            case "committed": return read(name, args.subList(1, 2), "read_committed");
            case "begin": return begin(name, args.get(1));
            case "consume": return consume(name, args.get(1));
            case "write":
                writers.get(name).send(new ProducerRecord<>(args.get(1), args.get(2))).get();
                return null;
            case "end":
                if (args.get(1).equals("commit")) writers.get(name).commitTransaction();
                else writers.get(name).abortTransaction();
                return null;
            default: throw new Cannot("has no such operation: " + op);
        }
    }

    private String produce(String topic, String codec) {
        if (producer != null) producer.close();
        this.topic = topic;
        producer = new KafkaProducer<>(with("compression.type", codec), new StringSerializer(), new StringSerializer());
        return null;
    }

    @Override void send(String value) {
        producer.send(new ProducerRecord<>(topic, value), (m, error) -> told(value, error));
    }

    /** What is not a valid position goes on at the end: so it shows when the broker says that wrongly. */
    private String read(String name, List<String> topics, String isolation) {
        var props = with("auto.offset.reset", "latest", "isolation.level", isolation);
        var c = new KafkaConsumer<>(props, new StringDeserializer(), new StringDeserializer());
        var assigned = topics.stream().map(t -> new TopicPartition(t, 0)).toList();
        c.assign(assigned);
        c.seekToBeginning(assigned);
        var reader = new Thread(() -> {
            while (true)
                for (var m : c.poll(Duration.ofSeconds(1))) say("read", name, "topic", m.topic(), "at", m.offset(), "value", m.value());
        });
        reader.setDaemon(true);
        reader.start();
        return null;
    }

    /**
     * A topic with a star is a regular expression. Each partition that the member gives up is said
     * like a message of the topic "revoked".
     */
    private String member(String name, List<String> args) {
        var props = with();
        settings(args).forEach(s -> props.put(s.split("=")[0], s.split("=")[1]));
        var c = new KafkaConsumer<>(props, new StringDeserializer(), new StringDeserializer());
        var listener = new ConsumerRebalanceListener() {
            @Override public void onPartitionsAssigned(Collection<TopicPartition> assigned) {}
            @Override public void onPartitionsRevoked(Collection<TopicPartition> revoked) {
                revoked.forEach(p -> say("read", name, "topic", "revoked", "value", p));
            }
        };
        String topic = args.get(2);
        if (!topic.contains("*")) c.subscribe(List.of(topic), listener);
        else if (args.get(3).equals("classic")) c.subscribe(Pattern.compile(topic), listener);
        else c.subscribe(new SubscriptionPattern(topic), listener);
        var leaving = new AtomicBoolean();
        var reader = new Thread(() -> {
            while (!leaving.get())
                for (var m : c.poll(Duration.ofMillis(100))) say("read", name, "topic", m.topic(), "at", m.offset(), "value", m.value());
        });
        reader.start();
        members.put(name, () -> {
            leaving.set(true);
            reader.join();
            c.close();
        });
        return null;
    }

    private String begin(String name, String id) {
        if (!writers.containsKey(name)) {
            writers.put(name, new KafkaProducer<>(with("transactional.id", id), new StringSerializer(), new StringSerializer()));
            writers.get(name).initTransactions();
        }
        writers.get(name).beginTransaction();
        return null;
    }

    /** Commits as a member of a KIP-848 group. Kafka Streams and other clients cover the classic protocol. */
    private String consume(String id, String topic) {
        var props = with("group.id", id, "group.protocol", "consumer", "auto.offset.reset", "earliest", "enable.auto.commit", false);
        try (var c = new KafkaConsumer<>(props, new StringDeserializer(), new StringDeserializer())) {
            c.subscribe(List.of(topic));
            var polled = c.poll(Duration.ofMinutes(1));
            begin(id, id);
            writers.get(id).sendOffsetsToTransaction(polled.nextOffsets(), c.groupMetadata());
        }
        return null;
    }
}
