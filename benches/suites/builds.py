"""The loads of `peers` on two builds at once and on one core, to find a regression. Needs BESIDE, Maven, a JDK and Go."""

import contextlib
import itertools
import os
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Generic, TypeVar

import servers
from clusters import MEMBERS, Cluster
from comparisons import PARTS, Part, Ratio
from figures import report
from members import Members
from suite import Given, Measure, Option, Suite
from turns import Bench, Metric, Sample

NO_REGRESSION = 0.97
# Java's optimising compiler would take the one core for minutes.
QUICK_COMPILER = ("-XX:TieredStopAtLevel=1",)
T = TypeVar("T")


@dataclass(frozen=True)
class Pair(Generic[T]):
    ours: T
    other: T


@contextlib.contextmanager
def on_one_core() -> Iterator[None]:
    """Also holds for the processes that start meanwhile. With several cores, much depends on which threads share one."""
    cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, [min(cores)])
    try:
        yield
    finally:
        os.sched_setaffinity(0, cores)


def start(given: Given, folder: Path, number: int, ending: contextlib.ExitStack) -> Pair[Cluster]:
    """Two paused clusters. Speed depends on where a binary's pages lie in memory, so each start copies the binaries."""
    programs, started = {"ours": given.broker, "other": given.other}, {}
    for name in sorted(programs, reverse=number % 2 == 1):
        (own := folder / f"{name}-{number}").mkdir()
        started[name] = Members(str(shutil.copy(programs[name], own / "holdfast-broker")), own, MEMBERS, ending).cluster
        started[name].pause()
    return Pair(**started)


def run_together(part: Part, benches: list[Bench], clusters: Pair[Cluster]) -> list[Pair[Sample]]:
    """A shared machine's speed changes from second to second, by more than two builds differ. Running at once cancels that.

    Each bench has a PerfTest process of its own, and these differ in speed. So there is a second round, with them swapped.
    """
    with clusters.ours.running(), clusters.other.running(), ThreadPoolExecutor() as threads:
        return [Pair(*threads.map(part.turn, order, [clusters.ours, clusters.other])) for order in itertools.permutations(benches)]


def show(name: str, part: Part, rounds: list[Pair[Sample]]) -> None:
    metrics = [ratio.metric for ratio in part.ratios]
    if Metric.CPU in rounds[0].ours and Metric.CPU not in metrics:
        metrics.append(Metric.CPU)
    for ratio in map(Ratio, metrics):
        found = [ratio.of(it.ours[ratio.metric], it.other[ratio.metric]) for it in rounds]
        report(f"{name}: {ratio.words}", found, "times", at_least=NO_REGRESSION)


@contextlib.contextmanager
def comparing(given: Given, folder: Path) -> Iterator[Measure]:
    print(f"A ratio is above 1 where {given.broker} does better than {given.other}.")
    with on_one_core(), contextlib.ExitStack() as ending:
        bench = Bench(given.seconds, given.warm_up, given.backlog, fill_seconds=0, rest_seconds=0, folder=folder, ending=ending, java_options=QUICK_COMPILER)
        benches = [bench, replace(bench, known_to_java=set())]
        starts = [start(given, folder, number, ending) for number in range(given.starts)]
        yield lambda name, _: show(name, PARTS[name], [it for clusters in starts for it in run_together(PARTS[name], benches, clusters)])


def check(given: Given) -> None:
    if not given.other:
        raise OSError("builds needs BESIDE, the holdfast-broker to compare with: `make previous BUILD=release` builds the last release's")


OPTIONS = [
    Option("starts", 6, "of both clusters, with two rounds each"),
    Option("seconds", 10, "that are measured in a round"),
    Option("warm-up", 2, "seconds before them; more when PerfTest has a new load"),
    Option("backlog", 1_000_000, "messages in the part backlog"),
    Option("other", None, "the holdfast-broker to compare with; also BESIDE", servers.executable),
]
ABOUT = {name: part.title for name, part in PARTS.items() if not part.after_rest}
SUITE = Suite(__doc__, ABOUT, OPTIONS, comparing, check=check)
