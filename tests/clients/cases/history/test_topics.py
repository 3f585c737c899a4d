"""The history of the records of topics and streams, and their replay."""

import itertools
from typing import Any

import pytest
from confluent_kafka import Producer, TopicPartition

from cases.history.case import Case
from cases.kafka.case import done
from harness.brokers import PATIENCE, until

pytestmark = pytest.mark.ci


class Topics(Case):
    def contents(self, name: str, partitions: int) -> list[tuple[Any, ...]]:
        return sorted((it.partition(), it.offset(), it.key(), it.value(), it.timestamp(), it.headers()) for it in self.read(partitions, name))

    def await_start(self, offset: int, partition: int = 0) -> None:
        consumer = self.consumer()
        until("retention", lambda: consumer.get_watermark_offsets(TopicPartition(self.name, partition), PATIENCE)[0] >= offset)

    def limit_age(self) -> None:
        self.cluster.api("PUT", "policies", "/", self.name, body={"pattern": f"^{self.name}", "definition": {"max-age": "1s"}})

    def test_what_retention_has_removed_returns_in_a_new_topic(self) -> None:
        self.create(2)
        records = ({"key": str(n), "value": "v" * n or None, "partition": n % 2, "timestamp": 1000 + n, "headers": [("h", "1"), ("h", "2")]} for n in range(20))
        self.produce(records, compression_type="lz4", linger_ms=200)
        done(self.admin.delete_records([TopicPartition(self.name, 1, 3)]))
        before = self.contents(self.name, 2)
        self.limit_age()
        for partition in range(2):
            self.await_start(10, partition)
        self.assertEqual(self.history()["summary"]["fates"], {"retention": 17, "deleted": 3})

        for _ in range(2):
            self.assertIn("replayed 17 messages", self.replay())
        mark = ("x-replayed-from", self.name.encode())
        self.assertEqual(self.contents(self.copy, 2), [(at, offset - 3 * at, *rest, [*headers, mark]) for at, offset, *rest, headers in before])
        self.replay("--selector=holdfast_routing_key = '4'", new_name=f"{self.copy}-4")
        self.assertEqual([it[:3] for it in self.contents(f"{self.copy}-4", 2)], [(0, 0, b"4")])
        # The policy matches the new topic too, and has had its time.
        self.produce([{"value": "later", "partition": 0}])
        self.await_start(11)
        self.assertEqual(len(self.read(2, self.copy)), 17)

    def test_aborted_and_open_transactions_never_return(self) -> None:
        self.create()
        producer = Producer(self.settings(transactional_id=self.name))
        producer.init_transactions(PATIENCE)
        for value, end in ("aborted", producer.abort_transaction), ("waiting", producer.commit_transaction), ("uncommitted", producer.flush):
            producer.begin_transaction()
            producer.produce(self.name, value)
            producer.flush(PATIENCE)
            end(PATIENCE)
        self.assertEqual(self.fates(), [(it, it) for it in ("aborted", "waiting", "uncommitted")])
        self.replay("--fate=waiting,retention")
        self.assertEqual([(it.offset(), it.value()) for it in self.read(name=self.copy, isolation_level="read_uncommitted")], [(0, b"waiting")])

    def test_a_stream_returns_as_a_stream(self) -> None:
        self.cluster.declare("/", self.name, {"x-queue-type": "stream", "x-max-age": "1s"})
        self.cluster.publish("/", self.name, "abc", message_id="m")
        self.await_start(3)
        self.assertEqual([(it["offset"], it["fate"], it["deliveries"]) for it in self.history()["messages"]], [(at, "retention", None) for at in range(3)])
        self.replay()
        with self.cluster.channel() as channel:
            channel.basic_qos(prefetch_count=10)
            messages = channel.consume(self.copy, arguments={"x-stream-offset": "first"}, inactivity_timeout=PATIENCE)
            found = [(body, it.message_id, it.headers["x-replayed-from"]) for _, it, body in itertools.islice(messages, 3)]
        self.assertEqual(found, [(body.encode(), "m", self.name) for body in "abc"])
