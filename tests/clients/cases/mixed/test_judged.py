"""Small cases that RabbitMQ judges too: each runs against both brokers, which must respond alike."""

import functools
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from paho.mqtt.subscribeoptions import SubscribeOptions

import servers
from harness import TIMEOUT, brokers
from harness.dialects import Case, properties

pytestmark = [pytest.mark.slow, pytest.mark.needs("micromamba")]

# Ids; headers of a SEND that only RabbitMQ stores; and one that only its quorum queues add.
DIFFERENT = {"message-id", "ack", "receipt", "content-length", "x-delivery-count"}
Seen = Iterator[object]


@functools.cache
def rabbit_port(_listener: str) -> int:
    """Chosen just before RabbitMQ starts, since earlier cases could take it."""
    return servers.free_port()


def judged(case: Callable[["Alike"], Seen]) -> Callable[["Alike"], None]:
    @functools.wraps(case)
    def compare(self: "Alike") -> None:
        self.broker = self.cluster
        ours = list(case(self))
        settings = "".join(f"{name}.listeners.tcp.1 = 127.0.0.1:{rabbit_port(name)}\n" for name in ("mqtt", "stomp"))
        self.broker = brokers.rabbitmq("dialects", ["rabbitmq_mqtt", "rabbitmq_stomp"], settings)
        self.vhost(self.broker, name=self.host)
        for step, (own, theirs) in enumerate(zip(ours, case(self), strict=True)):
            with self.subTest(step=step):
                self.assertEqual(own, theirs)

    return compare


def comparable(headers: Any) -> dict[str, object]:
    return {name: value for name, value in dict(headers or {}).items() if name not in DIFFERENT}


def of_mqtt(message: Any) -> object:
    given = message.properties.json()
    return message.topic, message.payload, message.qos, message.retain, comparable(given.pop("UserProperty", None)), given


def of_stomp(frame: Any) -> object:
    return comparable(frame.headers), frame.body


class Alike(Case):
    maxDiff = None
    broker: brokers.Broker

    def port(self, listener: str, at: int = 0) -> int:
        return super().port(listener, at) if self.broker is self.cluster else rabbit_port(listener)

    def everywhere(self, publish: Callable[[], None]) -> Seen:
        """What each protocol gets of a message to `a.b`."""
        device, page = self.mqtt(), self.stomp()
        device.subscribe("a/+")
        page.do("subscribe", "/topic/a.*", "s")
        self.broker.declare(self.host, "q")
        self.broker.api("POST", "bindings", self.host, "e", "amq.topic", "q", "q", body={"routing_key": "#"})
        publish()
        yield of_mqtt(device.next())
        yield of_stomp(page.next())
        stored = self.broker.take(self.host, "q", 1)[0].properties
        yield vars(stored) | {"headers": comparable(stored.headers)}

    @judged
    def test_a_message_of_mqtt(self) -> Seen:
        given = properties("PUBLISH", ContentType="a/b", ResponseTopic="r/t", CorrelationData=b"c", UserProperty=[("k", "v")])
        return self.everywhere(lambda: self.mqtt().publish("a/b", "x", properties=given))

    @judged
    def test_a_message_of_stomp(self) -> Seen:
        given = {"persistent": "true", "priority": 3, "correlation_id": "c", "amqp_message_id": "m", "type": "t", "k": "a:\\b"}
        return self.everywhere(lambda: self.stomp().do("send", "/topic/a.b", "x", "a/b", **given))

    @judged
    def test_a_message_of_amqp(self) -> Seen:
        headers = {"k": "v", "n": 1, "x-own": "o", "x-reply-to-topic": "r.t"}
        given: dict[str, Any] = {"content_type": "a/b", "correlation_id": "c", "reply_to": "r", "timestamp": 5, "app_id": "a", "headers": headers}
        return self.everywhere(lambda: self.broker.publish(self.host, "a.b", "x", "amq.topic", **given))

    @judged
    def test_mqtt_sessions(self) -> Seen:
        for version in 4, 5:
            yield self.mqtt("c", version=version, password="wrong").code
            first = self.mqtt("c", version=version, expiry=99)
            yield first.is_resumed, first.subscribe("a/+/#")
            yield [it["routing_key"] for it in self.broker.api("GET", "queues", self.host, "mqtt-subscription-cqos1", "bindings")]
            yield self.mqtt("c", version=version, expiry=99).is_resumed, first.ends.get(timeout=TIMEOUT)
            yield self.mqtt("c", version=version).is_resumed

    @judged
    def test_mqtt_subscription_options_and_wills(self) -> Seen:
        client = self.mqtt()
        client.subscribe("t/#", 0, options=SubscribeOptions(1, retainAsPublished=True), properties=properties("SUBSCRIBE", SubscriptionIdentifier=7))
        client.publish("t", "kept", retain=True)
        yield of_mqtt(client.next())
        client.subscribe("t", 0)
        yield of_mqtt(client.next())
        self.mqtt(will={"topic": "t/w", "payload": "gone", "qos": 1, "properties": properties("WILLMESSAGE", ContentType="a/b")}).vanish()
        yield of_mqtt(client.next())
        client.paho.unsubscribe(["t", "never"])
        yield client.responses.get(timeout=TIMEOUT)

    @judged
    def test_the_client_id_in_topic_permissions(self) -> Seen:
        pattern = r"^{client_id}\.{username}"
        self.broker.api("PUT", "topic-permissions", self.host, "guest", body={"exchange": "amq.topic", "read": pattern, "write": pattern})
        client = self.mqtt("own")
        yield client.subscribe("own/guest/#"), self.mqtt("other").subscribe("own/guest/#")
        client.publish("own/guest/1", "x")
        yield of_mqtt(client.next())
        client.paho.publish("other/guest/1", "x", 1)
        yield client.ends.get(timeout=TIMEOUT) >= 0x80

    @judged
    def test_stomp_destinations(self) -> Seen:
        for to in "/queue/a%2Fb", "/amq/queue/a%2Fb", "bare", "/topic/a.b", "/exchange/amq.direct/k", "/exchange/amq.fanout":
            client = self.stomp()
            client.do("subscribe", to, "s", "client")
            client.do("send", to, "x", reply_to="/queue/replies")
            client.do("nack", client.next().headers["ack"])
            yield of_stomp(again := client.next())
            client.do("ack", again.headers["ack"])
            client.do("disconnect")

    @judged
    def test_stomp_errors(self) -> Seen:
        for to in "/x/y", "/queue/", "/queue/a/b", "/topic/a/b", "/amq/queue/none", "/exchange/none/k", "/exchange//k":
            yield to, self.stomp().ask("subscribe", to, "s").cmd, self.stomp().ask("send", to, "x").cmd
        for command in "commit", "abort", "ack":
            yield command, self.stomp().ask(command, "unknown").cmd

    @judged
    def test_the_queues_of_durable_subscriptions(self) -> Seen:
        client = self.stomp()
        for to in "/topic/a.*", "/exchange/amq.direct/k", "/exchange/amq.fanout":
            client.do("subscribe", to, to, durable="true", auto_delete="false", x_max_length=5)
        yield sorted((it["name"], it["auto_delete"], it["arguments"]["x-max-length"]) for it in self.broker.api("GET", "queues", self.host))
