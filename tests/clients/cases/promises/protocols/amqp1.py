"""AMQP 1.0, which JMS uses too, with Qpid Proton."""

from typing import Any

from proton import ConnectionException, LinkException, Message, symbol
from proton.reactor import AtMostOnce, Copy, Selector
from proton.utils import BlockingConnection, SendException

from cases.promises.protocols.client import Client, RefusedError, way
from harness import HOST, TIMEOUT


class Amqp1(Client):
    refusals = (ConnectionException, LinkException, SendException, RefusedError)
    sender: Any = None

    def connect(self) -> None:
        login = self.login
        options = {"virtual_host": f"vhost:{login.vhost}", "allowed_mechs": "PLAIN", "timeout": TIMEOUT}
        self.connection = BlockingConnection(f"{HOST}:{login.ports['amqp']}", user=login.user, password=login.password, **options)
        self.ending.callback(self.connection.close)
        # A refused connection is opened first, and then closed.
        self.anonymous = self.connection.create_sender(None)

    def manage(self, method: str, path: str) -> None:
        """RabbitMQ's management over AMQP 1.0."""
        sender = self.connection.create_sender("/management", name="pair", options=AtMostOnce())
        receiver = self.connection.create_receiver("/management", name="pair", credit=1, options=AtMostOnce())
        sender.send(Message(id="1", subject=method, address=path, reply_to="$me"))
        if int((response := receiver.receive()).subject) >= 400:
            raise RefusedError(response.body)

    @way("Write", "TopicWrite", "FullQueue", "Quota")
    def publish(self) -> None:
        self.sender = self.sender or self.connection.create_sender(f"/exchanges/amq.topic/{self.key}")
        self.sender.send(Message("m"))

    @way("Write", "TopicWrite", "FullQueue", "Quota")
    def publish_without_a_target(self) -> None:
        self.anonymous.send(Message("m", address=f"/exchanges/amq.topic/{self.key}"))

    @way("TopicWrite")
    def publish_by_subject(self) -> None:
        self.connection.create_sender("/exchange/amq.topic").send(Message("m", subject=self.key))

    @way("TopicWrite")
    def cc(self) -> None:
        self.anonymous.send(Message("m", address="/exchanges/amq.topic/own.a", annotations={symbol("x-cc"): [self.key]}))

    @way("Read", "InternalQueues")
    def consume(self) -> None:
        self.connection.create_receiver(f"/queues/{self.queue}")

    @way("Read", "InternalQueues")
    def browse(self) -> None:
        self.connection.create_receiver(f"/queues/{self.queue}", options=Copy())

    @way("ReadQuota")
    def receive(self) -> None:
        self.connection.create_receiver("/queues/q").receive()

    @way("ReadQuota")
    def receive_a_copy(self) -> None:
        self.connection.create_receiver("/queues/q", options=Copy()).receive()

    @way("Read", "Configure", "TopicRead", "MaxQueues")
    def subscribe(self) -> None:
        self.connection.create_receiver(f"/topic/{self.key}")

    @way("Read", "InternalQueues")
    def consume_with_a_selector(self) -> None:
        self.connection.create_receiver(f"/queues/{self.queue}", options=Selector("n = 1"))

    @way("Read")
    def browse_with_a_selector(self) -> None:
        self.connection.create_receiver(f"/queues/{self.queue}", options=[Copy(), Selector("n = 1")])

    @way("Read", "Configure", "TopicRead", "MaxQueues")
    def subscribe_with_a_selector(self) -> None:
        self.connection.create_receiver(f"/topic/{self.key}", options=Selector("n = 1"))

    @way("Configure", "MaxQueues")
    def temporary_queue(self) -> None:
        self.connection.create_receiver(None, dynamic=True)

    @way("Configure", "MaxQueues", "Audit")
    def attach_to_a_new_queue(self) -> None:
        self.connection.create_sender("new")

    @way("Read", "InternalQueues")
    def purge(self) -> None:
        self.manage("DELETE", f"/queues/{self.queue}/messages")

    @way("Configure", "InternalQueues", "Audit")
    def delete(self) -> None:
        self.manage("DELETE", f"/queues/{self.queue}")

    @way("Work")
    def work(self) -> None:
        sender = self.connection.create_sender(f"/exchanges/amq.topic/{self.key}", options=AtMostOnce())
        receiver = self.connection.create_receiver("/queues/jobs")
        receiver.receive()
        sender.send(Message("m"))
        receiver.accept()
