"""Federation with RabbitMQ at one end and Holdfast at the other."""

import threading
from collections.abc import Callable
from typing import Any

import pika
import pytest

from harness import brokers
from harness.brokers import Broker, until
from harness.relay import Relay

pytestmark = [pytest.mark.slow, pytest.mark.needs("micromamba")]


class Case(brokers.Case):
    """Each broker has the topic exchange `x`, and the queue `q` that is bound to it with the key `k`."""

    def setUp(self) -> None:
        self.rabbit, self.ours = brokers.rabbitmq(), brokers.holdfast()
        self.v = self.vhost(self.rabbit, self.ours)
        for broker in self.rabbit, self.ours:
            self.prepare(broker)

    def prepare(self, broker: Broker) -> None:
        with broker.channel(self.v) as channel:
            channel.exchange_declare("x", "topic", durable=True)
            channel.queue_declare("q", durable=True)
            channel.queue_bind("q", "x", "k")

    def each_way(self, case: Callable[[Broker, Broker], None]) -> None:
        """Runs a case with each broker as the downstream. RabbitMQ's own behaviour is thus the measure of Holdfast's."""
        for down, up in (self.rabbit, self.ours), (self.ours, self.rabbit):
            with self.subTest(downstream=down.name):
                self.setUp()
                case(down, up)

    def federate(self, down: Broker, up: Broker, name: str = "x", options: dict[str, Any] | None = None) -> None:
        down.set_parameter("federation-upstream", self.v, "up", {"uri": up.uri(self.v), "reconnect-delay": 1, **(options or {})})
        down.api("PUT", "policies", self.v, "p", body={"pattern": f"^{name}$", "definition": {"federation-upstream-set": "all"}})
        until(f"the link of {down.name}", lambda: self.link(down).get("status") == "running")

    def link(self, broker: Broker) -> dict[str, Any]:
        return next(iter(broker.api("GET", "federation-links", self.v)), {})

    def mirrored(self, up: Broker, exchange: str = "x") -> list[dict[str, Any]]:
        bindings = up.api("GET", "bindings", self.v)
        return [it for it in bindings if (it["source"], it["destination_type"]) == (exchange, "exchange")]

    def wait_for_keys(self, up: Broker, keys: list[str], exchange: str = "x") -> None:
        """Waits until the upstream has just these bindings, at the collector that stays."""
        wanted = [(key, "B") for key in keys]
        until(f"{keys} at {up.name}", lambda: sorted((it["routing_key"], it["destination"][-1]) for it in self.mirrored(up, exchange)) == wanted)

    def expect(self, broker: Broker, bodies: list[str]) -> None:
        """The queue has just these messages. A wrong one that comes late is found by the next `expect`."""
        self.assertEqual(sorted(it.body.decode() for it in broker.take(self.v, "q", len(bodies))), sorted(bodies))
        self.assertEqual(broker.ready(self.v, "q"), 0)

    def of_links(self, up: Broker, kind: str) -> list[dict[str, Any]]:
        return [it for it in up.api("GET", kind, self.v) if it["name"].startswith("federation: ")]


class Exchanges(Case):
    def test_names_arguments_and_headers(self) -> None:
        def case(down: Broker, up: Broker) -> None:
            self.federate(down, up, options={"exchange": "far", "max-hops": 2, "expires": 600_000, "message-ttl": 300_000, "queue-type": "quorum"})
            self.wait_for_keys(up, ["k"], "far")
            self.assertEqual(up.api("GET", "exchanges", self.v, "far")["type"], "topic")
            name, purpose = f"federation: far -> {down.name}:x", {"x-internal-purpose": "federation"}
            (queue,), (collector,) = until("the queue", lambda: self.of_links(up, "queues")), self.of_links(up, "exchanges")
            arguments = {"x-expires": 600_000, "x-message-ttl": 300_000, "x-queue-type": "quorum", **purpose}
            self.assertEqual((queue["name"], queue["durable"], queue["arguments"]), (name, True, arguments))
            arguments = {"x-max-hops": 2, "x-downstream-name": down.name, "x-downstream-vhost": self.v, **purpose}
            shown = [collector[key] for key in ("name", "type", "internal", "auto_delete", "arguments")]
            self.assertEqual(shown, [f"{name} B", "x-federation-upstream", True, True, arguments])
            bound_from = {"cluster-name": down.name, "vhost": self.v, "exchange": f"{self.v}:x B", "hops": 2}
            self.assertEqual(self.mirrored(up, "far")[0]["arguments"], {"x-bound-from": [bound_from]})

            up.publish(self.v, "k", ["a"], "far", user_id="guest", message_id="m", headers={"own": 1})
            (message,) = down.take(self.v, "q", 1)
            uri = f"amqp://127.0.0.1:{up.port}/{self.v}"
            stop = {"uri": uri, "exchange": "x", "redelivered": False, "cluster-name": up.name, "vhost": self.v}
            headers = {key: value for key, value in message.properties.headers.items() if key != "x-delivery-count"}
            self.assertEqual(headers, {"own": 1, "x-received-from": [stop]})
            self.assertEqual(
                (message.exchange, message.routing_key, message.properties.message_id, message.properties.user_id), ("x", "k", "m", None)
            )

        self.each_way(case)

    def test_bindings_follow_and_the_upstream_is_cleaned_up(self) -> None:
        def case(down: Broker, up: Broker) -> None:
            # A URI without a path means the virtual host of the same name.
            self.federate(down, up, options={"uri": up.uri().rpartition("/")[0], "trust-user-id": True})
            with down.channel(self.v) as channel:
                channel.queue_bind("q", "x", "new.#")
                channel.queue_unbind("q", "x", "k")
            self.wait_for_keys(up, ["new.#"])
            up.publish(self.v, "new.one", ["a"], "x", user_id="guest")
            self.assertEqual(down.take(self.v, "q", 1)[0].properties.user_id, "guest")
            down.api("DELETE", "policies", self.v, "p")
            until("the clean-up", lambda: not self.of_links(up, "queues") + self.of_links(up, "exchanges"))

        self.each_way(case)

    def test_a_headers_exchange_without_acknowledgements(self) -> None:
        def case(down: Broker, up: Broker) -> None:
            with down.channel(self.v) as channel:
                channel.queue_bind("q", "amq.match", "", {"x-match": "all", "size": 7, "kind": "a"})
            self.federate(down, up, r"amq\.match", {"ack-mode": "no-ack", "bind-nowait": True, "channel-use-mode": "single"})
            self.wait_for_keys(up, [""], "amq.match")
            for size in 6, 7:
                up.publish(self.v, "", [str(size)], "amq.match", headers={"size": size, "kind": "a"})
            self.expect(down, ["7"])

        self.each_way(case)

    def test_two_regions_go_on_alone_and_catch_up(self) -> None:
        both = self.rabbit, self.ours
        with Relay(self.rabbit.port) as to_rabbit, Relay(self.ours.port) as to_ours:
            for down, up, relay in (self.ours, self.rabbit, to_rabbit), (self.rabbit, self.ours, to_ours):
                self.federate(down, up, options={"uri": up.uri(self.v, port=relay.port), "max-hops": 2})
                self.wait_for_keys(up, ["k"])
            for relay in to_rabbit, to_ours:
                relay.cut()
            for broker in both:
                broker.publish(self.v, "k", [f"alone {broker.name}"], "x")
                self.expect(broker, [f"alone {broker.name}"])
            until("the link is down", lambda: self.link(self.ours)["status"] != "running")
            for relay in to_rabbit, to_ours:
                relay.heal()
            for broker, other in both, both[::-1]:
                self.expect(broker, [f"alone {other.name}"])
            for broker in both:
                broker.publish(self.v, "k", [broker.name], "x")
            for broker in both:
                self.expect(broker, [it.name for it in both])

    def test_a_ring_of_three(self) -> None:
        third = brokers.holdfast("b")
        self.vhost(third, name=self.v)
        self.prepare(third)
        ring = [self.rabbit, self.ours, third]
        for at, down in enumerate(ring):
            with down.channel(self.v) as channel:
                channel.queue_bind("q", "x", down.name)
            self.federate(down, ring[at - 1], options={"max-hops": 2})
        for at, up in enumerate(ring):
            self.wait_for_keys(up, sorted(["k", "k", ring[at - 1].name, ring[at - 2].name]))
        for turn in "12":
            for broker in ring:
                for key in ["k"] + [it.name for it in ring]:
                    broker.publish(self.v, key, [f"{turn} {broker.name} {key}"], "x")
            for broker in ring:
                self.expect(broker, [f"{turn} {it.name} {key}" for it in ring for key in ("k", broker.name)])

    def test_restarts_under_load_lose_and_repeat_nothing(self) -> None:
        self.federate(self.ours, self.rabbit)
        sent: list[str] = []
        is_over = threading.Event()

        def load() -> None:
            with self.rabbit.channel(self.v) as channel:
                channel.confirm_delivery()
                while not is_over.wait(0.002):
                    channel.basic_publish("x", "k", str(len(sent)), pika.BasicProperties(delivery_mode=2))
                    sent.append(str(len(sent)))

        publisher = threading.Thread(target=load)
        publisher.start()
        try:
            for hops in range(2, 6):
                self.federate(self.ours, self.rabbit, options={"max-hops": hops})

                def is_renewed(hops: int = hops) -> bool:
                    found = [(it["name"][-1], it["arguments"]["x-max-hops"]) for it in self.of_links(self.rabbit, "exchanges")]
                    return found == [("B", hops)]

                until("the new collector", is_renewed)
        finally:
            is_over.set()
            publisher.join()
        self.expect(self.ours, sent)

    def test_resources_that_stay_keep_their_messages_and_settings(self) -> None:
        self.federate(self.ours, self.rabbit, options={"resource-cleanup-mode": "never"})
        self.ours.api("DELETE", "parameters", "federation-upstream", self.v, "up")
        with self.rabbit.channel(self.v) as channel:
            until("the link has gone", lambda: not channel.queue_declare("federation: x -> holdfast-a", passive=True).method.consumer_count)
        self.rabbit.publish(self.v, "k", ["a"], "x")
        self.federate(self.ours, self.rabbit, options={"message-ttl": 600_000})
        self.expect(self.ours, ["a"])
        until("the warning", lambda: "earlier settings" in (self.ours.api("GET", "links", self.v)[0]["error"] or ""))

    def test_a_missing_permission_is_named(self) -> None:
        self.rabbit.api("PUT", "permissions", self.v, "limited", body={"configure": "^x$", "write": "", "read": "^x$"})
        self.ours.set_parameter("federation-upstream", self.v, "up", {"uri": self.rabbit.uri(self.v, "limited:limited"), "reconnect-delay": 1})
        self.ours.api("PUT", "policies", self.v, "p", body={"pattern": "^x$", "definition": {"federation-upstream": "up"}})
        until("the error", lambda: "ACCESS_REFUSED" in self.link(self.ours).get("error", ""))
        self.rabbit.api(
            "PUT", "permissions", self.v, "limited", body={"configure": "^federation: ", "write": "^federation: ", "read": "^(federation: |x$)"}
        )
        self.wait_for_keys(self.rabbit, ["k"])


class Queues(Case):
    def test_messages_move_only_for_a_consumer(self) -> None:
        def case(down: Broker, up: Broker) -> None:
            self.federate(down, up, "q", {"queue": "far", "ack-mode": "on-publish"})
            with up.channel(self.v) as channel:
                channel.queue_bind("far", "x", "other")
            up.publish(self.v, "other", ["a"], "x", headers={"CC": ["copy"]})
            self.assertEqual((up.ready(self.v, "far"), down.ready(self.v, "q")), (1, 0))
            (message,) = down.take(self.v, "q", 1)
            stop = {"uri": f"amqp://127.0.0.1:{up.port}/{self.v}", "queue": "q", "redelivered": False, "visit-count": 1}
            original = {"x-original-exchange": "x", "x-original-routing-key": "other", "x-original-cc": ["copy"]}
            self.assertEqual(message.properties.headers, {"x-received-from": [stop], **original})
            with up.channel(self.v) as channel:
                until("the link rests", lambda: not channel.queue_declare("far", passive=True).method.consumer_count)

        self.each_way(case)

    def test_both_ways_with_slow_consumers(self) -> None:
        self.federate(self.ours, self.rabbit, "q", {"prefetch-count": 5})
        self.federate(self.rabbit, self.ours, "q", {"prefetch-count": 5})
        for down, up in (self.ours, self.rabbit), (self.rabbit, self.ours):
            sent = [f"{up.name} {number}" for number in range(200)]
            up.publish(self.v, "q", sent)
            got: list[str] = []
            with down.channel(self.v) as channel:
                channel.basic_qos(prefetch_count=1)
                for method, _, body in channel.consume("q", inactivity_timeout=brokers.PATIENCE):
                    self.assertTrue(method, f"{len(got)} messages have come")
                    channel.basic_ack(method.delivery_tag)
                    got.append(body.decode())
                    if len(got) == len(sent):
                        break
            self.assertEqual(sorted(got), sorted(sent))
            self.assertEqual((up.ready(self.v, "q"), down.ready(self.v, "q")), (0, 0))
