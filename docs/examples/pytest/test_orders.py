import pytest
from confluent_kafka import Consumer, Producer


def place(brokers, ids, retries=1000):
    producer = Producer({"bootstrap.servers": brokers, "retries": retries})
    for id in ids:
        producer.produce("orders", id, partition=0)
    producer.flush(60)


def bill(brokers, count, charge):
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    for order in consumer.consume(count, timeout=60):
        charge(order.value().decode())
    consumer.close()  # commits


def test_each_order_is_billed(cluster):
    place(cluster.brokers, ["order-1", "order-2"])
    cluster.do("kill", nodes=["leader:orders/0"])
    place(cluster.brokers, ["order-3"])
    bill(cluster.brokers, 3, lambda id: cluster.do("handled", ids=[id]))
    cluster.do("processed")


def test_one_retry_is_too_few(cluster):
    cluster.do("fail", api="Produce", times=3, error="NOT_ENOUGH_REPLICAS")
    place(cluster.brokers, ["order-1"], retries=1)
    with pytest.raises(AssertionError, match='"order-1" for orders: its producer gave up after 2 attempts'):
        cluster.do("stored")
