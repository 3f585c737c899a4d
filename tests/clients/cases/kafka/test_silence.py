"""How long librdkafka pauses when its node falls silent, compared with Kafka. Only the client's own timeout ends that."""

import itertools
import json
import os
import signal
import subprocess
import time

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

import servers
from cases.kafka.case import JAVA, Case
from harness import brokers
from harness.brokers import PATIENCE
from harness.relay import Relay

pytestmark = [pytest.mark.slow, pytest.mark.needs("kafka")]

# The second are those of docs/kafka.md.
SETTINGS = {"default": {}, "advised": {"socket_timeout_ms": 10_000, "socket_connection_setup_timeout_ms": 5_000}}
SILENT_AT_MOST = 400


class Silence(Case):
    def flow(self) -> dict[str, float]:
        """Returns how long each client has taken to send, or to receive, a record from now on."""
        began, waits = time.monotonic(), dict[str, float]()
        while len(waits) < 2 * len(SETTINGS):
            self.assertLess(time.monotonic() - began, SILENT_AT_MOST, waits)
            for name, (producer, consumer) in self.clients.items():
                if len(producer) == 0 and f"{name} producer" not in waits:
                    producer.produce(self.name, str(began), on_delivery=lambda error, _, name=name: error or waits.setdefault(f"{name} producer", time.monotonic() - began))
                producer.poll(0)
                if any(it.value() == str(began).encode() for it in consumer.consume(10, 0.1)):
                    waits.setdefault(f"{name} consumer", time.monotonic() - began)
        return waits

    def connect(self) -> None:
        self.admin = AdminClient(self.settings())
        brokers.until("the topic", lambda: not self.admin.create_topics([NewTopic(self.name, 1, 3)])[self.name].exception())
        self.clients = {name: (Producer(self.settings(**more)), self.consumer(group_id=name, **more)) for name, more in SETTINGS.items()}
        for _, consumer in self.clients.values():
            consumer.subscribe([self.name])
        self.flow()

    def pauses(self, pid: int) -> dict[str, float]:
        os.kill(pid, signal.SIGSTOP)
        self.addCleanup(os.kill, pid, signal.SIGCONT)
        waits = self.flow()
        print(f"\n{self.id()}:", ", ".join(f"{client} {seconds:.0f} s" for client, seconds in sorted(waits.items())))
        return waits

    def test_holdfast(self) -> None:
        balancer = self.enterContext(Relay())
        listeners = {"kafka": {"advertisedAddress": "127.0.0.1", "advertisedPort": balancer.port}}
        cluster = self.enterContext(brokers.new_holdfast("silence", 3, environment={"HOLDFAST_LISTENERS": json.dumps(listeners)}))
        self.address = f"127.0.0.1:{balancer.port}"
        balancer.targets.append(cluster.listeners(0)["kafka"])
        self.connect()
        # As after a failed health check, new connections reach another member.
        balancer.targets[0] = cluster.listeners(1)["kafka"]
        waits = self.pauses(cluster.members()[0]["pid"])
        for client in "producer", "consumer":
            self.assertLess(waits[f"advised {client}"], waits[f"default {client}"])

    def test_kafka(self) -> None:
        addresses, controllers = ([f"127.0.0.1:{servers.free_port()}" for _ in range(3)] for _ in range(2))
        voters, pids = ",".join(itertools.starmap("{}@{}".format, enumerate(controllers))), []
        for number in range(3):
            settings = f"""process.roles=broker,controller node.id={number} controller.quorum.voters={voters} log.dirs=data-{number}
                listeners=PLAINTEXT://{addresses[number]},CONTROLLER://{controllers[number]} controller.listener.names=CONTROLLER
                offsets.topic.num.partitions=1 min.insync.replicas=2"""
            (self.folder / str(number)).write_text("\n".join(settings.split()))
            self.start(*JAVA, "kafka.tools.StorageTool", "format", "-t", "MkU3OEVBNTcwNTJENDM2Qk", "-c", str(number), stdout=subprocess.DEVNULL).wait(PATIENCE)
            pids.append(self.start(*JAVA, "kafka.Kafka", str(number)).pid)
        self.address = ",".join(addresses)
        self.connect()
        self.pauses(pids[self.admin.list_topics(timeout=PATIENCE).topics[self.name].partitions[0].leader])
