"""The client program of confluent-kafka, of the newest version and of Debian's."""

import sys
import threading

import confluent_kafka
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition, admin

from line import OFTEN, SESSION, Client

SETTING = "retention.ms"
INCREMENTAL = hasattr(admin.AdminClient, "incremental_alter_configs")


class Confluent(Client):
    def __init__(self, brokers):
        super().__init__()
        self.conf = {"bootstrap.servers": brokers, "error_cb": lambda e: print(e, file=sys.stderr)}
        self.admin = admin.AdminClient(self.conf)
        self.topic = self.producer = None

    def version(self):
        version = confluent_kafka.version()
        return f"{version if isinstance(version, str) else version[0]} (librdkafka {confluent_kafka.libversion()[0]})"

    def create(self, topic, partitions, replicas, retention):
        new = admin.NewTopic(topic, int(partitions), int(replicas), config={SETTING: retention})
        self.admin.create_topics([new])[topic].result(30)

    def describe(self, topic):
        partitions = self.admin.list_topics(topic, timeout=30).topics[topic].partitions
        about = admin.ConfigResource(admin.ConfigResource.Type.TOPIC, topic)
        settings = self.admin.describe_configs([about])[about].result(30)
        return f"{len(partitions)} {settings[SETTING].value}"

    def alter(self, topic, retention):
        kind = admin.ConfigResource.Type.TOPIC
        if INCREMENTAL:
            entry = admin.ConfigEntry(SETTING, retention, incremental_operation=admin.AlterConfigOpType.SET)
            about = admin.ConfigResource(kind, topic, incremental_configs=[entry])
            self.admin.incremental_alter_configs([about])[about].result(30)
        else:
            about = admin.ConfigResource(kind, topic, set_config={SETTING: retention})
            self.admin.alter_configs([about])[about].result(30)

    def grow(self, topic, partitions):
        self.admin.create_partitions([admin.NewPartitions(topic, int(partitions))])[topic].result(30)

    def delete(self, topic):
        self.admin.delete_topics([topic])[topic].result(30)

    def produce(self, topic, codec):
        self.topic = topic
        producer = Producer({**self.conf, "enable.idempotence": True, "linger.ms": 5, "compression.type": codec})

        def deliver():
            while self.producer is producer:
                producer.poll(0.1)

        self.producer = producer
        threading.Thread(target=deliver, daemon=True).start()

    def send(self, value):
        def delivered(error, _):
            self.told(value, error)

        self.producer.produce(self.topic, value.encode(), on_delivery=delivered)

    def messages(self, topics, _):
        # librdkafka uses read_committed by default.
        # What is not a valid position goes on at the end, as by default: so it shows when the broker
        # says that wrongly.
        consumer = Consumer({**self.conf, "group.id": "unused", "enable.auto.commit": False, "auto.offset.reset": "latest"})
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING) for topic in topics])
        while True:
            message = consumer.poll(1)
            if message is not None and message.error():
                print(message.error(), file=sys.stderr)
            elif message is not None:
                yield message.topic(), message.offset(), message.value()

    def protocols(self):
        return ["classic", "consumer"] if confluent_kafka.libversion()[1] >= 0x020C0000 else ["classic"]

    def subscribe(self, group, topic, protocol):
        own = {"session.timeout.ms": SESSION, "heartbeat.interval.ms": OFTEN} if protocol == "classic" else {"group.protocol": protocol}
        consumer = Consumer({**self.conf, **own, "group.id": group, "auto.offset.reset": "earliest", "auto.commit.interval.ms": OFTEN})
        consumer.subscribe([topic])

        def poll():
            message = consumer.poll(OFTEN / 1000)
            if message is not None and message.error():
                print(message.error(), file=sys.stderr)
            elif message is not None:
                yield message.offset(), message.value()

        return poll, consumer.close

    def transactional(self, txn_id):
        producer = Producer({**self.conf, "transactional.id": txn_id})
        producer.init_transactions(60)
        return producer

    def write(self, name, topic, value):
        errors = []
        self.writers[name].produce(topic, value.encode(), on_delivery=lambda error, _: errors.append(error))
        self.writers[name].flush(60)
        if errors != [None]:
            raise RuntimeError(f"not acknowledged: {errors}")

    def add_offset(self, writer, group, topic):
        consumer = Consumer({**self.conf, "group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False})
        consumer.subscribe([topic])
        consumer.poll(60)
        writer.send_offsets_to_transaction(consumer.position(consumer.assignment()), consumer.consumer_group_metadata(), 60)
        consumer.close()


Confluent(sys.argv[1]).serve()
