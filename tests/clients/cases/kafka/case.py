"""Three members behind a load balancer, which stands for the Kubernetes Service, and what all cases do with them."""

import functools
import json
import subprocess
import sys
import tempfile
import time
import unittest
import uuid
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic

import servers
from harness import brokers
from harness.brokers import PATIENCE
from harness.relay import Relay

HERE = Path(__file__).resolve().parent
INSTALLED = servers.CACHE / "kafka"
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-cp", f"{INSTALLED}/classes:{INSTALLED}/lib/*"]
# Each takes an address and a topic. It produces each line of its input, and prints each value that it consumes in a group.
# All but kcat take "MECHANISM USER PASSWORD" from the variable SCRAM.
CLIENTS = {
    "confluent-kafka": [sys.executable, str(HERE / "echo.py"), "classic"],
    "confluent-kafka-848": [sys.executable, str(HERE / "echo.py"), "consumer"],
    "kcat": ["bash", "-c", 'kcat -qE -b "$0" -P -t "$1" -X enable.idempotence=true <&0 & exec kcat -quE -b "$0" -X auto.offset.reset=earliest -G "$1" "$1"'],
    "kafkajs": ["node", str(HERE / "echo.js")],
    "franz-go": [str(INSTALLED / "franz-go")],
    "java": [*JAVA, "Echo", "classic"],
    "java-848": [*JAVA, "Echo", "consumer"],
}


@functools.cache
def balanced() -> tuple[brokers.Holdfast, str]:
    # The members advertise the balancer's port, so it listens before they start.
    balancer = Relay()
    port = balancer.port
    listeners = {"kafka": {"advertisedAddress": "127.0.0.1", "advertisedPort": port}}
    cluster = brokers.holdfast("kafka", 3, environment={"HOLDFAST_LISTENERS": json.dumps(listeners), "HOLDFAST_AUDIT": "Changes"})
    brokers.at_end(balanced.cache_clear)
    balancer.targets.extend(cluster.listeners(at)["kafka"] for at in range(3))
    return cluster, f"127.0.0.1:{port}"


def done(futures: dict[Any, Any]) -> Any:
    """The result of an admin request about one thing."""
    (future,) = futures.values()
    return future.result(PATIENCE)


class Case(unittest.TestCase):
    """Settings of clients and topics are keyword arguments, with `_` for `.`."""

    def setUp(self) -> None:
        self.cluster, self.address = balanced()
        self.name = f"t{uuid.uuid4().hex[:8]}"
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.admin = AdminClient(self.settings())
        self.addCleanup(delattr, self, "admin")

    def settings(self, **more: Any) -> dict[str, Any]:
        return {"bootstrap.servers": self.address, "log_level": 0} | {key.replace("_", "."): value for key, value in more.items()}

    def create(self, partitions: int = 1, name: str = "", **config: str) -> None:
        config = {key.replace("_", "."): value for key, value in config.items()}
        done(self.admin.create_topics([NewTopic(name or self.name, partitions, config=config)]))

    def produce(self, records: Iterable[dict[str, Any]], **more: Any) -> list[Any]:
        producer = Producer(self.settings(**{"enable_idempotence": True, **more}))
        reports: list[Any] = []
        for record in records:
            producer.produce(self.name, **record, on_delivery=lambda _, message: reports.append(message))
        self.assertEqual(producer.flush(PATIENCE), 0)
        for report in reports:
            if report.error():
                raise KafkaException(report.error())
        return reports

    def consumer(self, **more: Any) -> Any:
        consumer = Consumer(self.settings(**{"group_id": self.name, "auto_offset_reset": "earliest", "enable_auto_commit": False, "check_crcs": True, **more}))
        self.addCleanup(consumer.close)
        return consumer

    def read(self, partitions: int = 1, name: str = "", offset: int = OFFSET_BEGINNING, **more: Any) -> list[Any]:
        """All records up to the end of each partition."""
        consumer, records, ended = self.consumer(enable_partition_eof=True, **more), [], set[int]()
        consumer.assign([TopicPartition(name or self.name, index, offset) for index in range(partitions)])
        while len(ended) < partitions:
            record = consumer.poll(PATIENCE)
            assert record is not None, "the end of a partition was not reached"
            if not record.error():
                records.append(record)
            elif record.error().code() == KafkaError._PARTITION_EOF:
                ended.add(record.partition())
            else:
                raise KafkaException(record.error())
        consumer.unassign()
        return records

    def committed(self, partitions: int = 1) -> int:
        """The sum of the group's offsets."""
        wanted = [TopicPartition(self.name, index) for index in range(partitions)]
        return sum(max(0, it.offset) for it in self.consumer().committed(wanted, PATIENCE))

    def audited(self, *words: str) -> None:
        """Waits for a line of the audit log with all these words."""
        brokers.until(f"a line with {words}", lambda: self.audit_lines(*words), 20)

    def audit_lines(self, *words: str) -> list[str]:
        return [line for line in self.cluster.audit_lines() if all(it in line for it in words)]

    def fails(self, code: str) -> Any:
        return self.assertRaisesRegex(KafkaException, code)

    def start(self, *command: str, **options: Any) -> "subprocess.Popen[str]":
        return self.enterContext(brokers.client_program(command, INSTALLED, cwd=self.folder, **options))

    def start_client(self, client: str) -> tuple["subprocess.Popen[str]", Path]:
        """Also returns the file with its output."""
        with (self.folder / client).open("w") as file:
            return self.start(*CLIENTS[client], self.address, self.name, stdin=subprocess.PIPE, stdout=file), self.folder / client

    def kill_each_member(self) -> None:
        """So every client loses its connections, and every partition and the coordinator their leaders."""
        for member, port in zip(self.cluster.members(), self.cluster.ports, strict=True):
            self.cluster.kill(member["name"])
            brokers.until("a new process", functools.partial(self.has_returned, member["pid"], port))
            # Lets records flow between the failures.
            time.sleep(1)

    def has_returned(self, pid: int, port: int) -> bool:
        return all(member["pid"] not in (pid, None) for member in self.cluster.members()) and servers.answers(port)
