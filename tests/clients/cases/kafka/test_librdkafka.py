"""Records, topics, groups and compaction, with confluent-kafka."""

import urllib.request
from typing import Any

from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import (
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    OffsetSpec,
)

from cases.kafka.case import Case, done
from harness.brokers import PATIENCE, until


def numbered(count: int) -> list[dict[str, Any]]:
    return [{"key": f"k{number}", "value": str(number), "timestamp": 1000 + number} for number in range(count)]


class Records(Case):
    def amqp(self, count: int, offset: Any = "first") -> list[Any]:
        with self.cluster.channel() as channel:
            channel.basic_qos(prefetch_count=count)
            deliveries = channel.consume(f"{self.name}#0", arguments={"x-stream-offset": offset}, inactivity_timeout=PATIENCE)
            return [next(deliveries) for _ in range(count)]

    def test_every_codec_reaches_both_protocols(self) -> None:
        self.create()
        records = [{**it, "value": it["value"] * 50, "headers": [("h", b"v")]} for it in numbered(100)]
        for codec in "none", "gzip", "snappy", "lz4", "zstd":
            self.produce(records, compression_type=codec)
        sent = [(offset, it["key"], it["value"].encode()) for offset, it in enumerate(records * 5)]
        self.assertEqual([(it.offset(), it.key().decode(), it.value()) for it in self.read()], sent)
        self.assertEqual([(it.headers["x-stream-offset"], method.routing_key, body) for method, it, body in self.amqp(493, 7)], sent[7:])

    def test_amqp_messages_are_records(self) -> None:
        self.cluster.declare("/", self.name, {"x-queue-type": "stream"})
        self.cluster.publish("/", self.name, ["a", "b"], headers={"n": 1}, content_type="text/plain")
        self.produce([{"value": "c"}], enable_idempotence=False, acks=1)
        self.cluster.publish("/", self.name, ["d"])
        read = self.read()
        self.assertEqual([(it.offset(), it.value()) for it in read], list(enumerate([b"a", b"b", b"c", b"d"])))
        self.assertEqual(dict(read[0].headers()), {"n": b"1", "amqp.content_type": b"text/plain"})

    def test_only_the_broker_names_a_user(self) -> None:
        self.cluster.declare("/", self.name, {"x-queue-type": "stream"})
        forged = {"amqp.user_id": "admin"}
        self.cluster.publish("/", self.name, ["a"], headers=forged)
        self.cluster.publish("/", self.name, ["b"], headers=forged, user_id="guest")
        self.produce([{"value": "c", "headers": forged}])
        self.assertEqual([it.headers() for it in self.read()], [None, [("amqp.user_id", b"guest")], None])

    def test_records_stay_the_same_through_shovels(self) -> None:
        def contents(name: str) -> list[Any]:
            return [(it.key(), it.value(), it.timestamp(), it.headers()) for it in self.read(name=name)]

        def shovel(name: str, source: str, destination: dict[str, str]) -> None:
            ends = {"src-uri": "amqp://", "dest-uri": "amqp://", "src-queue": source, **destination}
            start = {"src-consumer-args": {"x-stream-offset": "first"}} if "#" in source else {}
            self.cluster.set_parameter("shovel", "/", name, ends | start)
            self.addCleanup(self.cluster.api, "DELETE", "parameters", "shovel", "/", name)

        direct, routed, queue = (f"{self.name}-{it}" for it in ("direct", "routed", "queue"))
        for name in self.name, direct, routed:
            self.create(name=name)
        self.produce([*numbered(3), {"key": "k1", "value": None, "timestamp": 1 << 42}, {"value": "x", "headers": [("z", b"1"), ("a", None), ("z", b"2")]}])
        self.cluster.publish("/", "key", ["amqp"], exchange=f"{self.name}.by-key")
        shovel(direct, f"{self.name}#0", {"dest-queue": f"{direct}#0"})
        shovel(queue, f"{self.name}#0", {"dest-queue": queue})
        shovel(routed, queue, {"dest-exchange": f"{routed}.by-key", "dest-exchange-key": "other"})
        until("all records", lambda: len(contents(direct) + contents(routed)) == 12)
        self.assertEqual([contents(direct), contents(routed)], [contents(self.name)] * 2)
        for wanted, offset in (OffsetSpec.for_timestamp(1002), 2), (OffsetSpec.max_timestamp(), 3):
            self.assertEqual(done(self.admin.list_offsets({TopicPartition(direct, 0): wanted})).offset, offset)

    def test_both_protocols_put_a_key_into_one_partition(self) -> None:
        self.create(5)
        self.produce(numbered(10), partitioner="murmur2")
        for it in numbered(10):
            self.cluster.publish("/", it["key"], ["amqp"], exchange=f"{self.name}.by-key")
        read = self.read(5)
        self.assertEqual((len(read), len({(it.key(), it.partition()) for it in read})), (20, 10))

    def test_a_backlog_of_large_batches_is_read(self) -> None:
        self.create(2)
        self.produce({"value": bytes([number % 256]) * 20_000, "partition": number % 2} for number in range(1000))
        self.assertEqual(sum(len(it.value()) for it in self.read(2)), 20_000_000)

    def test_offsets_by_time_and_after_deleted_records(self) -> None:
        self.create()
        self.produce(numbered(10))
        consumer = self.consumer()
        self.assertEqual(consumer.offsets_for_times([TopicPartition(self.name, 0, 1004)], PATIENCE)[0].offset, 4)
        self.assertEqual(done(self.admin.delete_records([TopicPartition(self.name, 0, 6)])).low_watermark, 6)
        self.assertEqual(consumer.get_watermark_offsets(TopicPartition(self.name, 0), PATIENCE), (6, 10))
        self.assertEqual([it.offset() for it in self.read()], [6, 7, 8, 9])
        for offset in 2, 11:
            with self.fails("out of range"):
                self.read(offset=offset, auto_offset_reset="error")

    def test_compaction_keeps_last_values_at_their_offsets(self) -> None:
        self.create(cleanup_policy="compact", segment_ms="100", min_cleanable_dirty_ratio="0", delete_retention_ms="100")
        self.produce([*numbered(3) * 50, {"key": "k1", "value": None}], compression_type="lz4")
        until("compaction", lambda: [it.offset() for it in self.read()] == [147, 149, 150])
        # The tombstone stays only while it is the last record.
        self.produce([{"key": "k3", "value": "v"}])
        until("its removal", lambda: [(it.offset(), it.key()) for it in self.read()] == [(147, b"k0"), (149, b"k2"), (151, b"k3")])
        self.assertEqual([it.headers["x-stream-offset"] for _, it, _ in self.amqp(2)], [147, 149])
        with self.fails("INVALID_RECORD"):
            self.produce([{"value": "no key"}])

    def test_a_compacted_topic_names_the_records_without_keys(self) -> None:
        self.create(cleanup_policy="compact")
        keys, errors = ["a", None, None, "b", None], []
        producer = Producer(self.settings(batch_num_messages=len(keys), linger_ms=60_000))
        producer.list_topics(self.name, PATIENCE)
        for key in keys:
            producer.produce(self.name, "v", key, on_delivery=lambda error, _: errors.append(error.name()))
        until("the reports", lambda: producer.poll(1) and len(errors) == len(keys))
        self.assertEqual(errors, ["_INVALID_DIFFERENT_RECORD" if key else "INVALID_RECORD" for key in keys])


class Topics(Case):
    def test_a_topic_is_created_changed_and_deleted(self) -> None:
        with self.fails("INVALID_CONFIG"):
            self.create(retention_ms="soon")
        self.create(2, retention_ms="60000")
        with self.fails("TOPIC_ALREADY_EXISTS"):
            self.create()
        done(self.admin.create_partitions([NewPartitions(self.name, 3)]))
        self.assertEqual(len(self.admin.list_topics(timeout=PATIENCE).topics[self.name].partitions), 3)
        entry = ConfigEntry("max.message.bytes", "200", incremental_operation=AlterConfigOpType.SET)
        done(self.admin.incremental_alter_configs([ConfigResource("topic", self.name, incremental_configs=[entry])]))
        config = done(self.admin.describe_configs([ConfigResource("topic", self.name)]))
        self.assertEqual((config["retention.ms"].value, config["max.message.bytes"].value), ("60000", "200"))
        with self.fails("MSG_SIZE_TOO_LARGE"):
            self.produce([{"value": "x" * 300}])
        done(self.admin.delete_topics([self.name]))
        self.assertNotIn(self.name, self.admin.list_topics(timeout=PATIENCE).topics)

    def test_definitions_carry_topics_and_their_settings(self) -> None:
        self.create(2, cleanup_policy="compact")
        definitions = self.cluster.api("GET", "definitions")
        done(self.admin.delete_topics([self.name]))
        self.cluster.api("POST", "definitions", body=definitions)
        self.assertEqual(done(self.admin.describe_configs([ConfigResource("topic", self.name)]))["cleanup.policy"].value, "compact")
        self.assertEqual(len(self.admin.list_topics(timeout=PATIENCE).topics[self.name].partitions), 2)

    def test_a_producer_creates_its_topic(self) -> None:
        self.produce(numbered(1))
        self.assertEqual(len(self.read()), 1)
        self.audited("topic.create", self.name)


class Groups(Case):
    def share(self, **more: Any) -> None:
        self.create(4)
        first, second = consumers = [self.consumer(**more) for _ in range(2)]
        read: list[Any] = []

        def shares() -> list[int]:
            read.extend(record for it in consumers for record in it.consume(100, 0.05))
            return [len(it.assignment()) for it in consumers]

        first.subscribe([self.name])
        until("one owner", lambda: shares() == [4, 0])
        second.subscribe([f"^{self.name}.*"])
        until("two owners", lambda: shares() == [2, 2])
        self.produce(numbered(40))
        until("all records", lambda: shares() and len(read) == 40)
        for it in consumers:
            it.commit(asynchronous=False)
        self.assertEqual(self.committed(4), 40)
        until("the lag", lambda: f"kafka:{self.name}" in str(self.cluster.api("GET", "holdfast", "streams", "/", f"{self.name}#0", "consumers")))
        self.assertEqual(len(done(self.admin.describe_consumer_groups([self.name])).members), 2)
        with self.fails("NON_EMPTY_GROUP"):
            done(self.admin.delete_consumer_groups([self.name]))
        first.unsubscribe()
        until("the other owner", lambda: shares() == [0, 4])
        second.close()
        done(self.admin.delete_consumer_groups([self.name]))
        self.assertEqual((len(read), self.committed(4)), (40, 0))

    def test_lag_is_a_metric(self) -> None:
        def samples() -> list[str]:
            pages = (urllib.request.urlopen(f"http://{it['http']}/metrics/per-object", timeout=PATIENCE).read().decode() for it in self.cluster.members())
            return [line.split()[-1] for page in pages for line in page.splitlines() if "lag_messages" in line and "_top_" not in line and f"kafka:{self.name}" in line]

        self.produce(numbered(10))
        self.consumer().commit(offsets=[TopicPartition(self.name, 0, 3)], asynchronous=False)
        self.assertEqual(until("the lag", samples), ["7"])

    def test_a_reader_cannot_take_the_name_of_a_group(self) -> None:
        def lags() -> dict[str, int]:
            return {it["name"]: it["lag"] for it in self.cluster.api("GET", *consumers)}

        consumers, name = ("holdfast", "streams", "/", f"{self.name}#0", "consumers"), f"kafka:{self.name}"
        self.produce(numbered(10))
        self.consumer().commit(offsets=[TopicPartition(self.name, 0, 3)], asynchronous=False)
        until("the group's lag", lambda: lags() == {name: 7})
        with self.cluster.channel() as channel:
            channel.basic_qos(prefetch_count=1)
            for tag in name, f"amqp:{name}":
                channel.basic_consume(f"{self.name}#0", print, consumer_tag=tag, arguments={"x-stream-automatic-offset-tracking": True})
        self.assertEqual(self.cluster.api("GET", "holdfast", "groups", "/", self.name)["lag"], 7)
        self.assertEqual(lags(), {name: 7, f"amqp:{name}": 0, f"amqp:amqp:{name}": 0})
        self.cluster.api("PUT", *consumers, f"amqp:{name}", body={"to": 8})
        self.assertEqual(lags(), {name: 7, f"amqp:{name}": 2, f"amqp:amqp:{name}": 0})

    def test_eager(self) -> None:
        self.share(heartbeat_interval_ms=300)

    def test_cooperative(self) -> None:
        self.share(heartbeat_interval_ms=300, partition_assignment_strategy="cooperative-sticky")

    def test_consumer_protocol(self) -> None:
        self.share(group_protocol="consumer")

    def test_a_static_member_fences_its_predecessor(self) -> None:
        self.create()
        old, new = (self.consumer(group_instance_id="a", heartbeat_interval_ms=300) for _ in range(2))
        old.subscribe([self.name])
        until("the assignment", lambda: old.poll(0) or old.assignment())
        new.subscribe([self.name])
        until("the same assignment", lambda: new.poll(0) or new.assignment())
        self.assertIn("fenced", old.poll(PATIENCE).error().str())
