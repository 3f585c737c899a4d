"""Programs book transfers exactly once, with default settings, while each member is killed and then frozen.

A transfer is one record with two legs, `account:amount:number`. A program writes each leg as a record, with the account as its key.
"""

import contextlib
import json
import os
import random
import signal
import subprocess
import sys
import threading
import time
import urllib.request
from collections import Counter
from collections.abc import Callable
from typing import Any

import pytest
from confluent_kafka import Producer, TopicPartition

import servers
from cases.kafka.case import HERE, INSTALLED, JAVA, Case
from harness.brokers import PATIENCE, until

pytestmark = [pytest.mark.slow, pytest.mark.needs("kafka")]

PARTITIONS = 3
# Spring takes a transaction for each transfer, and would never catch up on a busy machine.
MOST_UNBOOKED_LEGS = 100
# Seconds, for a server on a busy machine, or for a session to time out.
WITHIN = 240


class ExactlyOnce(Case):
    frozen_seconds = 4

    def setUp(self) -> None:
        super().setUp()
        self.booked, self.sent, self.found = f"booked.{self.name}", list[str](), list[str]()
        self.create(PARTITIONS)
        self.create(PARTITIONS, self.booked)
        self.reader = self.consumer(group_id=self.booked)
        self.reader.assign([TopicPartition(self.booked, index, 0) for index in range(PARTITIONS)])

    def follow(self) -> None:
        self.found.extend([leg for it in self.reader.consume(10_000, 0) if not it.error() for leg in it.value().decode().split()])

    def feed(self, stop: threading.Event) -> None:
        producer = Producer(self.settings(enable_idempotence=True))
        while not stop.wait(0.05):
            self.follow()
            if len(self.sent) - len(self.found) >= MOST_UNBOOKED_LEGS:
                continue
            (payer, payee), amount, number = random.sample("abcdefgh", 2), random.randint(1, 99), len(self.sent)
            self.sent += f"{payer}:{-amount}:{number}", f"{payee}:{amount}:{number}"
            producer.produce(self.name, " ".join(self.sent[-2:]), key=payer)
        producer.flush(PATIENCE)

    def freeze_each_member(self, go_on: Callable[[], None]) -> None:
        for member in self.cluster.members():
            os.kill(member["pid"], signal.SIGSTOP)
            try:
                time.sleep(self.frozen_seconds)
            finally:
                os.kill(member["pid"], signal.SIGCONT)
            go_on()

    def book(self, program: "subprocess.Popen[str]") -> None:
        def catch_up() -> None:
            """Until all transfers so far are booked, so that each fault meets a working program."""
            owed = set(self.sent)

            def has_all() -> bool:
                self.assertIsNone(program.poll())
                if stop.is_set():
                    self.follow()
                return bool(self.found) and owed <= set(self.found)

            until("the bookings", has_all, WITHIN)

        stop = threading.Event()
        feeder = threading.Thread(target=self.feed, args=(stop,), daemon=True)
        feeder.start()
        self.addCleanup(feeder.join, PATIENCE)
        self.addCleanup(stop.set)
        catch_up()
        self.kill_each_member()
        catch_up()
        self.freeze_each_member(catch_up)
        stop.set()
        feeder.join(PATIENCE)
        catch_up()
        stored = [leg for it in self.read(PARTITIONS, self.booked) for leg in it.value().decode().split()]
        for legs in self.found, stored:
            self.assertEqual(sum(int(leg.split(":")[1]) for leg in legs), 0)
            self.assertEqual(Counter(legs), Counter(self.sent))
        ends = [self.reader.get_watermark_offsets(TopicPartition(self.booked, index), PATIENCE)[1] for index in range(PARTITIONS)]
        self.assertGreater(sum(ends), len(self.read(PARTITIONS, self.booked, isolation_level="read_uncommitted")), "there are no markers")

    def book_with(self, *command: str) -> None:
        self.book(self.start(*command, self.address, self.name, self.booked))

    def test_librdkafka(self) -> None:
        self.book_with(sys.executable, str(HERE / "book.py"))

    def test_franz_go(self) -> None:
        self.book_with(str(INSTALLED / "franz-go-book"))

    def test_streams(self) -> None:
        # Its transactions time out after ten.
        self.frozen_seconds = 12
        self.book_with(*JAVA, "-Djava.io.tmpdir=.", "Book")

    def test_spring(self) -> None:
        self.book_with(*JAVA[:-1], f"{INSTALLED}/spring/classes:{INSTALLED}/spring/lib/*", "Book")

    def test_flink(self) -> None:
        self.book_with(*JAVA[:-1], f"{INSTALLED}/flink/classes:{INSTALLED}/flink/lib/*", "-Djava.io.tmpdir=.", "Book")

    def test_connect_source(self) -> None:
        """MirrorMaker's connector copies the topic within one cluster. Its tasks write their positions in their transactions."""
        url, converter = f"http://127.0.0.1:{servers.free_port()}", "org.apache.kafka.connect.converters.ByteArrayConverter"
        settings = f"""bootstrap.servers={self.address} group.id={self.name} listeners={url} plugin.discovery=service_load
            key.converter={converter} value.converter={converter} exactly.once.source.support=enabled
            config.storage.topic={self.name}.configs offset.storage.topic={self.name}.offsets status.storage.topic={self.name}.status"""
        (self.folder / "worker").write_text("\n".join(settings.split()))
        worker = self.start(*JAVA, "org.apache.kafka.connect.cli.ConnectDistributed", "worker")
        connector = {
            "connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector",
            "exactly.once.support": "required",
            "topics": self.name,
            "source.cluster.alias": "booked",
            "source.cluster.bootstrap.servers": self.address,
            "source.consumer.isolation.level": "read_committed",
            "target.cluster.bootstrap.servers": self.address,
        }

        def put() -> Any:
            request = urllib.request.Request(f"{url}/connectors/book/config", json.dumps(connector).encode(), {"content-type": "application/json"}, method="PUT")
            with contextlib.suppress(OSError), urllib.request.urlopen(request, timeout=PATIENCE) as response:
                return response.status

        until("the connector", put, WITHIN)
        self.book(worker)
