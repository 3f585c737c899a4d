"""The features of RabbitMQ's clients and of Qpid JMS."""

import base64
import json
import subprocess
import tempfile
import time
from pathlib import Path

import pytest
import rabbitmq_amqp_python_client as rabbit
from proton import Message
from rabbitmq_amqp_python_client.qpid.proton.utils import SendException

from cases.amqp1.case import JAVA, Case
from harness import brokers
from harness.brokers import PATIENCE, until

pytestmark = pytest.mark.slow


def encoded(raw: bytes) -> str:
    return base64.urlsafe_b64encode(raw).decode().rstrip("=")


def token(scope: str) -> str:
    claims = {"iss": "test", "aud": "rabbitmq", "sub": "ann", "exp": int(time.time()) + 3000, "scope": scope}
    signed = ".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": "k"}, claims))
    signature = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", brokers.certificates() / "ca.key"], input=signed.encode())
    return f"{signed}.{encoded(signature)}"


class Libraries(Case):
    @pytest.mark.needs("amqp1")
    def test_qpid_jms(self) -> None:
        self.cluster.declare(self.host, "limited", {"x-delivery-limit": 5})
        self.cluster.declare(self.host, "grouped", {"x-message-group-by": "group-id"})
        self.assertEqual(self.start(*JAVA, "Jms").wait(PATIENCE), 0)
        kept = {"orders/eu", "jms-durable::s", "requests", "from", "to", "limited", "grouped", "/jms/x"}
        until("temporary queues to go", lambda: {it["name"] for it in self.cluster.api("GET", "queues", self.host)} == kept)

    @pytest.mark.needs("amqp1")
    def test_selectors(self) -> None:
        self.assertEqual(self.start(*JAVA, "Selectors").wait(PATIENCE), 0)
        self.assertIsNone(self.cluster.ready(self.host, "never"))

    @pytest.mark.needs("amqp1")
    def test_rabbitmq_java(self) -> None:
        self.assertEqual(self.start(*JAVA, "Rabbit", "features").wait(PATIENCE), 0)

    def test_rabbitmq_python(self) -> None:
        connection = self.enterContext(rabbit.Environment(self.cluster.uri(self.host))).connection()
        connection.dial()
        management = connection.management()
        management.declare_exchange(rabbit.ExchangeSpecification("x"))
        management.declare_queue(rabbit.QuorumQueueSpecification("q"))
        management.declare_queue(rabbit.StreamSpecification("s"))
        management.declare_queue(rabbit.ClassicQueueSpecification("c"))
        binding = management.bind(rabbit.ExchangeToQueueBindingSpecification("x", "q", "k"))
        publisher = connection.publisher("/exchanges/x/k")
        self.assertEqual(publisher.publish(rabbit.Message(body=b"1")).remote_state, rabbit.OutcomeState.ACCEPTED)
        management.unbind(binding)
        with self.assertRaisesRegex(SendException, f"^{rabbit.OutcomeState.RELEASED:d}$"):
            publisher.publish(rabbit.Message(body=b"2"))
        self.assertEqual((management.queue_info("q").message_count, management.purge_queue("q")), (1, 1))
        management.delete_queue("q")
        management.delete_exchange("x")

    def test_a_renewed_token_brings_its_permissions(self) -> None:
        modulus = subprocess.check_output(["openssl", "rsa", "-noout", "-modulus", "-in", brokers.certificates() / "ca.key"], text=True)
        keys = Path(self.enterContext(tempfile.TemporaryDirectory())) / "keys.json"
        keys.write_text(json.dumps({"keys": [{"kty": "RSA", "kid": "k", "e": "AQAB", "n": encoded(bytes.fromhex(modulus.split("=")[1]))}]}))
        settings = json.dumps({"issuers": [{"url": "test", "audience": "rabbitmq", "keysFile": str(keys)}]})
        cluster = self.enterContext(brokers.new_holdfast("tokens", environment={"HOLDFAST_AUTHENTICATION": settings}))
        options = rabbit.OAuth2Options(token("rabbitmq.read:*/*"))
        connection = self.enterContext(rabbit.Environment(f"amqp://127.0.0.1:{cluster.port}/", oauth2_options=options)).connection()
        connection.dial()
        management = connection.management()
        with self.assertRaisesRegex(rabbit.ValidationCodeException, "403"):
            management.declare_queue(rabbit.QuorumQueueSpecification("q"))
        connection.refresh_token(token("rabbitmq.configure:*/*"))
        management.declare_queue(rabbit.QuorumQueueSpecification("q"))


class LibrariesWith43(Case):
    """By this version, RabbitMQ's clients ask for direct reply-to instead of declaring a queue for replies."""

    def setUp(self) -> None:
        self.cluster = brokers.holdfast("imitates-three", 3, ["--rabbitmq-compatibility", "4.3"])
        self.host = self.vhost(self.cluster)

    @pytest.mark.needs("amqp1")
    def test_rabbitmq_java(self) -> None:
        self.assertEqual(self.start(*JAVA, "Rabbit", "features").wait(PATIENCE), 0)

    def test_rabbitmq_python_gets_a_direct_reply(self) -> None:
        connection = self.enterContext(rabbit.Environment(self.cluster.uri(self.host))).connection()
        connection.dial()
        replies = connection.consumer(consumer_options=rabbit.ConsumerOptions(rabbit.ConsumerSettleStrategy.DirectReplyTo))
        self.connect().create_sender(None).send(Message("pong", address=replies.address))
        self.assertEqual(replies._receiver.receive(PATIENCE).body, "pong")
