"""Whether more members hold more: up to six members in three zones, on small volumes in memory. It needs root."""

import contextlib
import itertools
import time
from collections.abc import Iterator
from pathlib import Path

from clients import Channel, message
from figures import report, require_none
from harness.brokers import Broker, until
from harness.volumes import MOVES, SmallVolumes
from suite import Given, Option

RECLAIMED_WITHIN_S = 80
PARTITIONS = [f"topic-{number}" for number in range(12)]
MESSAGES_PER_MIB = 4
# A publisher is blocked if it has no confirm after this time, and a disk alarm is on.
BLOCKED_AFTER_S = 5


@contextlib.contextmanager
def cluster(given: Given, folder: Path) -> Iterator[SmallVolumes]:
    folder.mkdir(exist_ok=True)
    with contextlib.ExitStack() as ending:
        yield SmallVolumes(given.broker, folder.resolve(), given.member_mib, ending)


def add_topic(broker: Broker) -> None:
    broker.api("PUT", "stream", "super-streams", "/", "topic", body={"partitions": len(PARTITIONS)})


def fill(members: SmallVolumes, queues: list[str], mib: float = float("inf")) -> float:
    """Publishes to the queues in turns, until it has this much or is blocked. Returns the confirmed MiB."""
    messages = itertools.cycle([message(queue, (1 << 20) // MESSAGES_PER_MIB) for queue in queues])
    with Channel(members.addresses[0]["amqp"]) as channel:
        channel.socket.settimeout(BLOCKED_AFTER_S)
        while channel.confirmed < mib * MESSAGES_PER_MIB:
            try:
                if channel.confirmed == channel.sent:
                    channel.publish(next(messages), unconfirmed=1)
                channel.publish(b"", 0)
            except TimeoutError:
                if members.full_members():
                    break
        return channel.confirmed / MESSAGES_PER_MIB


def is_balanced(members: SmallVolumes) -> bool:
    """Only the metadata leader responds."""
    return any(members.admin("GET", "rebalance", at=at)[1].get("replicas") == "replicas are spread evenly" for at in range(len(members.pids)))


def has_moved_data(members: SmallVolumes) -> bool:
    """Empty queues may still be moving."""
    return members.health().get("bytesToMove") == 0 and min(members.data_mib()) > 0


def scale(given: Given, folder: Path) -> None:
    """three members with 40 empty queues and a topic become six, and are filled"""
    with cluster(given, folder / "three") as members:
        add_topic(members.grow_to(3))
        of_three = fill(members, PARTITIONS)
    report("three members hold", [of_three], "MiB")
    with cluster(given, folder / "six") as members:
        broker = members.grow_to(3)
        for number in range(40):
            broker.declare("/", f"empty-{number}")
        add_topic(broker)
        stored = fill(members, PARTITIONS, given.member_mib * 600 / 1024)
        members.grow_to(6)
        began = time.monotonic()
        until("the moves to end", lambda: has_moved_data(members) or is_balanced(members), MOVES)
        report("the data has moved after", [time.monotonic() - began], "s")
        # Their former space is freed in the background.
        time.sleep(RECLAIMED_WITHIN_S)
        # Earlier releases do not report their data.
        held = members.data_mib() or members.used_mib()
        print(f"  the members hold {held} MiB, and their disks {members.used_mib()} MiB with garbage")
        differences = [100 * abs(held[zone] - held[zone + 3]) / given.member_mib for zone in range(3)]
        report("the members of a zone differ by", differences, "% of a volume", 10, worst=True)
        stored += fill(members, PARTITIONS)
    report("six members hold, compared with three", [stored / of_three], "times", at_least=1.7)


def alarm(given: Given, folder: Path) -> None:
    """one stream has filled three of six members"""
    with cluster(given, folder) as members:
        broker = members.grow_to(6)

        def place(queue: str, kind: str) -> set[str]:
            broker.declare("/", queue, {"x-queue-type": kind})
            return set(until("its members", lambda: broker.api("GET", "queues", "/", queue).get("members")))

        full = place("large", "stream")
        fill(members, ["large"])
        placed = {f"new-{number}": place(f"new-{number}", "quorum") for number in range(10)}
        elsewhere = [queue for queue, on in placed.items() if not on & full]
        require_none("of 10 new queues, full members get", len(placed) - len(elsewhere))
        report("of 10 MiB, queues on the other members accept", [fill(members, elsewhere, 10) if elsewhere else 0], "MiB", at_least=10)
        assert members.full_members(), "the alarm has ended too early"


def removal(given: Given, folder: Path) -> None:
    """one of six members is to leave while all disks are 56 % full; then a volume grows"""
    with cluster(given, folder) as members:
        broker = members.grow_to(6)
        add_topic(broker)
        stored = fill(members, PARTITIONS, 2 * (0.56 * given.member_mib - min(members.used_mib())))
        until("the reports", lambda: not (held := members.data_mib()) or sum(held) + len(held) >= 3 * stored)
        status, response = members.admin("DELETE", "members/m5")
        print(f"  the removal gets {status}: {response}")
        require_none("removals that begin without space", status != 409)
        members.resize(2, given.member_mib * 3 // 2)
        until("the removal to be accepted", lambda: status == 200 or members.admin("DELETE", "members/m5")[0] == 200)
        began = time.monotonic()
        until("the member to leave", lambda: len(members.health()["members"]) == 5, MOVES)
        report("with a larger volume, the member has left after", [time.monotonic() - began], "s")
        report("disk alarms", [broker.log.read_text().count("the disk is nearly full")], "", 0)


PARTS = [scale, alarm, removal]
OPTIONS = [Option("member-mib", 1024, "the size of each volume in `scale`, `alarm` and `removal`")]
