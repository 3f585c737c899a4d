"""Moves keep a routing key where it is a topic. `backups.py` moves restored queues back."""

from typing import Any

import pytest

from harness.brokers import until
from harness.dialects import Case

pytestmark = pytest.mark.ci

SESSION = "mqtt-subscription-cqos1"


class Moves(Case):
    def move(self, queue: str, login: str = "guest:guest", **body: Any) -> Any:
        status, response = self.cluster.ask("POST", "holdfast", "queues", self.host, queue, "move", body=body, login=login)
        return (response["moved"], response["unroutable"]) if status == 200 else response["reason"]

    def park(self, exchange: str, *keys: str) -> None:
        self.cluster.declare(self.host, "parked")
        for key in keys:
            self.cluster.api("POST", "bindings", self.host, "e", exchange, "q", "parked", body={"routing_key": key})
            self.cluster.publish(self.host, key, [key], exchange)

    def test_a_subscription_gets_its_topics_and_others_stay(self) -> None:
        for name, wanted in (SESSION, "t/#"), ("mqtt-shared-g/t/#", "$share/g/t/#"):
            self.host = self.vhost(self.cluster)
            self.park("amq.topic", "t.a", "other", "t.b")
            self.cluster.declare(self.host, "between")
            device = self.mqtt("c", expiry=99)
            device.subscribe(wanted)
            self.assertEqual([self.move("parked", to_queue="between"), self.move("between", to_queue=name)], [(3, 0), (2, 1)])
            self.assertEqual(([device.next().topic for _ in "ab"], self.cluster.ready(self.host, "between")), (["t/a", "t/b"], 1))

    def test_a_dead_letter_returns_with_its_topic(self) -> None:
        self.cluster.declare(self.host, "dead")
        definition = {"max-length": 0, "dead-letter-exchange": "", "dead-letter-routing-key": "dead"}
        self.cluster.api("PUT", "policies", self.host, "p", body={"pattern": "^mqtt", "definition": definition})
        device = self.mqtt("c", expiry=99)
        device.subscribe("t/#")
        device.leave()
        until("no consumer", lambda: self.cluster.api("GET", "queues", self.host, SESSION)["consumers"] == 0)
        self.mqtt().publish("t/a", "x")
        until("the dead letter", lambda: self.cluster.ready(self.host, "dead"))
        device = self.mqtt("c", expiry=99)
        self.assertEqual((self.move("dead", to_origin=True), device.next().topic), ((1, 0), "t/a"))

    def test_topic_permissions_apply(self) -> None:
        self.park("amq.direct", "t.a")
        self.mqtt("c", expiry=99).subscribe("#")
        self.cluster.api("PUT", "users", self.limited_user(), body={"password": "guest", "tags": "management"})
        for target in SESSION, "amq.mqtt.retained":
            self.assertIn("write access to topic 't.a'", self.move("parked", "limited:guest", to_queue=target))
        self.assertNotIn("amq.mqtt.retained", self.queues())

    def test_other_messages_keep_their_keys_only_on_request(self) -> None:
        page = self.stomp()
        page.do("subscribe", "/queue/q", "s")
        self.park("amq.direct", "a", "b")
        self.move("parked", to_queue="q", count=1)
        self.move("parked", to_queue="q", keep_routing_key=True)
        self.assertEqual([page.next().headers["destination"] for _ in "ab"], ["/queue/q", "/exchange/amq.direct/b"])
