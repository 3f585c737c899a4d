"""Addresses, outcomes, conversions and refusals, with Qpid Proton."""

import socket
import tempfile
import time
import uuid
from pathlib import Path
from typing import Any

import pika
from proton import ConnectionException, Delivery, Described, Link, Message, symbol, ulong
from proton.reactor import AtMostOnce, Copy, Filter, ReceiverOption
from proton.utils import BlockingConnection, LinkDetached

import launch
import servers
from cases.amqp1.case import Case
from harness import TIMEOUT, brokers
from harness.brokers import until

ID = uuid.UUID(int=7)
PEEK = {"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}


def rich() -> Any:
    properties, annotations = {"n": ulong(1), "id": ID}, {symbol("x-a"): "b"}
    return Message(b"body", inferred=True, id=ID, subject="s", reply_to="/queues/a%20b", properties=properties, annotations=annotations)


def bare(message: Any) -> bytes:
    encoded = bytes(message.encode())
    return encoded[encoded.index(b"\0Ss") :]


class SettlesSecond(ReceiverOption):  # type: ignore[misc]
    def apply(self, receiver: Any) -> None:
        receiver.rcv_settle_mode = Link.RCV_SECOND


class Proton(Case):
    def test_a_browser_takes_nothing(self) -> None:
        self.cluster.declare(self.host, "q")
        bodies = [b"a", b"b" * 600_000, *(b"%d" % number for number in range(120))]
        self.cluster.publish(self.host, "q", bodies)
        for credit in 3, 1000:
            browser = self.connect().create_receiver("/queues/q", credit=credit, options=Copy())
            # A body is a view of its message, which must outlive it.
            messages = [browser.receive() for _ in bodies]
            self.assertEqual([bytes(it.body) for it in messages], bodies)
        with self.cluster.channel(self.host) as channel:
            self.assertEqual(channel.queue_declare("q", passive=True).method.consumer_count, 0)
            first, _, body = channel.basic_get("q")
        self.assertEqual((body, first.redelivered, first.message_count), (b"a", False, len(bodies) - 1))

    def test_addresses(self) -> None:
        connection = self.connect(max_frame_size=512)
        for target, source in [
            ("plain", "/queue/plain"),
            ("/queues/a%2Fb", "/queue/a%2Fb"),
            ("/queue", "subject"),
            ("/amq/queue/plain", "/queues/plain"),
            ("/topic/a.b", "/topic/a.*"),
            ("/exchange/amq.direct", "/exchange/amq.direct/subject"),
            ("/exchanges/amq.direct", "/exchange/amq.direct/"),
        ]:
            receiver = connection.create_receiver(source, options=AtMostOnce())
            connection.create_sender(target).send(Message(target * 999, subject="subject"))
            self.assertEqual(receiver.receive().body, target * 999)
            receiver.close()
        self.assertEqual({it["name"] for it in self.cluster.api("GET", "queues", self.host)}, {"plain", "a/b", "subject"})
        self.assertEqual([it["protocol"] for it in self.cluster.api("GET", "vhosts", self.host, "connections")], ["AMQP 1-0"])

    def test_each_publish_has_its_own_outcome(self) -> None:
        self.cluster.declare(self.host, "one", {"x-max-length": 1, "x-overflow": "reject-publish"})
        connection = self.connect()
        sender, dynamic = connection.create_sender(None), connection.create_receiver(None, dynamic=True)
        expected = {
            "/queues/one": Delivery.ACCEPTED,
            "/exchanges/missing": Delivery.REJECTED,
            "/queues/missing": Delivery.RELEASED,
            "/what": Delivery.REJECTED,
            "one": Delivery.REJECTED,
            dynamic.remote_source.address: Delivery.ACCEPTED,
        }
        sent = {to: sender.link.send(Message(address=to)) for to in expected}
        connection.wait(lambda: all(it.settled for it in sent.values()))
        self.assertEqual({to: it.remote_state for to, it in sent.items()}, expected)

    def test_only_failures_count_towards_the_delivery_limit_and_dead_letters_stay_the_same(self) -> None:
        self.cluster.declare(self.host, "q", {"x-delivery-limit": 1, "x-dead-letter-exchange": "amq.fanout"})
        connection = self.connect()
        sender, receiver, dead = connection.create_sender("q"), connection.create_receiver("q"), connection.create_receiver("/exchanges/amq.fanout")
        for reason, outcomes in ("rejected", [Delivery.RELEASED] * 3 + [Delivery.REJECTED]), ("delivery_limit", [Delivery.MODIFIED] * 2):
            sender.send(rich())
            for number, outcome in enumerate(outcomes):
                got = receiver.receive()
                self.assertEqual((got.first_acquirer, got.delivery_count), (number == 0, outcomes[:number].count(Delivery.MODIFIED)))
                receiver.fetcher.unsettled[0].local.failed = True
                receiver.settle(outcome)
            letter = dead.receive()
            self.assertEqual((bare(letter), letter.annotations["x-opt-deaths"].elements[0]["reason"]), (bare(rich()), reason))

    def test_drains_bring_all_that_waits(self) -> None:
        connection = self.connect(heartbeat=TIMEOUT)

        def drained(receiver: Any, credit: int) -> int:
            receiver.drain(credit)
            connection.wait(lambda: not receiver.draining() and not receiver.queued)
            return int(receiver.fetcher.has_message)

        for kind in "quorum", "stream":
            self.cluster.declare(self.host, kind, {"x-queue-type": kind})
            sender, receiver = connection.create_sender(kind), connection.create_receiver(kind, credit=0)
            self.assertEqual(drained(receiver, 5), 0)
            for _ in range(1499):
                sender.link.send(Message())
            sender.send(Message())
            self.assertEqual([drained(receiver, credit) for credit in (3, 2000, 1)], [3, 1500, 1500])

    def test_xa_is_refused_by_name(self) -> None:
        connection = self.connect()
        coordinator = connection.container.create_sender(connection.conn)
        coordinator.target.type = coordinator.target.COORDINATOR
        coordinator.target.capabilities.put_symbol("amqp:distributed-transactions")
        with self.assertRaisesRegex(LinkDetached, "XA"):
            connection.wait(lambda: False)

    def test_a_message_stays_the_same_when_the_console_moves_it(self) -> None:
        self.cluster.declare(self.host, "q", {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
        self.cluster.declare(self.host, "dead")
        connection = self.connect()
        sender, receiver = connection.create_sender("q"), connection.create_receiver("q")
        sender.send(rich())
        receiver.receive()
        receiver.reject()
        receiver.close()
        until("the dead letter", lambda: self.cluster.ready(self.host, "dead"))
        self.assertNotIn("holdfast-origin", str(self.cluster.api("GET", "holdfast", "queues", self.host, "dead", "messages")))
        self.cluster.api("POST", "holdfast", "queues", self.host, "dead", "move", body={"to_origin": True})
        self.assertEqual(bare(connection.create_receiver("q", name="again").receive()), bare(rich()))

    def test_conversions(self) -> None:
        connection = self.connect()
        connection.create_sender("q").send(rich())
        self.assertNotIn("holdfast-origin", str(self.cluster.api("POST", "queues", self.host, "q", "get", body=PEEK)))
        (got,) = self.cluster.take(self.host, "q", 1)
        self.assertEqual((got.body, got.properties.message_id, got.properties.reply_to), (b"body", ID.urn, "a b"))
        self.assertEqual(got.properties.headers, {"n": 1, "id": ID.urn, "x-a": "b", "x-delivery-count": 1})
        self.cluster.publish(self.host, "q", [b"back"], message_id=ID.urn, reply_to="a b", type="t", headers={"n": 1, "x-a": ["b"]})
        back = connection.create_receiver("q").receive()
        self.assertEqual((bytes(back.body), back.id, back.reply_to, back.properties), (b"back", ID, "/queues/a%20b", {"n": 1}))
        self.assertEqual(back.annotations, {"x-exchange": "", "x-routing-key": "q", "x-basic-type": "t", "x-a": ["b"]})

    def test_a_message_stays_the_same_through_a_delay_a_shovel_and_a_stream(self) -> None:
        self.cluster.declare(self.host, "s", {"x-queue-type": "stream"})
        with self.cluster.channel(self.host) as channel:
            channel.exchange_declare("later", "x-delayed-message", durable=True, arguments={"x-delayed-type": "fanout"})
            channel.queue_declare("q", durable=True)
            channel.queue_bind("q", "later")
        uri = f"amqp:///{self.host}"
        shovel = {"src-uri": uri, "src-queue": "q", "dest-uri": uri, "dest-queue": "s", "dest-add-forward-headers": True}
        self.cluster.set_parameter("shovel", self.host, "move", shovel)
        connection, message, offset = self.connect(), rich(), symbol("rabbitmq:stream-offset-spec")
        message.annotations[symbol("x-delay")] = 10
        connection.create_sender("/exchanges/later").send(message)
        got = connection.create_receiver("s", options=Filter({offset: Described(offset, "first")})).receive()
        self.assertEqual((bare(got), got.annotations["x-stream-offset"]), (bare(message), 0))
        with self.cluster.channel(self.host) as channel:
            channel.basic_qos(prefetch_count=1)
            self.assertNotIn("x-holdfast-origin", next(channel.consume("s", arguments={"x-stream-offset": 0}))[1].headers)

    def test_a_direct_reply_reaches_a_client_of_0_9_1(self) -> None:
        connection, replies = self.connect(), list[bytes]()
        requests = connection.create_receiver("q")
        with self.cluster.channel(self.host) as channel:
            channel.basic_consume("amq.rabbitmq.reply-to", lambda *got: replies.append(got[-1]), auto_ack=True)
            channel.basic_publish("", "q", b"", pika.BasicProperties(reply_to="amq.rabbitmq.reply-to"))
            connection.create_sender(requests.receive().reply_to).send(rich())
            self.assertEqual(until("the reply", lambda: channel.connection.process_data_events() or replies), [b"body"])

    def test_mqtt_gets_a_string_as_text(self) -> None:
        host, port = self.cluster.members()[0]["listeners"]["mqtt"].split(":")
        with socket.create_connection((host, port), TIMEOUT) as device, device.makefile("rb") as packets:
            device.sendall(b"\x10\x1a\0\x04MQTT\x04\xc2\0\0\0\0" + b"\0\x05guest" * 2 + b"\x82\x06\0\x01\0\x01t\0")
            self.assertEqual(packets.read(9), b"\x20\x02\0\0\x90\x03\0\x01\0")
            self.connect(virtual_host="vhost:/").create_sender("/topic/t").send(Message("hi"))
            self.assertEqual(packets.read(7), b"\x30\x05\0\x01thi")

    def test_refusals_end_only_their_link(self) -> None:
        self.cluster.api("PUT", "users", "limited", body={"password": "guest", "tags": ""})
        self.cluster.api("PUT", "permissions", self.host, "limited", body={"configure": "^own", "write": "^amq.default$", "read": "^own"})
        self.cluster.declare(self.host, "secret")
        connection = self.connect("limited")
        for create, address, condition in [
            (connection.create_receiver, "secret", "unauthorized-access"),
            (connection.create_sender, "new", "unauthorized-access"),
            (connection.create_sender, "/topic/a", "unauthorized-access"),
            (connection.create_sender, "/queues/missing", "not-found"),
            (connection.create_receiver, "/queues/own", "not-found"),
            (connection.create_receiver, "/queues/", "invalid-field"),
        ]:
            with self.assertRaisesRegex(LinkDetached, condition):
                create(address)
        with self.assertRaisesRegex(LinkDetached, "authenticated user was 'limited'"):
            connection.create_sender("secret").send(Message(user_id=b"guest"))
        receiver = connection.create_receiver("own")
        self.cluster.api("DELETE", "queues", self.host, "own")
        with self.assertRaisesRegex(LinkDetached, "resource-deleted"):
            receiver.receive()

    def test_refused_logins(self) -> None:
        with self.assertRaisesRegex(ConnectionException, "Authentication failed"):
            self.connect(password="wrong")
        with self.assertRaisesRegex(ConnectionException, "vhost 'missing' not found"):
            self.connect(virtual_host="vhost:missing").create_sender("q")

    def test_dev_and_single_need_no_credentials_while_guest_has_its_password(self) -> None:
        ports = {name: servers.free_port() for name in ("port", "management-port", "metrics-port", "admin-port", "kafka-port")}
        self.enterContext(launch.single(brokers.RUN.program, Path(self.enterContext(tempfile.TemporaryDirectory()), "log"), ports))

        def send(port: int, has_sasl: bool) -> None:
            connection = BlockingConnection(f"127.0.0.1:{port}", TIMEOUT, sasl_enabled=has_sasl)
            connection.create_sender("anonymous").send(Message(user_id=b"guest"))
            connection.close()

        for port in self.cluster.port, ports["port"]:
            send(port, has_sasl=True)
            send(port, has_sasl=False)
        single = brokers.Broker("single", [ports["port"]], [f"127.0.0.1:{ports['management-port']}"], self.cluster.log)
        single.api("PUT", "users", "guest", body={"password": "secret", "tags": "administrator"})
        for has_sasl in True, False:
            with self.assertRaisesRegex(ConnectionException, "unauthorized-access"):
                send(ports["port"], has_sasl)

    def test_malformed_sasl_has_one_audit_record(self) -> None:
        def sasl(body: bytes) -> bytes:
            return b"AMQP\3\1\0\0" + (8 + len(body)).to_bytes(4) + b"\2\1\0\0" + body

        def check(greeting: bytes, protocol: str) -> None:
            with socket.create_connection(("127.0.0.1", self.cluster.port), TIMEOUT) as client:
                client.sendall(greeting)
                logs, address = self.cluster.logs(), f'"address":"127.0.0.1:{client.getsockname()[1]}"'
                (record,) = until("the record", lambda: [line for log in logs for line in log.read_text().splitlines() if address in line], TIMEOUT)
                self.assertRegex(record, f'"protocol":"{protocol}","action":"login".*"denied"')

        for body in b"\0SA\xc0\x0b\2\xa3\5PLAIN\xa0\1x", b"\0SA\xc0\x0b\2\xa3\5OTHER\xa0\1x", b"\0SA\xc0\xff":
            check(sasl(body), "AMQP 1-0")
        check(b"AMQP\0\0\x09\1" + pika.frame.Method(0, pika.spec.Connection.StartOk({}, "PLAIN", "x")).marshal(), "AMQP 0-9-1")

    def test_a_receiver_may_settle_second(self) -> None:
        connection = self.connect()
        connection.create_sender("q").send(Message())
        receiver = connection.create_receiver("q", options=SettlesSecond())
        self.assertEqual(receiver.remote_rcv_settle_mode, Link.RCV_SECOND)
        receiver.receive()
        receiver.fetcher.unsettled[0].update(Delivery.ACCEPTED)
        connection.wait(lambda: receiver.fetcher.unsettled[0].settled)
        receiver.close()
        self.assertEqual(self.cluster.ready(self.host, "q"), 0)

    def test_a_message_that_asks_for_a_later_delivery_waits(self) -> None:
        sender, later = self.connect().create_sender("q"), int(time.time() + 3600) * 1000
        for name, delayed, accepted in [
            ("AMQ_SCHEDULED_DELAY", 3_600_000, 0),
            ("AMQ_SCHEDULED_DELAY", "3600000", "0"),
            ("_AMQ_SCHED_DELIVERY", later, later - 7_200_000),
        ]:
            sender.send(Message(properties={name: delayed}))
            sender.send(Message(properties={name: accepted}))
        self.assertEqual(self.cluster.ready(self.host, "q"), 3)
        cron = Message(properties={"AMQ_SCHEDULED_CRON": "0 * * * *"})
        self.assertIn("AMQ_SCHEDULED_CRON", sender.send(cron, error_states=[]).remote.condition.description)

    def test_a_setting_gives_other_protocols_a_string_as_text(self) -> None:
        def converted(body: Any) -> tuple[bytes, str, str]:
            sender.send(Message(body))
            (got,) = self.cluster.take(self.host, "q", 1)
            return got.body, got.properties.type, got.properties.content_type

        connection, uri = self.connect(), f"amqp:///{self.host}"
        sender = connection.create_sender("first")
        self.cluster.declare(self.host, "q")
        self.cluster.set_parameter("shovel", self.host, "move", {"src-uri": uri, "src-queue": "first", "dest-uri": uri, "dest-queue": "q"})
        self.assertEqual(converted("hi"), (b"\0Sw\xa1\2hi", "amqp-1.0", None))
        self.cluster.api("PUT", "global-parameters", "amqp1_plain_text", body={"value": True})
        self.addCleanup(self.cluster.api, "DELETE", "global-parameters", "amqp1_plain_text")
        for text in "", "hi", "é" * 300:
            self.assertEqual(converted(text), (text.encode(), None, "text/plain"))
        self.assertEqual(converted(7)[1], "amqp-1.0")
        sender.send(Message("hi"))
        self.assertEqual(connection.create_receiver("q").receive().body, "hi")
