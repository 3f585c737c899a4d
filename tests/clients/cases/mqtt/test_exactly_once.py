"""QoS 2 from Paho with a persistent session, while its connections end."""

import socket
import threading
from collections.abc import Callable

import paho.mqtt.client as paho
import pytest

from harness import HOST, TIMEOUT
from harness.brokers import until
from harness.dialects import Case

pytestmark = pytest.mark.ci


class Publisher(Case):
    def setUp(self) -> None:
        super().setUp()
        self.add_queue("q", {})
        self.add_queue("s", {"x-queue-type": "stream"})
        self.completed, self.ended = threading.Semaphore(0), threading.Semaphore(0)
        self.client = paho.Client(paho.CallbackAPIVersion.VERSION2, "device", clean_session=False)
        self.client.username_pw_set(f"{self.host}:guest", "guest")
        self.client.reconnect_delay_set(0.001, 0.2)
        self.client.on_publish = lambda *_: self.completed.release()
        self.client.on_disconnect = lambda *_: self.ended.release()
        self.client.connect(HOST, self.port("mqtt", 2))
        self.client.loop_start()
        self.addCleanup(self.client.loop_stop)
        self.addCleanup(self.client.disconnect)
        until("the connection", self.client.is_connected)

    def add_queue(self, name: str, arguments: dict[str, object]) -> None:
        self.cluster.declare(self.host, name, arguments)
        self.cluster.api("POST", "bindings", self.host, "e", "amq.topic", "q", name, body={"routing_key": "t"})

    def expect(self, sent: list[str]) -> None:
        self.assertEqual(self.cluster.ready(self.host, "q"), len(sent))
        self.assertEqual([it.body.decode() for it in self.cluster.take(self.host, "q", len(sent))], sent)
        self.cluster.publish(self.host, "s", ["end"])
        page = self.stomp()
        page.do("subscribe", "/amq/queue/s", "s", "client", prefetch_count=1000, x_stream_offset="first")
        self.assertEqual(list(iter(lambda: page.next().body, "end")), sent)

    def publish_through(self, fault: Callable[[], None], rounds: int) -> None:
        reader, sent = self.mqtt(at=1), []
        reader.subscribe("t", 0)
        for first in range(0, rounds * 20, 20):
            for number in range(first, first + 20):
                sent.append(str(number))
                self.client.publish("t", sent[-1], 2)
            # A queue in memory has a message first, so the replicated ones are storing it now.
            while int(reader.next().payload) < first:
                pass
            fault()
            self.assertTrue(self.ended.acquire(timeout=TIMEOUT))
            self.assertTrue(all(self.completed.acquire(timeout=TIMEOUT) for _ in range(20)))
            until("the connection", self.client.is_connected)
        self.expect(sent)

    def test_its_socket_is_cut(self) -> None:
        self.publish_through(lambda: self.client.socket().shutdown(socket.SHUT_RDWR), 20)

    def test_its_member_dies(self) -> None:
        self.publish_through(lambda: self.cluster.kill(self.cluster.members()[2]["name"]), 2)

    def test_a_full_queue_ends_its_connections(self) -> None:
        self.add_queue("full", {"x-max-length": 1, "x-overflow": "reject-publish"})
        self.cluster.publish(self.host, "full", "-")
        self.client.publish("t", "x", 2)
        self.assertTrue(all(self.ended.acquire(timeout=TIMEOUT) for _ in range(3)))
        self.assertEqual([it.body for it in self.cluster.take(self.host, "full", 2)], [b"-", b"x"])
        self.assertTrue(self.completed.acquire(timeout=TIMEOUT))
        self.expect(["x"])
