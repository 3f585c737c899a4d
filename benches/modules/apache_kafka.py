"""Apache Kafka brokers, and Kafka's perf tools."""

import contextlib
import os
import random
import re
import socket
import subprocess
import time
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import meters
import programs
import servers
from clusters import MEMBERS, free_ports, wait_for
from loads import Talk, talking

LIBRARIES = servers.CACHE / "kafka/lib"
CLASS_PATH = f"{programs.BUILT}:{LIBRARIES}/*"
# A compiler thread that ends would take its CPU time with it.
JAVA = ["java", "-XX:-UseDynamicNumberOfCompilerThreads", "-Duser.language=en", "-cp", CLASS_PATH]
# As Kafka's start scripts set them.
COLLECTOR = ["-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"]
BROKER_HEAP, TOOL_HEAP = ["-Xms1G", "-Xmx1G"], ["-Xmx512M"]
PARTITIONS = 3
# The last four only shorten the time between the measurements.
SETTINGS = """
process.roles=broker,controller
node.id={number}
log.dirs=data-{number}
listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}
controller.listener.names=CONTROLLER
controller.quorum.voters={voters}
min.insync.replicas={majority}
offsets.topic.num.partitions=1
transaction.state.log.num.partitions=1
group.initial.rebalance.delay.ms=0
log.segment.delete.delay.ms=1000
"""


@dataclass(frozen=True)
class Target:
    """A cluster, and the settings of its topics."""

    name: str
    address: str
    pids: list[int]
    folder: Path
    settings: tuple[str, ...] = ()


@dataclass(frozen=True)
class Usage:
    """What a record has cost."""

    brokers_us: float
    client_us: float
    written_bytes: float
    # The part of `brokers_us` that Java's compilers took. It is small once Kafka has warmed up.
    compilers_us: float

    @property
    def client_share(self) -> float:
        return 100 * self.client_us / (self.client_us + self.brokers_us)


@dataclass(frozen=True)
class Run:
    rate: float
    usage: Usage
    # Only a producer has latencies. The tool counts whole milliseconds.
    p50_ms: float = 0
    p99_ms: float = 0
    most_ms: float = 0


def install_broker() -> str:
    """Returns Kafka's version."""
    subprocess.run([programs.GENERATORS.parents[1] / ".ci/install", "kafka-java"], check=True)
    return next(LIBRARIES.glob("kafka-tools-[0-9]*")).stem.rpartition("-")[2]


def install() -> str:
    """The same, with the tools."""
    version = install_broker()
    source, built = programs.GENERATORS / "KafkaTools.java", programs.BUILT / "KafkaTools.class"
    if not built.exists() or built.stat().st_mtime < source.stat().st_mtime:
        subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", CLASS_PATH, "-d", built.parent, source], check=True)
    return version


def compiler_seconds(pids: list[int]) -> float:
    seconds = 0.0
    for task in (task for pid in pids for task in Path(f"/proc/{pid}/task").iterdir()):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            seconds += meters.cpu_seconds(task) if "CompilerThre" in (task / "comm").read_text() else 0
    return seconds


def listens(port: int) -> bool:
    with socket.create_connection(("127.0.0.1", port)):
        return True


def start(folder: Path, ending: contextlib.ExitStack, brokers: int = MEMBERS) -> Target:
    ports, controllers, log, started = free_ports()[:brokers], free_ports()[:brokers], folder / "log", []
    voters = ",".join(f"{number}@127.0.0.1:{port}" for number, port in enumerate(controllers))
    for number, (port, controller) in enumerate(zip(ports, controllers, strict=True)):
        file = folder / f"{number}.properties"
        file.write_text(SETTINGS.format(number=number, port=port, controller=controller, voters=voters, majority=brokers // 2 + 1))
        storage = ["-XX:TieredStopAtLevel=1", "kafka.tools.StorageTool", "format", "-t", "SG9sZGZhc3QgYmVuY2hlcw", "-c", file.name]
        subprocess.run([*JAVA, *storage], cwd=folder, stdout=subprocess.DEVNULL, check=True)
        started.append(ending.enter_context(programs.process([*JAVA, *COLLECTOR, *BROKER_HEAP, "kafka.Kafka", file], log, cwd=folder)))
    wait_for("Kafka", lambda: all(map(listens, ports)), started, log)
    return Target("Kafka", f"127.0.0.1:{ports[0]}", [one.pid for one in started], folder)


class Tools:
    def __init__(self, folder: Path, ending: contextlib.ExitStack) -> None:
        self.folder = folder
        self.talk: Talk = ending.enter_context(talking([*JAVA, *COLLECTOR, *TOOL_HEAP, "KafkaTools"], folder / "log"))

    def call(self, *words: object) -> str:
        """Returns the last line of the output."""
        self.talk.say("\t".join(map(str, words)))
        return ["", *iter(self.talk.hear, "ended\n")][-1]

    def metered(self, target: Target, records: int, *words: object) -> tuple[str, Usage]:
        compiled = compiler_seconds(target.pids)
        before = meters.Reading.take(target.pids, self.talk.started.pid, target.folder)
        line = self.call(*words, "--bootstrap-server", target.address, "--num-records", records)
        # What Kafka has not synced must not slow the next turn.
        os.sync()
        after = meters.Reading.take(target.pids, self.talk.started.pid, target.folder)
        return line, Usage(
            brokers_us=1e6 * (after.members - before.members) / records,
            client_us=1e6 * (after.client - before.client) / records,
            written_bytes=(after.written_bytes - before.written_bytes) / records,
            compilers_us=1e6 * (compiler_seconds(target.pids) - compiled) / records,
        )

    @contextlib.contextmanager
    def topic(self, target: Target) -> Iterator[str]:
        name = uuid.uuid4().hex
        self.call("create", target.address, name, PARTITIONS, *target.settings)
        # Kafka responds before its leaders know the topic, and a producer may then stall on its first batches.
        time.sleep(1)
        yield name
        self.call("delete", target.address, name)

    def produce(self, target: Target, topic: str, records: int, size: int, settings: list[str], rate: int = -1) -> Run:
        """At a fixed rate, a first half second does not count, since the client connects in it."""
        skipped = max(0, rate // 2)
        # With --record-size, the tool spends most of its time on random numbers.
        if not (payloads := self.folder / str(size)).exists():
            payloads.write_text("\n".join(random.randbytes(size // 2).hex() for _ in range(1000)))
        options = ["--topic", topic, "--payload-file", payloads, "--throughput", rate, "--command-property", "acks=all", *settings]
        line, usage = self.metered(target, skipped + records, "produce", "--warmup-records", skipped, *options)
        found = re.match(rf"{records} (?:steady state )?records sent, (\S+) records/sec.* (\S+) ms max latency, (\d+) ms 50th.* (\d+) ms 99th", line)
        assert found, f"{target.name} has not acknowledged {records} records: {line}"
        return Run(float(found[1]), usage, most_ms=float(found[2]), p50_ms=float(found[3]), p99_ms=float(found[4]))

    def transact(self, target: Target, topic: str, transactions: int, each: int, size: int) -> Run:
        """Each transaction has `each` records, over all partitions. The rate counts transactions."""
        line, usage = self.metered(target, transactions * each, "transact", "--topic", topic, "--each", each, "--record-size", size)
        return Run(float(line), usage)

    def consume(self, target: Target, topic: str, records: int) -> Run:
        """The rate leaves out the time to join the group."""
        line, usage = self.metered(target, records, "consume", "--topic", topic, "--group", uuid.uuid4().hex, "--timeout", 60_000)
        _, _, _, _, count, *_, rate = line.split(", ")
        assert int(count) == records, f"{target.name} has not delivered {records} records: {line}"
        return Run(float(rate), usage)
