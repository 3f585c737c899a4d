"""Each client relays messages from the queue `in` to the queue `out`, while the leader of both is killed."""

import sys
from pathlib import Path

import pytest

import servers
from cases.amqp1.case import CLIENTS, HERE, JAVA, Case
from harness.brokers import PATIENCE, until

BODIES = [b"%d" % number for number in range(80)]


class DeadMember(Case):
    def relay(self, *command: str | Path, loses_gateway: bool = False, source: str = "in") -> None:
        """A client that keeps its connection relays each message once, and in order."""
        self.cluster.member = 0
        for queue in source, "out":
            self.cluster.declare(self.host, queue, {"x-queue-leader-locator": "client-local"})
        leader = until("a leader", lambda: self.cluster.api("GET", "queues", self.host, source).get("leader")).rpartition("@")[2]
        at = [member["name"] for member in self.cluster.members()].index(leader)
        self.cluster.member = (at + 1) % 3
        self.cluster.publish(self.host, source, BODIES[:60])
        got: list[bytes] = []
        with self.cluster.channel(self.host) as channel:
            self.start(*command, at=at if loses_gateway else self.cluster.member)
            for _, _, body in channel.consume("out", auto_ack=True, inactivity_timeout=PATIENCE):
                self.assertIsNotNone(body, f"only {len(got)} messages were relayed")
                got.append(body)
                if len(got) == 5:
                    self.cluster.kill(leader)
                    self.addCleanup(until, "the member's return", lambda: servers.answers(self.cluster.ports[at]))
                    self.cluster.publish(self.host, source, BODIES[60:])
                if set(got) == set(BODIES):
                    break
        if not loses_gateway:
            self.assertEqual(got, BODIES)
        until("all acknowledgements", lambda: self.cluster.api("GET", "queues", self.host, source)["messages"] == 0)

    def test_proton(self) -> None:
        self.relay(sys.executable, HERE / "relay.py", "proton")

    @pytest.mark.slow
    def test_rabbitmq_python(self) -> None:
        self.relay(sys.executable, HERE / "relay.py", "rabbitmq")

    @pytest.mark.slow
    @pytest.mark.needs("amqp1")
    def test_go_amqp(self) -> None:
        self.relay(CLIENTS / "go-amqp")

    @pytest.mark.slow
    @pytest.mark.needs("amqp1")
    def test_rhea(self) -> None:
        self.relay("node", HERE / "relay.js")

    @pytest.mark.slow
    @pytest.mark.needs("amqp1")
    def test_rhea_loses_its_gateway(self) -> None:
        self.relay("node", HERE / "relay.js", loses_gateway=True)

    @pytest.mark.slow
    @pytest.mark.needs("amqp1")
    def test_rabbitmq_java(self) -> None:
        self.relay(*JAVA, "Rabbit", "relay")

    @pytest.mark.slow
    @pytest.mark.needs("amqp1")
    def test_rabbitmq_java_loses_its_gateway(self) -> None:
        self.relay(*JAVA, "Rabbit", "relay", loses_gateway=True)

    @pytest.mark.slow
    @pytest.mark.needs("amqp1")
    def test_spring_boot(self) -> None:
        self.relay(*JAVA, "boot.Relay")

    @pytest.mark.slow
    @pytest.mark.needs("amqp1")
    def test_spring_boot_loses_its_gateway(self) -> None:
        self.relay(*JAVA, "boot.Relay", loses_gateway=True)

    @pytest.mark.slow
    @pytest.mark.needs("amqp1")
    def test_a_durable_subscriber_loses_its_gateway(self) -> None:
        self.relay(*JAVA, "Durable", loses_gateway=True, source="jms-durable:c:d")
