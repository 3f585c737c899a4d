"""On a full volume, garbage gives way to publishers and to the archive."""

import contextlib
import itertools
import os
import random
import tempfile
import unittest
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pika
import pytest

from harness.brokers import PATIENCE, RUN, Broker, until
from harness.volumes import SmallVolumes

pytestmark = [pytest.mark.slow, pytest.mark.needs("root")]

VOLUME_MIB = 128
BODY = os.urandom(4 << 10)
# Seven messages of each batch leave early.
BATCH, EARLY = 10, 7


class Garbage(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.members = SmallVolumes(RUN.program, self.folder, VOLUME_MIB, self.enterContext(contextlib.ExitStack()))
        self.members.more_settings = {"limits": {"journalSegmentMib": 1}}

    def fill(self, broker: Broker, exchange: str, keys: list[str], properties: Callable[[bool], Any]) -> int:
        """Publishes until the disk alarm. Returns how many early messages each key has at least."""
        parameters, batches = pika.URLParameters(f"{broker.uri()}?heartbeat=0&blocked_connection_timeout=3"), 0
        with contextlib.suppress(pika.exceptions.ConnectionBlockedTimeout), pika.BlockingConnection(parameters) as connection:
            channel = connection.channel()
            channel.tx_select()
            for key in itertools.cycle(keys):
                for at in range(BATCH):
                    channel.basic_publish(exchange, key, BODY, properties(at < EARLY))
                channel.tx_commit()
                batches += 1
        return batches // len(keys) * EARLY

    def consume(self, broker: Broker, queue: str, count: int) -> None:
        with broker.channel() as channel:
            channel.basic_qos(prefetch_count=100)
            for method, _, _ in itertools.islice(channel.consume(queue, inactivity_timeout=PATIENCE), count):
                channel.basic_ack(method.delivery_tag)

    def expect_space(self) -> None:
        until("a third of each volume", lambda: max(self.members.used_mib()) < VOLUME_MIB * 2 // 3, 3 * PATIENCE)
        until("the end of the alarm", lambda: not self.members.full_members())

    def check_priority_queues(self, members: int, count: int) -> None:
        broker, queues = self.members.grow_to(members), [f"q{number}" for number in range(count)]
        for queue in queues:
            broker.declare("/", queue, {"x-max-priority": 1})
        early = self.fill(broker, "", queues, lambda is_early: pika.BasicProperties(priority=int(is_early)))
        for queue in queues:
            self.consume(broker, queue, early)
        self.expect_space()

    def test_consuming_the_higher_priority_ends_the_alarm(self) -> None:
        self.check_priority_queues(members=3, count=1)

    def test_it_also_ends_if_many_queues_share_each_segment(self) -> None:
        self.check_priority_queues(members=1, count=20)

    def test_a_busy_priority_queue_can_keep_four_fifths_of_a_volume(self) -> None:
        broker, body, priorities = self.members.grow_to(3), os.urandom(50_000), random.Random(1)
        broker.declare("/", "q", {"x-max-priority": 4})
        kept, replaced = (VOLUME_MIB << 20) * 4 // 5 // len(body), 250

        def publish(count: int) -> None:
            parameters = pika.URLParameters(f"{broker.uri()}?heartbeat=0&blocked_connection_timeout={PATIENCE}")
            with pika.BlockingConnection(parameters) as connection:
                channel = connection.channel()
                channel.tx_select()
                for batch in range(0, count, 8):
                    for _ in range(min(8, count - batch)):
                        channel.basic_publish("", "q", body, pika.BasicProperties(priority=priorities.randrange(5)))
                    channel.tx_commit()

        publish(kept)
        self.members.kill(2)
        for _ in range(10):
            self.consume(broker, "q", replaced)
            publish(replaced)
        self.members.run(2)
        until("the member to catch up", lambda: all(self.members.health(at)["zoneFaultTolerant"] for at in range(3)), 3 * PATIENCE)
        until("the end of all alarms", lambda: not self.members.full_members(), 3 * PATIENCE)

    def test_delayed_messages_that_nobody_consumes_do_not_fill_the_volume(self) -> None:
        broker, early = self.fill_with_delayed_messages()

        def has_stopped_growing() -> bool:
            with broker.channel() as channel:
                before = channel.queue_declare("q", passive=True).method.message_count
                channel.connection.sleep(5)
                return 0 < before == channel.queue_declare("q", passive=True).method.message_count

        until("the queue to stop growing", has_stopped_growing, 3 * PATIENCE)
        self.consume(broker, "q", early)
        self.expect_space()

    def test_consuming_the_messages_with_short_delays_ends_the_alarm(self) -> None:
        broker, early = self.fill_with_delayed_messages()
        self.consume(broker, "q", early)
        self.expect_space()

    def fill_with_delayed_messages(self) -> tuple[Broker, int]:
        broker = self.members.grow_to(1)
        broker.declare("/", "q")
        with broker.channel() as channel:
            channel.exchange_declare("later", "x-delayed-message", durable=True, arguments={"x-delayed-type": "fanout"})
            channel.queue_bind("q", "later")
        early = self.fill(broker, "later", [""], lambda is_early: pika.BasicProperties(headers={"x-delay": 30_000 if is_early else 3_600_000}))
        return broker, early

    def test_an_archive_gets_no_gap_while_four_fifths_are_live(self) -> None:
        (self.folder / "archive").mkdir()
        self.members.more_settings["archive"] = {"store": {"url": f"file://{self.folder}/archive"}}
        broker, body = self.members.grow_to(1), os.urandom(1 << 16)
        broker.declare("/", "kept", {"x-max-length": (VOLUME_MIB << 20) * 4 // 5 // len(body)})
        broker.declare("/", "passing", {"x-max-length": 1})
        with broker.channel() as channel:
            channel.confirm_delivery()
            for queue in "kept", "passing":
                channel.queue_bind(queue, "amq.fanout")
            for _ in range((VOLUME_MIB << 20) // len(body)):
                channel.basic_publish("amq.fanout", "", body)
                # At most 2 MiB/s, so that an interval's backlog stays below `maxBacklog`.
                channel.connection.sleep(1 / 16)
        self.assertNotRegex(broker.log.read_text(), "It drops the|a gap")
