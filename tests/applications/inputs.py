"""How orders reach an application in each protocol, and how the manual brings them back after a mistake."""

import json

import paho.mqtt.publish
import pika
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

from deployment import LOGIN, TIMEOUT_S, Deployment
from harness import HOST
from harness.brokers import until

# Kafka's orders take turns between as many keys, each in its own partition.
KEYS = 2
# Compacted at once, as an old changelog would be.
COMPACTED = {"cleanup.policy": "compact", "segment.ms": "500", "min.cleanable.dirty.ratio": "0"}


def body(order: int) -> str:
    return json.dumps({"n": order})


class Input:
    # Whether the application may run during the restore.
    restores_live = True

    def __init__(self, deployment: Deployment) -> None:
        self.deployment, self.application = deployment, deployment.application

    def is_ready(self) -> bool:
        """Whether the application consumes its queue, which it has declared itself."""
        return any(it["queue"]["name"] == self.application.queue for it in self.deployment.serving.api("GET", "consumers"))

    def send(self, orders: range) -> None:
        raise NotImplementedError

    def lose(self) -> None:
        self.deployment.serving.api("DELETE", f"queues/%2F/{self.application.queue}/contents")

    def restore(self) -> None:
        """docs/restore.md, "Move the messages into the original"."""
        queue, api = self.application.queue, self.deployment.serving.api
        self.deployment.restore("queue", queue, "restored")
        until("the move", lambda: api("POST", "holdfast/queues/%2F/restored/move", to_queue=queue)["done"])
        api("DELETE", "queues/%2F/restored")


class Amqp(Input):
    def send(self, orders: range) -> None:
        with self.deployment.broker.channel(login=LOGIN) as channel:
            channel.confirm_delivery()
            for order in orders:
                channel.basic_publish("", self.application.queue, body(order), pika.BasicProperties("application/json", delivery_mode=2))


class Mqtt(Input):
    """For a persistent session."""

    retains = False

    def is_ready(self) -> bool:
        bindings = self.deployment.serving.api("GET", "bindings")
        return super().is_ready() and any(it["routing_key"].startswith("orders.") for it in bindings)

    def send(self, orders: range) -> None:
        paho.mqtt.publish.multiple([(f"orders/{it}", body(it), 1, self.retains) for it in orders], HOST, self.deployment.ports["mqtt"])


class Retained(Mqtt):
    """For a clean session. Each new subscription gets all orders again."""

    retains, restores_live = True, False

    def is_ready(self) -> bool:
        return True


class Kafka(Input):
    restores_live = False

    def __init__(self, deployment: Deployment) -> None:
        super().__init__(deployment)
        self.topics, admin = ["orders", *self.application.state_topics], self.admin()
        topics = [NewTopic("orders", KEYS), *(NewTopic(it, KEYS, config=COMPACTED) for it in self.application.state_topics)]
        for created in admin.create_topics(topics).values():
            created.result(TIMEOUT_S)

    def is_ready(self) -> bool:
        return True

    def admin(self) -> AdminClient:
        return AdminClient({"bootstrap.servers": self.deployment.kafka, "log_level": 0})

    def send(self, orders: range) -> None:
        producer, errors = Producer({"bootstrap.servers": self.deployment.kafka, "log_level": 0, "enable.idempotence": True}), []
        for order in orders:
            producer.produce("orders", body(order), f"key-{order % KEYS}", order % KEYS, on_delivery=lambda error, _: errors.append(error))
        assert not producer.flush(TIMEOUT_S) and not any(errors), errors

    def lose(self) -> None:
        admin = self.admin()
        for deleted in admin.delete_topics(self.topics).values():
            deleted.result(TIMEOUT_S)

    def restore(self) -> None:
        """docs/restore.md, "Topics and streams"."""
        for topic in self.topics:
            self.deployment.restore("topic", topic, topic)


INPUTS: dict[str, type[Input]] = {"amqp": Amqp, "kafka": Kafka, "mqtt": Mqtt, "retained": Retained}
