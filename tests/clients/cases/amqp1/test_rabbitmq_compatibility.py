"""A member that imitates RabbitMQ 4.3, as AMQP 1.0, STOMP and the management API show it."""

import queue
import time
from typing import Any

import stomp
from proton import Delivery, Endpoint, Message, symbol, timestamp, uint
from proton.reactor import ReceiverOption

from cases.amqp1.case import Case
from harness import TIMEOUT, brokers

QUORUM = {"x-queue-type": "quorum"}


class TimesOut(ReceiverOption):  # type: ignore[misc]
    def apply(self, receiver: Any) -> None:
        receiver.properties = {symbol("rabbitmq:consumer-timeout"): uint(300)}


class Frames(stomp.ConnectionListener):  # type: ignore[misc]
    def __init__(self) -> None:
        self.frames: queue.Queue[Any] = queue.Queue()

    def on_message(self, frame: Any) -> None:
        self.frames.put(frame)

    on_connected = on_message


def counts(message: Any) -> tuple[int, int | None]:
    return message.delivery_count, (message.annotations or {}).get("x-acquired-count")


class Imitates43(Case):
    def setUp(self) -> None:
        self.cluster = brokers.holdfast("imitates", 1, ["--listeners", "stomp", "--rabbitmq-compatibility", "4.3"])
        self.host = self.vhost(self.cluster)

    def filled(self, arguments: dict[str, Any]) -> Any:
        self.cluster.declare(self.host, "q", arguments)
        connection = self.connect()
        connection.create_sender("q").send(Message("m"))
        return connection

    def test_the_version_is_reported(self) -> None:
        self.assertEqual(self.connect().conn.remote_properties["version"], "4.3.0")
        overview = self.cluster.api("GET", "overview")
        self.assertEqual((overview["rabbitmq_version"], overview["rabbitmq_compatibility"]), ("4.3.0", "4.3"))
        self.assertEqual(self.cluster.api("GET", "definitions")["rabbit_version"], "4.3.0")

    def test_releases_and_a_detach_are_no_failures(self) -> None:
        connection = self.filled({**QUORUM, "x-delivery-limit": 1})
        receiver = connection.create_receiver("q", name="first")
        self.assertEqual(counts(receiver.receive()), (0, None))
        receiver.release(delivered=False)
        self.assertEqual(counts(receiver.receive()), (0, 1))
        receiver.fetcher.unsettled[0].local.failed = True
        receiver.settle(Delivery.MODIFIED)
        self.assertEqual(counts(receiver.receive()), (1, 2))
        receiver.close()
        self.assertEqual(counts(connection.create_receiver("q").receive()), (1, 3))

    def test_a_classic_queue_still_has_the_field_delivery_count(self) -> None:
        receiver = self.filled({}).create_receiver("q")
        receiver.receive()
        receiver.fetcher.unsettled[0].local.failed = True
        receiver.settle(Delivery.MODIFIED)
        self.assertEqual(counts(receiver.receive()), (1, None))

    def test_a_delivery_time_delays_the_redelivery(self) -> None:
        receiver = self.filled(QUORUM).create_receiver("q")
        receiver.receive()
        due = time.time() + 1
        receiver.fetcher.unsettled[0].local.annotations = {symbol("x-opt-delivery-time"): timestamp(due * 1000)}
        receiver.settle(Delivery.MODIFIED)
        self.assertEqual(counts(receiver.receive()), (0, 1))
        self.assertGreater(time.time(), due - 0.2)

    def test_a_timeout_releases_the_delivery_and_the_link_waits_for_its_outcome(self) -> None:
        connection = self.filled({**QUORUM, "x-delivery-limit": 0})
        slow = connection.create_receiver("q", credit=10, name="slow", options=TimesOut())
        slow.receive()
        connection.wait(lambda: slow.fetcher.unsettled[0].remote_state == Delivery.RELEASED)
        other = connection.create_receiver("q", name="other")
        self.assertEqual(counts(other.receive()), (0, 1))
        self.assertTrue(slow.state & Endpoint.REMOTE_ACTIVE and not slow.fetcher.has_message)
        other.close()
        slow.accept()
        self.assertEqual(slow.receive().body, "m", "the late outcome has only resumed the link")

    def test_a_nack_of_stomp_is_no_failure(self) -> None:
        self.filled({**QUORUM, "x-delivery-limit": 0})
        client, listener = stomp.Connection12([("127.0.0.1", self.cluster.listeners()["stomp"])], vhost=self.host), Frames()
        client.set_listener("", listener)
        client.connect("guest", "guest", wait=True)
        self.addCleanup(client.disconnect)
        self.assertEqual(listener.frames.get(timeout=TIMEOUT).headers["server"], "RabbitMQ/4.3.0")
        client.subscribe("/amq/queue/q", "s", ack="client-individual")
        for acquired in None, "1", "2":
            headers = listener.frames.get(timeout=TIMEOUT).headers
            self.assertEqual((headers.get("x-delivery-count"), headers.get("x-acquired-count")), (None, acquired))
            client.nack(headers["ack"])
