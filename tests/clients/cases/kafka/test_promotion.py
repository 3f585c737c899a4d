"""Groups go on at a promoted standby, across the gaps that compaction and the failover leave in the offsets."""

import json
import subprocess
from typing import Any

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient

import servers
from cases.kafka.case import CLIENTS, Case
from harness import brokers
from harness.brokers import PATIENCE, until

pytestmark = [pytest.mark.slow, pytest.mark.needs("kafka")]


def run(*arguments: str) -> None:
    subprocess.run([brokers.RUN.program, *arguments], check=True, timeout=PATIENCE)


def records(*values: str) -> list[dict[str, Any]]:
    return [{"key": value[0], "value": value} for value in values]


class Promotion(Case):
    def test_each_client_resumes_at_its_committed_offset(self) -> None:
        archive, program = str(self.folder / "archive"), brokers.RUN.program
        self.address = f"127.0.0.1:{servers.free_port()}"
        environment = {"HOLDFAST_LISTENERS": json.dumps({"kafka": {"listen": self.address}})}
        with brokers.new_holdfast("primary", 1, ["--archive", archive], environment) as primary:
            self.admin = AdminClient(self.settings())
            for self.name in CLIENTS:
                self.create(cleanup_policy="compact", segment_ms="100", min_cleanable_dirty_ratio="0")
                self.produce(records("a1", "b1", "c1", "b2", "d1", "d2"), batch_num_messages=2)
                self.consumer().commit(offsets=[TopicPartition(self.name, 0, 1)], asynchronous=False)
            for self.name in CLIENTS:
                until("compaction", lambda: len(self.read()) == 4)
            run("archive", "backup", "last", *brokers.printed_options("hand-over", primary.log))
        standby = self.enterContext(servers.holdfast(program, 1, ["--standby-of", archive], environment))
        run("standby", "promote", "--failover", *brokers.printed_options("promote", standby.log))
        for self.name in CLIENTS:
            with self.subTest(self.name):
                self.resume()

    def resume(self) -> None:
        client, output = self.start_client(self.name)
        until("the old records", lambda: "d2" in output.read_text())
        self.assertGreater(self.produce(records("e1"))[0].offset(), 1 << 32)
        until("the new record", lambda: "e1" in output.read_text(), 30)
        self.assertEqual(output.read_text().split(), ["c1", "b2", "d2", "e1"])
        client.kill()

    def test_lost_batches_are_appended_once_and_to_a_compacted_topic_only_by_name(self) -> None:
        archive, topics = str(self.folder / "archive"), ("compact", "delete")
        primary = self.enterContext(brokers.new_holdfast("primary", 1, ["--archive", archive, "--interval-seconds", "30"]))
        self.address = primary.members()[0]["kafka"]
        self.admin = AdminClient(self.settings())
        for self.name in topics:
            self.create(cleanup_policy=self.name)
            self.produce(records("a1", "b1"))
        run("archive", "backup", "first", *brokers.printed_options("hand-over", primary.log))
        for self.name in topics:
            self.produce(records("c1", "d1", "e1"), batch_num_messages=2)
        standby = self.enterContext(servers.holdfast(brokers.RUN.program, 1, ["--standby-of", archive]))
        run("standby", "promote", "--failover", *brokers.printed_options("promote", standby.log))
        assert standby.described
        self.address = json.loads(standby.described.read_text())["members"][0]["kafka"]
        append = ["restore", "lost-messages", "--archive", archive, *brokers.printed_options("standby status", standby.log)]
        until("the primary's last point", lambda: subprocess.run([brokers.RUN.program, *append], stderr=subprocess.DEVNULL, check=False).returncode == 0)
        self.assertIn("compact#0", json.loads(subprocess.check_output([brokers.RUN.program, *append, "--output=json"]))["streamsLeftOut"])
        self.assertEqual(b" ".join(it.value() for it in self.read()), b"a1 b1 c1 d1 e1")
        self.assertEqual(len(self.read(name="compact")), 2)
        run(*append, "--queue", "compact#0")
        self.assertEqual(len(self.read(name="compact")), 5)
