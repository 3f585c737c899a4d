"""Where the results of an application appear: in a file, a queue or a topic with the name `results`."""

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from deployment import TIMEOUT_S, Deployment


class File:
    """A line for each result."""

    def __init__(self, deployment: Deployment) -> None:
        (deployment.folder / "results").touch()
        self.file = deployment.site.enter_context((deployment.folder / "results").open())
        self.unfinished = ""

    def take(self) -> list[str]:
        *lines, self.unfinished = (self.unfinished + self.file.read()).split("\n")
        return lines


class Queue:
    """It is also bound to `amq.direct` and to the MQTT topic `results`."""

    def __init__(self, deployment: Deployment) -> None:
        self.deployment = deployment
        deployment.serving.api("PUT", "queues/%2F/results", durable=True)
        for exchange in "amq.direct", "amq.topic":
            deployment.serving.api("POST", f"bindings/%2F/e/{exchange}/q/results", routing_key="results")

    def take(self) -> list[str]:
        taken = self.deployment.serving.api("POST", "queues/%2F/results/get", count=100, ackmode="ack_requeue_false", encoding="auto")
        return [it["payload"] for it in taken]


class Topic:
    """Only committed transactions count."""

    def __init__(self, deployment: Deployment) -> None:
        settings = {"bootstrap.servers": deployment.kafka, "log_level": 0}
        admin = AdminClient(settings)
        admin.create_topics([NewTopic("results", 1)])["results"].result(TIMEOUT_S)
        self.consumer = Consumer(settings | {"group.id": "judge", "enable.auto.commit": False, "reconnect.backoff.max.ms": 1000})
        deployment.site.callback(self.consumer.close)
        self.consumer.assign([TopicPartition("results", 0, OFFSET_BEGINNING)])

    def take(self) -> list[str]:
        return [it.value().decode() for it in self.consumer.consume(1000, 0) if not it.error()]


OUTPUTS = {"amqp": Queue, "file": File, "kafka": Topic, "mqtt": Queue}
