"""`rabbitmqctl trim_consumed` deletes no record that a group may still need."""

import pytest
from confluent_kafka import TopicPartition

from cases.kafka.case import Case
from harness.brokers import PATIENCE, until

pytestmark = pytest.mark.ci


class TrimConsumed(Case):
    def fill(self, offsets: list[int], **config: str) -> None:
        """Each partition has ten records, and a group has these offsets in them."""
        self.create(len(offsets), **config)
        self.produce({"partition": it, "key": "k", "value": "v"} for it in range(len(offsets)) for _ in range(10))
        self.consumer().commit(offsets=[TopicPartition(self.name, *it) for it in enumerate(offsets)], asynchronous=False)

    def trim(self) -> str:
        done = self.cluster.rabbitmqctl("trim_consumed", self.name, "--execute")
        return done.stdout + done.stderr

    def trim_when_stable(self) -> str:
        """The groups of other tests may be rebalancing."""
        return until("stable groups", lambda: "rebalancing" not in (said := self.trim()) and said)

    def first_offsets(self) -> list[int]:
        return [it["first_offset"] for it in self.cluster.api("GET", "holdfast", "topics", "/", self.name)["partition_details"]]

    def test_an_offset_beyond_the_end_keeps_its_partition(self) -> None:
        self.fill([6, 5000, 10])
        self.assertIn(f"removed from {self.name}: 16.", self.trim_when_stable())
        self.assertEqual(self.first_offsets(), [6, 0, 10])

    def test_a_compacted_topic_is_left_alone(self) -> None:
        self.fill([9], **{"cleanup.policy": "compact"})
        self.assertIn(f"nothing was deleted: {self.name} is compacted", self.trim())

    def test_a_group_without_a_commit_keeps_everything_also_while_it_rebalances(self) -> None:
        self.fill([9, 9])
        group = f"{self.name}-new"
        first, second = (self.consumer(group_id=group) for _ in range(2))
        first.subscribe([self.name])
        self.assertIsNotNone(first.poll(PATIENCE))
        self.assertIn("A reader still needs all", self.trim_when_stable())
        # The rebalance lasts until the first member polls again.
        second.subscribe([self.name])
        until("the rebalance", lambda: self.cluster.api("GET", "holdfast", "groups", "/", group)["state"] != "Stable")
        self.assertRegex(self.trim(), "nothing was deleted: group .* is rebalancing")
        self.assertEqual(self.first_offsets(), [0, 0])
