"""Transactions with librdkafka, and what other readers get of them."""

import functools
import json
import os
import signal
import subprocess
from collections.abc import Callable
from typing import Any

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

import servers
from cases.kafka import small_transactions
from cases.kafka.case import HERE, Case, done
from cases.kafka.test_promotion import run
from harness import brokers
from harness.brokers import PATIENCE, until

pytestmark = pytest.mark.ci


class TransactionCase(Case):
    def begin(self, *values: str, name: str = "") -> Any:
        """A new producer with an open transaction."""
        producer = Producer(self.settings(transactional_id=f"{self.name}-{name or values[0]}"))
        # Otherwise it looks for its coordinator and the topic only after a second.
        producer.list_topics(self.name, PATIENCE)
        producer.init_transactions(PATIENCE)
        producer.begin_transaction()
        self.write(producer, *values)
        return producer

    def write(self, producer: Any, *values: str, topic: str = "") -> None:
        """The first letter is the key. The header makes the broker write the batch again."""
        for value in values:
            producer.produce(topic or self.name, value, key=value[0], headers={"amqp.user_id": "x"})
        self.assertEqual(producer.flush(PATIENCE), 0)

    def values(self, **more: Any) -> str:
        return b" ".join(it.value() for it in self.read(fetch_wait_max_ms=10, **more)).decode()

    def await_values(self, expected: str, **more: Any) -> None:
        until(f"the records {expected}", lambda: self.values(**more) == expected)


class Transactions(TransactionCase):
    def test_small_cases_respond_as_kafka_did(self) -> None:
        self.maxDiff = None
        self.assertEqual(small_transactions.responses(self.address), small_transactions.RECORDED.read_text())

    def shovel(self, delete_after: str) -> Callable[[], Any]:
        """Copies the topic to the queue `copy-of-TOPIC`. Returns what gets the shovel's status."""
        source = {"src-uri": "amqp://", "src-queue": f"{self.name}#0", "src-consumer-args": {"x-stream-offset": "first"}, "src-delete-after": delete_after}
        self.cluster.declare("/", f"copy-of-{self.name}")
        self.cluster.set_parameter("shovel", "/", self.name, source | {"dest-uri": "amqp://", "dest-queue": f"copy-of-{self.name}", "reconnect-delay": 1})
        self.addCleanup(self.cluster.ask, "DELETE", "parameters", "shovel", "/", self.name)
        return lambda: next((it for it in self.cluster.api("GET", "links") if it["name"] == self.name), {})

    def await_copies(self, count: int) -> None:
        until("the copies", lambda: self.cluster.api("GET", "queues", "/", f"copy-of-{self.name}").get("messages") == count)

    def test_a_shovel_does_not_end_at_an_open_transaction(self) -> None:
        self.create()
        self.produce([{"value": "a"}])
        undecided = self.begin("b")
        self.produce([{"value": "c"}])
        status = self.shovel("queue-length")
        until("its second count", lambda: status().get("backlog") == 2)
        undecided.commit_transaction(PATIENCE)
        until("its end", lambda: not status())
        self.await_copies(3)

    def test_a_shovel_leaves_the_name_of_a_deleted_topic_free(self) -> None:
        self.create()
        self.produce([{"value": "a"}])
        status = self.shovel("never")
        self.await_copies(1)
        done(self.admin.delete_topics([self.name]))
        until("its refusal", lambda: "waits for it" in str(status()))
        self.create()
        self.produce([{"value": "b"}])
        self.await_copies(2)

    def test_only_read_uncommitted_gets_open_and_aborted_records(self) -> None:
        self.create()
        self.begin("a1").commit_transaction(PATIENCE)
        aborted, committed = self.begin("b1"), self.begin("c1")
        self.write(aborted, "b2")
        committed.commit_transaction(PATIENCE)
        self.produce([{"value": "d1"}])
        self.await_values("a1")
        with self.cluster.channel() as channel:
            channel.basic_qos(prefetch_count=10)
            deliveries = channel.consume(f"{self.name}#0", arguments={"x-stream-offset": "first"}, inactivity_timeout=PATIENCE)
            self.assertEqual(next(deliveries)[2], b"a1")
            aborted.abort_transaction(PATIENCE)
            self.assertEqual([next(deliveries)[2] for _ in range(2)], [b"c1", b"d1"])
        self.assertEqual((self.values(), self.values(isolation_level="read_uncommitted")), ("a1 c1 d1", "a1 b1 c1 b2 d1"))

    def test_a_transaction_that_exceeds_the_retention_is_read_whole(self) -> None:
        self.create(retention_bytes="1000")
        values = [f"{number:0100}" for number in range(30)]
        producer = self.begin(values[0])
        for value in values[1:]:
            self.write(producer, value)
        producer.commit_transaction(PATIENCE)
        self.assertEqual(until("the commit", self.values).split(), values)

    def test_markers_and_aborted_records_are_no_lag(self) -> None:
        self.create()
        self.begin("a1").commit_transaction(PATIENCE)
        self.begin("b1").abort_transaction(PATIENCE)
        self.consumer().commit(offsets=[TopicPartition(self.name, 0, 1)], asynchronous=False)
        path = "holdfast", "streams", "/", f"{self.name}#0", "consumers"
        until("no lag, once the markers are written", lambda: [(it["lag"], it["lag_ms"]) for it in self.cluster.api("GET", *path)] == [(0, 0)])

    def test_last_is_the_last_committed_record(self) -> None:
        self.create()
        self.produce([{"value": "a1"}])
        self.begin("b1").commit_transaction(PATIENCE)
        self.begin("c1").abort_transaction(PATIENCE)
        self.await_values("a1 b1")
        with self.cluster.channel() as channel:
            channel.basic_qos(prefetch_count=10)
            self.assertEqual(next(channel.consume(f"{self.name}#0", arguments={"x-stream-offset": "last"}, inactivity_timeout=PATIENCE))[2], b"b1")

    def test_a_successor_fences_a_producer(self) -> None:
        self.create()
        fenced = self.begin("a1", name="same")
        self.begin("a2", name="same").commit_transaction(PATIENCE)
        with self.fails("FENCED"):
            fenced.commit_transaction(PATIENCE)
        self.await_values("a2")

    def test_compaction_lets_only_a_committed_value_replace_another(self) -> None:
        self.create(cleanup_policy="compact", segment_ms="100", min_cleanable_dirty_ratio="0")
        self.begin("a1", "b1", "b2").commit_transaction(PATIENCE)
        self.begin("a2").abort_transaction(PATIENCE)
        self.await_values("a1 b2", isolation_level="read_uncommitted")
        undecided = self.begin("a3")
        self.begin("b3").commit_transaction(PATIENCE)
        undecided.abort_transaction(PATIENCE)
        self.await_values("a1 b3", isolation_level="read_uncommitted")

    def test_a_topic_is_created_again_and_another_is_trimmed_during_a_transaction(self) -> None:
        other = f"{self.name}.other"
        self.create()
        self.create(name=other)
        producer = self.begin("a1", "a2")
        self.write(producer, "b1", topic=other)
        done(self.admin.delete_topics([other]))
        self.create(name=other)
        done(self.admin.delete_records([TopicPartition(self.name, 0, 1)]))
        self.assertEqual(self.values(), "")
        producer.commit_transaction(PATIENCE)
        producer.begin_transaction()
        self.write(producer, "a3")
        producer.commit_transaction(PATIENCE)
        self.await_values("a2 a3")
        self.assertEqual(self.values(name=other), "")


@pytest.mark.slow
@pytest.mark.needs("kafka")
class KafkaJs(TransactionCase):
    def test_a_transaction_commits_after_its_member_has_restarted(self) -> None:
        self.create()
        producer = self.start("node", str(HERE / "transact.js"), self.address, self.name, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

        def tell(*lines: str) -> None:
            assert producer.stdout
            for line in lines:
                print(line, file=producer.stdin, flush=True)
                self.assertEqual(producer.stdout.readline(), "done\n")

        tell("a", "")
        for value, member, port in zip("bcd", self.cluster.members(), self.cluster.ports, strict=True):
            tell(value)
            os.kill(member["pid"], signal.SIGTERM)
            until("a new process", functools.partial(self.has_returned, member["pid"], port))
            tell("")
        self.await_values("a b c d")


@pytest.mark.slow
class LostTransactions(TransactionCase):
    def setUp(self) -> None:
        super().setUp()
        self.archive = str(self.folder / "archive")
        self.primary = self.enterContext(brokers.new_holdfast("primary", 1, ["--archive", self.archive, "--interval-seconds", "30"]))
        self.address = self.primary.members()[0]["kafka"]
        self.admin = AdminClient(self.settings())
        self.create()

    def archive_all(self) -> None:
        run("archive", "backup", "first", *brokers.printed_options("hand-over", self.primary.log))

    def fail_over(self) -> None:
        standby = self.enterContext(servers.holdfast(brokers.RUN.program, 1, ["--standby-of", self.archive]))
        run("standby", "promote", "--failover", *brokers.printed_options("promote", standby.log))
        assert standby.described
        self.address = json.loads(standby.described.read_text())["members"][0]["kafka"]
        self.admin, self.target = AdminClient(self.settings()), brokers.printed_options("standby status", standby.log)
        until("the primary's last point", lambda: self.restore("--list-only").returncode == 0)

    def restore(self, *options: str) -> "subprocess.CompletedProcess[str]":
        command = [brokers.RUN.program, "restore", "lost-messages", "--archive", self.archive, *self.target, *options]
        return subprocess.run(command, capture_output=True, text=True, check=False, timeout=PATIENCE)

    def test_only_committed_transactions_are_appended_and_each_as_a_whole(self) -> None:
        straddling = self.begin("b1")
        self.begin("a1").commit_transaction(PATIENCE)
        self.archive_all()
        self.begin("open")
        self.begin("aborted").abort_transaction(PATIENCE)
        self.produce([{"value": "plain"}])
        self.write(straddling, "b2")
        straddling.commit_transaction(PATIENCE)
        self.fail_over()
        for options in ["--include-transactions"], []:
            self.restore(*options).check_returncode()
            self.assertIn(self.values(), ("a1 b1 plain b2", "b1 a1 plain b2"))

    def test_transactions_return_only_on_request_and_then_to_all_their_topics(self) -> None:
        self.create(name="table", cleanup_policy="compact")
        self.archive_all()
        self.create(name="new")
        self.produce([{"value": "p1"}])
        producer = self.begin("a1", "a2")
        for topic in "table", "new":
            self.write(producer, "a3", topic=topic)
        producer.commit_transaction(PATIENCE)
        self.produce([{"value": "p2"}])
        self.write(Producer(self.settings()), "p3", topic="table")
        self.fail_over()

        said = self.restore().stdout
        self.assertEqual((self.values(), self.values(name="table")), ("p1 p2", ""))
        self.assertRegex(said, f"transactions are left out, since .* 2 of '{self.name}#0'")
        self.assertEqual(json.loads(self.restore("--output=json").stdout)["lostMessages"]["transactionsLeftOut"]["records"], 4)
        self.assertIn("nothing was appended", self.restore("--include-transactions").stderr)
        self.create(name="new")
        for options, count in (["--include-transactions"], 4), (["--include-transactions"], 0), ([], 0), (["--queue=table#0"], 1):
            said = self.restore(*options).stdout
            self.assertIn(f" {count} appended now", said)
            self.assertNotIn("transactions are left out", said)
        self.assertEqual([self.values(name=name) for name in (self.name, "table", "new")], ["p1 p2 a1 a2", "a3 p3", "a3"])
