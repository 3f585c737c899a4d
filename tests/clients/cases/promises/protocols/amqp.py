"""AMQP 0-9-1, with pika."""

import pika
from pika import exceptions

from cases.promises.protocols.client import Client, way
from harness import HOST, TIMEOUT


class Amqp(Client):
    refusals = (
        exceptions.ChannelClosedByBroker,
        exceptions.ConnectionClosedByBroker,
        exceptions.NackError,
        exceptions.ProbableAuthenticationError,
        exceptions.ProbableAccessDeniedError,
    )

    def connect(self) -> None:
        login = self.login
        credentials = pika.PlainCredentials(login.user, login.password)
        settings = pika.ConnectionParameters(HOST, login.ports["amqp"], login.vhost, credentials, stack_timeout=TIMEOUT)
        self.connection = self.ending.enter_context(pika.BlockingConnection(settings))
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()

    @way("Write", "TopicWrite", "FullQueue", "Quota")
    def publish(self) -> None:
        self.channel.basic_publish("amq.topic", self.key, b"m")

    @way("Write", "TopicWrite", "FullQueue", "Quota")
    def publish_in_a_transaction(self) -> None:
        channel = self.connection.channel()
        channel.tx_select()
        channel.basic_publish("amq.topic", self.key, b"m")
        channel.tx_commit()

    @way("TopicWrite")
    def cc(self, header: str = "CC") -> None:
        self.channel.basic_publish("amq.topic", "own.a", b"m", pika.BasicProperties(headers={header: [self.key]}))

    @way("TopicWrite")
    def bcc(self) -> None:
        self.cc("BCC")

    @way("TopicWrite")
    def cc_to_an_mqtt_session(self) -> None:
        self.channel.basic_publish("", self.key, b"m", pika.BasicProperties(headers={"CC": ["mqtt-subscription-cqos1"]}))

    @way("Write", "Read")
    def dead_letter_exchange(self) -> None:
        self.channel.queue_declare("dying", arguments={"x-dead-letter-exchange": "amq.topic"})

    @way("Write", "Read", "Configure")
    def alternate_exchange(self) -> None:
        self.channel.exchange_declare("first", arguments={"alternate-exchange": "amq.topic"})

    @way("Write", "Read", "TopicRead", "InternalQueues")
    def bind(self) -> None:
        self.channel.queue_bind(self.queue, "amq.topic", self.key)

    @way("Write", "Read", "TopicRead")
    def bind_exchange(self) -> None:
        self.channel.exchange_bind("amq.fanout", "amq.topic", self.key)

    @way("Read", "InternalQueues")
    def consume(self) -> None:
        self.channel.basic_consume(self.queue, lambda *_: None)

    @way("Read")
    def read_stream(self) -> None:
        self.channel.basic_qos(prefetch_count=1)
        self.channel.basic_consume("log", lambda *_: None)

    @way("Read", "InternalQueues", "ReadQuota")
    def get(self) -> None:
        self.channel.basic_get(self.queue)

    @way("ReadQuota")
    def receive(self, queue: str = "q", arguments: dict[str, str] | None = None) -> None:
        self.channel.basic_qos(prefetch_count=1)
        assert next(self.channel.consume(queue, arguments=arguments, inactivity_timeout=TIMEOUT))[0]

    @way("ReadQuota")
    def receive_from_a_stream(self) -> None:
        self.receive("log", {"x-stream-offset": "first"})

    @way("Read", "InternalQueues")
    def purge(self) -> None:
        self.channel.queue_purge(self.queue)

    @way("Configure", "MaxQueues", "Audit")
    def declare(self) -> None:
        self.channel.queue_declare("new", durable=True)

    @way("MaxQueues")
    def delayed_exchange(self) -> None:
        self.channel.exchange_declare("later", "x-delayed-message", durable=True, arguments={"x-delayed-type": "direct"})

    @way("Configure", "InternalQueues", "Audit")
    def delete(self) -> None:
        self.channel.queue_delete(self.queue)

    @way("Work")
    def work(self, channels: int = 1) -> None:
        opened = [self.connection.channel() for _ in range(channels)]
        job, _, _ = next(opened[0].consume("jobs", inactivity_timeout=TIMEOUT))
        opened[-1].basic_publish("amq.topic", self.key, b"m")
        opened[0].basic_ack(job.delivery_tag)

    @way("Work")
    def work_on_two_channels(self) -> None:
        self.work(channels=2)

    @way("Work")
    def work_in_a_transaction(self) -> None:
        channel = self.connection.channel()
        channel.tx_select()
        job, _, _ = channel.basic_get("jobs")
        channel.basic_publish("amq.topic", self.key, b"m")
        channel.basic_ack(job.delivery_tag)
        channel.tx_commit()
