"""AMQP clients on plain sockets. They take little CPU time, since they run on the machine that they measure."""

import random
import socket
import struct
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from threading import Event
from typing import Any, Self

from pika import spec
from pika.frame import Body, Header, Method, decode_frame

import servers

FRAME_MAX = 131_072
# A frame's type, channel and size. Its content and an end mark follow.
FRAME_HEAD = struct.Struct(">BHI")
PATIENCE_S = 300
# Bodies repeat only after this many bytes, so that no compression sees one twice.
DISTINCT_BYTES = 16 << 20
# The most bytes in one write, and without a confirm.
WRITE_BYTES, UNCONFIRMED_BYTES = 64 << 10, 4 << 20
PREFETCH, ACK_EVERY = 2000, 500
# Connections that declare queues at the same time.
DECLARERS = 30


class Channel:
    """A connection to this machine with one channel, in confirm mode."""

    def __init__(self, address: str) -> None:
        self.socket = servers.logged_in(int(address.rsplit(":", 1)[1]), PATIENCE_S)
        self.buffer, self.read = b"", 0
        self.sent = self.confirmed = 0
        self.send(spec.Channel.Open()).expect(spec.Channel.OpenOk)
        self.send(spec.Confirm.Select()).expect(spec.Confirm.SelectOk)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.close()

    def send(self, method: Any, channel: int = 1) -> Self:
        self.socket.sendall(Method(channel, method).marshal())
        return self

    def next_method(self) -> bytes:
        """Returns the next frame with a method. Contents of messages are skipped."""
        while True:
            if len(self.buffer) - self.read >= FRAME_HEAD.size:
                kind, _, size = FRAME_HEAD.unpack_from(self.buffer, self.read)
                start, end = self.read, self.read + FRAME_HEAD.size + size + 1
                if end <= len(self.buffer):
                    self.read = end
                    if kind == spec.FRAME_METHOD:
                        return self.buffer[start:end]
                    continue
            more = self.socket.recv(1 << 18)
            if not more:
                raise ConnectionError("the broker has closed the connection")
            self.buffer, self.read = self.buffer[self.read :] + more, 0

    def expect(self, kind: type) -> Any:
        method = decode_frame(self.next_method())[1].method
        if not isinstance(method, kind):
            raise ConnectionError(f"the broker has sent {method}")
        return method

    def declare(self, queue: str, arguments: dict[str, Any] | None = None, *, passive: bool = False) -> int:
        """Returns the number of its messages."""
        self.send(spec.Queue.Declare(queue=queue, durable=True, passive=passive, arguments=arguments))
        return int(self.expect(spec.Queue.DeclareOk).message_count)

    def publish(self, frames: bytes, messages: int = 1, unconfirmed: int = 0) -> None:
        """Sends messages to one queue, whose confirms come in order, and waits until few enough lack theirs."""
        self.socket.sendall(frames)
        self.sent += messages
        while self.sent - self.confirmed > unconfirmed:
            self.confirmed = self.expect(spec.Basic.Ack).delivery_tag


def message(queue: str, size: int, expiration: str | None = None, *, exchange: str = "") -> bytes:
    """The frames of a persistent message. Half of its body is random, and half is zeros."""
    body = random.randbytes(size // 2).ljust(size, b"\0")
    properties = spec.BasicProperties(delivery_mode=2, expiration=expiration)
    frames = [Method(1, spec.Basic.Publish(exchange=exchange, routing_key=queue, mandatory=True)), Header(1, size, properties)]
    most = FRAME_MAX - FRAME_HEAD.size - 1
    frames += [Body(1, body[start : start + most]) for start in range(0, size, most)]
    return b"".join(frame.marshal() for frame in frames)


class Publisher:
    """Publishes messages of one size to a queue."""

    def __init__(self, queue: str, size: int) -> None:
        self.queue, self.size, self.together = queue, size, max(1, WRITE_BYTES // size)
        writes = max(1, DISTINCT_BYTES // (size * self.together))
        self.writes = [b"".join(message(queue, size) for _ in range(self.together)) for _ in range(writes)]
        self.written = 0

    def write(self, channel: Channel) -> None:
        channel.publish(self.writes[self.written % len(self.writes)], self.together, UNCONFIRMED_BYTES // self.size)
        self.written += 1

    @property
    def messages(self) -> int:
        return self.written * self.together

    def fill(self, address: str, total_bytes: float, arguments: dict[str, Any] | None = None) -> None:
        """Publishes as fast as it goes, until it has published this much in all."""
        with Channel(address) as channel:
            channel.declare(self.queue, arguments)
            while self.messages * self.size < total_bytes:
                self.write(channel)
            channel.publish(b"", 0)

    @contextmanager
    def steadily(self, address: str, bytes_per_s: float) -> Iterator[None]:
        """Publishes at this rate meanwhile, and consumes everything."""
        ended = Event()
        with Channel(address) as channel, Channel(address) as consumer, ThreadPoolExecutor() as threads:
            channel.declare(self.queue)

            def publish() -> None:
                due = time.monotonic()
                while not ended.wait(due - time.monotonic()):
                    self.write(channel)
                    due += self.together * self.size / bytes_per_s
                channel.publish(b"", 0)

            consuming, publishing = threads.submit(consume, consumer, self.queue), threads.submit(publish)
            try:
                yield
                ended.set()
                publishing.result()
                if consuming.done():
                    consuming.result()
            finally:
                ended.set()
                consumer.socket.shutdown(socket.SHUT_RDWR)


def consume(channel: Channel, queue: str, ack_every: int = ACK_EVERY) -> None:
    """Acknowledges messages until the connection ends."""
    channel.send(spec.Basic.Qos(prefetch_count=PREFETCH)).expect(spec.Basic.QosOk)
    channel.send(spec.Basic.Consume(queue=queue)).expect(spec.Basic.ConsumeOk)
    while True:
        for _ in range(ack_every - 1):
            channel.next_method()
        channel.send(spec.Basic.Ack(channel.expect(spec.Basic.Deliver).delivery_tag, multiple=True))


@contextmanager
def probing(address: str, queue: str, frames: Callable[[], bytes], every_s: float = 0.002) -> Iterator[list[tuple[float, float]]]:
    """Publishes one message at a time to an existing queue meanwhile, and notes when each was sent and confirmed."""
    ended, times = Event(), []
    with Channel(address) as channel, ThreadPoolExecutor() as threads:
        channel.declare(queue, passive=True)

        def tick() -> None:
            while not ended.wait(every_s):
                body, sent = frames(), time.time()
                channel.publish(body)
                times.append((sent, time.time()))

        ticks = threads.submit(tick)
        try:
            yield times
        finally:
            ended.set()
        ticks.result()


def ticking(address: str, queue: str) -> AbstractContextManager[list[tuple[float, float]]]:
    """Declares a queue, and probes it every 10 ms."""
    with Channel(address) as channel:
        channel.declare(queue)
    return probing(address, queue, lambda: message(queue, 16), 0.01)


def declare_all(addresses: list[str], queues: list[str]) -> None:
    """Declares queues at all members in turn, and puts a message into each."""

    def declare(first: int) -> None:
        with Channel(addresses[first % len(addresses)]) as channel:
            for queue in queues[first::DECLARERS]:
                channel.declare(queue)
                channel.publish(message(queue, 1024))

    with ThreadPoolExecutor(DECLARERS) as threads:
        list(threads.map(declare, range(DECLARERS)))
