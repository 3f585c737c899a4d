"""Message groups, as applications and their operators see them."""

from cases.promises.protocols import Mqtt, Stomp
from cases.promises.tenant import Tenant
from cases.queues.case import Case
from harness.brokers import until

BY_ORDER = {"x-message-group-by": "header:order"}


class Groups(Case):
    def sizes(self) -> dict[str, int]:
        return {it["name"]: it["messages_ready"] for it in self.listed("groups")["largest"]}

    def test_deleting_a_message_that_waits_for_its_retry_frees_its_group(self) -> None:
        self.tenant.declare("q", BY_ORDER | {"x-delayed-retry-type": "all", "x-delayed-retry-min": 3_600_000})
        self.publish("a1", "a2", "b1", "b2")
        worker = self.consumer()
        worker.expect("a1", "b1")
        worker.requeue("a1")
        worker.ack("b1")
        worker.expect("b2")
        (held,) = until("one held group", lambda: (it := self.listed("groups"))["total_held_back"] == 1 and it["held_back"])
        self.assertEqual((held["name"], held["delivery_count"], held["retry_in_ms"] > 0), ("a", 1, True))
        self.delete_first()
        worker.expect("a2")

    def test_a_dead_letter_frees_its_group_and_returns_to_it(self) -> None:
        self.tenant.declare("failed")
        to_failed = {"x-delivery-limit": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "failed"}
        self.tenant.declare("q", {"x-message-group-by": "routing-key"} | to_failed)
        self.tenant.bind("q", "amq.fanout", "")
        self.cluster.publish(self.tenant.vhost, "a", ["a1", "a2"], "amq.fanout")
        worker = self.consumer()
        worker.expect("a1")
        worker.requeue("a1")
        worker.expect("a2")
        until("the dead letter", lambda: self.tenant.ready("failed"))
        self.cluster.api("POST", "holdfast", "queues", self.tenant.vhost, "failed", "move", body={"to_queue": "q"})
        until("its return", lambda: self.sizes() == {"a": 1})

    def test_a_move_does_not_overtake_an_unacknowledged_message(self) -> None:
        for queue in "q", "parked":
            self.tenant.declare(queue, BY_ORDER)
        self.publish("a1", "a2")
        worker = self.consumer()
        worker.expect("a1")
        self.assertRaisesRegex(AssertionError, "400.*pause the queue", self.act, "move", to_queue="parked")
        self.act("pause")
        worker.requeue("a1")
        until("the requeue", lambda: self.listed("unacked")["total"] == 0)
        self.assertEqual(self.act("move", to_queue="parked")["moved"], 2)

    def test_a_move_does_not_overtake_a_rejected_message(self) -> None:
        bodies = ["a1", "a2" + "." * 1000, "a3"]
        direct, routed = {"to_queue": "small"}, {"to_exchange": "amq.fanout"}
        for source, destination, to in (BY_ORDER, BY_ORDER, direct), (BY_ORDER, {}, direct), ({}, BY_ORDER, direct), ({}, BY_ORDER, routed):
            with self.subTest(source=source, destination=destination, to=to):
                self.tenant = Tenant(self.cluster, self.vhost(self.cluster))
                self.tenant.put("policies", "p", {"pattern": "^small$", "definition": {"max-length-bytes": 500, "overflow": "reject-publish"}})
                self.tenant.declare("q", source)
                self.tenant.declare("small", destination)
                self.tenant.bind("small", "amq.fanout", "")
                self.publish(*bodies)
                self.assertRaisesRegex(AssertionError, "400.*queue limits", self.act, "move", **to)
                self.assertEqual(self.tenant.ready("small"), 1)
                self.assertEqual([it["payload"][:2] for it in self.listed("messages")], ["a2", "a3"])

    def test_a_move_does_not_overtake_an_unroutable_message(self) -> None:
        for queue in "q", "parked":
            self.tenant.declare(queue, BY_ORDER)
        self.tenant.bind("q", "amq.fanout", "")
        self.tenant.bind("parked", "amq.direct", "bound")
        for key, body in ("bound", "a1"), ("unbound", "a2"), ("bound", "a3"), ("bound", "b1"), ("bound", "b2"), ("bound", "a4"):
            self.cluster.publish(self.tenant.vhost, key, [body], "amq.fanout", headers={"order": body[0]})
        self.assertEqual(self.act("move", to_exchange="amq.direct"), {"moved": 3, "kept": 0, "unroutable": 3, "done": True})
        self.assertEqual([it["payload"] for it in self.listed("messages")], ["a2", "a3", "a4"])

    def test_mqtt_topics_and_stomp_headers_are_groups(self) -> None:
        self.tenant.declare("q", {"x-message-group-by": "routing-key"})
        self.tenant.bind("q", "amq.topic", "#")
        with Mqtt(self.tenant.login()) as device, Stomp(self.tenant.login()) as client:
            for _ in range(2):
                device.send("meters/7", "m")
            client.do("send", "/amq/queue/q", "m", JMSXGroupID="desk")
        until("the groups", lambda: self.sizes() == {"meters.7": 2, "desk": 1})

    def test_stomp_declares_queues_with_all_arguments(self) -> None:
        arguments = BY_ORDER | {"x-message-group-max-unacked": 2, "x-delivery-limit": 3, "x-message-deduplication": True}
        headers = {name: str(value) for name, value in arguments.items()} | {"x-deduplication-header": "7", "x-trace": "1"}
        self.tenant.declare("existing", arguments)
        with Stomp(self.tenant.login()) as client:
            for queue in "new", "existing":
                client.do("send", f"/queue/{queue}", "m", **headers)
        self.assertEqual(self.tenant.get("queues", "new")["arguments"], self.tenant.get("queues", "existing")["arguments"])

    def test_definitions_have_the_arguments(self) -> None:
        self.tenant.declare("q", BY_ORDER | {"x-message-group-max-unacked": 2})
        definitions, self.tenant = self.tenant.get("definitions"), Tenant(self.cluster, self.vhost(self.cluster))
        self.cluster.api("POST", "definitions", self.tenant.vhost, body=definitions)
        self.publish("a1", "a2", "a3")
        self.consumer().expect("a1", "a2")
        self.assertEqual(self.tenant.ready("q"), 1)

    def test_contradictions_are_rejected_by_name(self) -> None:
        for name, value in ("x-max-priority", 5), ("x-single-active-consumer", True), ("x-message-group-max-unacked", 0):
            status, content = self.cluster.ask("PUT", "queues", self.tenant.vhost, "q", body={"durable": True, "arguments": BY_ORDER | {name: value}})
            self.assertEqual(status, 400)
            self.assertIn(name, content["reason"])

    def test_a_shovel_keeps_groups_and_order(self) -> None:
        upstream = Tenant(self.cluster, self.vhost(self.cluster))
        for tenant in upstream, self.tenant:
            tenant.declare("q", {"x-message-group-by": "routing-key"})
        upstream.bind("q", "amq.fanout", "")
        for body in "a1", "a2", "b1":
            self.cluster.publish(upstream.vhost, body[0], [body], "amq.fanout")
        shovel = {"src-uri": self.cluster.uri(upstream.vhost), "src-queue": "q", "dest-uri": self.cluster.uri(self.tenant.vhost), "dest-queue": "q"}
        self.cluster.set_parameter("shovel", self.tenant.vhost, "s", shovel)
        worker = self.consumer()
        worker.expect("a1", "b1")
        worker.ack("a1")
        worker.expect("a2")

    def test_a_queue_with_groups_at_either_end_is_not_federated(self) -> None:
        for here, there in (BY_ORDER, BY_ORDER), (BY_ORDER, {}), ({}, BY_ORDER):
            with self.subTest(downstream=here, upstream=there):
                self.tenant, upstream = (Tenant(self.cluster, self.vhost(self.cluster)) for _ in range(2))
                self.tenant.declare("q", here)
                upstream.declare("q", there)
                self.cluster.publish(upstream.vhost, "q", ["a1", "a2"], headers={"order": "a"})
                self.consumer()
                self.cluster.set_parameter("federation-upstream", self.tenant.vhost, "u", {"uri": self.cluster.uri(upstream.vhost)})
                self.tenant.put("policies", "p", {"pattern": "^q$", "definition": {"federation-upstream-set": "all"}})
                until("the link's error", lambda: "has message groups" in str(self.tenant.get("federation-links")))
                self.assertEqual(upstream.ready("q"), 2)
