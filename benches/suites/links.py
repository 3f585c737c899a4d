"""Shovels that pull messages of 1 KiB from another cluster, and acknowledge them on confirm."""

import contextlib
import itertools
import queue
import socket
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from pika import spec

import meters
from clients import Channel, Publisher, declare_all, ticking
from figures import report
from harness import brokers
from harness.brokers import Broker, Holdfast, new_holdfast, until
from harness.relay import Relay
from suite import Given, Option, Suite

BODY_BYTES = 1024
PREFETCH = 1000
ROUND_TRIP_S = 0.08
NAMES = (f"q{number}" for number in itertools.count())


class Distant(Relay):
    """A relay that delays all bytes by half of the round trip."""

    @staticmethod
    def _copy(source: socket.socket, destination: socket.socket) -> None:
        line: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()

        def deliver() -> None:
            with contextlib.suppress(OSError):
                while (piece := line.get())[1]:
                    time.sleep(max(0.0, piece[0] - time.monotonic()))
                    destination.sendall(piece[1])
                destination.shutdown(socket.SHUT_WR)

        delivering = threading.Thread(target=deliver, daemon=True)
        delivering.start()
        with contextlib.suppress(OSError):
            while received := source.recv(1 << 18):
                line.put((time.monotonic() + ROUND_TRIP_S / 2, received))
        line.put((0, b""))
        delivering.join()


def address(broker: Broker, member: int = 0) -> str:
    return f"127.0.0.1:{broker.ports[member]}"


def pull(name: str, source_uri: str | list[str], destination: Broker) -> None:
    """Sets a shovel between the two queues of this name."""
    value = {"src-uri": source_uri, "src-queue": name, "src-predeclared": True, "src-prefetch-count": PREFETCH, "ack-mode": "on-confirm"}
    destination.set_parameter("shovel", "/", name, value | {"dest-uri": "amqp://", "dest-queue": name, "dest-predeclared": True})


def drain(source: Broker, destination: Broker, messages: int, port: int | None = None) -> float:
    """Returns how many messages a second a shovel moves, without its first tenth."""
    name = next(NAMES)
    destination.declare("/", name, {"x-queue-type": "quorum"})
    publisher = Publisher(name, BODY_BYTES)
    publisher.fill(address(source), messages * BODY_BYTES, {"x-queue-type": "quorum"})
    pull(name, source.uri(port=port), destination)
    with Channel(address(destination)) as channel:

        def reached(count: int) -> tuple[float, int]:
            end = time.monotonic() + brokers.PATIENCE
            while (there := channel.declare(name, passive=True)) < count:
                assert time.monotonic() < end, f"{destination.name} has only {there} of {count} messages"
                time.sleep(0.05)
            return time.monotonic(), there

        (began, first), (ended, last) = reached(messages // 10), reached(publisher.messages)
    assert last == publisher.messages, f"{destination.name} has {last} of {publisher.messages} messages"
    destination.api("DELETE", "parameters", "shovel", "/", name)
    for broker in source, destination:
        broker.api("DELETE", "queues", "/", name)
    return (last - first) / (ended - began)


def rate(given: Given, _folder: Path) -> None:
    """one shovel moves a backlog, in turns with RabbitMQ's between quorum queues"""
    with brokers.started():
        pairs: dict[str, tuple[Broker, Broker]] = {
            f"RabbitMQ {brokers.RUN.version}, one node at each end": (brokers.rabbitmq("a"), brokers.rabbitmq("b")),
            "Holdfast, one member at each end": (brokers.holdfast("a"), brokers.holdfast("b")),
            "Holdfast, three members at each end": (brokers.holdfast("c", 3), brokers.holdfast("d", 3)),
        }
        turns = [[drain(*pair, given.messages) for pair in pairs.values()] for _ in range(given.turns)]
    for name, rates in zip(pairs, zip(*turns, strict=True), strict=True):
        report(name, list(rates), "messages a second")
    report("Holdfast beside RabbitMQ, one at each end", [turn[1] / turn[0] for turn in turns], "times its rate", at_least=3)


def distance(given: Given, _folder: Path) -> None:
    """the same with a round trip of 80 ms"""
    with new_holdfast("a", 3) as source, new_holdfast("b", 3) as destination, Distant(source.port) as relay:
        rates = [drain(source, destination, given.messages // 2, relay.port) for _ in range(given.turns)]
    report("three members at each end", rates, "messages a second")
    report(f"of what a prefetch of {PREFETCH} allows", [100 * rate * ROUND_TRIP_S / PREFETCH for rate in rates], "%", at_least=80)


def strike(source: Holdfast, destination: Holdfast, name: str) -> float:
    """Kills the member that runs the shovel. Returns the longest time that a consumer at another one gets nothing."""
    until("all members", lambda: len(destination.api("GET", "queues", "/", name)["online"]) == 3)
    runner = until("the shovel", lambda: next((it["member"] for it in destination.api("GET", "links") if it["state"] == "running"), None))
    destination.member = next(at for at, member in enumerate(destination.members()) if member["name"] != runner)
    with Channel(address(destination, destination.member)) as channel, ticking(address(source), name):
        channel.send(spec.Basic.Consume(queue=name, no_ack=True)).expect(spec.Basic.ConsumeOk)

        def arrivals(seconds: float) -> list[float]:
            times = [time.monotonic()]
            while times[-1] < times[0] + seconds:
                channel.expect(spec.Basic.Deliver)
                times.append(time.monotonic())
            return times

        arrivals(1)
        destination.kill(runner)
        return max(later - earlier for earlier, later in itertools.pairwise(arrivals(4)))


def gap(given: Given, _folder: Path) -> None:
    """the member that runs a shovel is killed"""
    name = next(NAMES)
    with new_holdfast("a", 3) as source, new_holdfast("b", 3) as destination:
        for cluster in source, destination:
            cluster.declare("/", name)
        pull(name, source.uri(), destination)
        report("gap", [strike(source, destination, name) for _ in range(given.strikes)], "s", 2, worst=True)


def cpu_seconds(cluster: Holdfast) -> float:
    """Of all members."""
    return sum(meters.cpu_seconds(Path(f"/proc/{member['pid']}")) for member in cluster.members())


def idle(given: Given, _folder: Path) -> None:
    """shovels that have nothing to move"""
    names = list(itertools.islice(NAMES, given.shovels))
    with new_holdfast("a", 3) as source, new_holdfast("b", 3) as destination:

        def percents() -> list[float]:
            """The CPU time of each cluster, once its queues have come to rest."""
            time.sleep(given.seconds)
            before = [cpu_seconds(cluster) for cluster in (destination, source)]
            time.sleep(given.seconds)
            return [100 * (cpu_seconds(cluster) - was) / given.seconds for cluster, was in zip((destination, source), before, strict=True)]

        for cluster in source, destination:
            declare_all([address(cluster, member) for member in range(3)], names)
        without = percents()
        with ThreadPoolExecutor(8) as threads:
            list(threads.map(lambda name: pull(name, source.uri(), destination), names))
        until("a message through each shovel", lambda: all(it.get("messages") == 2 for it in destination.api("GET", "queues")))
        running = percents()
        states = Counter(it["state"] for it in destination.api("GET", "links"))
        assert states == {"running": len(names)}, f"the shovels are {states}"
    report("three members with these queues alone", [without[0]], "% of a core")
    report(f"what {len(names)} idle shovels add to them, together", [running[0] - without[0]], "% of a core", 3)
    report("what their connections add to the source's members", [running[1] - without[1]], "% of a core")


OPTIONS = [
    Option("turns", 3, "repetitions"),
    Option("messages", 150_000, "in each turn of the part rate; half as many in the part distance"),
    Option("strikes", 5, "members that are killed"),
    Option("shovels", 1000, "idle shovels"),
    Option("seconds", 15, "for which idle members are watched"),
]
SUITE = Suite.of(__doc__, [rate, distance, gap, idle], OPTIONS, folder=tempfile.gettempdir())
