"""Holdfast in turns with three Apache Kafka brokers, loaded by Kafka's perf tools: three partitions, three replicas, acks=all."""

import contextlib
import os
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import apache_kafka
import meters
import servers
from apache_kafka import PARTITIONS, Run, Target, Tools
from clusters import MEMBERS
from figures import ratios, report
from harness.brokers import Broker
from members import Members, chill
from suite import Given, Measure, Option, Suite

HOLDFAST, OTHER, KAFKA, SYNCING = "Holdfast", "other", "Kafka", "Kafka with flush.messages=1"
KIB = 1024
# Records a second in the parts latency and failover.
STEADY_RATE = 2000
FIRST_RECORDS = 10_000
FIRST_TRANSACTIONS, TRANSACTION_RECORDS = 100, 100
ACLS = 10_000

# A turn gets a target, its topic, and its last run if there was one.
Turn = Callable[[Target, str, Run | None], Run]
Runs = dict[str, list[Run]]


def is_compiling(run: Run) -> bool:
    """Each new load makes Java compile other code."""
    return run.usage.compilers_us > run.usage.brokers_us / 10


def show_rates(part: str, runs: Runs, at_least: dict[str, float], unit: str = "records/s") -> None:
    for name, found in runs.items():
        report(f"{part}, {name}: throughput", [it.rate for it in found], unit)
        report(f"{part}, {name}: CPU of the brokers", [it.usage.brokers_us for it in found], "µs/record")
        if name in (KAFKA, SYNCING):
            report(f"{part}, {name}: of that, JIT compilation", [it.usage.compilers_us for it in found], "µs/record")
        report(f"{part}, {name}: the client's share of the CPU", [it.usage.client_share for it in found], "%")
        report(f"{part}, {name}: written to disk", [it.usage.written_bytes for it in found], "bytes/record")
    for name, found in runs.items():
        if name != HOLDFAST:
            times = ratios([it.rate for it in runs[HOLDFAST]], [it.rate for it in found])
            report(f"{part}: throughput compared with {name}", times, "times", at_least=at_least.get(name))


@dataclass
class Bench:
    given: Given
    members: Members
    # Holdfast is the first.
    targets: list[Target]
    tools: Tools

    @property
    def clusters(self) -> list[Target]:
        return [it for it in self.targets if it.name != SYNCING]

    def take_turns(self, targets: list[Target], turn: Turn, first: Turn | None = None) -> Runs:
        """Each target has one topic for all rounds. Its first turn does not count, nor those in which Java compiles."""
        with contextlib.ExitStack() as ending:
            topics = {it.name: ending.enter_context(self.tools.topic(it)) for it in targets}
            runs = {it.name: [(first or turn)(it, topics[it.name], None)] for it in targets}
            for it in targets:
                end = time.monotonic() + self.given.warm_up / 4
                while is_compiling(runs[it.name][0]) and time.monotonic() < end:
                    runs[it.name] = [turn(it, topics[it.name], runs[it.name][0])]
            for number in range(self.given.rounds):
                for it in targets[:: -1 if number % 2 else 1]:
                    runs[it.name].append(turn(it, topics[it.name], runs[it.name][-1]))
        return {name: found[1:] for name, found in runs.items()}

    def flood(self, target: Target, topic: str, last: Run | None, size: int) -> Run:
        """The tool takes a number of records, so the last rate tells how many fill the time."""
        last = last or self.tools.produce(target, topic, FIRST_RECORDS, size, self.given.producer)
        return self.tools.produce(target, topic, round(last.rate * self.given.seconds), size, self.given.producer)

    def warm_up(self) -> None:
        """Small batches make many requests of few bytes, so Java compiles its code sooner."""
        end = time.monotonic() + self.given.warm_up
        # Java compiles again when a rare path is first taken, so these come first.
        for target in self.targets:
            with self.tools.topic(target) as topic:
                self.tools.produce(target, topic, FIRST_RECORDS // 10, KIB, self.given.producer)
                self.tools.consume(target, topic, FIRST_RECORDS // 10)
        with self.tools.topic(self.targets[-1]) as topic:
            while time.monotonic() < end:
                run = self.tools.produce(self.targets[-1], topic, 5 * FIRST_RECORDS, 100, ["batch.size=1024"])
                print(f"\rwarming up: {run.rate:,.0f} records/s ", end="", flush=True)

    def throughput(self, part: str, size: int) -> None:
        show_rates(part, self.take_turns(self.targets, lambda target, topic, last: self.flood(target, topic, last, size)), {SYNCING: 2, KAFKA: 1})

    def transactions(self) -> None:
        """The second binary may have none. Java compiles its code for them in a warm-up of their own."""

        def turn(target: Target, topic: str, last: Run | None) -> Run:
            count = round(last.rate * self.given.seconds) + 2 if last else FIRST_TRANSACTIONS
            return self.tools.transact(target, topic, count, TRANSACTION_RECORDS, KIB)

        targets, end = [it for it in self.clusters if it.name != OTHER], time.monotonic() + self.given.warm_up / 2
        with self.tools.topic(targets[-1]) as topic:
            while time.monotonic() < end:
                self.tools.transact(targets[-1], topic, FIRST_TRANSACTIONS, PARTITIONS, KIB)
        show_rates("transactions", self.take_turns(targets, turn), {KAFKA: 1}, "transactions/s")

    def acls(self) -> None:
        """One cluster has no ACLs and many in turns. All are the producer's, and only one prefix allows its topic."""
        target, api = self.targets[0], Broker(HOLDFAST, [], [self.members.described[0]["management"]], self.members.log).api

        def authorize(acls: list[dict[str, str]]) -> None:
            api("PUT", "holdfast", "acls", "/", "guest", body={"acls": acls})
            api("PUT", "permissions", "/", "guest", body={"configure": ".*", "write": "" if acls else ".*", "read": ".*"})

        with self.tools.topic(target) as topic:
            names = [topic[:1], *(f"{topic[: number % 8]}-{number}" for number in range(1, ACLS))]
            many = [{"resource_type": "topic", "name": it, "pattern_type": "literal" if at % 2 else "prefix", "operation": "Write"} for at, it in enumerate(names)]
            turns = [(HOLDFAST, many), ("no ACLs", [])]
            runs: Runs = {name: [] for name, _ in turns}
            first = self.flood(target, topic, self.flood(target, topic, None, KIB), KIB)
            for number in range(self.given.rounds):
                for name, acls in turns[:: -1 if number % 2 else 1]:
                    authorize(acls)
                    runs[name].append(self.flood(target, topic, first, KIB))
            authorize([])
        show_rates(f"{ACLS:,} ACLs", runs, {"no ACLs": 0.97})

    def catch_up(self, part: str, is_cached: bool) -> None:
        def read(target: Target, topic: str, _: Run | None) -> Run:
            if not is_cached:
                chill(target.folder)
            return self.tools.consume(target, topic, self.given.backlog)

        def fill(target: Target, topic: str, _: Run | None) -> Run:
            self.tools.produce(target, topic, self.given.backlog, KIB, self.given.producer)
            return read(target, topic, None)

        runs = self.take_turns(self.clusters, read, fill)
        show_rates(part, runs, {KAFKA: 0.8 if is_cached else 1})
        cpu = {name: [it.usage.brokers_us for it in found] for name, found in runs.items()}
        ours = cpu.pop(HOLDFAST)
        for name, theirs in cpu.items():
            report(f"{part}: CPU compared with {name}", ratios(ours, theirs), "times", 1.5 if name == KAFKA and not is_cached else None)

    def steady(self, target: Target, topic: str, seconds: int) -> Run:
        return self.tools.produce(target, topic, STEADY_RATE * seconds, KIB, self.given.producer, STEADY_RATE)

    def latency(self) -> None:
        runs = self.take_turns(self.targets, lambda target, topic, last: self.steady(target, topic, self.given.seconds if last else 1))
        p99 = {name: [it.p99_ms for it in found] for name, found in runs.items()}
        for name, found in runs.items():
            report(f"latency, {name}: p50", [it.p50_ms for it in found], "ms")
            report(f"latency, {name}: p99", p99[name], "ms")
        if SYNCING in runs:
            report(f"latency: p99 compared with {SYNCING}", ratios(p99[HOLDFAST], p99[SYNCING]), "times", 1)

    def memory(self) -> None:
        peaks = {it.name: meters.peak_resident_mib(it.pids) for it in self.clusters}
        for name, peak in peaks.items():
            report(f"memory, {name}", [peak], "MiB")
        if KAFKA in peaks:
            report("memory compared with Kafka", [100 * peaks[HOLDFAST] / peaks[KAFKA]], "%", 25)

    def failover(self) -> None:
        pauses = []
        with self.tools.topic(self.targets[0]) as topic:
            for number in range(self.given.rounds):
                leader = self.members.leader_of(f"{topic}%23{number % PARTITIONS}")
                other = replace(self.targets[0], address=self.members.described[leader - 1]["kafka"], pids=[])
                killer = threading.Timer(1.5, self.members.kill, [leader])
                killer.start()
                pauses.append(self.steady(other, topic, 3).most_ms)
                killer.join()
                self.members.start()
                self.members.wait_until_ready()
        report("failover: longest produce latency", pauses, "ms", 1000, worst=True)


@dataclass(frozen=True)
class Part:
    about: str
    measure: Callable[[Bench], None]


PARTS = {
    "1k": Part("one producer, records of 1 KiB", lambda it: it.throughput("1 KiB", KIB)),
    "100": Part("one producer, records of 100 bytes", lambda it: it.throughput("100 B", 100)),
    "transactions": Part(f"one producer, transactions of {TRANSACTION_RECORDS} records of 1 KiB", Bench.transactions),
    "cached": Part("a consumer catches up from the page cache", lambda it: it.catch_up("cached", True)),
    "disk": Part("a consumer catches up from the disk", lambda it: it.catch_up("disk", False)),
    "latency": Part(f"produce latency at {STEADY_RATE:,} records a second", Bench.latency),
    "memory": Part("peak resident memory of all brokers in the parts above", Bench.memory),
    "acls": Part(f"one producer with {ACLS:,} ACLs, compared with none; only Holdfast", Bench.acls),
    "failover": Part("a partition's leader is killed, while a client of another member produces", Bench.failover),
}


@contextlib.contextmanager
def comparing(given: Given, folder: Path) -> Iterator[Measure]:
    """Idle clusters are not paused, since Kafka would fence its brokers. A ratio is taken within each round."""

    def within(name: str) -> Path:
        (folder / name).mkdir()
        return folder / name

    given.kafka, given.cores = apache_kafka.install(), len(os.sched_getaffinity(0))
    print(f"Brokers and client share {given.cores} cores and one disk. Kafka {given.kafka} has heaps of 1 GiB and, unlike Holdfast, no TLS between brokers.")
    with contextlib.ExitStack() as ending:
        tools = Tools(within("tools"), ending)
        ours = {name: Members(program, within(name), MEMBERS, ending) for name, program in ((HOLDFAST, given.broker), (OTHER, given.other)) if program}
        targets = [Target(name, it.described[0]["kafka"], it.cluster.pids, it.cluster.folder) for name, it in ours.items()]
        if not given.without_kafka:
            kafka = apache_kafka.start(within(KAFKA), ending)
            targets += [replace(kafka, name=SYNCING, settings=("flush.messages=1",)), kafka]
        bench = Bench(given, ours[HOLDFAST], targets, tools)
        bench.warm_up()
        yield lambda name, _: PARTS[name].measure(bench)


OPTIONS = [
    Option("rounds", 3, "turns of each cluster in each part"),
    Option("seconds", 3, "of a producer's turn"),
    Option("warm-up", 300, "seconds of load before the first part, for Java's compiler; up to a quarter of that before each load"),
    Option("backlog", 600_000, "records of 1 KiB on which a consumer catches up"),
    Option("producer", "", "more settings, such as 'batch.size=131072 compression.type=lz4'", str.split),
    Option("without-kafka", None, "measure only Holdfast", None),
    Option("other", None, "a second holdfast-broker, which takes turns with the first; also BESIDE", servers.executable),
]
SUITE = Suite(__doc__, {name: part.about for name, part in PARTS.items()}, OPTIONS, comparing, check=lambda given: meters.device(Path(given.folder)))
