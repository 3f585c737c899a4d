"""The queues and topics of a run, and their rates. Few, large messages turn the volumes over with little CPU."""

import enum
import math
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import confluent_kafka as kafka
import pika
from confluent_kafka.admin import AdminClient, NewTopic

from clients import Amqp091, Amqp1, Client, Inbox, Kafka, Mqtt, Stomp, Target
from regions import Member, Region

KIB = 1024
SMALL = KIB
DELAY_MS = 20_000
KEYS = 200


class PlainKafka(Kafka):
    """Logs in with a password."""

    def settings(self) -> dict[str, Any]:
        login = {"sasl.mechanism": "PLAIN", "sasl.username": self.target.user, "sasl.password": self.target.secret}
        return {key: value for key, value in super().settings().items() if key != "oauth_cb"} | login


class KeyedKafka(PlainKafka):
    """Updates its keys in turn."""

    def publisher(self) -> Callable[[bytes], object]:
        producer, inbox = kafka.Producer(self.settings() | {"enable.idempotence": True}), Inbox()

        def publish(body: bytes) -> None:
            key = str(int(body.partition(b" ")[0]) % KEYS)
            producer.produce(self.target.name, body, key, on_delivery=lambda error, it: inbox.fail(error) if error else inbox.put(it))
            producer.flush()
            inbox.next()

        return publish


class Delaying(Amqp091):
    def publisher(self) -> Callable[[bytes], object]:
        channel, properties = self.connect(), pika.BasicProperties(delivery_mode=2, headers={"x-delay": DELAY_MS})
        channel.confirm_delivery()
        return lambda body: channel.basic_publish(self.target.name, self.target.name, body, properties)


class Consumed(enum.Enum):
    AT_ONCE = enum.auto()
    # In the second half of each cycle.
    AT_TIMES = enum.auto()
    AT_THE_END = enum.auto()


@dataclass(frozen=True)
class Topic:
    # At the load's rate, it keeps at least the records of this many seconds.
    kept_s: float
    settings: dict[str, object] = field(default_factory=dict)
    partitions: int = 1


@dataclass(frozen=True)
class Load:
    name: str
    kind: type[Client]
    listener: str
    per_second: float = 1
    size: int = SMALL
    consumed: Consumed = Consumed.AT_ONCE
    topic: Topic | None = None
    # Its messages expire in another queue, and arrive as dead letters.
    expires: bool = False

    def target(self, member: Member) -> Target:
        port = int(member.addresses[self.listener].rpartition(":")[2])
        return Target(self.name, self.listener, port, str(member.site.ca), "admin", "secret")

    def declare(self, region: Region) -> None:
        if self.topic:
            admin = AdminClient(PlainKafka(self.target(region.first)).settings())
            admin.create_topics([NewTopic(self.name, self.topic.partitions, config=self.topic.settings)])[self.name].result()
            return
        exchange, queue = "amq.topic", self.name
        region.api("PUT", f"queues/%2F/{queue}", durable=True, arguments={"x-queue-type": "stream" if self.kind is PlainKafka else "quorum"})
        if self.kind is Delaying:
            exchange = self.name
            region.api("PUT", f"exchanges/%2F/{exchange}", type="x-delayed-message", durable=True, arguments={"x-delayed-type": "direct"})
        if self.expires:
            queue = f"{self.name}-waiting"
            region.api("PUT", f"queues/%2F/{queue}", durable=True, arguments={"x-message-ttl": DELAY_MS, "x-dead-letter-exchange": ""})
        region.api("POST", f"bindings/%2F/e/{exchange}/q/{queue}", routing_key=self.name)


PROTOCOLS = [
    Load("amqp091", Amqp091, "amqps"),
    Load("amqp1", Amqp1, "amqp"),
    Load("mqtt", Mqtt, "mqtt"),
    Load("stomp", Stomp, "stomp"),
    Load("kafka", PlainKafka, "kafka", topic=Topic(math.inf)),
]
COMPACTED: dict[str, object] = {"cleanup.policy": "compact", "segment.ms": 30_000}
LOADS = [
    *PROTOCOLS,
    Load("busy", Amqp091, "amqp", 2, 384 * KIB),
    Load("backlog", Amqp091, "amqp", 1, 256 * KIB, Consumed.AT_TIMES),
    # It leaves a live message in nearly every segment.
    Load("parked", Amqp091, "amqp", 0.5, consumed=Consumed.AT_THE_END),
    Load("expired", Amqp091, "amqp", 0.5, 16 * KIB, expires=True),
    Load("delayed", Delaying, "amqp", 0.5, 16 * KIB),
    Load("kept-by-size", PlainKafka, "kafka", 1, 512 * KIB, topic=Topic(250, {"retention.bytes": 128 << 20})),
    Load("kept-by-age", KeyedKafka, "kafka", 1, 256 * KIB, topic=Topic(235, {"retention.ms": 240_000}, partitions=4)),
    Load("compacted", KeyedKafka, "kafka", 1, 16 * KIB, topic=Topic(KEYS - 2, COMPACTED, partitions=2)),
]
