"""Streams. Each part has a new cluster, whose cores the clients share."""

import contextlib
import itertools
import random
import statistics
import time
from collections.abc import Callable
from pathlib import Path

import pika
from pika import spec
from pika.frame import Body, Header, Method

import clusters
import members
import readers
from clients import PATIENCE_S, Channel, Publisher, message, probing
from clusters import MEMBERS, Cluster
from figures import ratios, report, require_none
from harness.brokers import until
from members import Members
from meters import bytes_from_disk, metric, resident_mib
from suite import Given, Option, Suite

KIB, SMALL_BYTES, READERS = 1024, 100, 10
# The readers at the end get messages in writes of so many, and the slowest one is at most `AHEAD` messages behind.
TOGETHER, AHEAD = 50, 2000


def rate_of(given: Given, step: Callable[[], int]) -> float:
    """Calls `step` during a warm-up and a turn. It returns a count that grows."""

    def run(seconds: float) -> tuple[int, float]:
        end = time.monotonic() + seconds
        while True:
            count, now = step(), time.monotonic()
            if now >= end:
                return count, now

    (before, began), (after, ended) = run(given.warm_up), run(given.seconds)
    return (after - before) / (ended - began)


def take_turns(given: Given, turns: dict[str, Callable[[], float]], unit: str) -> list[list[float]]:
    samples: dict[str, list[float]] = {name: [] for name in turns}
    for number in range(given.rounds):
        for name in list(turns)[:: -1 if number % 2 else 1]:
            samples[name].append(turns[name]())
    for name, values in samples.items():
        report(name, values, unit)
    return list(samples.values())


def fill(address: str, stream: str, size: int, messages: int) -> int:
    """Declares a stream, and publishes at least so many messages. Returns their number."""
    publisher = Publisher(stream, size)
    publisher.fill(address, messages * size, {"x-queue-type": "stream"})
    return publisher.messages


def publish(given: Given, folder: Path) -> None:
    """1 KiB without consumers, to a stream, a queue and a stream of RabbitMQ"""

    def turn(cluster: Cluster, kind: str) -> float:
        with cluster.running(), cluster.queues(1, kind=kind) as queues, Channel(cluster.address) as channel:
            publisher = Publisher(queues.names[0], KIB)

            def step() -> int:
                publisher.write(channel)
                return channel.confirmed

            return rate_of(given, step)

    with contextlib.ExitStack() as ending:
        ours = ending.enter_context(members.running(given.broker, folder, MEMBERS)).cluster
        ours.pause()
        turns = {"publishing to a stream": lambda: turn(ours, "stream"), "publishing to a queue": lambda: turn(ours, "quorum")}
        if not given.without_rabbitmq:
            (folder / "rabbitmq").mkdir()
            theirs = ending.enter_context(clusters.rabbitmq(folder / "rabbitmq"))
            theirs.pause()
            turns["publishing to a stream of RabbitMQ, which does not sync"] = lambda: turn(theirs, "stream")
        stream, queue, *others = take_turns(given, turns, "a second")
    report("a stream's rate beside a queue's", ratios(stream, queue), "times", at_least=1)
    for other in others:
        report("a stream's rate beside RabbitMQ's", ratios(stream, other), "times")


def settled_entries(ours: Members) -> float:
    """The number of Raft entries, once packing has ended."""

    def unchanged() -> list[float]:
        before = metric(ours.described, "holdfast_raft_proposals_total")
        time.sleep(1.5)
        return [before] if metric(ours.described, "holdfast_raft_proposals_total") == before else []

    return until("the log to rest", unchanged, PATIENCE_S)[0]


def ten(given: Given, folder: Path) -> None:
    """ten readers at the end of a stream, and a fan-out to ten queues; 1 KiB, with the consumers at all members"""
    method = Method(1, spec.Basic.Publish(exchange="amq.fanout", routing_key=""))
    head = method.marshal() + Header(1, KIB, spec.BasicProperties(delivery_mode=2)).marshal()
    frames = b"".join(head + Body(1, random.randbytes(KIB)).marshal() for _ in range(TOGETHER))

    def turn(count: int, kind: str) -> float:
        with ours.cluster.queues(count, MEMBERS, kind) as queues, Channel(ours.addresses[0]) as channel:
            for name in queues.names:
                channel.send(spec.Queue.Bind(queue=name, exchange="amq.fanout", routing_key="")).expect(spec.Queue.BindOk)
            with readers.audience(ours.addresses, queues.names * (READERS // count)) as audience:

                def step() -> int:
                    channel.publish(frames, TOGETHER, AHEAD)
                    audience.await_all(channel.sent - AHEAD)
                    return audience.deliveries

                return rate_of(given, step)

    with members.running(given.broker, folder, MEMBERS) as ours:
        turns = {"deliveries of a stream": lambda: turn(1, "stream"), "deliveries of ten queues": lambda: turn(READERS, "quorum")}
        stream, queues = take_turns(given, turns, "a second")
        report("a stream's deliveries beside those of ten queues", ratios(stream, queues), "times", at_least=2)
        # Without a publisher, each entry would be one for deliveries.
        messages = fill(ours.addresses[0], "counted", KIB, AHEAD * 2)
        before = settled_entries(ours)
        # The channels stay open, since the end of one may be an entry.
        with contextlib.ExitStack() as ending:
            for number in range(READERS):
                readers.replay(ending.enter_context(Channel(ours.addresses[number % MEMBERS])), "counted", messages)
            report(f"Raft entries for {READERS * messages} deliveries", [settled_entries(ours) - before], "", 0)


def size_and_start(given: Given, folder: Path, count: int, wanted: int) -> None:
    with members.running(given.broker, folder, count) as ours:

        def memory() -> float:
            return max(resident_mib([pid]) for pid in ours.cluster.pids)

        def first_message() -> None:
            end = time.monotonic() + PATIENCE_S
            while True:
                try:
                    with Channel(ours.addresses[0]) as channel:
                        return readers.from_first(channel, "large").await_first()
                except OSError:
                    if time.monotonic() > end:
                        raise
                    time.sleep(0.02)

        what = f"{wanted:,} messages on {count}"
        report(f"{what}: memory of a member before", [memory()], "MiB")
        began = time.monotonic()
        messages = fill(ours.addresses[0], "large", SMALL_BYTES, wanted)
        report(f"{what}: publishing", [messages / (time.monotonic() - began)], "a second")
        settled_entries(ours)
        report(f"{what}: memory of a member after publishing", [memory()], "MiB")
        on_disk = sum(file.stat().st_blocks * 512 for file in (folder / "data").rglob("*"))
        report(f"{what}: disk of a member for a message", [on_disk / count / messages], "bytes")
        starts, memories = [], []
        for _ in range(given.rounds):
            ours.kill(*range(count))
            members.chill(folder)
            began = time.monotonic()
            ours.start()
            first_message()
            starts.append(time.monotonic() - began)
            ours.wait_until_ready()
            with Channel(ours.addresses[0]) as channel:
                assert (kept := channel.declare("large", passive=True)) == messages, f"{kept} of {messages} messages are left"
            memories.append(memory())
        report(f"{what}: memory of a member after a start", memories, "MiB", 50)
        report(f"{what}: first message after a start", starts, "s", 5)


def large(given: Given, folder: Path) -> None:
    """--large messages of 100 bytes on three members: memory, and the start after a kill, from a cold disk"""
    size_and_start(given, folder, MEMBERS, given.large)


def huge(given: Given, folder: Path) -> None:
    """like `large`, with --huge messages on one member, which needs 15 GB of disk. It runs only if it is named"""
    size_and_start(given, folder, 1, given.huge)


def cold(given: Given, folder: Path) -> None:
    """a queue's confirms, alone and while a stream of --cold-mib is replayed from the disk at full speed, at the same member"""
    # The other cluster shares only the machine with the queue. So it shows what no change of a member could spare.
    (folder / "other").mkdir()
    with (
        members.running(given.broker, folder, MEMBERS) as ours,
        members.running(given.broker, folder / "other", 1) as other,
        ours.cluster.queues(1) as queues,
    ):
        address, queue, rates, shares = ours.addresses[0], queues.names[0], [], []
        frames = message(queue, KIB)
        for cluster in ours, other:
            messages = fill(cluster.addresses[0], "old", KIB, given.cold_mib * KIB)
            settled_entries(cluster)

        def replay(cluster: Members) -> None:
            began, before = time.monotonic(), bytes_from_disk(cluster.cluster.pids)
            with Channel(cluster.addresses[0]) as channel:
                readers.replay(channel, "old", messages)
            rates.append(messages / KIB / (time.monotonic() - began))
            shares.append(100 * (bytes_from_disk(cluster.cluster.pids) - before) / (messages * KIB))

        def turn(meanwhile: Callable[[], None]) -> float:
            waits: list[float] = []
            end = time.monotonic() + given.seconds
            while time.monotonic() < end or len(waits) < 2:
                members.chill(folder)
                with probing(address, queue, lambda: frames) as more:
                    meanwhile()
                # The first message wakes the queue.
                waits += [confirmed - sent for sent, confirmed in more[1:]]
            return 1000 * statistics.quantiles(waits, n=100, method="inclusive")[-1]

        turns = {
            "confirms alone, 99th percentile": lambda: turn(lambda: time.sleep(given.seconds)),
            "confirms during a replay, 99th percentile": lambda: turn(lambda: replay(ours)),
            "confirms during a replay in another cluster, 99th percentile": lambda: turn(lambda: replay(other)),
        }
        alone, beside, apart = take_turns(given, turns, "ms")
        report("the replay", rates, "MiB a second")
        report("of it from the disk", shares, "%", at_least=50)
        report("confirms during a replay beside those alone", ratios(beside, alone), "times", 2)
        report("the same for a replay in another cluster", ratios(apart, alone), "times")


def failover(given: Given, folder: Path) -> None:
    """a stream's leader is killed; a publisher and a reader are at the other members"""

    def turn(stream: str) -> tuple[float, float, int]:
        fill(ours.addresses[0], stream, KIB, 0)
        leader, numbers = ours.leader_of(stream), itertools.count()
        head = Method(1, spec.Basic.Publish(routing_key=stream)).marshal() + Header(1, 8, spec.BasicProperties(delivery_mode=2)).marshal()
        got: list[tuple[int, int]] = []
        times: list[float] = []
        with pika.BlockingConnection(pika.URLParameters(ours.cluster.urls()[(leader + 1) % MEMBERS])) as connection:
            channel = connection.channel()
            channel.basic_qos(prefetch_count=100)

            def take(_: object, method: spec.Basic.Deliver, properties: spec.BasicProperties, body: bytes) -> None:
                got.append((properties.headers["x-stream-offset"], int.from_bytes(body)))
                times.append(time.monotonic())
                channel.basic_ack(method.delivery_tag)

            def read_until(count: int) -> None:
                end = time.monotonic() + PATIENCE_S
                while len(got) < count:
                    assert time.monotonic() < end, f"the reader has got {len(got)} of {count} messages"
                    connection.process_data_events(0.1)

            channel.basic_consume(stream, take, arguments={"x-stream-offset": "first"})
            with probing(ours.addresses[(leader + 2) % MEMBERS], stream, lambda: head + Body(1, next(numbers).to_bytes(8)).marshal()) as waits:
                read_until(200)
                assert ours.leader_of(stream) == leader, "the leader has moved before it was killed"
                ours.kill(leader)
                read_until(len(got) + 200)
            read_until(len(waits))
            connection.sleep(0.5)
        ours.start()
        ours.wait_until_ready()
        misplaced = [delivery for number, delivery in enumerate(got) if delivery != (number, number)]
        if wrong := len(misplaced) + len(got) - len(waits):
            print(f"  {len(waits)} were confirmed and {len(got)} delivered. The first wrong ones, with offset and number: {misplaced[:5]}")
        return max(confirmed - sent for sent, confirmed in waits), max(late - early for early, late in itertools.pairwise(times)), wrong

    with members.running(given.broker, folder, MEMBERS) as ours:
        confirms, deliveries, wrong = zip(*(turn(f"s{number}") for number in range(given.rounds)), strict=True)
    report("longest wait for a confirm", list(confirms), "s", 1, worst=True)
    report("longest gap between deliveries", list(deliveries), "s", 1, worst=True)
    require_none("messages lost, doubled or out of order", sum(wrong))


OPTIONS = [
    Option("rounds", 3, "turns in each part"),
    Option("seconds", 4, "that are measured in a turn"),
    Option("warm-up", 1, "seconds before them"),
    Option("large", 10_000_000, "messages in the part large"),
    Option("huge", 100_000_000, "messages in the part huge"),
    Option("cold-mib", 512, "the size of the stream in the part cold"),
    Option("without-rabbitmq", None, "it is installed at its first use, which needs micromamba", None),
]
SUITE = Suite.of(__doc__, [publish, ten, large, cold, failover, huge], OPTIONS, only_by_name=("huge",))
