"""A move stops at the length limit of a target queue, and costs no message."""

import threading
from typing import Any

import pika
import pytest

from cases.promises.tenant import Tenant
from cases.queues.case import Case
from harness.brokers import until

BODIES = [f"{number:03}" for number in range(30)]
TEN = {"x-max-length": 10}


class MoveLimits(Case):
    def fill(self) -> None:
        self.tenant = Tenant(self.cluster, self.vhost(self.cluster))
        self.tenant.declare("q")
        self.cluster.publish(self.tenant.vhost, "q", BODIES)

    def bodies(self, queue: str) -> list[str]:
        return [it["payload"] for it in self.cluster.api("GET", "holdfast", "queues", self.tenant.vhost, queue, "messages", query="count=100")]

    def stops(self, moved: int, **to: Any) -> None:
        self.assertRaisesRegex(AssertionError, f"400.*queue limits.*after {moved} messages, since queue .*small.* is at", self.act, "move", **to)
        self.assertEqual(self.bodies("q"), BODIES[len(BODIES) - (self.tenant.ready("q") or 0) :])

    def test_each_limit_and_overflow(self) -> None:
        letters = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
        for overflow in "drop-head", "reject-publish", "reject-publish-dlx":
            for limit in TEN, {"x-max-length-bytes": 32}:
                with self.subTest(overflow=overflow, limit=limit):
                    self.fill()
                    self.tenant.declare("dead")
                    self.tenant.declare("small", limit | letters | {"x-overflow": overflow})
                    self.stops(10, to_queue="small")
                    self.stops(0, to_queue="small", keep_routing_key=True)
                    self.assertEqual([self.bodies(it) for it in ("small", "q", "dead")], [BODIES[:10], BODIES[10:], []])

    def test_a_policy_on_a_transient_queue(self) -> None:
        self.fill()
        self.tenant.put("policies", "p", {"pattern": "^small$", "definition": {"max-length": 10}})
        self.tenant.put("queues", "small", {"durable": False})
        self.stops(10, to_queue="small")
        self.assertEqual(self.bodies("small"), BODIES[:10])

    def test_a_queue_behind_a_delay(self) -> None:
        self.tenant = Tenant(self.cluster, self.vhost(self.cluster))
        self.tenant.declare("q")
        self.tenant.declare("small", TEN)
        self.tenant.put("exchanges", "later", {"type": "x-delayed-message", "arguments": {"x-delayed-type": "fanout"}})
        self.tenant.bind("small", "later", "")
        with self.cluster.channel(self.tenant.vhost) as channel:
            channel.confirm_delivery()
            for body in BODIES:
                channel.basic_publish("", "q", body, pika.BasicProperties(headers={"x-delay": 100}))
        self.stops(10, to_exchange="later")
        until("the end of the delay", lambda: self.bodies("small") == BODIES[:10])

    def test_the_other_queues_of_an_exchange_get_no_duplicates(self) -> None:
        self.fill()
        for queue, arguments in ("small", TEN), ("large", {"x-max-length": 99}), ("unlimited", {}):
            self.tenant.declare(queue, arguments)
            self.tenant.bind(queue, "amq.fanout", "")
        self.stops(10, to_exchange="amq.fanout")
        self.stops(0, to_exchange="amq.fanout")
        self.assertEqual([it.body.decode() for it in self.cluster.take(self.tenant.vhost, "small", 10)], BODIES[:10])
        until("the acknowledgements", lambda: self.tenant.get("queues", "small").get("messages") == 0)
        self.stops(10, to_exchange="amq.fanout")
        self.assertEqual([self.bodies(it) for it in ("small", "large", "unlimited")], [BODIES[10:20], BODIES[:20], BODIES[:20]])

    def test_dead_letters_do_not_displace_the_messages_of_their_origin(self) -> None:
        self.tenant.declare("q")
        self.tenant.declare("small", TEN | {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q"})
        self.cluster.publish(self.tenant.vhost, "small", [*BODIES, *"0123456789"])
        until("the dead letters", lambda: self.tenant.ready("q") == len(BODIES))
        self.stops(0, to_origin=True)
        self.stops(0, to_origin=True, messages=[self.listed("messages")[0]["id"]])
        self.assertEqual(self.bodies("small"), list("0123456789"))

    @pytest.mark.ci
    def test_a_publisher_competes_for_the_capacity(self) -> None:
        """A queue that rejects publishes would make a dead letter of a moved message that comes too late."""
        self.fill()
        self.tenant.declare("dead")
        self.tenant.declare("small", {"x-max-length": 25, "x-overflow": "reject-publish-dlx", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})

        def publish_until_full() -> None:
            with pytest.raises(pika.exceptions.NackError):
                self.cluster.publish(self.tenant.vhost, "small", ["other"] * 26)

        publisher = threading.Thread(target=publish_until_full)
        publisher.start()
        self.assertRaisesRegex(AssertionError, "400.*queue limits", self.act, "move", to_queue="small")
        publisher.join()
        until("the dead letter", lambda: self.tenant.ready("dead"))
        self.assertEqual([it for it in self.bodies("small") + self.bodies("q") if it != "other"], BODIES)
        self.assertEqual(self.bodies("dead"), ["other"])
