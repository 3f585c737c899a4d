"""No client fills a volume during its alarm, and a member on a full volume starts again."""

import contextlib
import os
import re
import tempfile
import unittest
from pathlib import Path

import pika
import pytest

from harness.brokers import PATIENCE, RUN, Broker, until
from harness.volumes import SmallVolumes

pytestmark = [pytest.mark.slow, pytest.mark.needs("root")]

VOLUME_MIB = 64
# The alarm's limit is four segments of 1 MiB.
LIMIT_BYTES = 4 << 20
BODY = os.urandom(1 << 18)
TO_TARGET = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "target"}


def connect(broker: Broker, blocked_seconds: float) -> pika.BlockingConnection:
    return pika.BlockingConnection(pika.URLParameters(f"{broker.uri()}?heartbeat=0&blocked_connection_timeout={blocked_seconds}"))


def fill(broker: Broker, queue: str) -> int:
    """Publishes until the disk alarm. Returns how many messages were confirmed."""
    confirmed = 0
    with contextlib.suppress(pika.exceptions.ConnectionBlockedTimeout), connect(broker, 3) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        while True:
            channel.basic_publish("", queue, BODY)
            confirmed += 1
    return confirmed


def visit(broker: Broker, queue: str) -> None:
    """Connects for one message, and leaves if it is blocked."""
    with contextlib.suppress(pika.exceptions.ConnectionBlockedTimeout), connect(broker, 0.02) as connection:
        connection.channel().basic_publish("", queue, BODY)


class DiskAlarms(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.members = SmallVolumes(RUN.program, self.folder, VOLUME_MIB, self.enterContext(contextlib.ExitStack()))

    def purge_and_publish(self, broker: Broker, *queues: str) -> None:
        self.assertEqual(self.members.exited(), {})
        with broker.channel() as channel:
            for queue in queues:
                channel.queue_purge(queue)
        until("the end of the alarm", lambda: not self.members.full_members())
        broker.publish("/", queues[-1], [BODY])

    def test_a_publisher_that_connects_for_each_message_stops_no_member(self) -> None:
        broker = self.members.grow_to(3)
        broker.declare("/", "q")
        fill(broker, "q")
        for number in range(5 * LIMIT_BYTES // len(BODY)):
            visit(self.members.broker(number % 3), "q")
        self.purge_and_publish(broker, "q")

    def test_an_http_publish_is_rejected_at_once_and_not_stored(self) -> None:
        broker = self.members.grow_to(1)
        for queue in "filler", "q":
            broker.declare("/", queue)
        fill(broker, "filler")
        message = {"properties": {}, "routing_key": "q", "payload": "m", "payload_encoding": "string"}
        with self.assertRaisesRegex(AssertionError, "503.*was not stored.*low on disk"):
            broker.api("POST", "exchanges", "/", "amq.default", "publish", body=message)
        self.purge_and_publish(broker, "filler")
        self.assertEqual(broker.ready("/", "q"), 0)

    def test_consumers_with_long_selectors_stop_no_purge(self) -> None:
        broker = self.members.grow_to(1)
        for queue in "filler", "q":
            broker.declare("/", queue)
        broker.publish("/", "filler", [BODY] * 170)
        with contextlib.ExitStack() as connections, self.assertRaisesRegex(pika.exceptions.ChannelClosedByBroker, "no room for a selector"):
            for _ in range(60):
                channel = connections.enter_context(connect(broker, 3)).channel()
                for _ in range(10):
                    channel.basic_consume("q", print, arguments={"x-holdfast-selector": f"a='{os.urandom(30_000).hex()}'"})
        self.purge_and_publish(broker, "filler")

    def test_dead_letters_of_a_transient_queue_stop_no_member(self) -> None:
        broker, count = self.members.grow_to(3), 5 * LIMIT_BYTES // len(BODY)
        for queue in "filler", "target":
            broker.declare("/", queue)
        with broker.channel() as channel:
            channel.queue_declare("expiring", arguments=TO_TARGET)
            broker.publish("/", "expiring", [BODY] * count)
            fill(broker, "filler")
            tags = [channel.basic_get("expiring")[0].delivery_tag for _ in range(count)]
            channel.basic_nack(tags[-1], multiple=True, requeue=False)
        until("the letters to wait", lambda: self.members.exited() or "alarm blocks queue 'target'" in broker.log.read_text())
        self.purge_and_publish(broker, "filler")
        self.assertEqual(len(broker.take("/", "target", count)), count)

    def fill_with_expired_messages(self) -> tuple[Broker, int]:
        broker = self.members.grow_to(3)
        broker.declare("/", "target")
        broker.declare("/", "expiring", TO_TARGET | {"x-message-ttl": 15_000})
        count = fill(broker, "expiring")
        for at in range(3):
            self.members.take_space(at, LIMIT_BYTES // 4)
        until("all to have expired", lambda: broker.ready("/", "expiring") == 0)
        return broker, count

    def test_expired_messages_reach_their_consumer_with_a_quarter_of_the_limit(self) -> None:
        broker, count = self.fill_with_expired_messages()
        with broker.channel() as channel:
            deliveries = channel.consume("target", inactivity_timeout=PATIENCE)
            for number in range(count):
                method = next(deliveries)[0]
                self.assertTrue(method, f"{number} of {count} messages have arrived")
                channel.basic_ack(method.delivery_tag)
        until("the end of the alarm", lambda: not self.members.full_members())

    def test_a_purge_frees_expired_messages(self) -> None:
        broker, _ = self.fill_with_expired_messages()
        self.purge_and_publish(broker, "expiring", "target")

    def restart_without_reserve(self, count: int) -> None:
        for at in range(count):
            self.members.kill(at)
            (self.members.volume(at) / "data/journal/reserve").unlink()
            self.members.take_space(at, left_bytes=0)
        for at in range(count):
            self.members.run(at)

    def test_members_start_on_full_volumes_and_deliver_purge_and_delete(self) -> None:
        broker = self.members.grow_to(3)
        for queue in "q", "other":
            broker.declare("/", queue)
        broker.publish("/", "other", [b"m"])
        fill(broker, "q")
        self.restart_without_reserve(3)
        until("all to be ready", lambda: all(self.members.health(at).get("ready") for at in range(3)))
        self.assertEqual([it.body for it in broker.take("/", "q", 3)], [BODY] * 3)
        with broker.channel() as channel:
            self.assertEqual(channel.queue_delete("other").method.message_count, 1)
        self.purge_and_publish(broker, "q")

    def test_a_member_on_a_full_volume_takes_no_entries_that_do_not_fit(self) -> None:
        broker = self.members.grow_to(3)
        broker.declare("/", "q")
        broker.publish("/", "q", [BODY] * 100)
        self.members.kill(2)
        broker.publish("/", "q", [BODY] * 8)
        self.restart_without_reserve(3)
        until("all to be ready", lambda: all(self.members.health(at).get("ready") for at in range(3)))
        self.assertEqual([it.body for it in self.members.broker(2).take("/", "q", 3)], [BODY] * 3)
        self.purge_and_publish(broker, "q")

    def test_without_any_space_a_member_stays_up_and_says_how_much_to_add(self) -> None:
        broker = self.members.grow_to(1)
        broker.declare("/", "q")
        broker.publish("/", "q", [b"kept"])
        self.restart_without_reserve(1)
        advice = until("advice", lambda: re.search(r"the disk is full.* add (\d+) MiB", broker.log.read_text()))
        self.assertEqual(self.members.exited(), {})

        self.members.resize(0, VOLUME_MIB + int(advice[1]))
        until("the member to be ready", lambda: self.members.health().get("ready") and not self.members.full_members())
        broker.publish("/", "q", [b"new"])
        self.assertEqual([it.body for it in broker.take("/", "q", 2)], [b"kept", b"new"])
