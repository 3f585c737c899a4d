"""More members hold more: six members in three zones, on small volumes."""

import contextlib
import os
import tempfile
import unittest
from pathlib import Path

import pytest

from harness.brokers import RUN, Broker, until
from harness.volumes import MOVES, SmallVolumes

pytestmark = [pytest.mark.slow, pytest.mark.needs("root")]

VOLUME_MIB = 256
PARTITIONS = 12
BODY = os.urandom(1 << 18)


class Volumes(unittest.TestCase):
    def setUp(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.members = SmallVolumes(RUN.program, folder, VOLUME_MIB, self.enterContext(contextlib.ExitStack()))

    def show(self, when: str) -> None:
        print(f"\n{when}: data {self.members.data_mib()}, disks {self.members.used_mib()} of {VOLUME_MIB} MiB", flush=True)

    def fill_topic(self, broker: Broker, mib: int) -> None:
        for partition in range(PARTITIONS):
            broker.publish("/", f"topic-{partition}", [BODY] * ((mib << 20) // len(BODY) // PARTITIONS))

    def test_six_members_hold_twice_as_much_as_three(self) -> None:
        broker = self.members.grow_to(3)
        for number in range(40):
            broker.declare("/", f"empty-{number}")
        broker.api("PUT", "stream", "super-streams", "/", "topic", body={"partitions": PARTITIONS})
        self.fill_topic(broker, 150)
        self.show("three members")
        self.members.grow_to(6)
        until("the moves to be announced", lambda: broker.api("GET", "holdfast", "cluster").get("bytes_to_move"))
        until("equal bytes", lambda: self.members.data_mib() == [75] * 6, MOVES)
        self.show("six members")
        self.fill_topic(broker, 252)
        until("the reports", lambda: self.members.data_mib() == [201] * 6)
        until("no alarm", lambda: not self.members.health()["alarms"])
        self.show("with 402 MiB")

    def test_new_queues_avoid_full_members_and_are_not_blocked(self) -> None:
        broker = self.members.grow_to(6)
        broker.declare("/", "large", {"x-queue-type": "stream"})
        broker.publish("/", "large", [BODY] * 4 * 208)
        full = {f"m{at}" for at, mib in enumerate(self.members.used_mib()) if mib > 200}
        self.assertEqual(len(full), 3)

        def avoids_them(queue: str) -> bool:
            broker.declare("/", queue)
            return not full & set(until("its members", lambda: broker.api("GET", "queues", "/", queue).get("members")))

        until("the reports", lambda: broker.ask("DELETE", "queues", "/", "probe") and avoids_them("probe"))
        self.assertEqual([avoids_them(f"new-{number}") for number in range(10)], [True] * 10)
        for name in full:
            self.members.resize(int(name[1:]), self.members.used_mib()[int(name[1:])] + 12)
        until("the alarms", lambda: self.members.full_members() == full)
        with broker.channel() as channel:
            blocked: list[object] = []
            channel.connection.add_on_connection_blocked_callback(lambda _, frame: blocked.append(frame))
            channel.confirm_delivery()
            for number in range(10):
                channel.basic_publish("", f"new-{number}", BODY)
                channel.connection.process_data_events()
                self.assertEqual(blocked, [])
            channel.basic_publish("", "large", b"one too many")
            until("connection.blocked", lambda: channel.connection.process_data_events() or blocked)
            broker.api("DELETE", "queues", "/", "large")
            channel.basic_publish("", "new-0", BODY)

    def test_a_member_leaves_only_if_its_replicas_fit(self) -> None:
        broker = self.members.grow_to(6)
        broker.api("PUT", "stream", "super-streams", "/", "topic", body={"partitions": PARTITIONS})
        self.fill_topic(broker, 264)
        until("the reports", lambda: self.members.data_mib() in ([], [132] * 6))
        status, response = self.members.admin("DELETE", "members/m5")
        self.show(str(response))
        self.assertEqual(status, 409)
        self.assertRegex(response["error"], r"'m2' lacks \d+ MiB")
        self.members.resize(2, 320)
        until("the removal to be accepted", lambda: self.members.admin("DELETE", "members/m5")[0] == 200)
        until("m5 to leave", lambda: len(self.members.health()["members"]) == 5, MOVES)
        until("the reports", lambda: self.members.data_mib()[:3] == [132, 132, 264])
        self.assertNotIn("the disk is nearly full", broker.log.read_text())
