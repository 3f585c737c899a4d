"""What administrators' tools and applications expect of topics."""

import json
import time
from typing import Any

from confluent_kafka import TIMESTAMP_CREATE_TIME, TIMESTAMP_LOG_APPEND_TIME, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource, NewPartitions, NewTopic

from cases.kafka.case import Case, done
from harness import brokers, kafka_requests
from harness.brokers import PATIENCE, until


class Tools(Case):
    def replicas(self) -> list[tuple[int, int]]:
        """How many each partition has, and how many of them are in sync."""
        topic = self.admin.list_topics(timeout=PATIENCE).topics.get(self.name)
        return [(len(it.replicas), len(it.isrs)) for it in topic.partitions.values()] if topic else []

    def configs(self, kind: str, name: str) -> Any:
        return done(self.admin.describe_configs([ConfigResource(kind, name)]))

    def test_the_factor_is_the_one_that_was_asked_for(self) -> None:
        done(self.admin.create_topics([NewTopic(self.name, 1, 2)]))
        done(self.admin.create_partitions([NewPartitions(self.name, 2)]))
        until("two partitions", lambda: self.replicas() == [(2, 2)] * 2)
        self.cluster.api("PUT", "holdfast", "topics", "/", self.name, body={"replicas": 5})
        until("the new factor", lambda: self.replicas() == [(5, 5)] * 2)
        stream = self.cluster.api("GET", "queues", "/", f"{self.name}#1")
        self.assertEqual((stream["kafka_replicas"], stream["copies_wanted"]), (5, 3))
        for client, count in ("app", 1), ("terraform-provider-kafka", 16):
            listed = AdminClient(self.settings(client_id=client)).list_topics(timeout=PATIENCE).brokers.values()
            self.assertEqual([f"{it.host}:{it.port}" for it in listed], [self.address] * count)

    def test_each_replica_is_on_a_listed_broker(self) -> None:
        self.create(min_insync_replicas="4")
        until("the topic", self.replicas)
        for client, replicas in ("app", [0, 0, 0]), ("terraform-provider-kafka", [0, 1, 2]):
            metadata = AdminClient(self.settings(client_id=client)).list_topics(timeout=PATIENCE)
            partition = metadata.topics[self.name].partitions[0]
            self.assertLessEqual({*partition.replicas, *partition.isrs}, set(metadata.brokers))
            self.assertEqual(partition.replicas, replicas)

    def test_there_are_as_many_brokers_as_a_health_check_wants(self) -> None:
        wanted = self.configs("broker", "0")["offsets.topic.replication.factor"]
        self.assertEqual(int(wanted.value), len(self.admin.list_topics(timeout=PATIENCE).brokers))

    def test_a_factor_above_the_limit_shows_as_the_limit(self) -> None:
        done(self.admin.create_topics([NewTopic(self.name, 1, 30)]))
        until("the topic", lambda: self.replicas() == [(16, 16)])

    def test_a_stream_shows_one_replica_until_a_reassignment_and_never_too_few(self) -> None:
        self.cluster.declare("/", self.name, {"x-queue-type": "stream"})
        self.cluster.api("PUT", "holdfast", "streams", "/", self.name, "config", body={"min.insync.replicas": 2})
        until("the setting", lambda: self.replicas() == [(1, 2)])
        self.assertEqual(kafka_requests.reassign(self.cluster.listeners()["kafka"], self.name, 3), 0)
        until("the new factor", lambda: self.replicas() == [(3, 3)])
        self.cluster.declare("/", self.name, {"x-queue-type": "stream"})

    def test_every_member_tells_the_sizes_to_those_who_see_the_topic(self) -> None:
        self.cluster.api("PUT", "policies", "/", self.name, body={"pattern": self.name, "apply-to": "streams", "definition": {"target-group-size": 1}})
        self.create(3)
        self.produce({"value": "x" * 10_000 * index, "partition": index} for index in range(3))
        for port in (self.cluster.listeners(at)["kafka"] for at in range(3)):
            self.assertEqual([size // 1_000 for size in kafka_requests.sizes(port, self.name)], [0, 10, 20])
        self.cluster.api("PUT", "users", self.name, body={"password": "secret", "tags": ""})
        for pattern, count in (self.name, 3), ("^other$", 0):
            self.cluster.api("PUT", "permissions", "/", self.name, body={"configure": "^$", "write": "^$", "read": pattern})
            self.assertEqual(len(kafka_requests.sizes(self.cluster.listeners()["kafka"], self.name, f"\0{self.name}\0secret".encode())), count)

    def test_append_times_are_reported_found_and_kept_by_compaction(self) -> None:
        self.create()
        began, stream = time.time() * 1000, f"{self.name}#0"
        self.produce([{"key": "old", "value": "v", "timestamp": 5}])
        config = {"message.timestamp.type": "LogAppendTime"}

        def configure(settings: dict[str, str]) -> None:
            """At each member, so that each has it afterwards."""
            for self.cluster.member in 2, 1, 0:
                self.cluster.api("PUT", "holdfast", "streams", "/", stream, "config", body=settings)

        configure(config)
        batches = [[{"key": key, "value": "v", "timestamp": at} for key, at in ((own, 7), ("same", 9))] for own in "abc"]
        stamps = [it.timestamp() for batch in batches for it in self.produce(batch, compression_type="zstd")]
        self.assertEqual(stamps, sorted(stamps))
        self.assertTrue(all(kind == TIMESTAMP_LOG_APPEND_TIME and abs(at - began) < 600_000 for kind, at in stamps), stamps)
        stamps.insert(0, (TIMESTAMP_CREATE_TIME, 5))
        self.assertEqual([it.timestamp() for it in self.read()], stamps)
        (found,) = self.consumer().offsets_for_times([TopicPartition(self.name, 0, stamps[3][1])], PATIENCE)
        self.assertEqual(found.offset, stamps.index(stamps[3]))
        with self.cluster.channel() as channel:
            channel.basic_qos(prefetch_count=1)
            _, properties, _ = next(channel.consume(stream, arguments={"x-stream-offset": 2}, inactivity_timeout=PATIENCE))
        self.assertEqual(properties.headers["x-kafka-timestamp"], stamps[2][1])
        configure(config | {"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0"})
        kept = until("compaction", lambda: records if len(records := self.read()) == 5 else None)
        self.assertEqual([it.timestamp() for it in kept], [stamps[at] for at in (0, 1, 3, 5, 6)])

    def test_new_topics_get_the_configured_defaults(self) -> None:
        defaults = {"autoCreate": False, "partitions": 2, "retentionMs": -1, "retentionBytes": 1 << 30, "maxMessageBytes": 2000}
        self.cluster = self.enterContext(brokers.new_holdfast("defaults", environment={"HOLDFAST_KAFKA_TOPICS": json.dumps(defaults)}))
        self.address = self.cluster.members()[0]["kafka"]
        self.admin = AdminClient(self.settings())
        with self.fails("UNKNOWN_TOPIC"):
            self.produce([{"value": "x"}], topic_metadata_propagation_max_ms=0)
        self.create(-1)
        self.assertEqual(self.replicas(), [(1, 1)] * 2)
        self.assertEqual(self.configs("broker", "0")["num.partitions"].value, "2")
        found = {it.name: it.value for it in self.configs("topic", self.name).values() if it.source == ConfigSource.STATIC_BROKER_CONFIG.value}
        self.assertEqual(found, {"retention.ms": "-1", "retention.bytes": str(1 << 30), "max.message.bytes": "2000"})
        with self.fails("MSG_SIZE_TOO_LARGE"):
            self.produce([{"value": "x" * 2000}])
        self.cluster.api("PUT", "holdfast", "topics", "/", "declared", body={})
        self.assertEqual(self.cluster.ready("/", "declared#1"), 0)
