"""Each client produces and consumes in a group while every member is killed in turn."""

import os
import signal
import threading
import time
from typing import IO

import pytest
from confluent_kafka import Producer

from cases.kafka.case import Case
from harness.brokers import PATIENCE, until

PARTITIONS = 3


class Failover(Case):
    def feed(self, lines: IO[str], stop: threading.Event) -> None:
        while not stop.wait(0.02):
            print(f"{self.sent:0100}", file=lines, flush=True)
            self.sent += 1
        lines.close()

    def echo(self, name: str, is_idempotent: bool = True) -> None:
        self.create(PARTITIONS)
        stop, self.sent = threading.Event(), 0
        client, output = self.start_client(name)
        feeder = threading.Thread(target=self.feed, args=(client.stdin, stop), daemon=True)
        feeder.start()
        self.addCleanup(stop.set)
        until("the first record", output.read_text)
        self.kill_each_member()
        stop.set()
        feeder.join(PATIENCE)
        until("all records", lambda: client.poll() is not None or len(set(output.read_text().split())) == self.sent)
        self.assertIsNone(client.poll())
        stored = self.read(PARTITIONS)
        until("the commits", lambda: self.committed(PARTITIONS) >= len(stored))
        if is_idempotent:
            self.assertEqual(sorted(int(it.value()) for it in stored), list(range(self.sent)))
            for index in range(PARTITIONS):
                values = [it.value() for it in stored if it.partition() == index]
                self.assertEqual(values, sorted(values))

    @pytest.mark.slow
    def test_librdkafka_repeats_nothing_after_two_members_were_frozen(self) -> None:
        def produce_for(seconds: float) -> None:
            end = time.monotonic() + seconds
            while time.monotonic() < end:
                for number, producer in enumerate(producers):
                    producer.produce(self.name, str(len(sent)), key=str(number), partition=len(sent) % PARTITIONS)
                sent.append(len(sent))
                time.sleep(0.01)

        self.create(PARTITIONS)
        # The load balancer spreads them over the members.
        producers, sent = [Producer(self.settings(enable_idempotence=True)) for _ in range(6)], list[int]()
        for spared in self.cluster.members():
            frozen = [it["pid"] for it in self.cluster.members() if it != spared]
            produce_for(1)
            try:
                for pid in frozen:
                    os.kill(pid, signal.SIGSTOP)
                produce_for(4)
            finally:
                for pid in frozen:
                    os.kill(pid, signal.SIGCONT)
            self.assertEqual([it.flush(PATIENCE) for it in producers], [0] * len(producers))
        stored = self.read(PARTITIONS)
        self.assertEqual(len(stored), len(sent) * len(producers))
        for key, index in {(it.key(), it.partition()) for it in stored}:
            self.assertEqual([int(it.value()) for it in stored if (it.key(), it.partition()) == (key, index)], sent[index::PARTITIONS])

    def test_confluent_kafka(self) -> None:
        self.echo("confluent-kafka")

    @pytest.mark.slow
    def test_confluent_kafka_with_the_consumer_protocol(self) -> None:
        self.echo("confluent-kafka-848")

    @pytest.mark.slow
    @pytest.mark.needs("kafka")
    def test_kcat(self) -> None:
        self.echo("kcat")

    @pytest.mark.slow
    @pytest.mark.needs("kafka")
    def test_kafkajs(self) -> None:
        self.echo("kafkajs", is_idempotent=False)

    @pytest.mark.slow
    @pytest.mark.needs("kafka")
    def test_franz_go(self) -> None:
        self.echo("franz-go")

    @pytest.mark.slow
    @pytest.mark.needs("kafka")
    def test_java(self) -> None:
        self.echo("java")

    @pytest.mark.slow
    @pytest.mark.needs("kafka")
    def test_java_with_the_consumer_protocol(self) -> None:
        self.echo("java-848")
