"""What fits on its peers fits on a member: it was down while retention replaced the data on its full volume."""

import contextlib
import os
import tempfile
import unittest
from pathlib import Path

import pytest

from harness.brokers import RUN, until
from harness.volumes import MOVES, SmallVolumes

pytestmark = [pytest.mark.slow, pytest.mark.needs("root")]

VOLUME_MIB = 256
BODY = os.urandom(1 << 18)


class FullMembers(unittest.TestCase):
    def catch_up(self, streams: int, live_percent: int, replaced_percent: int) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        members = SmallVolumes(RUN.program, folder, VOLUME_MIB, self.enterContext(contextlib.ExitStack()))
        broker, live_bytes = members.grow_to(3), (VOLUME_MIB << 20) * live_percent // 100
        for number in range(streams):
            broker.declare("/", f"s{number}", {"x-queue-type": "stream", "x-max-length-bytes": live_bytes // streams})

        def write(percent: int) -> None:
            with broker.channel() as channel:
                channel.confirm_delivery()
                for number in range(live_bytes * percent // 100 // len(BODY)):
                    channel.basic_publish("", f"s{number % streams}", BODY)

        def is_healthy() -> bool:
            self.assertFalse("too little space for a raft snapshot" in broker.log.read_text(), "a copy was discarded")
            reports = [members.health(at) for at in range(3)]
            is_well = all(it["ready"] and it["zoneFaultTolerant"] and not it["groups"]["lagging"] for it in reports)
            return is_well and sum(it["groups"]["leading"] for it in reports) == reports[0]["groups"]["total"]

        def applied(at: int) -> dict[int, int]:
            return {it["id"]: it["applied"] for it in members.admin("GET", "groups", at=at)[1]["groups"] if it["queues"]}

        write(100)
        until("all replicas to have caught up", is_healthy)
        before = applied(0)
        members.kill(2)
        write(replaced_percent)
        members.run(2)
        until("m2 to catch up", is_healthy, MOVES)
        self.assertEqual([group for group, index in applied(2).items() if index <= before[group]], [], "health was wrong")
        members.kill(1)
        write(10)
        until("no alarm", lambda: not members.full_members())

    def test_a_member_is_quorum_critical_while_another_catches_up(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        members = SmallVolumes(RUN.program, folder, VOLUME_MIB, self.enterContext(contextlib.ExitStack()))
        members.more_settings = {"limits": {"journalSegmentMib": 4, "copyMibPerSecond": 1}}
        members.grow_to(3).declare("/", "q", {"x-queue-type": "quorum"})
        brokers = [members.broker(at) for at in range(3)]

        def statuses() -> list[int]:
            return [it.ask("GET", "health", "checks", "node-is-quorum-critical")[0] for it in brokers[:2]]

        until("no member to be critical", lambda: statuses() == [200, 200])
        members.kill(2)
        brokers[0].publish("/", "q", [BODY] * 600)
        members.run(2)
        until("m2 to be heard", lambda: all(it["live"] for at in range(2) for it in members.health(at)["members"]))
        self.assertEqual(statuses(), [503, 503])

    def test_one_stream_is_replaced_as_a_whole(self) -> None:
        self.catch_up(streams=1, live_percent=60, replaced_percent=110)

    def test_a_fifth_of_a_full_volume_is_replaced(self) -> None:
        self.catch_up(streams=1, live_percent=80, replaced_percent=20)

    def test_twelve_streams_are_replaced(self) -> None:
        self.catch_up(streams=12, live_percent=70, replaced_percent=200)
