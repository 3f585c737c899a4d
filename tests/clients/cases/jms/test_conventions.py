"""ActiveMQ's conventions where the JMS cases cannot see them: over STOMP, with policies and permissions, and across members."""

import dataclasses
import time
from typing import Any

import pytest
from proton import Message

from cases.promises import test_guards as guards
from cases.promises.protocols import Amqp, Amqp1, RefusedError, Stomp
from cases.promises.protocols.activemq import ActiveMqStomp
from cases.promises.tenant import Login, Tenant
from harness import TIMEOUT, brokers
from harness.brokers import until

pytestmark = pytest.mark.ci
DLQ = "ActiveMQ.DLQ"


class Conventions(guards.Guard):
    row = ActiveMqStomp

    def setUp(self) -> None:
        self.prepare()
        self.client = self.connect(self.tenant.login())

    def connect(self, login: Login, client_id: str = "", at: int = -1) -> Stomp:
        client = Stomp(dataclasses.replace(login, ports=self.cluster.listeners(at)))
        client.client_id = client_id
        return self.enterContext(client)

    def expire(self, queue: str) -> None:
        self.client.do("send", f"/queue/{queue}", queue, persistent="true", expires="1")

    def taken(self, queue: str) -> list[bytes]:
        count = until(f"a message in {queue}", lambda: self.tenant.ready(queue), TIMEOUT)
        return [it.body for it in self.cluster.take(self.tenant.vhost, queue, count)]

    def has_dlq(self, queue: str) -> Any:
        return self.tenant.get("queues", queue)["arguments"].get("x-activemq-dlq")

    def test_an_existing_queue_gets_the_dlq_and_can_be_declared_as_before(self) -> None:
        self.tenant.declare("old")
        self.cluster.publish(self.tenant.vhost, "old", ["poison"])
        self.client.do("subscribe", "/queue/old", "s", "client")
        self.client.do("nack", self.client.messages.get(timeout=TIMEOUT).headers["ack"])
        self.assertEqual(self.taken(DLQ), [b"poison"])
        self.tenant.declare("old")

    def test_a_policy_or_an_argument_replaces_the_dlq(self) -> None:
        self.tenant.declare("own")
        self.tenant.declare("none", {"x-activemq-dlq": False})
        self.tenant.put("policies", "p", {"pattern": "^a$", "definition": {"dead-letter-exchange": "", "dead-letter-routing-key": "own"}})
        for queue in "none", "a", "b":
            self.expire(queue)
        self.assertEqual((self.taken("own"), self.taken(DLQ), self.has_dlq("none")), ([b"a"], [b"b"], False))

    def test_a_deleted_dlq_returns_once_the_queue_limit_allows_it(self) -> None:
        self.expire("a")
        self.taken(DLQ)
        self.cluster.api("DELETE", "queues", self.tenant.vhost, DLQ)
        self.tenant.put("vhost-limits", "max-queues", {"value": 4})
        self.expire("a")
        until("the warning", lambda: any(f"'{self.tenant.vhost}' needs the queue" in log.read_text() for log in self.cluster.logs()))
        self.connect(self.tenant.login(), "is not counted")
        self.tenant.put("vhost-limits", "max-queues", {"value": 5})
        self.assertEqual(self.taken(DLQ), [b"a"])

    def test_the_dlq_needs_permissions(self) -> None:
        self.connect(self.tenant.user(read="^$")).do("send", "/queue/q", "m")
        self.connect(self.tenant.user(write="^$")).do("subscribe", "/queue/q", "s")
        self.assertIsNone(self.has_dlq("q"))
        until("the warning", lambda: any(f"'q' in vhost '{self.tenant.vhost}' drops poison" in log.read_text() for log in self.cluster.logs()))
        self.denied(Amqp(self.tenant.user(write="^$")), lambda it: it.channel.queue_declare("new", arguments={"x-activemq-dlq": True}))
        permitted = self.tenant.user(configure="^$", write=DLQ)
        self.connect(permitted).do("subscribe", "/queue/q", "s")
        self.assertTrue(self.has_dlq("q"))
        records = self.tenant.audited(action="queue.configure", vhost=self.tenant.vhost)
        self.assertEqual([(it["user"], it["object"], it["outcome"]) for it in records], [(permitted.user, "q", "success")])

    def test_a_virtual_topic_needs_its_topic_permission(self) -> None:
        login = self.tenant.user()
        self.tenant.limit_topics(login.user, r"^VirtualTopic\.own$")
        self.denied(Stomp(login), lambda it: it.do("subscribe", "/queue/Consumer.A.VirtualTopic.>", "s"))
        self.denied(Stomp(login), lambda it: it.do("send", "/queue/Consumer.A.VirtualTopic.foreign", "m"))
        self.allowed(Stomp(login), lambda it: it.do("subscribe", "/queue/Consumer.A.VirtualTopic.own", "s"))
        keys = [it["routing_key"] for it in self.tenant.get("exchanges", "amq.topic", "bindings", "source")]
        self.assertCountEqual(keys, ["#", "VirtualTopic.own"])

    def test_a_rejected_change_of_a_durable_subscription_keeps_its_messages(self) -> None:
        login, durable = self.tenant.user(), {"activemq.subscriptionName": "s"}
        self.tenant.limit_topics(login.user, "^own$")
        client = self.connect(login, "app")
        client.do("subscribe", "/topic/own", "s", "client", headers=durable)
        client.do("unsubscribe", "s")
        self.client.do("send", "/topic/own", "m")
        self.assertRaises(RefusedError, client.do, "subscribe", "/topic/foreign", "s", "client", headers=durable)
        self.assertEqual(self.tenant.ready("jms-durable:app:s"), 1)

    def test_a_delay_reaches_each_part_of_a_composite(self) -> None:
        self.client.do("subscribe", "/queue/a,/topic/t", "s")
        start = time.monotonic()
        self.client.do("send", "/topic/t,/queue/a", "m", headers={"AMQ_SCHEDULED_DELAY": "500"})
        frames = [self.client.messages.get(timeout=TIMEOUT) for _ in range(2)]
        self.assertGreater(time.monotonic() - start, 0.45)
        self.assertCountEqual([it.headers["destination"] for it in frames], ["/queue/a", "/topic/t"])
        self.assertEqual([name for name in frames[0].headers if name.startswith(("x-", "AMQ"))], [])

    def test_a_client_id_moves_between_members_with_its_subscription(self) -> None:
        login, durable = self.tenant.user(), {"activemq.subscriptionName": "s"}
        stale = self.connect(login, "app", at=0)
        stale.do("subscribe", "/topic/t", "s", "client", headers=durable)
        self.client.do("send", "/topic/t", "m")
        self.assertRaisesRegex(RefusedError, "another connection", self.connect, self.tenant.user(), "app", at=1)
        self.assertRaises(Amqp.refusals, self.allowed, Amqp(login, "amq.jms.client-id.app"), Amqp.delete)
        new = self.connect(login, "app", at=1)
        new.do("subscribe", "/topic/t", "s", "client", headers=durable)
        self.assertEqual(new.messages.get(timeout=TIMEOUT).body, "m")
        self.assertRaisesRegex(RefusedError, "taken over", stale.response)
        new.do("unsubscribe", "s", headers=durable)
        self.assertIsNone(self.tenant.ready("jms-durable:app:s"))

    def test_without_the_setting_names_are_ordinary(self) -> None:
        tenant = Tenant.create(self.enterContext(brokers.new_holdfast("plain", 1, ["--listeners=stomp"])))
        self.allowed(Stomp(tenant.login()), lambda it: it.do("send", "/queue/a,b", "m"))
        self.allowed(Amqp1(tenant.login()), lambda it: it.connection.create_sender("a.>").send(Message("m")))
        self.assertEqual({it["name"]: "x-activemq-dlq" in it["arguments"] for it in tenant.get("queues")}, {"a,b": False, "a.>": False})
