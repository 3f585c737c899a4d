"""Fills queues with numbered messages and reads them back. Frames are written and read by hand: pika is too slow for a million."""

import struct
from collections import Counter

from pika import frame, spec

from harness.brokers import PATIENCE, Broker
from servers import logged_in

METHOD, BODY = 1, 3
# How many publishes may be unconfirmed.
WINDOW = 2000


class Connection:
    def __init__(self, broker: Broker, vhost: str) -> None:
        self.socket = logged_in(broker.port, PATIENCE, vhost)
        self.file = self.socket.makefile("rb", 1 << 20)
        self.call(spec.Channel.Open())

    def close(self) -> None:
        self.call(spec.Connection.Close(200, "", 0, 0), 0)
        self.file.close()
        self.socket.close()

    def frame(self) -> tuple[int, bytes]:
        kind, _, size = struct.unpack(">BHI", self.file.read(7))
        return kind, self.file.read(size + 1)[:-1]

    def method(self) -> spec.amqp_object.Method:
        kind, payload = self.frame()
        assert kind == METHOD, kind
        return spec.methods[int.from_bytes(payload[:4])]().decode(payload, 4)

    def call(self, method: spec.amqp_object.Method, channel: int = 1) -> spec.amqp_object.Method:
        self.socket.sendall(frame.Method(channel, method).marshal())
        answer = self.method()
        assert not answer.NAME.endswith(".Close"), answer
        return answer


def fill(broker: Broker, vhost: str, queue: str, count: int, size: int = 100) -> None:
    """Publishes persistent messages that begin with the numbers below `count`, and waits for their confirms."""
    connection = Connection(broker, vhost)
    connection.call(spec.Confirm.Select())
    head = frame.Method(1, spec.Basic.Publish(routing_key=queue)).marshal() + frame.Header(1, size, spec.BasicProperties(delivery_mode=2)).marshal()
    head, tail = head + struct.pack(">BHI", BODY, 1, size), bytes(size - 8) + b"\xce"
    for first in range(0, count, WINDOW):
        numbers = range(first, min(first + WINDOW, count))
        connection.socket.sendall(b"".join(head + number.to_bytes(8) + tail for number in numbers))
        unconfirmed = {number + 1 for number in numbers}
        while unconfirmed:
            confirm = connection.method()
            assert isinstance(confirm, spec.Basic.Ack), confirm
            unconfirmed.difference_update(range(first + 1 if confirm.multiple else confirm.delivery_tag, confirm.delivery_tag + 1))
    connection.close()


def empty(broker: Broker, vhost: str, queue: str) -> Counter[int]:
    """Consumes all that the queue has. Returns how often each number came."""
    connection = Connection(broker, vhost)
    count = connection.call(spec.Queue.Declare(queue=queue, passive=True)).message_count
    connection.call(spec.Basic.Consume(queue=queue, no_ack=True))
    numbers: list[int] = []
    while len(numbers) < count:
        kind, payload = connection.frame()
        if kind == BODY:
            numbers.append(int.from_bytes(payload[:8]))
    connection.close()
    return Counter(numbers)
