"""The destinations that ActiveMQ's conventions reach indirectly, over AMQP 1.0 and STOMP."""

from collections.abc import Callable
from typing import Any

from proton import Message

from cases.promises.protocols.amqp1 import Amqp1
from cases.promises.protocols.client import Client, way
from cases.promises.protocols.stomp import Stomp
from cases.promises.tenant import LISTENERS, Tenant
from harness import brokers

DELAY = {"AMQ_SCHEDULED_DELAY": "3600000"}


class WithConventions(Tenant):
    @staticmethod
    def guarded_cluster() -> brokers.Holdfast:
        return brokers.holdfast("activemq", 3, [*LISTENERS, "--activemq-compatibility"], {"HOLDFAST_AUDIT": "Changes"})


class ActiveMq(Client):
    """Names are those of queues, unless they say otherwise."""

    tenant = WithConventions

    @classmethod
    def ways(cls, column: str) -> list[Callable[[Any], Any]]:
        """The protocol's other ways have their own row."""
        own = [it for it in super().ways(column) if it in vars(ActiveMq).values()]
        assert own, f"{cls.__name__} has no cell for {column}"
        return own

    def send_to(self, name: str, properties: dict[str, str]) -> None:
        raise NotImplementedError

    def consume_from(self, name: str) -> None:
        raise NotImplementedError

    @way("Write", "TopicWrite", "FullQueue")
    def send_to_a_composite(self) -> None:
        self.send_to(f"other,topic://{self.key}", {})

    @way("Write", "TopicWrite", "MaxQueues")
    def send_with_a_delay(self) -> None:
        self.send_to(f"topic://{self.key}", DELAY)

    @way("Read", "InternalQueues")
    def consume_from_a_composite(self) -> None:
        self.consume_from(f"other,{self.queue}")

    @way("Read", "Configure", "TopicRead", "MaxQueues")
    def subscribe_to_a_composite(self) -> None:
        self.consume_from(f"topic://own.b,topic://{self.key}")

    @way("Read", "Write", "Configure", "MaxQueues", "Audit")
    def consume_from_a_virtual_topic(self) -> None:
        self.consume_from("Consumer.A.VirtualTopic.orders")


class ActiveMqAmqp1(ActiveMq, Amqp1):
    def send_to(self, name: str, properties: dict[str, str]) -> None:
        self.anonymous.send(Message("m", address=name, properties=properties))

    def consume_from(self, name: str) -> None:
        self.connection.create_receiver(name)


class ActiveMqStomp(ActiveMq, Stomp):
    def send_to(self, name: str, properties: dict[str, str]) -> None:
        self.do("send", f"/queue/{name}", "m", headers=properties)

    def consume_from(self, name: str) -> None:
        self.do("subscribe", f"/queue/{name}", "s", "client")


CONVENTIONS = (ActiveMqAmqp1, ActiveMqStomp)
