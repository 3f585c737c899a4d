"""MQTT on three members, compared with three nodes of RabbitMQ. The first use needs Go and micromamba."""

import contextlib
import resource
import signal
import socket
import statistics
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import clusters
import meters
import programs
from clusters import MEMBERS, Cluster
from figures import ratios, report, require_none
from harness.brokers import until
from members import Members
from suite import Given, Option, Suite, one_of

# Both brokers allow 128 unacknowledged deliveries. RabbitMQ's default is 10.
RABBITMQ_SETTINGS = "mqtt.listeners.tcp.1 = {}\nmqtt.durable_queue_type = quorum\nmqtt.prefetch = 128\n"
# A member reserves a quarter of its open files for the journal, and these for other ports.
SPARE_FILES = 1100
FANOUT_MESSAGES = 15


@dataclass
class Broker:
    name: str
    cluster: Cluster
    addresses: list[str]

    @classmethod
    def of(cls, members: Members) -> "Broker":
        return cls("Holdfast", members.cluster, [it["listeners"]["mqtt"] for it in members.described])

    def cpu_seconds(self) -> float:
        return sum(meters.cpu_seconds(Path(f"/proc/{pid}")) for pid in self.cluster.pids)

    def idle_percent(self, seconds: int) -> float:
        return meters.cpu_percent(self.cluster.pids, seconds)

    def kib(self) -> float:
        return meters.resident_mib(self.cluster.pids) * 1024


def generator() -> Path:
    return programs.go("mqtt", "./mqtt")


def holdfast(given: Given, folder: Path, ending: contextlib.ExitStack) -> Members:
    return Members(given.broker, folder, MEMBERS, ending, ["--listeners", "mqtt"])


def each_broker(given: Given, folder: Path, ending: contextlib.ExitStack) -> Iterator[Broker]:
    yield Broker.of(holdfast(given, folder, ending))
    if given.peers == "rabbitmq":
        (folder / "rabbitmq").mkdir()
        addresses = [f"127.0.0.1:{port}" for port in clusters.free_ports()]
        nodes = clusters.rabbitmq(folder / "rabbitmq", "rabbitmq_mqtt", [RABBITMQ_SETTINGS.format(it) for it in addresses])
        yield Broker("RabbitMQ", ending.enter_context(nodes), addresses)


class Fleet:
    """One process of subscribers. generators/client/mqtt/fleet.go has its commands."""

    def __init__(self, arguments: list[str], folder: Path, ending: contextlib.ExitStack) -> None:
        command: list[str | Path] = [generator(), "-size=100", *arguments]
        self.process = ending.enter_context(programs.process(command, folder / "fleet.log", stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0))

    def ask(self, command: str) -> float:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(f"{command}\n".encode())
        line = self.process.stdout.readline()
        assert line, "the load generator has failed"
        return float(line)


def throughput(given: Given, folder: Path) -> None:
    """QoS 1 through a persistent session with three replicas; 1 KiB, 1,000 unacknowledged"""
    with contextlib.ExitStack() as ending:
        brokers = []
        for broker in each_broker(given, folder, ending):
            broker.cluster.pause()
            brokers.append(broker)
        rates: dict[str, list[float]] = {broker.name: [] for broker in brokers}
        for number in range(given.rounds):
            for broker in brokers[:: -1 if number % 2 else 1]:
                with broker.cluster.running():
                    output = subprocess.check_output([generator(), f"-name=round{number}", f"-seconds={given.seconds}", *broker.addresses])
                rates[broker.name].append(float(output))
    for name, samples in rates.items():
        report(f"throughput of {name}", samples, "msg/s")
    if "RabbitMQ" in rates:
        report("throughput, compared with RabbitMQ", ratios(rates["Holdfast"], rates["RabbitMQ"]), "times", at_least=4)


def fanout(given: Given, folder: Path) -> None:
    """one QoS 0 message of 100 bytes to subscribers on all members, until the last has it"""
    medians = {}
    with contextlib.ExitStack() as ending:
        for broker in each_broker(given, folder, ending):
            empty, began = broker.kib(), time.monotonic()
            subscribers = Fleet([f"-clients={given.subscribers}", "-shared", *broker.addresses], folder, ending)
            subscribers.ask("connected")
            report(f"{broker.name}: connecting {given.subscribers:,} subscribers", [time.monotonic() - began], "s")
            time.sleep(given.seconds)
            report(f"{broker.name}: CPU while they are idle", [broker.idle_percent(given.seconds)], "% of a core")
            report(f"{broker.name}: memory for each", [(broker.kib() - empty) / given.subscribers], "KiB")
            samples, before = [], broker.cpu_seconds()
            for _ in range(FANOUT_MESSAGES):
                samples.append(1000 * subscribers.ask("publish"))
                time.sleep(0.3)
            report(f"{broker.name}: fan-out", samples, "ms")
            report(f"{broker.name}: CPU for a delivery", [1e6 * (broker.cpu_seconds() - before) / len(samples) / given.subscribers], "µs")
            medians[broker.name] = statistics.median(samples)
            ending.close()
    if "RabbitMQ" in medians:
        report("fan-out speed, compared with RabbitMQ", [medians["RabbitMQ"] / medians["Holdfast"]], "times", at_least=1)


def clients_of_a_member(given: Given) -> int:
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    return min(-(-int(given.connections) // MEMBERS), max(files // 2, files * 3 // 4 - SPARE_FILES))


def floor(given: Given, folder: Path) -> None:
    """the idle connections of the part fleet, with servers that only reply to pings"""
    each, pids = clients_of_a_member(given), []
    with contextlib.ExitStack() as ending:
        for _ in range(MEMBERS):
            listener = ending.enter_context(socket.create_server(("127.0.0.1", 0)))
            pids.append(ending.enter_context(programs.process([programs.floor("mqtt_floor")], folder / "log", stdin=listener)).pid)
            Fleet([f"-clients={each}", f"127.0.0.1:{listener.getsockname()[1]}"], folder, ending).ask("connected")
        report(f"floor for {each * MEMBERS:,} idle clients", [meters.cpu_percent(pids, given.seconds) for _ in range(given.rounds)], "% of a core")


def fleet(given: Given, folder: Path) -> None:
    """idle connections with a subscription each, and the restart of a member; only Holdfast"""
    each = clients_of_a_member(given)
    with contextlib.ExitStack() as ending:
        members = holdfast(given, folder, ending)
        broker = Broker.of(members)
        empty, began, addresses = broker.kib(), time.monotonic(), broker.addresses
        thirds = [Fleet([f"-clients={each}", f"-name=third{at}", *addresses[at:], *addresses[:at]], folder, ending) for at in range(MEMBERS)]
        for third in thirds:
            third.ask("connected")
        report(f"connecting {each * MEMBERS:,} clients", [time.monotonic() - began], "s")
        report("idle CPU of all members", [broker.idle_percent(given.seconds) for _ in range(given.rounds)], "% of a core", 10)
        report("memory of all members for each connection", [(broker.kib() - empty) / each / MEMBERS], "KiB", 50)

        began, stopped = time.monotonic(), members.started.pop(0)
        stopped.send_signal(signal.SIGKILL if given.kill else signal.SIGTERM)
        stopped.wait()
        members.start()
        until("its clients to notice", lambda: thirds[0].ask("lost") >= each)
        thirds[0].ask("connected")
        report("from a member's stop until its clients have subscribed again", [time.monotonic() - began], "s", 60)
        report("a message to each client afterwards", [sum(third.ask("publish") for third in thirds)], "s")
        require_none("other clients that were disconnected", sum(third.ask("lost") for third in thirds[1:]))


OPTIONS = [
    Option("rounds", 3, "samples of throughput and idle CPU"),
    Option("seconds", 5, "of each sample"),
    Option("subscribers", 10_000, "in the part fanout"),
    Option("connections", 50_000, "in the parts fleet and floor, if the limit of open files allows them"),
    Option("kill", None, "the restart uses SIGKILL, not a graceful shutdown", None),
    Option("peers", "rabbitmq", "or none; also PEERS", lambda text: one_of(text, "rabbitmq", "none")),
]
SUITE = Suite.of(__doc__, [throughput, fanout, fleet, floor], OPTIONS, check=lambda _: generator())
