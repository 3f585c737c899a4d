"""Message groups, with one publisher and ten consumers. Every message has a header of 36 bytes. Needs Go."""

import contextlib
import subprocess
import time
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pika

import members
import meters
import programs
import servers
from figures import ratios, report
from members import Members
from suite import Given, Option, Suite

CONSUMERS = 10
FEW, MANY = 1000, 10_000
# The allocator returns the buffers of the last snapshot within this time.
SETTLE_S = 12


@dataclass(frozen=True)
class Sample:
    rate: float
    # Of the members, per message.
    cpu_us: float


@dataclass(frozen=True)
class Queue:
    members: Members
    channel: Any
    name: str
    has_groups: bool

    def publish(self, messages: int, **flags: int) -> Sample:
        options = {"url": self.members.cluster.urls()[0], "queue": self.name, "messages": messages, "ordered": self.has_groups, **flags}
        command = [str(programs.go("groups", "./groups")), *(f"-{name}={value}" for name, value in options.items())]
        before = self.members.cpu_seconds()
        seconds = float(subprocess.check_output(command, timeout=300))
        return Sample(messages / seconds, (self.members.cpu_seconds() - before) * 1e6 / messages)

    def flow(self, messages: int, **flags: int) -> Sample:
        """As many messages leave as arrive, so a backlog keeps its size."""
        return self.publish(messages, consumers=CONSUMERS, **flags)


@contextlib.contextmanager
def new_queue(cluster: Members, *, has_groups: bool = True) -> Iterator[Queue]:
    with pika.BlockingConnection(pika.URLParameters(f"{cluster.cluster.urls()[0]}?heartbeat=0")) as connection:
        queue = Queue(cluster, connection.channel(), uuid.uuid4().hex, has_groups)
        queue.channel.queue_declare(queue.name, durable=True, arguments={"x-message-group-by": "header:group"} if has_groups else {})
        yield queue
        queue.channel.queue_delete(queue.name)


def new_cluster(program: str, folder: Path, count: int) -> contextlib.AbstractContextManager[Members]:
    folder.mkdir()
    return members.running(program, folder, count)


def in_turns(given: Given, players: dict[str, Callable[[], Sample]]) -> list[list[Sample]]:
    """Prints and returns the samples of each player."""
    samples: dict[str, list[Sample]] = {name: [] for name in players}
    for number in range(given.rounds):
        for name in sorted(players, reverse=number % 2 == 1):
            samples[name].append(players[name]())
    for name, taken in samples.items():
        report(f"{name}, throughput", [it.rate for it in taken], "msg/s")
        report(f"{name}, CPU", [it.cpu_us for it in taken], "µs/msg")
    return list(samples.values())


def throughput(given: Given, folder: Path) -> None:
    """10,000 groups against a plain queue, and that against the one of BESIDE: three members, 1 KiB"""

    def turn(cluster: Members, *, has_groups: bool) -> Sample:
        with new_queue(cluster, has_groups=has_groups) as queue:
            return queue.flow(given.messages, groups=MANY, size=1024)

    with contextlib.ExitStack() as ending:
        ours = ending.enter_context(new_cluster(given.broker, folder / "ours", 3))
        players = {"10,000 groups": lambda: turn(ours, has_groups=True), "plain queue": lambda: turn(ours, has_groups=False)}
        if given.other:
            other = ending.enter_context(new_cluster(given.other, folder / "other", 3))
            players["plain queue of the other build"] = lambda: turn(other, has_groups=False)
        grouped, plain, *others = ([it.rate for it in taken] for taken in in_turns(given, players))
    report("throughput with groups against a plain queue", ratios(grouped, plain), "times", at_least=0.7)
    for rates in others:
        report("throughput of a plain queue against the other build, with 5 % for noise", ratios(plain, rates), "times", at_least=0.95)


def cpu(given: Given, folder: Path) -> None:
    """CPU per message with a million groups, and behind a held group, against 1,000 groups without a backlog: one member, 16 bytes"""
    with members.running(given.broker, folder, 1) as cluster, new_queue(cluster) as few, new_queue(cluster) as many, new_queue(cluster) as held:
        many.publish(given.backlog, groups=given.backlog)
        held.publish(given.backlog)
        assert held.channel.basic_get(held.name)[0]
        unused = iter(range(given.backlog, given.backlog + given.rounds * given.messages, given.messages))
        players = {
            "1,000 groups": lambda: few.flow(given.messages, groups=FEW),
            f"{given.backlog:,} groups": lambda: many.flow(given.messages, groups=given.messages, first=next(unused)),
            f"behind {given.backlog:,} held messages": lambda: held.flow(given.messages, groups=FEW, first=1),
        }
        base, *others = ([it.cpu_us for it in taken] for taken in in_turns(given, players))
    for name, costs in zip(list(players)[1:], others, strict=True):
        report(f"{name}, CPU against 1,000 groups", ratios(costs, base), "times", 2)


def memory(given: Given, folder: Path) -> None:
    """a million waiting messages, each in its own group, against a plain queue: one member"""

    def bytes_each(name: str, *, has_groups: bool) -> float:
        with new_cluster(given.broker, folder / name, 1) as cluster, new_queue(cluster, has_groups=has_groups) as queue:
            before = meters.resident_mib(cluster.pids)
            queue.publish(given.backlog, groups=given.backlog)
            time.sleep(SETTLE_S)
            each: float = (meters.resident_mib(cluster.pids) - before) * (1 << 20) / given.backlog
        report(f"{name}, resident memory", [each], "bytes/msg")
        return each

    report("more memory with groups", [bytes_each("groups", has_groups=True) - bytes_each("plain", has_groups=False)], "bytes/msg", 150)


def bursts(given: Given, folder: Path) -> None:
    """a backlog that was published group by group, so that turns read it out of order: one member, 1 KiB"""
    with members.running(given.broker, folder, 1) as cluster:
        for name, has_groups in ("groups", True), ("plain", False):
            with new_queue(cluster, has_groups=has_groups) as queue:
                queue.publish(2 * given.messages, groups=MANY, burst=100, size=1024)
                report(f"bursts, {name}", [queue.flow(given.messages // 4, groups=MANY, burst=100, size=1024).rate], "msg/s")


OPTIONS = [
    Option("rounds", 3, "turns of each queue"),
    Option("messages", 100_000, "in a turn"),
    Option("backlog", 1_000_000, "messages that wait in `cpu` and `memory`"),
    Option("other", None, "a second holdfast-broker, which takes turns with the first; also BESIDE", servers.executable),
]
SUITE = Suite.of(__doc__, [throughput, cpu, memory, bursts], OPTIONS)
