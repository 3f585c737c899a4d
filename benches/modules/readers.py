"""Consumers that take almost no CPU time. All deliveries of a queue must have the same size, so that bytes tell their number."""

import contextlib
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from threading import Condition
from typing import Any

from pika import spec

from clients import ACK_EVERY, FRAME_HEAD, PATIENCE_S, PREFETCH, Channel


class Reader:
    """The consumer has begun once this is made. Its messages must fit into one frame."""

    def __init__(self, channel: Channel, queue: str, **arguments: Any) -> None:
        channel.send(spec.Basic.Qos(prefetch_count=PREFETCH)).expect(spec.Basic.QosOk)
        channel.send(spec.Basic.Consume(queue=queue, arguments=arguments)).expect(spec.Basic.ConsumeOk)
        self.channel, self.buffer = channel, bytearray(1 << 20)
        self.beginning = channel.buffer[channel.read :]
        self.delivery_bytes = self.received = self.acknowledged = self.messages = 0

    def receive(self) -> int:
        if size := self.channel.socket.recv_into(self.buffer):
            return size
        raise ConnectionError("the broker has closed the connection")

    def await_first(self) -> None:
        end = 0
        for expected in spec.FRAME_METHOD, spec.FRAME_HEADER, spec.FRAME_BODY:
            while len(self.beginning) < end + FRAME_HEAD.size:
                size = self.receive()
                self.beginning += self.buffer[:size]
            kind, _, size = FRAME_HEAD.unpack_from(self.beginning, end)
            if kind != expected:
                raise ConnectionError(f"the broker has sent no delivery, but {self.beginning[:200]!r}")
            end += FRAME_HEAD.size + size + 1
        self.delivery_bytes, self.received = end, len(self.beginning)

    def step(self) -> None:
        """Takes what has come, and acknowledges it."""
        if self.delivery_bytes:
            self.received += self.receive()
        else:
            self.await_first()
        self.messages = self.received // self.delivery_bytes
        if self.messages - self.acknowledged >= ACK_EVERY:
            self.channel.send(spec.Basic.Ack(self.messages, multiple=True))
            self.acknowledged = self.messages


def from_first(channel: Channel, stream: str) -> Reader:
    return Reader(channel, stream, **{"x-stream-offset": "first"})


def replay(channel: Channel, stream: str, messages: int) -> None:
    reader = from_first(channel, stream)
    while reader.messages < messages:
        reader.step()
    assert reader.received == messages * reader.delivery_bytes, f"{stream} has other messages than the {messages} that were published"


class Audience:
    """Readers that run at the same time."""

    def __init__(self, readers: list[Reader]) -> None:
        self.readers, self.progress = readers, Condition()

    def follow(self, reader: Reader) -> None:
        while True:
            reader.step()
            with self.progress:
                self.progress.notify()

    def await_all(self, messages: int) -> None:
        with self.progress:
            has_come = self.progress.wait_for(lambda: all(reader.messages >= messages for reader in self.readers), PATIENCE_S)
        assert has_come, f"of {messages} messages, the readers have got {[reader.messages for reader in self.readers]}"

    @property
    def deliveries(self) -> int:
        return sum(reader.messages for reader in self.readers)


@contextlib.contextmanager
def audience(addresses: list[str], queues: list[str]) -> Iterator[Audience]:
    """A reader for each of `queues` meanwhile, at the members in turn."""
    with ThreadPoolExecutor(len(queues)) as threads, contextlib.ExitStack() as ending:
        channels = [ending.enter_context(Channel(addresses[number % len(addresses)])) for number in range(len(queues))]
        listening = Audience([Reader(channel, queue) for channel, queue in zip(channels, queues, strict=True)])
        for reader in listening.readers:
            ending.callback(reader.channel.socket.shutdown, socket.SHUT_RDWR)
            threads.submit(listening.follow, reader)
        yield listening
