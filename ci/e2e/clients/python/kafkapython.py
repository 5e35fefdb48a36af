"""The client program of kafka-python."""

import logging
import sys

import kafka
from kafka.admin import ConfigResource, ConfigResourceType, KafkaAdminClient, NewPartitions, NewTopic

from line import OFTEN, SESSION, Client

SETTING = "retention.ms"
logging.basicConfig(level=logging.WARNING)


class KafkaPython(Client):
    def __init__(self, brokers):
        super().__init__()
        self.brokers = brokers.split(",")
        self.connected = self.topic = self.producer = None

    @property
    def admin(self):
        if self.connected is None:
            self.connected = KafkaAdminClient(bootstrap_servers=self.brokers)
        return self.connected

    def version(self):
        return kafka.__version__

    def create(self, topic, partitions, replicas, retention):
        new = NewTopic(name=topic, num_partitions=int(partitions), replication_factor=int(replicas), topic_configs={SETTING: retention})
        self.admin.create_topics([new])

    def describe(self, topic):
        described = self.admin.describe_topics([topic])[0]
        settings = self.admin.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)])
        return f"{len(described['partitions'])} {settings['topic'][topic][SETTING]['value']}"

    def alter(self, topic, retention):
        self.admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, topic, {SETTING: retention})])

    def grow(self, topic, partitions):
        self.admin.create_partitions({topic: NewPartitions(int(partitions))})

    def delete(self, topic):
        self.admin.delete_topics([topic])

    def produce(self, topic, codec):
        if self.producer is not None:
            self.producer.close()
        self.topic = topic
        self.producer = kafka.KafkaProducer(
            bootstrap_servers=self.brokers, acks="all", enable_idempotence=True, linger_ms=5,
            compression_type=None if codec == "none" else codec,
        )

    def send(self, value):
        sent = self.producer.send(self.topic, value.encode())
        sent.add_callback(lambda _: self.told(value)).add_errback(lambda e: self.told(value, repr(e)))

    def messages(self, topics, isolation):
        consumer = kafka.KafkaConsumer(
            bootstrap_servers=self.brokers, enable_auto_commit=False, auto_offset_reset="latest", isolation_level=isolation,
        )
        assigned = [kafka.TopicPartition(topic, 0) for topic in topics]
        consumer.assign(assigned)
        consumer.seek_to_beginning(*assigned)
        for message in consumer:
            yield message.topic, message.offset, message.value

    def subscribe(self, group, topic, _):
        consumer = kafka.KafkaConsumer(
            topic, bootstrap_servers=self.brokers, group_id=group, auto_offset_reset="earliest",
            session_timeout_ms=SESSION, heartbeat_interval_ms=OFTEN, auto_commit_interval_ms=OFTEN,
        )
        return lambda: [(m.offset, m.value) for some in consumer.poll(OFTEN).values() for m in some], consumer.close

    def transactional(self, txn_id):
        producer = kafka.KafkaProducer(bootstrap_servers=self.brokers, transactional_id=txn_id)
        producer.init_transactions()
        return producer

    def write(self, name, topic, value):
        self.writers[name].send(topic, value.encode()).get(60)

    def add_offset(self, writer, group, topic):
        writer.send_offsets_to_transaction({kafka.TopicPartition(topic, 0): kafka.OffsetAndMetadata(1, "", -1)}, group)


KafkaPython(sys.argv[1]).serve()
