"""Prints the address that a Kafka broker advertises, and a record that has passed through it. Arguments: HOST:PORT [KEY=VALUE]..."""

import sys
import uuid

from confluent_kafka import Consumer, Producer

TIMEOUT_S = 90


def round_trip(address: str, *options: str) -> None:
    settings, topic = {"bootstrap.servers": address, **dict(option.split("=", 1) for option in options)}, uuid.uuid4().hex
    producer = Producer(settings)
    [broker] = producer.list_topics(timeout=TIMEOUT_S).brokers.values()
    print(f"{broker.host}:{broker.port}")
    producer.produce(topic, b"hello")
    assert producer.flush(TIMEOUT_S) == 0
    consumer = Consumer(settings | {"group.id": topic, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    print(consumer.poll(TIMEOUT_S).value().decode())
    consumer.close()


if __name__ == "__main__":
    round_trip(*sys.argv[1:])
