"""The clients of a run. Their histories go to files, and only unsettled messages stay in memory."""

import base64
import itertools
import math
import random
import time
import zlib
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace

import confluent_kafka as kafka

from clients import Client, Delivery, Mqtt
from identity import PATIENCE_S
from regions import Member, Region
from samples import HISTORIES, Recorder, Series, append
from traffic import Worker
from workload import LOADS, PROTOCOLS, SMALL, Consumed, Load, PlainKafka

# Text, since the STOMP client decodes bodies.
FILLER = base64.b64encode(random.randbytes(2 * max(load.size for load in LOADS)))
# After an outage, a publisher catches up at this multiple of its rate.
CATCH_UP_FACTOR = 4
CHURN_EVERY_S = 3
MAX_REPLICA_LAG = 5


class History:
    """The messages of one publisher, and what has happened to them, in the ledger's format."""

    def __init__(self, recorder: Recorder, name: str, size: int) -> None:
        self.file, self.size = recorder.folder / HISTORIES / name, size
        self.file.touch()
        self.unsettled: set[int] = set()
        self.last_sent = 0

    def body(self, number: int) -> bytes:
        start = zlib.crc32(f"{self.file.name} {number}".encode()) % (len(FILLER) - self.size)
        return b"%d " % number + FILLER[start : start + self.size]

    def number_of(self, body: bytes) -> int | None:
        """`None` if any byte is wrong."""
        digits = body[:20].partition(b" ")[0]
        return int(digits) if digits.isdigit() and body == self.body(int(digits)) else None

    def note(self, step: str, number: int | None, *more: int) -> None:
        append(self.file, " ".join([step, f"0.{number}" if number else "damaged", *map(str, more)]))

    def settle(self, client: Client, delivery: Delivery, connection: int) -> None:
        number = self.number_of(delivery.body)
        self.note("redelivered" if delivery.redelivered else "delivered", number, connection)
        if number:
            self.note("settling", number)
            self.unsettled.discard(number)
        delivery.acknowledge()
        if number and client.ACKS_ARE_DURABLE:
            self.note("durable", number)

    def publish(self, send: Callable[[bytes], object], number: int) -> float:
        """Returns the seconds until the confirm."""
        if number > self.last_sent:
            self.last_sent = number
            self.unsettled.add(number)
        self.note("sent", number)
        body, began = self.body(number), time.monotonic()
        send(body)
        seconds = time.monotonic() - began
        self.note("confirmed", number)
        return seconds


class Flow:
    """A publisher and a consumer. Each stays with its member, so that all quarters have the same paths."""

    def __init__(self, load: Load, recorder: Recorder, cycle_s: float) -> None:
        self.load, self.recorder, self.cycle_s = load, recorder, cycle_s
        self.history = History(recorder, load.name, load.size)
        self.publisher, self.consumer = Worker(f"publisher of {load.name}"), Worker(f"consumer of {load.name}")
        self.connections = itertools.count()
        self.is_draining = False

    def start(self, region: Region, publish_at: Member, consume_at: Member) -> None:
        load = self.load
        if load.kind is Mqtt:
            # The session is its queue.
            with Mqtt(load.target(consume_at)) as client:
                client.consumer()
        else:
            load.declare(region)
        self.consumer.start(load.kind, load.target(consume_at), self.consume)
        self.publisher.start(load.kind, load.target(publish_at), self.publish)

    def publish(self, client: Client) -> None:
        send, interval_s = client.publisher(), 1 / self.load.per_second
        while not self.publisher.is_done:
            number = self.publisher.messages + 1
            # The random part keeps the flows out of step.
            self.recorder.sleep_until(max((number + random.random()) * interval_s, self.recorder.now() + interval_s / CATCH_UP_FACTOR))
            seconds = self.history.publish(send, number)
            self.recorder.sample(Series.LATENCY, "small messages" if self.load.size == SMALL else "large messages", 1000 * seconds)
            self.publisher.messages = number
            self.publisher.is_done = self.recorder.is_over()

    def should_consume(self) -> bool:
        is_time = self.load.consumed is Consumed.AT_TIMES and self.recorder.now() % self.cycle_s >= self.cycle_s / 2
        return self.is_draining or is_time or self.load.consumed is Consumed.AT_ONCE

    def consume(self, client: Client) -> None:
        while not self.should_consume():
            time.sleep(1)
        receive, connection = client.consumer(), next(self.connections)
        while self.should_consume():
            self.history.settle(client, receive(), connection)
            self.consumer.messages += 1

    def replay(self, member: Member) -> None:
        """Reads a topic from its start. Its consumer sees only new records, so it would not miss old ones."""
        # A replica may not have the newest records yet.
        topic, name, last = self.load.topic, self.load.name, self.publisher.messages - MAX_REPLICA_LAG
        assert topic
        reader = {"group.id": "replay", "enable.auto.commit": False, "enable.partition.eof": True, "auto.offset.reset": "earliest"}
        small_buffer = {"queued.max.messages.kbytes": 4096, "fetch.queue.backoff.ms": 10}
        unread, found, deadline = set(range(topic.partitions)), set(), time.monotonic() + PATIENCE_S
        with closing(kafka.Consumer(PlainKafka(self.load.target(member)).settings() | reader | small_buffer)) as consumer:
            consumer.assign([kafka.TopicPartition(name, partition, kafka.OFFSET_BEGINNING) for partition in unread])
            while unread:
                assert time.monotonic() < deadline, f"{name}: the partitions {unread} are not read to their ends"
                if (record := consumer.poll(1)) is None:
                    continue
                if error := record.error():
                    assert error.code() == kafka.KafkaError._PARTITION_EOF, f"{name}: {error}"
                    unread.discard(record.partition())
                else:
                    found.add(self.history.number_of(record.value()))
        assert None not in found, f"{name} has a damaged record"
        # No message is sent before its time, so these are all within the retention.
        first = math.ceil(max(1, (self.recorder.now() - topic.kept_s) * self.load.per_second))
        missing = [number for number in range(first, last + 1) if number not in found]
        assert not missing, f"{name} lacks {len(missing)} of the records {first} to {last}, such as {missing[:10]}"


class Churn:
    """Sends one message each through ever new queues, streams, connections and consumer groups, with the protocols in turn."""

    def __init__(self, region: Region, recorder: Recorder) -> None:
        self.region, self.recorder = region, recorder
        self.history, self.worker = History(recorder, "churn", SMALL), Worker("churn")
        self.worker.start(PROTOCOLS[0].kind, PROTOCOLS[0].target(region.first), lambda _: self.use_next_queue())

    def use_next_queue(self) -> None:
        number, member = self.worker.messages + 1, self.region.first
        time.sleep(CHURN_EVERY_S - self.recorder.now() % CHURN_EVERY_S)
        sending = replace(PROTOCOLS[number % len(PROTOCOLS)], name=f"churn-{number}", topic=None)
        # An MQTT session would outlast the run.
        receiving = replace(PROTOCOLS[0], name=sending.name) if sending.kind is Mqtt else sending
        sending.declare(self.region)
        with sending.kind(sending.target(member)) as client:
            self.history.publish(client.publisher(), number)
        with receiving.kind(receiving.target(member)) as client:
            self.history.settle(client, client.consumer()(), number)
        self.region.api("DELETE", f"queues/%2F/{sending.name}")
        self.worker.messages = number
        self.worker.is_done = self.recorder.is_over()
