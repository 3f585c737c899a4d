"""STOMP, with stomp.py."""

import logging
import queue
from typing import Any

import stomp

from cases.promises.protocols.client import Client, RefusedError, way
from harness import HOST, TIMEOUT

logging.getLogger("stomp.py").disabled = True


class Stomp(Client):
    refusals = (RefusedError, stomp.exception.NotConnectedException, ConnectionError)
    client_id = ""

    def connect(self) -> None:
        self.responses, self.messages = queue.Queue[Any](), queue.Queue[Any]()
        self.on_connected = self.on_receipt = self.on_error = self.responses.put
        self.on_message = self.messages.put
        self.connection = stomp.Connection12([(HOST, self.login.ports["stomp"])], vhost=self.login.vhost)
        self.connection.set_listener("", self)
        self.connection.connect(self.login.user, self.login.password, headers={"client-id": self.client_id})
        self.ending.callback(self.connection.transport.disconnect_socket)
        self.response()

    def response(self) -> None:
        if (frame := self.responses.get(timeout=TIMEOUT)).cmd == "ERROR":
            raise RefusedError(frame.headers, frame.body)

    def do(self, command: str, *arguments: str, **headers: Any) -> None:
        """In the names of headers, `_` stands for `-`."""
        getattr(self.connection, command)(*arguments, receipt="r", **{name.replace("_", "-"): it for name, it in headers.items()})
        self.response()

    @way("Write", "TopicWrite", "FullQueue", "Quota")
    def publish(self) -> None:
        self.do("send", f"/topic/{self.key}", "m")

    @way("Write", "TopicWrite", "FullQueue", "Quota")
    def publish_in_a_transaction(self) -> None:
        self.do("begin", "t")
        self.do("send", f"/exchange/amq.topic/{self.key}", "m", transaction="t")
        self.do("commit", "t")

    @way("Read", "InternalQueues")
    def consume(self) -> None:
        self.do("subscribe", f"/amq/queue/{self.queue}", "s", "client")

    @way("ReadQuota")
    def receive(self) -> None:
        self.consume()
        self.messages.get(timeout=TIMEOUT)

    @way("Read", "Configure", "TopicRead", "MaxQueues")
    def subscribe(self) -> None:
        self.do("subscribe", f"/topic/{self.key}", "s")

    @way("Read", "InternalQueues")
    def consume_with_a_selector(self) -> None:
        self.do("subscribe", f"/amq/queue/{self.queue}", "s", "client", selector="n = 1")

    @way("Read", "Configure", "TopicRead", "MaxQueues")
    def subscribe_with_a_selector(self) -> None:
        self.do("subscribe", f"/topic/{self.key}", "s", selector="n = 1")

    @way("Read", "Configure", "TopicRead", "MaxQueues", "Audit")
    def subscribe_durably(self) -> None:
        self.do("subscribe", f"/topic/{self.key}", "s", "client", durable="true", auto_delete="false", x_queue_name="durable")

    @way("Configure", "MaxQueues", "Audit")
    def send_to_a_new_queue(self) -> None:
        self.do("send", "/queue/new", "m")

    @way("Configure", "MaxQueues")
    def temporary_queue(self) -> None:
        self.do("send", "/amq/queue/q", "m", reply_to="/temp-queue/replies")

    @way("Work")
    def work(self) -> None:
        self.do("subscribe", "/amq/queue/jobs", "s", "client")
        job = self.messages.get(timeout=TIMEOUT)
        self.connection.send(f"/topic/{self.key}", "m")
        self.do("ack", job.headers["ack"])
