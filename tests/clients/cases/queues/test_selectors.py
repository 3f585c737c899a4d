"""Selectors as arguments of AMQP 0-9-1, and over STOMP. `amqp1` and `jms` have the cases with JMS clients."""

from typing import Any

import pika

from cases.promises.protocols import Amqp, Stomp
from cases.promises.protocols.client import RefusedError
from cases.queues.case import Case, Consumer
from harness import TIMEOUT
from harness.brokers import until

SELECTOR = "x-holdfast-selector"
ONLY_A = {SELECTOR: "order = 'a'"}


class Selectors(Case):
    def channel(self) -> Any:
        channel = self.enterContext(Amqp(self.tenant.login())).connection.channel()
        channel.confirm_delivery()
        return channel

    def selecting(self) -> Consumer:
        return Consumer(self.enterContext(Amqp(self.tenant.login())), "worker", 10, ONLY_A)

    def test_a_retry_comes_back_and_other_messages_can_be_moved(self) -> None:
        self.tenant.declare("q", {"x-delayed-retry-type": "all", "x-delayed-retry-min": 50})
        self.tenant.declare("parked")
        self.publish("b1", "a1", "b2", "a2")
        worker = self.selecting()
        worker.expect("a1", "a2")
        worker.requeue("a1")
        worker.expect("a1")
        self.assertEqual(self.act("move", to_queue="parked")["moved"], 2)

    def test_bindings_filter_dead_letters_and_delayed_messages(self) -> None:
        self.tenant.put("exchanges", "later", {"type": "x-delayed-message", "durable": True, "arguments": {"x-delayed-type": "fanout"}})
        self.tenant.declare("q", {"x-message-ttl": 1, "x-dead-letter-exchange": "amq.fanout"})
        self.tenant.declare("chosen")
        for exchange in "amq.fanout", "later":
            self.channel().queue_bind("chosen", exchange, "", ONLY_A)
        for order in "ba":
            self.publish(order)
            self.cluster.publish(self.tenant.vhost, "", [order], "later", headers={"order": order, "x-delay": 1})
        self.assertEqual([it.body for it in self.cluster.take(self.tenant.vhost, "chosen", 2)], [b"a", b"a"])

    def test_bindings_that_differ_in_their_filters_are_removed_one_by_one(self) -> None:
        self.tenant.declare("q")
        channel, foreign = self.channel(), {"x-holdfast-no-local": True}
        for arguments in ONLY_A, foreign:
            channel.queue_bind("q", "amq.direct", "k", arguments)
        for expected in 3, 5:
            for publisher in channel, self.channel():
                for order in "ab":
                    publisher.basic_publish("amq.direct", "k", b"", pika.BasicProperties(headers={"order": order}))
            self.assertEqual(self.tenant.ready("q"), expected)
            channel.queue_unbind("q", "amq.direct", "k", foreign)

    def test_each_key_of_a_message_meets_its_filters(self) -> None:
        for queue, key in ("all", "#"), ("copies", "copy"):
            self.tenant.declare(queue)
            self.channel().queue_bind(queue, "amq.topic", key, ONLY_A)
        for order in "ab":
            self.cluster.publish(self.tenant.vhost, "first", [order], "amq.topic", headers={"order": order, "CC": ["copy"]})
        self.assertEqual([self.tenant.ready("all"), self.tenant.ready("copies")], [1, 1])

    def test_the_patterns_of_all_bindings_have_a_limit(self) -> None:
        self.tenant.declare("q")
        channel, costly = self.channel(), {SELECTOR: f"order LIKE '%{'_' * 64}%'"}
        for key in range(4096 // 63):
            channel.queue_bind("q", "amq.direct", str(key), costly)
        self.assertRaisesRegex(
            pika.exceptions.ChannelClosedByBroker, "406.*all subscriptions", self.channel().queue_bind, "q", "amq.topic", "t", costly
        )
        channel.queue_bind("q", "amq.topic", "t", {SELECTOR: "order LIKE '%a%'"})
        channel.queue_bind("q", "amq.direct", "0", costly)
        channel.queue_unbind("q", "amq.direct", "0", costly)
        channel.queue_bind("q", "amq.topic", "t", costly)

    def test_what_cannot_work_is_rejected(self) -> None:
        closed = pika.exceptions.ChannelClosedByBroker
        for name, value in ("x-queue-type", "stream"), ("x-message-group-by", "group-id"), ("x-single-active-consumer", True):
            self.tenant.declare(name, {name: value})
            self.assertRaisesRegex(closed, "406.*selectors are not supported", self.channel().basic_consume, name, print, arguments=ONLY_A)
        self.tenant.declare("q")
        self.assertRaisesRegex(closed, "406.*position 4", self.channel().basic_consume, "q", print, arguments={SELECTOR: "a ="})
        bindings: list[tuple[str, dict[str, Any], str]] = [
            ("topic", {SELECTOR: "a ="}, "position 4"),
            ("direct", {SELECTOR: 1}, "must be strings"),
            ("x-random", ONLY_A, "picks one queue"),
            ("x-jms-topic", {}, "needs the argument"),
            ("x-jms-topic", {"rjms_erlang_selector": "{'not'}."}, "position 7"),
        ]
        for kind, arguments, words in bindings:
            self.tenant.put("exchanges", kind, {"type": kind})
            self.assertRaisesRegex(closed, f"406.*{words}", self.channel().queue_bind, "q", kind, "", arguments)
            with self.assertRaisesRegex(AssertionError, f"400.*{words}"):
                self.cluster.api("POST", "bindings", self.tenant.vhost, "e", kind, "q", "q", body={"arguments": arguments})
            imported = {"source": kind, "destination": "q", "destination_type": "queue", "routing_key": "", "arguments": arguments}
            with self.assertRaisesRegex(AssertionError, words):
                self.cluster.api("POST", "definitions", self.tenant.vhost, body={"bindings": [imported]})

    def test_stomp_compares_its_strings_as_numbers(self) -> None:
        with Stomp(self.tenant.login()) as client:
            for destination in "/queue/q", "/topic/t":
                client.do("subscribe", destination, destination, selector="size > 9")
                for size in "9", "10":
                    client.do("send", destination, size, size=size)
                self.assertEqual(client.messages.get(timeout=TIMEOUT).body, "10")
            until("the other message", lambda: self.tenant.ready("q") == 1)
            self.assertRaisesRegex(RefusedError, "durable", client.do, "subscribe", "/topic/t", "d", selector="a", durable="true")
