"""Clients that declare before each publish or use no confirms, with a delay between members. It needs root and Go."""

import contextlib
import os
import random
import statistics
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from pika import spec

import clusters
import disk_limits
import link_delays
import loads
import members
import meters
import programs
import servers
import turns
from clients import Channel, Publisher, message, probing
from clusters import MEMBERS, Cluster, Peer
from figures import ratios, report
from loads import Load, Running, Tick
from members import Members
from suite import Given, Measure, Option, Suite, one_of, positive
from suites.overload import expecting_no_elections, terms, throughput, ticks
from suites.slow import p99_ms, starved
from turns import Metric

WARM_UP_S = 2
# Leaders are rebalanced 10 s after a start or a pause of the cluster, and a new leader is never handed over as slow.
SETTLED_S, SETTLING_ATTEMPTS = 12, 5
# So long that all else is a small part of it.
COUNTED_ROUND_TRIP_S, COUNTED_DECLARES = 0.05, 20
# The pause is longer than a slow member runs. Without it, most declarations would fall into that time.
NEW_DECLARATIONS, NEW_PAUSE_S = 15, (0.02, 0.22)
SCATTERED_RATE, SCATTERED_QUEUES = 2000, 200
HOLDFAST, QUORUM, CLASSIC = "Holdfast", "RabbitMQ quorum", "RabbitMQ classic"


@dataclass(frozen=True)
class Broker:
    """A cluster and a queue type. Queues are led by the first member, to which clients connect."""

    name: str
    cluster: Cluster
    kind: str = "quorum"

    def target(self, value: float | None) -> float | None:
        return value if self.name == HOLDFAST else None


@dataclass(frozen=True)
class Bench:
    given: Given
    network: link_delays.Network
    ours: Members
    brokers: list[Broker]

    @contextlib.contextmanager
    def turn(self, broker: Broker, round_trip_s: float | None = None) -> Iterator[None]:
        pids, seconds = broker.cluster.pids, self.given.round_trip_ms / 1000 if round_trip_s is None else round_trip_s
        with broker.cluster.running(), self.network.delayed_between(pids, pids, seconds / 2) if seconds else contextlib.nullcontext():
            yield

    def in_turns(self, measure: Callable[[Broker], dict[str, float]], unit: str, round_trip_s: float | None = None) -> dict[str, dict[str, list[float]]]:
        """Reports the samples of all rounds, and returns them by broker and figure."""
        found: dict[str, dict[str, list[float]]] = {broker.name: {} for broker in self.brokers}
        for broker in self.brokers * self.given.rounds:
            with self.turn(broker, round_trip_s):
                for what, value in measure(broker).items():
                    found[broker.name].setdefault(what, []).append(value)
        for name, figures in found.items():
            for what, samples in figures.items():
                report(f"{name}: {what}", samples, unit)
        return found

    def steady(self, client: Running) -> list[Tick]:
        return ticks(client, WARM_UP_S + self.given.seconds)[WARM_UP_S:]


def consumed_rate(seen: list[Tick]) -> float:
    return sum(tick.consumed for tick in seen) / sum(tick.seconds for tick in seen)


def declare(bench: Bench) -> None:
    """declare an existing exchange and queue, then publish with a confirm; also while the third member runs for 20 ms of each 200"""
    healthy, slow = "declare and publish", "the same beside a slow member"

    def measure(broker: Broker) -> dict[str, float]:
        with broker.cluster.queues(1, kind=broker.kind) as queues, loads.go(broker.cluster, Load(window=1, has_consumers=False, declares=broker.kind), queues) as client:
            rate = throughput(bench.steady(client))
            with starved(broker.cluster.pids[-1]):
                return {healthy: rate, slow: throughput(bench.steady(client))}

    found = bench.in_turns(measure, "msg/s")
    ours = found.pop(HOLDFAST)
    report("beside a slow member, compared with none", ratios(ours[slow], ours[healthy]), "times", at_least=0.8)
    for name, theirs in found.items():
        report(f"{healthy}, compared with {name}", ratios(ours[healthy], theirs[healthy]), "times", at_least=1 if name == QUORUM else None)


def new(bench: Bench) -> None:
    """the time to declare a new queue or binding at a random moment; also while the third member runs for 20 ms of each 200"""

    def milliseconds(channel: Channel, method: object, response: type) -> float:
        time.sleep(random.uniform(*NEW_PAUSE_S))
        began = time.monotonic()
        channel.send(method).expect(response)
        return 1000 * (time.monotonic() - began)

    def latencies(broker: Broker, condition: str, fault: contextlib.AbstractContextManager[None]) -> dict[str, float]:
        names, arguments = [f"new-{next(clusters.NUMBERS)}" for _ in range(NEW_DECLARATIONS)], {"x-queue-type": broker.kind}
        with Channel(broker.cluster.address) as channel:
            with fault:
                queues = [milliseconds(channel, spec.Queue.Declare(queue=name, durable=True, arguments=arguments), spec.Queue.DeclareOk) for name in names]
                bindings = [milliseconds(channel, spec.Queue.Bind(queue=name, exchange="amq.direct", routing_key=name), spec.Queue.BindOk) for name in names]
            for name in names:
                # A message without a route is returned, which fails the part.
                channel.publish(message(name, 16, exchange="amq.direct"))
                channel.send(spec.Queue.Delete(queue=name)).expect(spec.Queue.DeleteOk)
        found = {}
        for what, samples in ("queue", queues), ("binding", bindings):
            found[f"new {what} {condition}, median"] = statistics.median(samples)
            found[f"new {what} {condition}, longest"] = max(samples)
        return found

    def measure(broker: Broker) -> dict[str, float]:
        time.sleep(WARM_UP_S)
        healthy = latencies(broker, "without a slow member", contextlib.nullcontext())
        return healthy | latencies(broker, "with a slow member", starved(broker.cluster.pids[-1]))

    bench.in_turns(measure, "ms")


def trips(bench: Bench) -> None:
    """the round trips between members and the Raft entries for a declare of an existing queue"""

    def round_trips(port: int, queue: str, kind: str) -> int:
        with Channel(f"127.0.0.1:{port}") as channel:
            seconds = []
            for _ in range(COUNTED_DECLARES):
                began = time.monotonic()
                assert channel.declare(queue, {"x-queue-type": kind}) == 1, "a declare does not count the queue's message"
                seconds.append(time.monotonic() - began)
        return round(statistics.median(seconds) / COUNTED_ROUND_TRIP_S)

    def entries() -> float:
        return meters.metric(bench.ours.described[:1], "rabbitmq_raft_last_written_index")

    for broker in bench.brokers:
        with bench.turn(broker, COUNTED_ROUND_TRIP_S), broker.cluster.queues(1, kind=broker.kind) as queues, Channel(broker.cluster.address) as channel:
            queue, (leader, other, _) = queues.names[0], broker.cluster.ports
            channel.publish(message(queue, 16))
            report(f"{broker.name}: round trips at another member", [round_trips(other, queue, broker.kind)], "")
            before = entries() if broker.name == HOLDFAST else None
            report(f"{broker.name}: round trips at the leader", [round_trips(leader, queue, broker.kind)], "", broker.target(0))
            if before is not None:
                # A member renews its metrics ten times a second at most.
                time.sleep(0.2)
                report(f"{broker.name}: Raft entries for each declare at the leader", [(entries() - before) / COUNTED_DECLARES], "", 0)


def flood(bench: Bench) -> None:
    """a consumer that acknowledges each message, while a publisher without confirms floods its queue"""
    flooding = Load(has_confirms=False, has_consumers=False)

    def measure(broker: Broker, prefetch: int) -> dict[str, float]:
        cluster, consuming = broker.cluster, Load(publishers=0, prefetch=prefetch, ack_every=1)
        with cluster.queues(1, kind=broker.kind) as queues, loads.go(cluster, replace(flooding, has_consumers=True, prefetch=prefetch, ack_every=1), queues) as client:
            flooded = bench.steady(client)
        with cluster.queues(1, kind=broker.kind) as queues:
            backlog = Publisher(queues.names[0], consuming.size)
            backlog.fill(cluster.address, bench.given.backlog * consuming.size, {"x-queue-type": broker.kind})
            with loads.go(cluster, consuming, queues) as client:
                seen = ticks(client, bench.given.seconds)
        busy = [tick for count, tick in enumerate(seen, 1) if sum(it.consumed for it in seen[:count]) < backlog.messages]
        assert busy, "the backlog is gone within a second: raise --backlog"
        rates = {"sent": throughput(flooded), "consumed": consumed_rate(flooded), "consumed without the flood": consumed_rate(busy)}
        return {f"prefetch {prefetch}, {what}": rate for what, rate in rates.items()}

    def alone(broker: Broker) -> dict[str, float]:
        with broker.cluster.queues(1, kind=broker.kind) as queues, loads.go(broker.cluster, flooding, queues) as client:
            return {"sent without a consumer": throughput(bench.steady(client))}

    found = bench.in_turns(lambda broker: measure(broker, 250) | measure(broker, 10) | alone(broker), "msg/s")
    ours, large, small = found.pop(HOLDFAST), "prefetch 250, consumed", "prefetch 10, consumed"
    report(f"{small}, compared with no flood", ratios(ours[small], ours[f"{small} without the flood"]), "times", at_least=0.5)
    if CLASSIC in found:
        report(f"{large}, compared with {CLASSIC}", ratios(ours[large], found[CLASSIC][large]), "times", at_least=1.5)


def written(bench: Bench) -> None:
    """what all members write for each message of 1 KiB, at 2,000 msg/s over 200 queues and over one; without delay"""
    many, one = f"written with {SCATTERED_QUEUES} queues", "written with one queue"

    def kilobytes(broker: Broker, count: int) -> float:
        cluster, each = broker.cluster, SCATTERED_RATE // count
        load = Load(queues=count, publishers=count, rate=each, window=min(each, 200), prefetch=min(each, 200), ack_every=1, members=MEMBERS)
        with cluster.queues(count, MEMBERS, broker.kind) as queues, loads.go(cluster, load, queues) as client:
            turns.warm_up(client, WARM_UP_S)
            sample = turns.watch(cluster, client, (client.next_tick() for _ in range(bench.given.seconds)), min)
        print(f"  {broker.name}, queues: {count}, {sample[Metric.RATE]:.0f} msg/s, p50 confirm latency {sample[Metric.MEDIAN]:.1f} ms", flush=True)
        return sample[Metric.WRITTEN]

    ours = bench.in_turns(lambda broker: {one: kilobytes(broker, 1), many: kilobytes(broker, SCATTERED_QUEUES)}, "kB/msg", 0)[HOLDFAST]
    report(f"{many}, compared with one", ratios(ours[many], ours[one]), "times", 1.5)


def wait_for_settled_leaders(ours: Members) -> None:
    for _ in range(SETTLING_ATTEMPTS):
        before = terms(ours)
        time.sleep(SETTLED_S)
        if terms(ours) == before:
            return
    raise AssertionError("leaders keep changing without a load")


def large(bench: Bench) -> None:
    """one large message on disks of 125 MB/s, while a queue of each member gets a small one every 10 ms"""

    def measure(broker: Broker) -> dict[str, float]:
        cluster = broker.cluster
        with contextlib.ExitStack() as ending:
            big = ending.enter_context(cluster.queues(1, kind=broker.kind)).names[0]
            small = ending.enter_context(cluster.queues(MEMBERS, MEMBERS, broker.kind)).names
            frames, channel = message(big, bench.given.message_mib << 20), ending.enter_context(Channel(cluster.address))
            ending.enter_context(disk_limits.gp3(cluster.pids, cluster.folder))
            probes = [ending.enter_context(probing(f"127.0.0.1:{port}", name, partial(message, name, 16), 0.01)) for port, name in zip(cluster.ports, small, strict=True)]
            if broker.name == HOLDFAST:
                wait_for_settled_leaders(bench.ours)
            with expecting_no_elections(bench.ours) if broker.name == HOLDFAST else contextlib.nullcontext():
                began = time.time()
                channel.publish(frames)
                seconds = time.time() - began
                time.sleep(WARM_UP_S)
        longest = max(end - start for times in probes for start, end in times if end >= began)
        return {"the large message's confirm": 1000 * seconds, "the slowest confirm of another queue": 1000 * longest}

    bench.in_turns(measure, "ms")


def confirms(bench: Bench) -> None:
    """one queue with confirms and a consumer: the throughput, and the latency at 2,000 msg/s"""

    def seen(broker: Broker, load: Load) -> list[Tick]:
        with broker.cluster.queues(1, kind=broker.kind) as queues, loads.go(broker.cluster, load, queues) as client:
            return bench.steady(client)

    def latencies(broker: Broker) -> dict[str, float]:
        seconds = seen(broker, Load(rate=2000, window=200, prefetch=200, ack_every=1))
        return {"p50": statistics.median(it.median_ms or p99_ms(it) for it in seconds), "p99": statistics.median(map(p99_ms, seconds))}

    windows = {"1,000 unconfirmed": Load(), "one at a time": Load(window=1, ack_every=1)}
    bench.in_turns(lambda broker: {what: consumed_rate(seen(broker, load)) for what, load in windows.items()}, "msg/s")
    bench.in_turns(latencies, "ms")


PARTS = {part.__name__: part for part in (declare, new, trips, flood, written, large, confirms)}


@contextlib.contextmanager
def comparing(given: Given, folder: Path) -> Iterator[Measure]:
    # Downloads need the machine's network.
    programs.go_client()
    if has_rabbitmq := Peer.RABBITMQ in given.peers:
        servers.install("4.2")
    with link_delays.own_network() as network, contextlib.ExitStack() as ending:
        others = []
        if has_rabbitmq:
            (folder / Peer.RABBITMQ).mkdir()
            rabbitmq = ending.enter_context(clusters.rabbitmq(folder / Peer.RABBITMQ))
            rabbitmq.pause()
            others = [Broker(f"RabbitMQ {kind}", rabbitmq, kind) for kind in given.queue_types]

        def measure(part: str, own: Path) -> None:
            # Holdfast remembers a slow member, so each part gets a new cluster.
            with members.running(given.broker, own, MEMBERS) as ours:
                PARTS[part](Bench(given, network, ours, [Broker(HOLDFAST, ours.cluster), *others]))

        yield measure


def check(given: Given) -> None:
    if os.geteuid() != 0:
        raise OSError("the suite applications needs a network namespace: run it as root")
    if "written" in given.parts:
        meters.device(Path(given.folder))
    if "large" in given.parts:
        disk_limits.check()
        disk_limits.disk_of(Path(given.folder))


OPTIONS = [
    Option("round-trip-ms", 1, "between members, or 0", lambda text: float(text) and positive(text)),
    Option("seconds", 5, "of each measurement"),
    Option("rounds", 3, "also ROUNDS"),
    Option("backlog", 150_000, "messages for the consumer without the flood"),
    Option("message-mib", 64, "in the part large"),
    Option("queue-types", "quorum,classic", "of RabbitMQ", lambda text: [one_of(it, "quorum", "classic") for it in text.split(",")]),
    Option("peers", Peer.RABBITMQ, "or none; also PEERS", lambda text: [one_of(it, *Peer, "none") for it in text.replace(",", " ").split()]),
]
SUITE = Suite(__doc__, {name: part.__doc__ or "" for name, part in PARTS.items()}, OPTIONS, comparing, check)
