"""What a member with many partitions reads when it starts, and its memory meanwhile. It needs the libraries of tests/clients."""

import contextlib
import os
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import members
from figures import report
from harness import LIBRARIES
from meters import bytes_from_disk, peak_resident_mib, resident_mib
from suite import Given, Option

TOPIC = "events"
BATCH_BYTES = 16 << 10
TIMEOUT_S = 600


class Topic:
    """A topic of a single member. Each record is a batch of its own."""

    def __init__(self, member: members.Members, partitions: int) -> None:
        from confluent_kafka.admin import AdminClient, NewTopic

        self.member, self.partitions, self.records = member, partitions, 0
        self.settings = {"bootstrap.servers": member.described[0]["kafka"], "log_level": 0}
        # A topic has at most 1,000 partitions.
        self.names = {f"{TOPIC}-{first}": min(1000, partitions - first) for first in range(0, partitions, 1000)}
        admin = AdminClient(self.settings)
        for name, count in self.names.items():
            admin.create_topics([NewTopic(name, count)], operation_timeout=TIMEOUT_S)[name].result()

    def places(self) -> list[tuple[str, int]]:
        return [(name, partition) for name, count in self.names.items() for partition in range(count)]

    def fill(self, rounds: int, size: int) -> None:
        """Each round writes one record to each partition."""
        from confluent_kafka import Producer

        one_by_one = {"batch.num.messages": 1, "linger.ms": 0, "socket.nagle.disable": True}
        producer, body = Producer(self.settings | one_by_one), os.urandom(size)
        for _ in range(rounds):
            for name, partition in self.places():
                producer.produce(name, body, partition=partition)
            assert producer.flush(TIMEOUT_S) == 0, "records were not acknowledged"
        self.records += rounds

    def start_cold(self) -> float:
        """Returns the seconds until the member is ready."""
        members.chill(self.member.cluster.folder)
        began = time.monotonic()
        self.member.start()
        self.member.wait_until_ready()
        return time.monotonic() - began

    def check(self) -> None:
        from confluent_kafka import TopicPartition
        from confluent_kafka.admin import AdminClient, OffsetSpec

        admin = AdminClient(self.settings)
        ends = admin.list_offsets({TopicPartition(*place): OffsetSpec.latest() for place in self.places()}, request_timeout=TIMEOUT_S)
        assert {end.result().offset for end in ends.values()} == {self.records}, "a partition lacks records"


@contextlib.contextmanager
def topic_with(partitions: int, given: Given, folder: Path) -> Iterator[Topic]:
    with members.running(given.broker, folder, 1) as member:
        yield Topic(member, partitions)


def replay(given: Given, folder: Path) -> None:
    """bytes read from the disk after a kill and after a graceful shutdown"""
    with topic_with(given.partitions, given, folder) as topic:
        for what, end, max_mib in ("a kill", topic.member.kill, 1024), ("a graceful shutdown", topic.member.stop, 256):
            topic.fill((given.partition_mib << 20) // BATCH_BYTES // 2, BATCH_BYTES)
            began = time.monotonic()
            end(0)
            report(f"{what} takes", [time.monotonic() - began], "s")
            report(f"ready after {what}", [topic.start_cold()], "s")
            report(f"read after {what}", [bytes_from_disk(topic.member.pids) / (1 << 20)], "MiB", max_mib)
            topic.check()


def memory(given: Given, folder: Path) -> None:
    """peak memory of a start after tiny batches in 50 partitions"""
    with topic_with(50, given, folder) as topic:
        topic.fill(given.batches // topic.partitions, 10)
        running_mib = resident_mib(topic.member.pids)
        report("memory while it runs", [running_mib], "MiB")
        topic.member.kill(0)
        topic.start_cold()
        report("peak of the start, compared with that", [peak_resident_mib(topic.member.pids) / running_mib], "times", 1.25)
        topic.check()


def find_kafka_client() -> None:
    if not any(Path(it, "confluent_kafka").exists() for it in LIBRARIES):
        raise OSError("age.replay, age.memory and age.compaction need a Kafka client: run make install-clients")
    sys.path += [it for it in LIBRARIES if it not in sys.path]


OPTIONS = [Option("partitions", 2000, "in `replay`"), Option("partition-mib", 8, "of each partition"), Option("batches", 800_000, "in `memory`")]
