"""What connections of AMQP and STOMP hold. The clients are bare sockets, since no library leaves its responses unread."""

import base64
import contextlib
import selectors
import socket
import struct
from collections.abc import Callable
from typing import Any

from pika import frame, spec

from cases.limits.capped import AN_EIGHTH, MIB, Capped
from harness import brokers

# With 256 MiB, as docs/internals/memory-accounting.md derives them.
CONNECTIONS_BYTES = 77 * MIB
BODY_FRAME_BYTES = 64 << 10


def method(it: Any, channel: int = 1) -> bytes:
    return bytes(frame.Method(channel, it).marshal())


def message(key: str, size: int, mandatory: bool = False, sent: int | None = None, exchange: str = "", **properties: Any) -> bytes:
    head = method(spec.Basic.Publish(exchange=exchange, routing_key=key, mandatory=mandatory)) + bytes(frame.Header(1, size, spec.BasicProperties(**properties)).marshal())
    return head + bytes(frame.Body(1, bytes(BODY_FRAME_BYTES)).marshal()) * ((sent or size) // BODY_FRAME_BYTES)


def receives(sock: socket.socket, text: bytes) -> bool:
    """Reads until the text has come, or the connection is closed."""
    sock.settimeout(brokers.PATIENCE)
    received = b""
    with contextlib.suppress(ConnectionResetError):
        while text not in received and (more := sock.recv(MIB)):
            received += more
    return text in received


class Sessions(Capped):
    OPTIONS = ("--listeners", "stomp,stomps")

    def setUp(self) -> None:
        super().setUp()
        self.tenant.user("ann")
        self.tenant.user("nobody", configure="^$", write="^$", read="^$")

    def login(self, user: str = "ann", **properties: Any) -> bytes:
        start = spec.Connection.StartOk(properties, "PLAIN", f"\0{user}\0guest")
        steps = [start, spec.Connection.TuneOk(2047, 131072, 0), spec.Connection.Open(self.tenant.vhost)]
        return b"AMQP\0\0\x09\x01" + b"".join(method(step, 0) for step in steps) + method(spec.Channel.Open())

    def flood(self, count: int, data: bytes | Callable[[int], bytes], listener: str = "amqp") -> list[socket.socket]:
        """Sends `data` on each of `count` connections, for as long as the member takes it. Reads nothing."""
        port, sockets = self.cluster.listeners()[listener], []
        with selectors.DefaultSelector() as selector:

            def send(patience: float) -> bool:
                ready = selector.select(patience)
                for key, _ in ready:
                    sock, rest = key.data
                    try:
                        rest = key.data[1] = rest[sock.send(rest) :]
                    except BlockingIOError:
                        continue
                    except OSError:
                        rest = b""
                    if not rest:
                        selector.unregister(sock)
                return bool(ready and selector.get_map())

            for number in range(count):
                sockets.append(sock := self.enterContext(socket.socket()))
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
                sock.connect(("127.0.0.1", port))
                sock.setblocking(False)
                selector.register(sock, selectors.EVENT_WRITE, [sock, memoryview(data(number) if callable(data) else data)])
                send(0)
            # A member that has stopped reading says nothing.
            while send(2):
                pass
        return sockets

    def wait_for_log(self, text: str) -> None:
        brokers.until(text, lambda: any(text in log.read_text() for log in self.cluster.logs()))

    def test_channels_of_a_user_without_permissions(self) -> None:
        channels = b"".join(method(spec.Channel.Open(), number) for number in range(2, 2048))
        self.flood(10 * CONNECTIONS_BYTES // (2 * MIB), self.login("nobody") + channels)
        self.wait_for_log("memory is short")
        self.neighbour_works()
        self.assertGreater(self.held("connections"), CONNECTIONS_BYTES / 2)
        self.assertEqual(self.cluster.ask("GET", "holdfast", "holdings", login="ann:guest")[0], 401)
        self.assertEqual(self.cluster.ask("DELETE", "holdfast", "holdings", self.tenant.vhost, "connections", login="ann:guest")[0], 401)

        def is_freed() -> bool:
            self.free("connections", "nobody")
            return self.held("connections") == 0

        brokers.until("the end of the connections", is_freed)

    def test_incomplete_frames(self) -> None:
        self.flood(10 * CONNECTIONS_BYTES // (128 << 10), self.login("nobody") + struct.pack(">BHI", 1, 1, 131000) + bytes(130000))
        self.wait_for_log("memory is short")

    def test_headers_before_a_login(self) -> None:
        self.flood(10 * AN_EIGHTH // 60000, b"CONNECT\nlogin:" + b"x" * 60000, "stomp")
        self.wait_for_log("closing")

    def test_incomplete_messages(self) -> None:
        self.flood(10 * AN_EIGHTH // MIB, self.login("nobody") + message("q", 2 * MIB, sent=MIB))
        self.wait_for_log("not complete or not committed")
        # The neighbour's connection has the largest single message.
        self.witness.basic_publish("", "none", bytes(8 * MIB))

    def test_transactions(self) -> None:
        self.flood(10 * AN_EIGHTH // MIB, self.login() + method(spec.Tx.Select()) + message("q", MIB))
        self.wait_for_log("not complete or not committed")

    def test_unread_returns(self) -> None:
        self.flood(10 * CONNECTIONS_BYTES // (8 * MIB), self.login() + message("none", MIB // 8, mandatory=True) * 64)
        self.assertGreater(self.held("output"), 0)

    def test_unread_deliveries(self) -> None:
        self.tenant.declare("log", {"x-queue-type": "stream"})
        self.cluster.publish(self.tenant.vhost, "log", [bytes(6 * MIB)] * 2)
        read = method(spec.Basic.Qos(prefetch_count=9)) + method(spec.Basic.Consume(queue="log", arguments={"x-stream-offset": "first"}))
        self.flood(10 * CONNECTIONS_BYTES // (6 * MIB), self.login() + read)
        brokers.until("deliveries", lambda: self.held("output") > AN_EIGHTH)

    def test_unread_direct_replies(self) -> None:
        self.tenant.declare("requests")
        replies = "amq.rabbitmq.reply-to"
        self.flood(12, self.login() + method(spec.Basic.Consume(queue=replies, no_ack=True)) + message("requests", 0, reply_to=replies))
        for request in self.cluster.take(self.tenant.vhost, "requests", 12):
            self.flood(1, self.login() + message(request.properties.reply_to, MIB) * 64)
        self.assertGreater(self.held("output"), AN_EIGHTH)

    def test_transient_messages(self) -> None:
        self.flood(10, self.login() + method(spec.Queue.Declare(queue="t")) + message("t", MIB) * (AN_EIGHTH // MIB))
        self.wait_for_log("transient queues of this member exceed their memory budget")
        self.assertGreater(self.held("transient-messages"), AN_EIGHTH * 0.9)

    def test_transient_messages_of_a_client_that_never_acknowledges(self) -> None:
        take = method(spec.Queue.Declare(queue="t")) + message("t", 0) + method(spec.Basic.Get(queue="t"))
        self.flood(1, self.login() + take + message("t", MIB) * (20 * AN_EIGHTH // MIB))
        self.assertGreater(self.held("transient-messages"), AN_EIGHTH * 0.9)

    def test_unconfirmed_messages(self) -> None:
        self.tenant.declare("q")
        self.flood(40, self.login() + message("q", MIB // 16) * (4 * AN_EIGHTH // MIB))
        brokers.until("stored messages", lambda: self.held("queued-messages"))

    def fan_out(self, queues: int) -> None:
        for number in range(queues):
            self.tenant.declare(f"q{number}")
            self.tenant.bind(f"q{number}", "amq.fanout", "")

    def test_the_index_of_durable_queues(self) -> None:
        """Times to live make the index grow faster."""
        self.fan_out(100)
        messages = b"".join(message("", 0, exchange="amq.fanout", expiration=str(10**9 - 1000 * at)) for at in range(100_000))
        self.flood(13, self.login() + messages)
        brokers.until("the alarm", lambda: "memory alarm" in self.cluster.log.read_text(), 400)

    def test_copies_of_a_commit(self) -> None:
        self.fan_out(100)
        messages = message("", 0, exchange="amq.fanout") * (10 * AN_EIGHTH // 128 // 100)
        (sock,) = self.flood(1, self.login() + method(spec.Tx.Select()) + messages + method(spec.Tx.Commit()))
        self.assertTrue(receives(sock, b"PRECONDITION_FAILED"))
        self.assertEqual(self.tenant.ready("q0"), 0)

    def test_copies_of_a_fan_out(self) -> None:
        self.fan_out(160)
        self.flood(2, self.login() + message("", MIB, exchange="amq.fanout"))
        brokers.until("the last copies", lambda: self.tenant.ready("q159") == 2)

    def test_tls_handshakes(self) -> None:
        self.flood(10 * 1280, b"\x16\3\1\x3f\0\1\0\x3e\xfc" + bytes(16_000), "stomps")

    def test_input_behind_a_login(self) -> None:
        self.flood(10 * AN_EIGHTH // MIB, self.login("unknown") + message("q", MIB))
        self.wait_for_log("unknown")

    def test_input_behind_pending_requests_of_clients_that_hang_up(self) -> None:
        self.tenant.declare("q")
        sockets = self.flood(10 * AN_EIGHTH // MIB, self.login() + method(spec.Queue.Purge(queue="q")) * 1000 + message("none", MIB))
        self.neighbour_works()
        for sock in sockets:
            sock.close()
        brokers.until("the end of the input", lambda: self.held("input") == 0)

    def test_temporary_objects(self) -> None:
        self.tenant.declare("t")
        consumers = method(spec.Basic.Consume(queue="t", nowait=True)) * (AN_EIGHTH // 2048 + 1000)
        (sock,) = self.flood(1, self.login() + consumers)
        self.assertTrue(receives(sock, b"PRECONDITION_FAILED"))
        self.flood(10, self.login() + consumers)

    def test_stored_offsets(self) -> None:
        def consumers(number: int) -> bytes:
            return self.login() + method(spec.Basic.Qos(prefetch_count=1)) + b"".join(
                method(spec.Basic.Consume(queue=f"log{number % 20}", consumer_tag=f"{number}-{at}", arguments={"x-stream-automatic-offset-tracking": True}))
                + method(spec.Basic.Cancel(f"{number}-{at}"))
                for at in range(2000)
            )

        for number in range(20):
            self.tenant.declare(f"log{number}", {"x-queue-type": "stream"})
        sockets = self.flood(10 * AN_EIGHTH // 1024 // 2000, consumers)
        # The limits on connections may close any of them first.
        self.assertTrue(any(receives(sock, b"PRECONDITION_FAILED") for sock in reversed(sockets)))
        self.assertLess(self.held("stream-offsets"), 1.25 * AN_EIGHTH)

    def test_unacknowledged_stream_deliveries(self) -> None:
        self.tenant.declare("log", {"x-queue-type": "stream"})
        self.flood(1, self.login() + message("log", 0) * 50_000)
        brokers.until("the messages", lambda: self.tenant.ready("log") == 50_000)
        most, deliveries = AN_EIGHTH // 2 // 16, 0
        steps = spec.Channel.Open(), spec.Basic.Qos(prefetch_count=50_000), spec.Basic.Consume(queue="log", arguments={"x-stream-offset": "first"})
        sock = self.enterContext(socket.create_connection(("127.0.0.1", self.cluster.listeners()["amqp"]), 5))
        sock.sendall(self.login() + b"".join(method(step, 2 + number) for number in range(10 * most // 50_000) for step in steps))
        with contextlib.suppress(TimeoutError):
            while received := sock.recv(MIB):
                deliveries += received.count(b"x-stream-offset")
        self.assertIn(deliveries, range(1, 2 * most))

    def test_http_bodies(self) -> None:
        login = base64.b64encode(b"ann:guest").decode()
        head = f"POST /api/exchanges/{self.tenant.vhost}/amq.direct/publish HTTP/1.1\r\nhost: localhost\r\nauthorization: Basic {login}\r\ncontent-length: {16 * MIB}\r\n\r\n"
        self.flood(80, head.encode() + b" " * (16 * MIB - 1), "management")
        self.neighbour.declare("by-http")

    def test_wrong_passwords_of_clients_that_hang_up(self) -> None:
        self.cluster.api("PUT", "users", "bob", body={"password": "secret", "tags": ""})
        port = self.cluster.listeners()["stomp"]
        for number in range(10 * 16 * MIB // 60000):
            with socket.create_connection(("127.0.0.1", port)) as sock, contextlib.suppress(OSError):
                sock.sendall(b"CONNECT\nlogin:bob\npasscode:%060000d\n\n\0" % number)
        self.wait_for_log("bob")
