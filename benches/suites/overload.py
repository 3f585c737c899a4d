"""Three members with little CPU and too much to do. It needs Go, and root for cgroups."""

import contextlib
import dataclasses
import math
import statistics
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import cpu_limits
import loads
import meters
from clients import declare_all
from clusters import MEMBERS, Queues
from cpu_limits import limited
from figures import report, require_none
from loads import Load, Running, Tick
from members import Members
from suite import Given, Option, Suite, positive
from suites.mqtt import Fleet, holdfast

TIMES, MOST_TIMES = 10, 12
# After this time, the others have ended the sessions of a dead member.
BOOT_ENDED_S = 11
# Members that together use less of a core have no work left.
IDLE_PERCENT = 15
# A client of each member. With so few messages, the p99 of a tick is its longest wait.
WITNESS = Load(queues=MEMBERS, publishers=MEMBERS, members=MEMBERS, rate=5, window=1, ack_every=1)
PUBLISHERS = Load(queues=10, publishers=60, members=MEMBERS, has_consumers=False)
# The peak is the best throughput with one of these windows.
WINDOWS = 20, 200
WARM_UP_S = 2
RECEIVED = r"rabbitmq_global_messages_received_total\S*"


class Devices:
    """A cluster, and persistent MQTT sessions with a subscription each, evenly spread over its members."""

    def __init__(self, given: Given, count: int, folder: Path, ending: contextlib.ExitStack) -> None:
        self.members, self.patience_s = holdfast(given, folder, ending), given.patience
        addresses, each = [it["listeners"]["mqtt"] for it in self.members.described], math.ceil(count / MEMBERS)
        self.count, began = each * MEMBERS, time.monotonic()
        with limited(self.members.pids, 1):
            flags = ["-persistent", f"-clients={each}"]
            self.thirds = [Fleet([*flags, f"-name=third{at}", *addresses[at:], *addresses[:at]], folder, ending) for at in range(MEMBERS)]
            self.wait_for("the first connections", self.are_online)
            self.settle()
        print(f"  {self.count:,} sessions were created in {time.monotonic() - began:.0f} s", flush=True)

    def ask(self, command: str) -> float:
        return sum(third.ask(command) for third in self.thirds)

    def are_online(self) -> bool:
        return self.ask("online") == self.count

    def wait_for(self, what: str, is_done: Callable[[], bool]) -> None:
        deadline = time.monotonic() + self.patience_s
        while not is_done():
            assert time.monotonic() < deadline, f"waited {self.patience_s} s for {what}; {self.ask('online'):.0f} of {self.count} clients are connected"
            time.sleep(0.2)

    def settle(self) -> None:
        self.wait_for("idle members", lambda: meters.cpu_percent(self.members.pids, 2) < IDLE_PERCENT)

    def reconnect(self) -> None:
        lost = self.ask("lost") + self.ask("drop")
        self.wait_for("all clients to return", lambda: self.ask("lost") >= lost and self.are_online())

    def lose_member(self) -> None:
        self.members.kill(0)
        time.sleep(BOOT_ENDED_S)
        self.wait_for("the dead member's clients to return", self.are_online)


def declared(members: Members, count: int) -> Queues:
    queues = Queues("q", count)
    declare_all(members.addresses, queues.names)
    return queues


def terms(members: Members) -> float:
    return meters.metric(members.described, "rabbitmq_raft_term") / MEMBERS


@contextlib.contextmanager
def expecting_no_elections(members: Members) -> Iterator[None]:
    before = terms(members)
    yield
    report("leader changes", [terms(members) - before], "", 0)


def ticks(client: Running, seconds: float) -> list[Tick]:
    return [client.next_tick() for _ in range(math.ceil(seconds))]


def throughput(seen: list[Tick]) -> float:
    return sum(tick.confirmed for tick in seen) / sum(tick.seconds for tick in seen)


def reconnect(given: Given, folder: Path) -> None:
    """all persistent MQTT sessions reconnect at once, while an AMQP client of each member publishes"""
    with contextlib.ExitStack() as ending:
        devices = Devices(given, given.sessions, folder, ending)
        members = devices.members
        witness = ending.enter_context(loads.go(members.cluster, WITNESS, declared(members, WITNESS.queues)))
        ticks(witness, WARM_UP_S)
        with expecting_no_elections(members), limited(members.pids, given.cores):
            began, cpu_s = time.monotonic(), members.cpu_seconds()
            devices.reconnect()
            seconds = time.monotonic() - began
            report(f"until all {devices.count:,} clients are back", [seconds], "s")
            report("CPU of all members", [members.cpu_seconds() - cpu_s], "s")
            seen = ticks(witness, seconds + 3)
        assert seen[-1].confirmed >= WITNESS.rate * (MEMBERS - 0.5), "an AMQP client still waits"
        report("longest wait for an AMQP confirm", [max(tick.p99_ms or 0 for tick in seen) / 1000], "s", 2)
        report("attempts to connect that failed", [devices.ask("failed")], "")
        require_none("lost sessions", devices.ask("forgotten"))


def growth(given: Given, folder: Path) -> None:
    """the CPU for a reconnect of all sessions and for a member's death, compared with a tenth of the sessions"""

    def costs(count: int) -> dict[str, float]:
        found = {}
        (own := folder / str(count)).mkdir()
        with contextlib.ExitStack() as ending:
            devices = Devices(given, count, own, ending)
            ending.enter_context(limited(devices.members.pids, given.cores))
            for what, cause in ("a reconnect of all", devices.reconnect), ("a member's death", devices.lose_member):
                began, cpu_s = time.monotonic(), devices.members.cpu_seconds()
                cause()
                report(f"{count:,} sessions, {what}: all clients are back within", [time.monotonic() - began], "s")
                devices.settle()
                found[what] = devices.members.cpu_seconds() - cpu_s
                report(f"{count:,} sessions, {what}: CPU", [found[what]], "s")
            require_none(f"{count:,} sessions: lost", devices.ask("forgotten"))
        return found

    few, many = costs(math.ceil(given.sessions / TIMES)), costs(given.sessions)
    for what, cpu_s in many.items():
        report(f"ten times the sessions, {what}: CPU", [cpu_s / few[what]], "times", MOST_TIMES)


def publish(given: Given, folder: Path) -> None:
    """publishers offer five times the peak throughput, and do not wait for confirms; 1 KiB, with consumers"""
    with contextlib.ExitStack() as ending:
        members = Members(given.broker, folder, MEMBERS, ending)
        queues = declared(members, PUBLISHERS.queues)
        ending.enter_context(loads.go(members.cluster, Load(publishers=0, members=MEMBERS), queues))
        ending.enter_context(limited(members.pids, given.cores))

        def offering(rate: float, window: int = 100_000) -> contextlib.AbstractContextManager[Running]:
            return loads.go(members.cluster, dataclasses.replace(PUBLISHERS, rate=math.ceil(rate / PUBLISHERS.publishers), window=window), queues)

        def steady(load: contextlib.AbstractContextManager[Running], seconds: float) -> list[Tick]:
            with load as client:
                return ticks(client, WARM_UP_S + seconds)[WARM_UP_S:]

        peak = max(throughput(steady(offering(0, window), given.seconds / 4)) for window in WINDOWS)
        report("peak throughput", [peak], "msg/s")
        light = peak / 5
        usual_ms = statistics.median(tick.p99_ms or math.inf for tick in steady(offering(light), given.seconds / 4))
        report("p99 confirm latency at a fifth of the peak", [usual_ms], "ms")
        with expecting_no_elections(members):
            report("throughput at five times the peak", [100 * throughput(steady(offering(5 * peak), given.seconds)) / peak], "% of the peak", at_least=85)
            ended = time.monotonic()
        received = meters.metric(members.described, RECEIVED)
        report("messages that then wait for the consumers", [meters.metric(members.described, "rabbitmq_queue_messages_ready") / peak], "s of the peak")
        with expecting_no_elections(members), offering(light) as client:
            while throughput([tick := client.next_tick()]) < 0.9 * light or (tick.p99_ms or math.inf) > 2 * usual_ms:
                assert time.monotonic() - ended < given.patience, "the cluster does not recover"
                received += tick.confirmed
            report("until a fifth of the peak has at most twice its usual p99", [time.monotonic() - ended], "s", 10)
        report("messages that the publishers had left in sockets", [(meters.metric(members.described, RECEIVED) - received - tick.confirmed) / peak], "s of the peak")


OPTIONS = [
    Option("sessions", 20_000, "in the parts reconnect and growth"),
    Option("cores", "0.25", "the CPU limit of each member", positive),
    Option("seconds", 20, "of the overload in the part publish"),
    Option("patience", 300, "seconds after which a step fails"),
]
SUITE = Suite.of(__doc__, [reconnect, growth, publish], OPTIONS, check=lambda _: cpu_limits.check())
