"""What three members need for many idle connections, and for ten times the queues or connections. It needs Go."""

import contextlib
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import loads
import members
import programs
from clients import declare_all
from clusters import MEMBERS
from figures import report
from members import Members
from meters import cpu_percent, resident_mib
from suite import Given, Option, Suite

TIMES, MOST_TIMES = 10, 12
# With the default heartbeat of 60 s, both sides send one this often.
HEARTBEATS_S = 30
# Groups quiesce and sessions rest within this time.
SETTLE_S = 2

# Returns when everything is served by the members that run.
Served = Callable[[], None]


@dataclass(frozen=True)
class Cost:
    cpu_s: float
    mib: float
    seconds: float


@contextlib.contextmanager
def connected(cluster: Members, count: int, *flags: str) -> Iterator[Served]:
    options = ["-members", ",".join(cluster.cluster.urls()), "-publishers", "0", "-idle", str(count), *flags]
    with loads.talking([programs.go_client(), *options], cluster.cluster.folder / "client.log") as talk:

        def served() -> None:
            while not talk.lines.empty():
                talk.hear()
            # The client may not have seen a failure by its first line.
            talk.hear()
            assert any(talk.hear_tick().connected == count for _ in range(loads.PATIENCE_S)), "not all clients could connect"

        yield served


def phases(cluster: Members, served: Served) -> Iterator[str]:
    """Yields the name of each phase at its end."""
    served()
    time.sleep(SETTLE_S)
    yield "setup"
    time.sleep(2 * SETTLE_S)
    yield "idle"
    cluster.kill(0)
    served()
    cluster.start()
    cluster.wait_until_ready()
    yield "failover and return"
    for number in range(MEMBERS):
        cluster.stop(number)
        cluster.start()
        cluster.wait_until_ready()
        served()
    yield "rolling restart"


def compare(what: str, given: Given, folder: Path, load: Callable[[Members, int], contextlib.AbstractContextManager[Served]]) -> None:
    def costs(count: int) -> dict[str, Cost]:
        found = {}
        (own := folder / str(count)).mkdir()
        with members.running(given.broker, own, MEMBERS) as cluster, load(cluster, count) as served:
            cpu_s, began = cluster.cpu_seconds(), time.monotonic()
            for phase in phases(cluster, served):
                cost = found[phase] = Cost(cluster.cpu_seconds() - cpu_s, resident_mib(cluster.pids), time.monotonic() - began)
                cpu_s, began = cpu_s + cost.cpu_s, began + cost.seconds
                print(f"  {count} {what}, {phase}: {cost.seconds:.1f} s, {cost.cpu_s:.2f} s of CPU, then {cost.mib:.0f} MiB", flush=True)
            report(f"{count} {what}: expired leases", [cluster.log.read_text().count("clients of this member waited")], "")
        return found

    few, many = costs(max(1, given.count // TIMES)), costs(given.count)
    for phase, cost in many.items():
        report(f"ten times the {what}, {phase}: CPU", [cost.cpu_s / few[phase].cpu_s], "times", MOST_TIMES)
        report(f"ten times the {what}, {phase}: memory", [cost.mib / few[phase].mib], "times", MOST_TIMES)


def idle(given: Given, folder: Path) -> None:
    """the CPU and memory that idle connections add, with one channel each and evenly spread heartbeats"""
    with members.running(given.broker, folder, MEMBERS) as cluster:
        time.sleep(SETTLE_S)
        percent, mib = cpu_percent(cluster.pids, 5), resident_mib(cluster.pids)
        with connected(cluster, given.count, "-opening", f"{HEARTBEATS_S}s") as served:
            served()
            report(f"{given.count} idle connections: CPU", [cpu_percent(cluster.pids, 5) - percent for _ in range(3)], "% of a core", 2)
            report(f"{given.count} idle connections: memory", [(resident_mib(cluster.pids) - mib) * 1024 / given.count], "KiB each", 20)


def queues(given: Given, folder: Path) -> None:
    """replicated queues, each of which confirms a message after each fault"""

    def load(cluster: Members, count: int) -> contextlib.AbstractContextManager[Served]:
        names = [f"q{number}" for number in range(count)]
        return contextlib.nullcontext(lambda: declare_all([cluster.addresses[number] for number in cluster.started], names))

    compare("queues", given, folder, load)


def connections(given: Given, folder: Path) -> None:
    """connections that each consume from an exclusive queue, and all reconnect at once"""
    compare("connections", given, folder, lambda cluster, count: connected(cluster, count, "-subscribed"))


SUITE = Suite.of(__doc__, [idle, queues, connections], [Option("count", 10_000, "queues or connections, which are compared with a tenth of them")])
