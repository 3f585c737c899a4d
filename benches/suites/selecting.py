"""JMS selectors and groups. Every message has a header of 36 bytes. Needs Go."""

import contextlib
import functools
import shutil
import tempfile
import time
from pathlib import Path

import servers
from figures import ratios, report
from members import Members
from suite import Given, Option, Suite
from suites.groups import CONSUMERS, FEW, Sample, in_turns, new_cluster, new_queue

PATIENCE_S = 300


def turn(cluster: Members, given: Given, **flags: int) -> Sample:
    with new_queue(cluster, has_groups=False) as queue:
        return queue.flow(given.messages, size=1024, **flags)


def unused(given: Given, folder: Path) -> None:
    """a queue without selectors against that of BESIDE, a build that lacks them: three members, 1 KiB"""
    programs = {"ours": given.broker, "other": given.other}
    ours: list[Sample] = []
    other: list[Sample] = []
    # So that neither build gains from starting first, or from where its pages happen to lie in memory.
    for start in range(given.starts):
        with tempfile.TemporaryDirectory(dir=folder) as own, contextlib.ExitStack() as ending:
            copies = {name: shutil.copy(programs[name], f"{own}/{name}-broker") for name in sorted(programs, reverse=start % 2 == 1)}
            clusters = {name: ending.enter_context(new_cluster(copy, Path(own, name), 3)) for name, copy in copies.items()}
            more_ours, more_other = in_turns(given, {name: functools.partial(turn, clusters[name], given) for name in programs})
        ours += more_ours
        other += more_other
    report("CPU against the other build", ratios([it.cpu_us for it in ours], [it.cpu_us for it in other]), "times")
    report("throughput against the other build", ratios([it.rate for it in ours], [it.rate for it in other]), "times", at_least=0.98)


def throughput(given: Given, folder: Path) -> None:
    """ten consumers that each select a tenth, or share 1,000 JMS groups, against plain ones: three members, 1 KiB"""
    flags: dict[str, dict[str, int]] = {
        "plain consumers": {},
        "selectors": {"groups": CONSUMERS, "selectors": True, "ordered": True},
        "JMS groups": {"groups": FEW, "jms": True, "ordered": True},
    }
    with new_cluster(given.broker, folder / "ours", 3) as cluster:
        in_turns(given, {name: functools.partial(turn, cluster, given, **it) for name, it in flags.items()})


def search(given: Given, folder: Path) -> None:
    """a match behind a million messages, and the confirms of another queue meanwhile: one member, 16 bytes"""
    with new_cluster(given.broker, folder / "ours", 1) as cluster, new_queue(cluster, has_groups=False) as queue, new_queue(cluster, has_groups=False) as other:
        queue.publish(given.backlog)
        queue.publish(1, first=1)
        other.channel.confirm_delivery()
        found: list[float] = []
        confirms_ms, began = [], time.monotonic()
        queue.channel.basic_consume(queue.name, lambda *_: found.append(time.monotonic() - began), arguments={"x-holdfast-selector": "group LIKE '%1'"})
        while not found:
            sent = time.monotonic()
            assert sent < began + PATIENCE_S, "the match was not delivered"
            other.channel.basic_publish("", other.name, b"m")
            confirms_ms.append((time.monotonic() - sent) * 1000)
            queue.channel.connection.process_data_events(0.01)
    report(f"the match behind {given.backlog:,} messages", found, "s")
    report("confirm latency of another queue meanwhile", confirms_ms, "ms", worst=True)


def check(given: Given) -> None:
    if "unused" in given.parts and not given.other:
        raise OSError("selectors.unused needs BESIDE, the holdfast-broker of a build without selectors")


OPTIONS = [
    Option("rounds", 7, "turns of each queue"),
    Option("starts", 2, "of both clusters in `unused`, each with all rounds"),
    Option("messages", 100_000, "in a turn"),
    Option("backlog", 1_000_000, "messages before the match in `search`"),
    Option("other", None, "a second holdfast-broker, which takes turns with the first; also BESIDE", servers.executable),
]
SUITE = Suite.of(__doc__, [throughput, search, unused], OPTIONS, check=check, only_by_name=("unused",))
