"""What OpenWire's clients share with other members, users and protocols."""

import contextlib

import proton
import proton.utils

from harness import HOST, TIMEOUT
from harness.brokers import until
from harness.dialects import Case
from harness.openwire import Code, Connection, Destination, JmsError, Message, sized

QUEUE, REPLIES = Destination("q"), Destination("ID:requester:1", Code.TEMPORARY_QUEUE)


class Members(Case):
    def connect(self, at: int = 0, name: str = "", user: str = "guest") -> Connection:
        connection = Connection(self.port("openwire", at), name)
        self.enterContext(connection.socket)
        self.enterContext(connection.input)
        connection.log_in(f"{self.host}:{user}", "guest")
        return connection

    def test_a_replay_at_another_member_is_stored_once_unless_it_is_of_another_user(self) -> None:
        for at, user, stored in (0, "guest", 2), (1, "guest", 2), (2, self.limited_user(), 4):
            connection = self.connect(at, "ID:same", user)
            for sequence in 1, 2:
                connection.send(Destination("a,b"), sequence=sequence)
            self.assertEqual([self.cluster.ready(self.host, it) for it in "ab"], [stored] * 2)

    def test_a_rejected_send_is_stored_when_it_is_replayed_after_later_ones(self) -> None:
        self.cluster.declare(self.host, "q", {"x-max-length": 1, "x-overflow": "reject-publish"})
        first = self.connect(0, "ID:same")
        first.create_producer(QUEUE)
        first.send(QUEUE, sequence=1)
        self.assertRaisesRegex(JmsError, "ResourceAllocation.*full", first.send, QUEUE, sequence=2)
        for connection, sequence in (first, 3), (first, 4), (self.connect(1, "ID:same"), 2):
            self.cluster.api("DELETE", "queues", self.host, "q", "contents")
            connection.send(QUEUE, sequence=sequence)
            self.assertEqual(self.cluster.ready(self.host, "q"), 1)

    def test_a_temporary_queue_moves_with_its_client_and_no_other_user_gets_its_messages(self) -> None:
        stale, moved, stranger, responder = self.connect(0), self.connect(1), self.connect(1, user=self.limited_user()), self.connect(2)
        for connection in stale, moved, stranger:
            connection.create(REPLIES)
            connection.consume(REPLIES)
        responder.send(REPLIES, Message(b"secret"))
        self.assertEqual(moved.receive().content, b"secret")
        for connection in stale, moved, stranger:
            connection.close()
        self.assertFalse(stranger.messages)
        self.assertRaisesRegex(JmsError, "no longer exists", responder.send, REPLIES)

    def test_text_bytes_and_replies_cross_to_amqp_0_9_1(self) -> None:
        in_java = sized(b"\xed\xa0\xbd\xed\xb8\x80\xc0\x80")
        requester = self.connect(1)
        requester.create(REPLIES)
        requester.consume(REPLIES)
        requester.send(QUEUE, Message(in_java, Code.TEXT, REPLIES))
        [request] = self.cluster.take(self.host, "q", 1)
        self.assertEqual((request.body.decode(), request.properties.content_type, request.properties.headers), ("😀\0", "text/plain", None))
        self.cluster.publish(self.host, request.properties.reply_to, [request.body, b"\xff"], content_type="application/json")
        self.assertEqual([requester.receive(), requester.receive()], [Message(in_java, Code.TEXT), Message(b"\xff")])

    def test_text_and_bytes_cross_to_amqp_1_0_mqtt_and_stomp(self) -> None:
        connection, topic, hello = self.connect(), Destination("a.b", Code.TOPIC), Message(sized(b"hello"), Code.TEXT)
        options = {"user": "guest", "password": "guest", "virtual_host": f"vhost:{self.host}", "allowed_mechs": "PLAIN", "timeout": TIMEOUT}
        amqp1 = self.enterContext(contextlib.closing(proton.utils.BlockingConnection(f"{HOST}:{self.cluster.port}", **options)))
        device, stomp, receiver = self.mqtt(), self.stomp(), amqp1.create_receiver("/topic/a.b")
        device.subscribe("a/b")
        stomp.do("subscribe", "/topic/a.b", "s")
        connection.send(topic, hello)
        received = receiver.receive()
        self.assertEqual([*device.bodies(1), stomp.next().body, bytes(received.body).decode()], ["hello"] * 3)
        connection.consume(topic)
        amqp1.create_sender("/topic/a.b").send(proton.Message("hello"))
        stomp.do("send", "/topic/a.b", "hello", "text/plain")
        device.publish("a/b", "hello")
        self.assertEqual([connection.receive() for _ in range(3)], [hello, hello, Message(b"hello")])

    def test_a_consumer_with_a_selector_has_its_first_match_when_it_is_created(self) -> None:
        connection = self.connect(1)
        connection.consume(QUEUE, selector="JMSType = 'early'")
        for kind in "other", "wanted", "wanted":
            self.cluster.publish(self.host, "q", [kind], type=kind)
        connection.consume(QUEUE, selector="JMSType = 'late'")
        connection.consume(QUEUE, selector="JMSType = 'wanted'")
        self.assertEqual(list(connection.messages), [Message(b"wanted")])
        for kind in "early", "late":
            self.cluster.publish(self.host, "q", [kind], type=kind)
        self.assertCountEqual([connection.receive().content for _ in range(4)], [b"wanted", b"wanted", b"early", b"late"])

    def test_a_deleted_queue_returns_with_the_next_send_and_its_consumers_reconnect(self) -> None:
        producer, consumer = self.connect(), self.connect(1)
        producer.create_producer(QUEUE)
        consumer.consume(QUEUE)
        self.cluster.api("DELETE", "queues", self.host, "q")
        self.assertRaises(ConnectionError, consumer.receive)
        producer.send(QUEUE)
        self.assertEqual(self.cluster.ready(self.host, "q"), 1)

    def test_a_replayed_response_is_ignored(self) -> None:
        connection = self.connect()
        connection.call(Code.RESPONSE, bytes(4), waits=False)
        connection.send(QUEUE)
        self.assertEqual(self.cluster.ready(self.host, "q"), 1)

    def test_connections_and_listeners_are_listed(self) -> None:
        self.connect()
        until("the connection", lambda: [it["protocol"] for it in self.cluster.api("GET", "vhosts", self.host, "connections")] == ["OpenWire"])
        self.assertLessEqual({"openwire", "openwire/ssl"}, {it["protocol"] for it in self.cluster.api("GET", "overview")["listeners"]})
