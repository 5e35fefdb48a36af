"""The client program of aiokafka."""

import asyncio
import logging
import sys
import threading

import aiokafka
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType

from line import OFTEN, SESSION, Client

SETTING = "retention.ms"
logging.basicConfig(level=logging.WARNING)


class Aio(Client):
    """Its coroutines run in a thread of their own."""

    def __init__(self, brokers):
        super().__init__()
        self.brokers = brokers
        self.connected = self.topic = self.producer = None
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def do(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result()

    async def started(self, kind, *args, **options):
        client = kind(*args, bootstrap_servers=self.brokers, **options)
        await client.start()
        return client

    def admin(self, method, *args):
        if self.connected is None:
            self.connected = self.do(self.started(AIOKafkaAdminClient))
        return self.do(getattr(self.connected, method)(*args))

    def version(self):
        return aiokafka.__version__

    def create(self, topic, partitions, replicas, retention):
        new = NewTopic(topic, int(partitions), int(replicas), topic_configs={SETTING: retention})
        self.admin("create_topics", [new])

    def describe(self, topic):
        described = self.admin("describe_topics", [topic])[0]
        settings = self.admin("describe_configs", [ConfigResource(ConfigResourceType.TOPIC, topic)])
        values = {entry[0]: entry[1] for entry in settings[0].resources[0][4]}
        return f"{len(described['partitions'])} {values[SETTING]}"

    def alter(self, topic, retention):
        self.admin("alter_configs", [ConfigResource(ConfigResourceType.TOPIC, topic, {SETTING: retention})])

    def grow(self, topic, partitions):
        self.admin("create_partitions", {topic: NewPartitions(int(partitions))})

    def delete(self, topic):
        self.admin("delete_topics", [topic])

    def produce(self, topic, codec):
        if self.producer is not None:
            self.do(self.producer.stop())
        self.topic = topic
        codec = None if codec == "none" else codec
        self.producer = self.do(self.started(AIOKafkaProducer, enable_idempotence=True, linger_ms=5, compression_type=codec))

    def send(self, value):
        async def acknowledged(sent):
            try:
                await sent
                self.told(value)
            except Exception as e:  # noqa: BLE001
                self.told(value, repr(e))

        sent = self.do(self.producer.send(self.topic, value.encode()))
        asyncio.run_coroutine_threadsafe(acknowledged(sent), self.loop)

    async def placed(self, topics, isolation):
        """A consumer at the start. What is not a valid position goes on at the end, as by default."""
        consumer = await self.started(
            AIOKafkaConsumer, enable_auto_commit=False, auto_offset_reset="latest", isolation_level=isolation,
        )
        assigned = [TopicPartition(topic, 0) for topic in topics]
        consumer.assign(assigned)
        await consumer.seek_to_beginning(*assigned)
        return consumer

    def messages(self, topics, isolation):
        consumer = self.do(self.placed(topics, isolation))
        while True:
            for messages in self.do(consumer.getmany(timeout_ms=1000)).values():
                for message in messages:
                    yield message.topic, message.offset, message.value

    def subscribe(self, group, topic, _):
        consumer = self.do(self.started(
            AIOKafkaConsumer, topic, group_id=group, auto_offset_reset="earliest",
            session_timeout_ms=SESSION, heartbeat_interval_ms=OFTEN, auto_commit_interval_ms=OFTEN,
        ))

        def poll():
            return [(m.offset, m.value) for some in self.do(consumer.getmany(timeout_ms=OFTEN)).values() for m in some]

        return poll, lambda: self.do(consumer.stop())

    def transactional(self, txn_id):
        return self.do(self.started(AIOKafkaProducer, transactional_id=txn_id))

    def write(self, name, topic, value):
        self.do(self.writers[name].send_and_wait(topic, value.encode()))

    def add_offset(self, writer, group, topic):
        self.do(writer.send_offsets_to_transaction({TopicPartition(topic, 0): 1}, group))


Aio(sys.argv[1]).serve()
