"""The bytes between three members for each byte of a body, compared with RabbitMQ. The kernel counts them, with TLS and without TCP headers."""

import contextlib
import itertools
import os
import random
import re
import shutil
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from unittest import mock

from confluent_kafka import Producer
from pika import spec
from pika.frame import Body, Header, Method

import clusters
import servers
from clients import DISTINCT_BYTES, Channel
from clusters import MEMBERS, Cluster
from documents import documents
from figures import ratios, report
from members import Members
from meters import process_seconds
from suite import Given, Measure, Option, Suite

HOLDFAST, COMPRESSING, OTHER, RABBITMQ = "Holdfast", "Holdfast with zstd", "other", "RabbitMQ"
BODY_BYTES, RECORD_BYTES = 4096, 1024
UNCONFIRMED, PREFETCH, ACK_EVERY = 500, 500, 100
# Without a rate, a turn has this many times the messages, so that it takes about as long.
FLOOD = 8


@dataclass(frozen=True)
class Places:
    """The members of the clients. The first member leads."""

    what: str
    publisher: int
    consumer: int
    at_most: float


AT_FOLLOWERS = Places("both at followers", 1, 2, 3.2)
PLACES = [Places("both at the leader", 0, 0, 2.07), Places("the consumer at a follower", 0, 2, 2.2), AT_FOLLOWERS]


@dataclass(frozen=True)
class Cost:
    # For each byte of a body.
    sent: float
    # Of all members, for each message.
    cpu_us: float


def sent_between(pids: list[int]) -> int:
    """The bytes on the open TCP connections that have one of these processes at each end."""
    listed = subprocess.check_output(["ss", "--no-header", "--oneline", "-tinp", "state", "established"], text=True)
    own = [line for line in listed.splitlines() if any(f"pid={pid}," in line for pid in pids)]
    received = {(line.split()[2], line.split()[3]): sum(map(int, re.findall(r"bytes_received:(\d+)", line))) for line in own}
    return sum(count for (near, far), count in received.items() if (far, near) in received)


def cost_of(load: Callable[[], None], cluster: Cluster, messages: int, size: int) -> Cost:
    sent, cpu_s = sent_between(cluster.pids), process_seconds(cluster.pids)
    load()
    cpu_s, sent = process_seconds(cluster.pids) - cpu_s, sent_between(cluster.pids) - sent
    assert sent > 0, "the members have reconnected during the turn"
    return Cost(sent / (messages * size), 1e6 * cpu_s / messages)


def contents(bodies: Iterator[bytes]) -> list[bytes]:
    """The frames that follow each basic.publish."""
    header = Header(1, BODY_BYTES, spec.BasicProperties(delivery_mode=2)).marshal()
    return [header + Body(1, body).marshal() for body in itertools.islice(bodies, DISTINCT_BYTES // BODY_BYTES)]


def noise(size: int) -> Iterator[bytes]:
    return map(random.randbytes, itertools.repeat(size))


def publish(channel: Channel, queue: str, frames: list[bytes], messages: int, rate: int | None, burst: int) -> None:
    method, began, source = Method(1, spec.Basic.Publish(routing_key=queue)).marshal(), time.monotonic(), itertools.cycle(frames)
    channel.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    for sent in range(0, messages, burst):
        if rate:
            time.sleep(max(0, began + sent / rate - time.monotonic()))
        count = min(burst, messages - sent)
        channel.publish(b"".join(method + next(source) for _ in range(count)), count, UNCONFIRMED)
    channel.publish(b"", 0)


def consume(channel: Channel, messages: int) -> None:
    for tag in range(1, messages + 1):
        channel.next_method()
        if tag % ACK_EVERY == 0:
            channel.send(spec.Basic.Ack(tag, multiple=True))


@dataclass
class Bench:
    given: Given
    folder: Path
    ending: contextlib.ExitStack
    started: dict[str, Cluster]
    ours: dict[str, Members]

    def cluster(self, name: str) -> Cluster:
        """Starts it for its first turn."""
        if name not in self.started:
            (folder := self.folder / name.replace(" ", "-")).mkdir()
            if name == RABBITMQ:
                self.started[name] = self.ending.enter_context(clusters.rabbitmq(folder))
            else:
                with mock.patch.dict(os.environ, HOLDFAST_PEER_COMPRESSION="zstd" if name == COMPRESSING else "none"):
                    self.ours[name] = Members(self.given.other if name == OTHER else self.given.broker, folder, MEMBERS, self.ending)
                self.started[name] = self.ours[name].cluster
            self.started[name].pause()
        return self.started[name]

    def turn(self, name: str, places: Places, frames: list[bytes], rate: int | None) -> Cost:
        cluster, messages = self.cluster(name), self.given.throughput * self.given.seconds * (1 if rate else FLOOD)
        with cluster.running(), cluster.queues(1) as queues:
            (queue,) = queues.names
            # RabbitMQ puts the leader where the queue was declared.
            leader = self.ours[name].leader_of(queue) if name in self.ours else 0
            addresses = [f"127.0.0.1:{cluster.ports[(leader + at) % MEMBERS]}" for at in (places.publisher, places.consumer)]
            with Channel(addresses[0]) as publisher, Channel(addresses[1]) as consumer, ThreadPoolExecutor() as threads:
                consumer.send(spec.Basic.Qos(prefetch_count=PREFETCH)).expect(spec.Basic.QosOk)
                consumer.send(spec.Basic.Consume(queue=queue)).expect(spec.Basic.ConsumeOk)

                def load() -> None:
                    consuming = threads.submit(consume, consumer, messages)
                    publish(publisher, queue, frames, messages, rate, self.given.burst)
                    consuming.result()

                cost = cost_of(load, cluster, messages, BODY_BYTES)
            assert name not in self.ours or self.ours[name].leader_of(queue) == leader, "the leader has moved during the turn"
        return cost

    def compare(self, what: str, names: list[str], turn: Callable[[str], Cost], at_most: dict[str, float]) -> dict[str, list[float]]:
        """Returns the CPU times."""
        costs: dict[str, list[Cost]] = {name: [] for name in names}
        for number in range(self.given.rounds):
            for name in names[:: -1 if number % 2 else 1]:
                costs[name].append(turn(name))
        for name, found in costs.items():
            report(f"{what}, {name}: between members", [it.sent for it in found], "bytes/byte", at_most.get(name))
            report(f"{what}, {name}: CPU of the members", [it.cpu_us for it in found], "µs/message")
        return {name: [it.cpu_us for it in found] for name, found in costs.items()}

    @property
    def builds(self) -> list[str]:
        return [HOLDFAST, OTHER] if self.given.other else [HOLDFAST]

    def places(self) -> None:
        """bodies of 4 KiB, with the publisher and the consumer at the leader or at followers"""
        names, frames = self.builds + ([] if self.given.without_rabbitmq else [RABBITMQ]), contents(noise(BODY_BYTES))
        for places in PLACES:
            self.compare(places.what, names, partial(self.turn, places=places, frames=frames, rate=self.given.throughput), {HOLDFAST: places.at_most})

    def compression(self) -> None:
        """both clients at followers, with and without compression: varied JSON documents and random bytes"""
        varied = contents(documents(BODY_BYTES))
        for what, frames, rate, at_most in [
            ("JSON", varied, self.given.throughput, 1.5),
            ("JSON at full speed", varied, None, 1.5),
            ("random bytes", contents(noise(BODY_BYTES)), self.given.throughput, AT_FOLLOWERS.at_most),
        ]:
            cpu_us = self.compare(
                what, [HOLDFAST, COMPRESSING], partial(self.turn, places=AT_FOLLOWERS, frames=frames, rate=rate), {COMPRESSING: at_most}
            )
            report(f"{what}: CPU with compression", ratios(cpu_us[COMPRESSING], cpu_us[HOLDFAST]), "times", 1.25)

    def produce(self, name: str, together: int) -> Cost:
        cluster, failures = self.cluster(name), []
        batches = self.given.throughput * self.given.seconds // together
        with cluster.running(), cluster.queues(1, kind="stream") as streams:
            (topic,) = streams.names
            address = self.ours[name].described[self.ours[name].leader_of(topic)]["kafka"]
            producer = Producer({"bootstrap.servers": address, "enable.idempotence": True, "on_delivery": lambda error, _: failures.append(error)})

            def load(batches: int) -> None:
                for _ in range(batches):
                    for record in itertools.islice(noise(RECORD_BYTES), together):
                        producer.produce(topic, record)
                    assert producer.flush(30) == 0, "records were not acknowledged"
                assert not any(failures), next(filter(None, failures))

            load(1)
            return cost_of(partial(load, batches), cluster, batches * together, RECORD_BYTES)

    def kafka(self) -> None:
        """Kafka records of 1 KiB from a producer at the leader, one at a time and in batches"""
        for what, together in ("single records", 1), ("batches of 16 records", 16):
            self.compare(what, self.builds, partial(self.produce, together=together), {})


PARTS = {part.__name__: part for part in (Bench.places, Bench.compression, Bench.kafka)}


@contextlib.contextmanager
def start(given: Given, folder: Path) -> Iterator[Measure]:
    with contextlib.ExitStack() as ending:
        bench = Bench(given, folder, ending, {}, {})
        yield lambda name, _: PARTS[name](bench)


def check(given: Given) -> None:
    if not shutil.which("ss"):
        raise OSError("zones needs the program ss: install iproute2")


OPTIONS = [
    Option("rounds", 3, "turns of each cluster in each row"),
    Option("seconds", 2, "of a turn"),
    Option("throughput", 2500, "messages a second"),
    Option("burst", 5, "messages that are published together"),
    Option("other", None, "a second holdfast-broker, which takes turns with the first; also BESIDE", servers.executable),
    Option("without-rabbitmq", None, "measure only Holdfast", None),
]
SUITE = Suite(__doc__, {name: part.__doc__ or "" for name, part in PARTS.items()}, OPTIONS, start, check)
