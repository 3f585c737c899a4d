"""A small blocking OpenWire client, for tests that must run without Java. Python has no library for the protocol."""

import collections
import dataclasses
import enum
import io
import itertools
import socket
import struct
import uuid
from typing import Any

from harness import HOST, TIMEOUT

NULL = b"\0"


class Code(enum.IntEnum):
    WIRE_FORMAT, CONNECTION, CONSUMER, PRODUCER, TRANSACTION, DESTINATION, UNSUBSCRIBE, REMOVE = 1, 3, 5, 6, 7, 8, 9, 12
    CONNECTION_ERROR, DISPATCH, ACK, BYTES, MAP, TEXT, RESPONSE, EXCEPTION = 16, 21, 22, 24, 25, 28, 30, 31
    QUEUE, TOPIC, TEMPORARY_QUEUE, TEMPORARY_TOPIC = 100, 101, 102, 103
    MESSAGE_ID, TRANSACTION_ID, CONNECTION_ID, CONSUMER_ID, PRODUCER_ID = 110, 111, 120, 122, 123


class JmsError(Exception):
    """Its arguments are the Java class and the text."""


@dataclasses.dataclass(frozen=True)
class Destination:
    name: str
    kind: int = Code.QUEUE


@dataclasses.dataclass
class Message:
    content: bytes = b"m"
    kind: int = Code.BYTES
    reply_to: Destination | None = None
    # Only received messages have these, in their encoding.
    id: bytes = dataclasses.field(default=b"", compare=False)
    consumer: bytes = dataclasses.field(default=b"", compare=False)


def text(value: str | None) -> bytes:
    return NULL if value is None else struct.pack(">?H", 1, len(value.encode())) + value.encode()


def sized(value: bytes) -> bytes:
    return struct.pack(">I", len(value)) + value


def nested(code: int, *fields: bytes) -> bytes:
    return bytes([1, code]) + b"".join(fields)


def named(destination: Destination | None) -> bytes:
    return nested(destination.kind, text(destination.name)) if destination else NULL


class Frame(io.BytesIO):
    def number(self, layout: str) -> Any:
        return struct.unpack(f">{layout}", self.read(struct.calcsize(f">{layout}")))[0]

    def text(self) -> str:
        return self.read(self.number("H")).decode() if self.number("?") else ""

    def destination(self) -> Destination | None:
        return Destination(kind=self.number("B"), name=self.text()) if self.number("?") else None

    def identifier(self) -> bytes:
        """That of a consumer, a producer or a message."""
        start = self.tell()
        if self.number("?"):
            code, _ = self.number("B"), self.text()
            if code == Code.MESSAGE_ID:
                self.identifier()
            self.read(16)
        return self.getvalue()[start : self.tell()]

    def dispatched(self) -> Message | None:
        consumer, _ = self.identifier(), self.destination()
        if not self.number("?"):
            return None
        message = Message(kind=self.number("B5x"), consumer=consumer)
        _producer, _to, _transaction, _original = self.identifier(), self.destination(), self.read(1), self.destination()
        message.id = self.identifier()
        _transaction, _group, _sequence, _correlation, _quality = self.read(1), self.text(), self.read(4), self.text(), self.read(10)
        message.reply_to, _time, _type = self.destination(), self.read(8), self.text()
        message.content = self.read(self.number("I")) if self.number("?") else b""
        return message


class Connection:
    """It says that it fails over, so the broker stores each `name` and `sequence` once."""

    def __init__(self, port: int, name: str = "") -> None:
        self.socket = socket.create_connection((HOST, port), TIMEOUT)
        self.input = self.socket.makefile("rb")
        self.name, self.numbers = name or f"ID:{uuid.uuid4()}", itertools.count(1)
        self.id = nested(Code.CONNECTION_ID, text(self.name))
        self.transaction = NULL
        self.messages = collections.deque[Message]()

    def log_in(self, user: str, password: str, client_id: str | None = None) -> None:
        self.socket.sendall(sized(struct.pack(">B8si?", Code.WIRE_FORMAT, b"ActiveMQ", 12, 0)))
        self.call(Code.CONNECTION, self.id, text(client_id), text(password), text(user), NULL * 4, b"\1", NULL * 2)

    def close(self) -> None:
        with self.socket, self.input:
            self.call(Code.REMOVE, self.id, bytes(8))

    def read(self) -> int | None:
        """Takes one frame. For a response, it returns the number of the request."""
        if not (size := self.input.read(4)):
            raise ConnectionError("the broker has closed the connection")
        frame = Frame(self.input.read(int.from_bytes(size)))
        code = frame.number("B5x")
        request = frame.number("i") if code in (Code.RESPONSE, Code.EXCEPTION) else None
        if code in (Code.EXCEPTION, Code.CONNECTION_ERROR) and frame.number("?"):
            raise JmsError(frame.text(), frame.text())
        if code == Code.DISPATCH and (message := frame.dispatched()):
            self.messages.append(message)
        return request

    def call(self, code: int, *fields: bytes, waits: bool = True) -> None:
        number = next(self.numbers)
        self.socket.sendall(sized(struct.pack(">Bi?", code, number, waits) + b"".join(fields)))
        while waits and self.read() != number:
            pass

    def member_id(self, code: int, number: int = 1) -> bytes:
        return nested(code, text(self.name), struct.pack(">qq", 1, number))

    def create_producer(self, to: Destination) -> None:
        self.call(Code.PRODUCER, self.member_id(Code.PRODUCER_ID), named(to), bytes(6))

    def send(self, to: Destination, message: Message | None = None, *, sequence: int = 0, waits: bool = True) -> None:
        producer, message = self.member_id(Code.PRODUCER_ID), message or Message()
        identifier = nested(Code.MESSAGE_ID, NULL, producer, struct.pack(">qq", sequence or next(self.numbers), 0))
        route = producer, named(to), self.transaction, NULL, identifier
        persistent = struct.pack(">7x?qB", 1, 0, 4)
        self.call(message.kind, *route, persistent, named(message.reply_to), bytes(9), b"\1", sized(message.content), bytes(38), waits=waits)

    def consume(self, source: Destination, subscription: str | None = None, *, selector: str | None = None, browses: bool = False) -> None:
        consumer, prefetch = self.member_id(Code.CONSUMER_ID, next(self.numbers)), struct.pack(">i5x", 10)
        self.call(Code.CONSUMER, consumer, bytes([browses]), named(source), prefetch, text(selector), NULL, text(subscription), bytes(10))

    def receive(self) -> Message:
        while not self.messages:
            self.read()
        return self.messages.popleft()

    def acknowledge(self, message: Message) -> None:
        self.call(Code.ACK, NULL, self.transaction, message.consumer, b"\2", message.id, message.id, struct.pack(">ix", 1))

    def begin(self) -> None:
        self.transaction = nested(Code.TRANSACTION_ID, struct.pack(">q", next(self.numbers)), self.id)
        self.call(Code.TRANSACTION, self.id, self.transaction, b"\0")

    def commit(self) -> None:
        transaction, self.transaction = self.transaction, NULL
        self.call(Code.TRANSACTION, self.id, transaction, b"\2")

    def create(self, destination: Destination) -> None:
        self.call(Code.DESTINATION, self.id, named(destination), b"\0", bytes(9))

    def delete(self, destination: Destination) -> None:
        self.call(Code.DESTINATION, self.id, named(destination), b"\1", bytes(9))
