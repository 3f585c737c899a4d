"""TLS, WebSocket, the PROXY protocol, and damaged input."""

import contextlib
import functools
import random
import socket
import subprocess
import tempfile

import pytest
import websocket

import servers
from harness import HOST, TIMEOUT
from harness.brokers import until
from harness.dialects import PROXY, Case

pytestmark = pytest.mark.slow

HAPROXY = servers.CACHE / "haproxy/usr"
CONNECT = "CONNECT\naccept-version:1.2\n\n\0"


def exchange(port: int, data: bytes, source: str = HOST) -> bytes:
    """The first bytes of the response."""
    with (
        socket.create_connection((HOST, port), TIMEOUT, (source, 0)) as client,
        contextlib.suppress(ConnectionError),
    ):
        client.sendall(data)
        return client.recv(4096)
    return b""


def packet(kind: int, body: bytes) -> bytes:
    return bytes([kind, len(body)]) + body


class Transports(Case):
    def test_mqtt(self) -> None:
        for listener in "mqtts", "webMqtt", "webMqttTLS":
            client = self.mqtt(listener=listener)
            client.subscribe(listener)
            for size in 1, 200, 70_000:
                client.publish(listener, "x" * size)
                self.assertEqual(len(client.next().payload), size)

    def test_stomp_over_websocket(self) -> None:
        for scheme, listener in ("ws", "webStomp"), ("wss", "webStompTLS"):
            url = f"{scheme}://{HOST}:{self.port(listener)}/ws"
            page = websocket.create_connection(
                url, TIMEOUT, subprotocols=["v12.stomp"], sslopt={"ca_certs": self.ca}
            )
            page.send(
                f"CONNECT\naccept-version:1.2\nhost:{self.host}\nlogin:guest\npasscode:guest\n\n\0"
            )
            self.assertRegex(page.recv(), "^CONNECTED")
            page.ping()
            page.send("SUBSCRIBE\nid:s\ndestination:/topic/t\n\n\0SEND\ndestin")
            page.send("ation:/topic/t\n\né\0")
            self.assertIn("\n\né\0", page.recv())
            page.close()

    def test_paho_without_a_user_needs_its_origin_allowed(self) -> None:
        self.assertEqual([self.mqtt(user="", listener=it).code for it in ("webMqtt", "webMqttTLS")], [0, 0x86])
        until("the advice", lambda: "unless the listener's allowedOrigins" in self.cluster.log.read_text(), TIMEOUT)

    def test_a_foreign_page_is_not_anonymous(self) -> None:
        with self.assertRaisesRegex(websocket.WebSocketBadStatusException, "403"):
            websocket.create_connection(
                f"ws://{HOST}:{self.port('webMqtt')}/ws", origin="https://other.test"
            )
        for is_page, response in (True, "^ERROR"), (False, "^CONNECTED"):
            client = websocket.create_connection(
                f"ws://{HOST}:{self.port('webStomp')}/ws",
                TIMEOUT,
                suppress_origin=not is_page,
            )
            client.send(CONNECT)
            self.assertRegex(client.recv(), response)
            client.close()

    @pytest.mark.needs("haproxy")
    def test_haproxy_names_its_client(self) -> None:
        for option in "send-proxy", "send-proxy-v2":
            amqp, stomps = servers.free_port(), servers.free_port()
            with tempfile.NamedTemporaryFile("w") as file:
                file.write("global\n maxconn 50\n")
                for own, target in (
                    (stomps, self.port("stomps")),
                    (amqp, self.cluster.port),
                ):
                    file.write(
                        f"listen l{own}\n bind {HOST}:{own}\n server s {HOST}:{target} source {PROXY} check {option}\n"
                    )
                file.flush()
                haproxy = self.enterContext(
                    subprocess.Popen(
                        [HAPROXY / "sbin/haproxy", "-q", "-f", file.name],
                        env={"LD_LIBRARY_PATH": ":".join(map(str, HAPROXY.glob("lib/*")))},
                    )
                )
                self.addCleanup(haproxy.kill)
                until("HAProxy", functools.partial(servers.answers, amqp), TIMEOUT)
            own = self.stomp(port=stomps, tls=True).raw.transport.socket.getsockname()
            listed = self.cluster.api("GET", "vhosts", self.host, "connections")
            self.assertIn(own, [(it["peer_host"], it["peer_port"]) for it in listed])

    def test_only_proxies_may_send_the_header_and_they_must(self) -> None:
        header = "PROXY TCP6 ::1 ::1 1 2\r\n"
        cases = (
            (PROXY, header, b"CONNE"),
            (PROXY, "PROXY UNKNOWN\r\n", b"CONNE"),
            (PROXY, "", b""),
            (PROXY, "PROXY" * 30, b""),
            (HOST, header, b"ERROR"),
        )
        for source, start, response in cases:
            self.assertEqual(
                exchange(self.port("stomp"), (start + CONNECT).encode(), source)[:5],
                response,
            )

    def test_damaged_input_ends_no_member(self) -> None:
        frames = "SUBSCRIBE\nid:s\nack:client\ndestination:/topic/t\n\n\0BEGIN\ntransaction:t\n\n\0"
        frames += "SEND\ndestination:/topic/t\ntransaction:t\ncontent-length:1\na:\\c\n\nx\0COMMIT\ntransaction:t\n\n\0ACK\nid:1\n\n\0"
        packets = (
            (0x10, b"\0\4MQTT\5\6\0\0\3\x21\0\5\0\0\0\0\1w\0\1x"),
            (0x82, b"\0\1\2\x0b\1\0\3t/#\2"),
            (0x35, b"\0\1t\0\2\x0a\x23\0\1\x26\0\1a\0\1bx"),
            (0x62, b"\0\2"),
            (0x50, b"\0\1"),
            (0xA2, b"\0\3\0\0\3t/#"),
            (0xE0, b"\4\0"),
        )
        scripts = {
            "stomp": (CONNECT + frames).encode(),
            "mqtt": b"".join(packet(*it) for it in packets),
        }
        before, dice = self.cluster.members(), random.Random(1)
        for listener, script in scripts.items():
            for _ in range(30):
                with contextlib.ExitStack() as clients:
                    for _ in range(20):
                        damaged = bytearray(script)
                        damaged[dice.randrange(len(script))] = dice.choice(
                            [0, 1, 10, 128, 255, dice.randrange(256)]
                        )
                        clients.enter_context(
                            socket.create_connection((HOST, self.port(listener)))
                        ).sendall(damaged)
                    self.mqtt().publish("alive", "x", retain=True)
        self.assertEqual(self.cluster.members(), before)
