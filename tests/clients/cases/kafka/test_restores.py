"""Topics and streams return into the running cluster."""

import itertools
import json
import os
import ssl
import subprocess
import tempfile
import threading
import urllib.request
from pathlib import Path
from typing import Any, ClassVar

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource

from cases.kafka.case import Case, done
from harness import brokers
from harness.brokers import PATIENCE, until

pytestmark = pytest.mark.ci


class Restores(Case):
    archive: ClassVar[str]
    archived: ClassVar[brokers.Holdfast]

    @classmethod
    def setUpClass(cls) -> None:
        cls.archive = f"{cls.enterClassContext(tempfile.TemporaryDirectory())}/archive"
        cls.archived = cls.enterClassContext(brokers.new_holdfast("restores", 3, ["--archive", cls.archive]))

    def setUp(self) -> None:
        super().setUp()
        self.cluster, self.address = self.archived, self.archived.members()[0]["kafka"]
        self.admin, self.copy = AdminClient(self.settings()), f"copy-of-{self.name}"

    def begin(self, *words: str) -> "subprocess.Popen[str]":
        return self.start(brokers.RUN.program, *words, *brokers.admin_options(self.cluster.described), stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def finish(self, command: "subprocess.Popen[str]", code: int = 0) -> str:
        output, _ = command.communicate(timeout=PATIENCE)
        self.assertEqual(command.returncode, code, output)
        return output

    def back_up(self) -> None:
        self.finish(self.begin("archive", "backup", self.name))

    def restore(self, new_name: str, name: str = "", *options: str) -> "subprocess.Popen[str]":
        names = f"--topic={name or self.name}", f"--new-name={new_name}"
        return self.begin("restore", "topic", f"--archive={self.archive}", f"--backup={self.name}", *names, *options)

    def end(self, name: str = "") -> int:
        return int(self.consumer().get_watermark_offsets(TopicPartition(name or self.name, 0), PATIENCE)[1])

    def contents(self, name: str, partitions: int = 1) -> list[tuple[Any, ...]]:
        return sorted((it.partition(), it.offset(), it.key(), it.value(), it.timestamp(), it.headers()) for it in self.read(partitions, name))

    def commit(self, name: str, partition: int, offset: int) -> None:
        self.consumer().commit(offsets=[TopicPartition(name, partition, offset)], asynchronous=False)

    def offset(self, name: str, partition: int) -> int:
        return int(self.consumer().committed([TopicPartition(name, partition)], PATIENCE)[0].offset)

    def test_a_topic_returns_under_a_new_name_and_under_its_own(self) -> None:
        other = f"other-{self.name}"
        self.create(3, retention_ms="-1")
        self.create(name=other)
        records = ({"key": str(n), "value": "v" * n or None, "partition": n % 2, "timestamp": 1000 + n, "headers": {"h": "v"}} for n in range(20))
        self.produce(records, compression_type="lz4")
        self.cluster.publish("/", "1", ["without a key"], self.name)
        done(self.admin.delete_records([TopicPartition(self.name, 0, 3)]))
        self.commit(self.name, 1, 4)
        self.commit(other, 0, 1)
        before = self.contents(self.name, 3)
        self.back_up()
        self.produce([{"value": "damage", "partition": 1}])
        self.commit(self.name, 1, 12)
        self.commit(other, 0, 2)

        self.assertIn("exists already", self.finish(self.restore(self.name), 78))
        self.assertIn("cannot use a topic named", self.finish(self.restore("a b"), 78))
        for _ in range(2):
            self.assertIn("3 queues with 18 messages", self.finish(self.restore(self.copy)))
        self.assertEqual(self.contents(self.copy, 3), before)
        self.assertEqual([self.offset(self.copy, 1), self.offset(self.name, 1)], [4, 12])

        self.finish(self.restore(f"part-of-{self.name}", f"{self.name}#1"))
        self.assertEqual(self.contents(f"part-of-{self.name}"), [(0, *it[1:]) for it in before if it[0] == 1])
        self.assertEqual(self.offset(f"part-of-{self.name}", 0), 4)

        done(self.admin.delete_topics([self.name]))
        self.finish(self.restore(self.name))
        self.assertEqual(self.contents(self.name, 3), before)
        self.assertEqual([self.offset(self.name, 1), self.offset(other, 0)], [4, 2])
        self.assertEqual(done(self.admin.describe_configs([ConfigResource("topic", self.name)]))["retention.ms"].value, "-1")
        self.assertEqual(self.consumer().offsets_for_times([TopicPartition(self.name, 1, 1005)], PATIENCE)[0].offset, 2)
        new = self.produce({"value": "new", "partition": index} for index in range(3))
        self.assertEqual({it.partition(): it.offset() for it in new}, {0: 10, 1: 12, 2: 0})

    def test_a_restored_topic_continues_at_the_highest_end_that_its_name_has_had(self) -> None:
        self.create()
        self.produce([{"value": "kept"}] * 3)
        self.back_up()
        self.produce([{"value": "lost"}] * 7)
        done(self.admin.delete_topics([self.name]))
        self.create()
        self.produce([{"value": "of a client that has created it again"}])
        for _ in range(2):  # The second time, the gap is still pending.
            done(self.admin.delete_topics([self.name]))
            self.finish(self.restore(self.name))
        self.assertEqual(self.end(), 3)
        # A consumer that had read beyond the recovery point skips nothing.
        consumer = self.consumer(auto_offset_reset="error")
        consumer.assign([TopicPartition(self.name, 0, 10)])
        self.assertIsNone(consumer.poll(1))
        self.assertEqual(self.produce([{"value": "new"}])[0].offset(), 10)
        self.assertEqual(consumer.poll(PATIENCE).value(), b"new")

        self.finish(self.restore(self.copy))
        self.name = self.copy
        self.assertEqual(self.produce([{"value": "new"}])[0].offset(), 3)

    def test_the_gap_of_a_restore_can_be_chosen(self) -> None:
        self.create()
        self.produce([{"value": "kept"}] * 3)
        self.commit(self.name, 0, 8)
        self.back_up()
        self.produce([{"value": "lost"}] * 7)
        self.assertIn("no offset gap", self.finish(self.restore(self.name, "", "--offset-gap=1000000000000001"), 2))
        for gap in 0, 100:
            done(self.admin.delete_topics([self.name]))
            self.assertIn("reset checkpoints", self.finish(self.restore(self.name, "", f"--offset-gap={gap}")))
            self.assertEqual((self.end(), self.offset(self.name, 0)), (3, 3))
            self.assertEqual(self.produce([{"value": "new"}])[0].offset(), 3 + gap)
            self.commit(self.name, 0, 4 + gap)
            self.assertEqual(self.offset(self.name, 0), 4 + gap)
        self.finish(self.restore(self.name, "", "--offset-gap=100"))
        self.assertIn("not by this restore", self.finish(self.restore(self.name, "", "--offset-gap=0"), 78))

    def test_a_copy_does_not_end_with_the_records_of_an_open_transaction(self) -> None:
        """Applications wait until their position is the end offset."""
        self.create()
        self.produce([{"value": "kept"}])
        producer = self.transactional("open")
        producer.begin_transaction()
        producer.produce(self.name, "open")
        self.assertEqual(producer.flush(PATIENCE), 0)
        self.back_up()
        producer.abort_transaction(PATIENCE)
        self.assertIn("with 1 message", self.finish(self.restore(self.copy)))
        consumer, partition = self.consumer(), TopicPartition(self.copy, 0, 0)
        consumer.assign([partition])
        self.assertEqual((consumer.poll(PATIENCE).value(), self.end(self.copy)), (b"kept", 3))
        until("the end", lambda: consumer.poll(0.1) is None and consumer.position([partition])[0].offset == 3)

    def test_the_error_says_that_a_consumer_may_have_created_the_topic_again(self) -> None:
        self.create()
        self.produce([{"value": "a"}])
        self.back_up()
        done(self.admin.delete_topics([self.name]))
        consumer = self.consumer(allow_auto_create_topics=True)
        until("the new topic", lambda: consumer.list_topics(self.name, PATIENCE).topics[self.name].partitions)
        self.assertRegex(self.finish(self.restore(self.name), 78), "consumer.* has created it again")
        consumer.close()
        done(self.admin.delete_topics([self.name]))
        self.finish(self.restore(self.name))
        self.assertEqual([it.value() for it in self.read()], [b"a"])

    def test_a_restore_goes_on_after_kills(self) -> None:
        self.create(2, message_timestamp_type="LogAppendTime")
        self.produce({"value": f"{number:0100000}", "partition": number % 2} for number in range(120))
        before = self.contents(self.name, 2)
        self.back_up()
        for victim in "command", "leader":
            command = self.restore(self.copy)
            assert command.stdout
            next(line for line in command.stdout if " messages" in line)
            if victim == "command":
                command.kill()
            else:
                self.cluster.kill(until("a leader", lambda: self.cluster.api("GET", "queues", "/", f"{self.copy}#1").get("leader")))
        self.finish(command)
        until("all members", lambda: all(self.has_returned(0, port) for port in self.cluster.ports))
        self.assertEqual(self.contents(self.copy, 2), before)

    @pytest.mark.slow
    def test_a_record_of_almost_64_mib_is_compacted_read_over_amqp_and_restored(self) -> None:
        self.create(max_message_bytes="70000000", cleanup_policy="compact", segment_ms="500", min_cleanable_dirty_ratio="0")
        value = os.urandom((64 << 20) - 1000)
        records = [{"key": "small", "value": "replaced"}, {"key": "large", "value": value}, {"key": "small", "value": "kept"}]
        self.produce(records, message_max_bytes=70_000_000, batch_size=70_000_000, linger_ms=1000, compression_type="lz4")
        until("the compaction", lambda: [it.offset() for it in self.read()] == [1, 2])
        with self.cluster.channel() as channel:
            channel.basic_qos(prefetch_count=1)
            _, _, body = next(channel.consume(f"{self.name}#0", arguments={"x-stream-offset": "first"}, inactivity_timeout=PATIENCE))
        self.assertTrue(body == value)
        self.back_up()
        self.finish(self.restore(self.copy))
        self.assertTrue([it.value() for it in self.read(name=self.copy)] == [value, b"kept"])

    def spread(self) -> None:
        """Creates the topic with each partition on one member, so that no copy of a disk has all of it."""
        for index, member in enumerate(self.cluster.members()):
            policy = {"pattern": f"^{self.name}#{index}", "apply-to": "streams", "definition": {"ha-mode": "nodes", "ha-params": [member["name"]]}}
            self.cluster.api("PUT", "policies", "/", f"{self.name}-{index}", body=policy)
        self.create(3)
        for index, member in enumerate(self.cluster.members()):
            self.assertEqual(self.cluster.api("GET", "queues", "/", f"{self.name}#{index}")["members"], [member["name"]])

    def shares(self, backup: str) -> list[list[str]]:
        """Makes a backup on the members' disks. Returns the options of one command for each disk; the first reads the metadata."""
        tls, members = json.loads(self.cluster.described.read_text())["tls"], self.cluster.members()
        context = ssl.create_default_context(cafile=tls["ca"])
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.load_cert_chain(tls["cert"], tls["key"])
        body = json.dumps({"id": backup, "holdSeconds": 600}).encode()
        urllib.request.urlopen(f"https://{members[0]['admin']}/v1/backup/barriers", body, PATIENCE, context=context).close()
        by_name = {it["name"]: Path(it["dataDir"], "journal/holds", backup) for it in members}
        reader = json.loads((by_name[members[0]["name"]] / "manifest.json").read_text())["groups"][0]["holders"][0]
        holds = [by_name.pop(reader), *by_name.values()]
        return [[f"--from={hold}", f"--manifest={hold}/manifest.json", f"--copies={','.join(it['name'] for it in members)}"] for hold in holds]

    def test_the_name_is_locked_until_each_command_has_brought_its_share(self) -> None:
        self.spread()
        self.produce({"value": str(index), "partition": index} for index in range(3))
        self.commit(self.name, 2, 1)
        first, *others = [["restore", "topic", f"--topic={self.name}", f"--new-name={self.copy}", *it] for it in self.shares(self.name)]
        waiting = self.begin(*first)
        until("the lock", lambda: self.cluster.ask("GET", "queues", "/", f"{self.copy}#0")[0] == 200)
        waiting.kill()
        self.assertIn("is removed", self.finish(self.begin("restore", "abandon", "--vhost=/", f"--topic={self.copy}")))
        until("the clean-up", lambda: self.cluster.ask("GET", "queues", "/", f"{self.copy}#0")[0] == 404)

        waiting = self.begin(*first)
        until("the lock", lambda: self.cluster.ask("GET", "queues", "/", f"{self.copy}#0")[0] == 200)
        with self.fails("being restored"):
            self.create(name=self.copy)
        producer = Producer(self.settings(topic_metadata_propagation_max_ms=600_000, topic_metadata_refresh_interval_ms=500))
        self.assertEqual(producer.list_topics(self.copy, PATIENCE).topics[self.copy].error.name(), "UNKNOWN_TOPIC_OR_PART")
        producer.produce(self.copy, "early", partition=2)
        for command in *(self.begin(*it) for it in others), waiting:
            self.finish(command)
        self.assertEqual(producer.flush(PATIENCE), 0)
        self.assertEqual([it[3] for it in self.contents(self.copy, 3)], [b"0", b"1", b"2", b"early"])
        self.assertEqual(self.offset(self.copy, 2), 1)

    def transactional(self, name: str) -> Any:
        producer = Producer(self.settings(transactional_id=f"{self.name}-{name}", linger_ms=0))
        producer.init_transactions(PATIENCE)
        return producer

    def test_only_committed_transactions_return_and_none_stays_open(self) -> None:
        self.create(message_timestamp_type="LogAppendTime")
        producers, group = {name: self.transactional(name) for name in ("open", "aborted", "committed")}, self.consumer().consumer_group_metadata()
        for offset, (name, producer) in enumerate(producers.items(), 1):
            producer.begin_transaction()
            producer.produce(self.name, name)
            producer.send_offsets_to_transaction([TopicPartition(self.name, 0, offset)], group, PATIENCE)
            self.assertEqual(producer.flush(PATIENCE), 0)
        producers["aborted"].abort_transaction(PATIENCE)
        producers["committed"].commit_transaction(PATIENCE)
        self.back_up()
        for _ in range(2):
            self.assertIn("with 1 message", self.finish(self.restore(self.copy)))
        self.assertEqual(self.offset(self.copy, 0), 3)
        (reader,) = until("the group", lambda: self.cluster.api("GET", "holdfast", "streams", "/", f"{self.copy}#0", "consumers"))
        self.assertEqual(reader["lag"], 0)
        # The original's transaction goes on, and may write to the copy too.
        producers["open"].produce(self.copy, "later")
        producers["open"].commit_transaction(PATIENCE)
        for name, values in (self.copy, [b"committed", b"later"]), (self.name, [b"open", b"committed"]):
            until("the markers", lambda name=name, values=values: [it.value() for it in self.read(name=name)] == values)  # type: ignore[misc]
        self.assertEqual(len(self.read(name=self.copy, isolation_level="read_uncommitted")), 2)

    def test_no_transaction_is_torn_by_commands_that_share_a_restore(self) -> None:
        def write(name: str) -> None:
            producer = self.transactional(name)
            for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
                producer.begin_transaction()
                for index in range(3):
                    producer.produce(self.name, f"{name}{number}", partition=index)
                producer.commit_transaction(PATIENCE)
                committed.append(f"{name}{number}".encode())

        self.spread()
        stop, committed = threading.Event(), list[bytes]()
        for name in "abcdef":
            threading.Thread(target=write, args=(name,), daemon=True).start()
        self.addCleanup(stop.set)
        until("commits", lambda: len(committed) > 50)
        backups = [(set(committed), self.shares(f"{self.name}-{number}")) for number in range(3)]
        stop.set()
        for number, (confirmed, shares) in enumerate(backups):
            for command in [self.begin("restore", "topic", f"--topic={self.name}", f"--new-name={self.copy}{number}", *it) for it in shares]:
                self.finish(command)
            records = self.read(3, f"{self.copy}{number}")
            first, *others = ({it.value() for it in records if it.partition() == index} for index in range(3))
            self.assertEqual(others, [first, first])
            self.assertLessEqual(confirmed, first)
