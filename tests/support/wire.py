"""AMQP connections that show every method of the server. pika only encodes and decodes frames."""

import contextlib
import dataclasses
import socket
import struct
import time
from collections.abc import Iterator
from typing import Any

from pika import data, frame, spec
from pika.amqp_object import Method

# Time limit for each answer, in seconds. Only a case without an answer waits that long.
PATIENCE = 30.0

FORMATS = {"b": ">b", "B": ">B", "s": ">h", "u": ">H", "I": ">i", "i": ">I", "l": ">q", "f": ">f", "d": ">d", "T": ">Q"}


@dataclasses.dataclass(frozen=True)
class Field:
    """A value of a field table with its AMQP type. Python has fewer types than AMQP."""

    kind: str
    value: Any

    def encoded(self) -> bytes:
        if self.kind == "raw":
            return bytes(self.value)
        return self.kind.encode() + struct.pack(FORMATS[self.kind], self.value)

    def __str__(self) -> str:
        return f"{self.kind}:{self.value}"


@contextlib.contextmanager
def typed_fields() -> Iterator[None]:
    """Makes pika encode and decode table values as `Field`, except strings, tables, arrays and booleans."""
    encode, decode = data.encode_value, data.decode_value

    def encode_value(pieces: list[bytes], value: Any) -> int:
        if isinstance(value, Field):
            pieces.append(value.encoded())
            return len(pieces[-1])
        return int(encode(pieces, value))

    def decode_value(encoded: bytes, offset: int) -> tuple[Any, int]:
        kind = encoded[offset : offset + 1].decode("latin-1")
        if kind in FORMATS:
            (value,) = struct.unpack_from(FORMATS[kind], encoded, offset + 1)
            return Field(kind, value), offset + 1 + struct.calcsize(FORMATS[kind])
        value, end = decode(encoded, offset)
        return (value if kind in "SAFtV" else Field(kind, value)), end

    data.encode_value, data.decode_value = encode_value, decode_value
    try:
        yield
    finally:
        data.encode_value, data.decode_value = encode, decode


@dataclasses.dataclass
class Event:
    """A method that the server sent, with its content. `None` as `method`: the connection has ended."""

    channel: int
    method: Method | None
    properties: spec.BasicProperties | None = None
    body: bytes = b""


@dataclasses.dataclass(frozen=True)
class Login:
    """The log-in of a connection. The defaults are those of most clients."""

    user: str = "guest"
    password: str = "guest"
    vhost: str = "/"
    mechanism: str = "PLAIN"
    response: bytes | None = None
    channel_max: int = 2047
    frame_max: int = 131072
    capabilities: tuple[str, ...] = (
        "authentication_failure_close",
        "basic.nack",
        "connection.blocked",
        "consumer_cancel_notify",
        "exchange_exchange_bindings",
        "publisher_confirms",
    )

    def start_ok(self) -> Method:
        response = self.response if self.response is not None else f"\0{self.user}\0{self.password}".encode()
        properties = {"product": "compat", "capabilities": dict.fromkeys(self.capabilities, True)}
        return spec.Connection.StartOk(properties, self.mechanism, response, "en_US")


class Wire:
    """A socket that sends methods and receives events."""

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=PATIENCE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.frame_max = 131072
        self.unread = b""
        self.unfinished: dict[int, tuple[Event, int]] = {}
        self.ended = False

    def close(self) -> None:
        self.ended = True
        self.socket.close()

    def send(self, octets: bytes) -> None:
        try:
            self.socket.sendall(octets)
        except OSError:
            pass  # The last answers can still be read.

    def send_method(self, channel: int, method: Method) -> None:
        self.send(frame.Method(channel, method).marshal())

    def send_content(self, channel: int, method: Method, properties: spec.BasicProperties, body: bytes) -> None:
        frames = [frame.Method(channel, method), frame.Header(channel, len(body), properties)]
        size = self.frame_max - 8
        frames += [frame.Body(channel, body[at : at + size]) for at in range(0, len(body), size)]
        self.send(b"".join(each.marshal() for each in frames))

    def events(self, seconds: float = PATIENCE) -> Iterator[Event]:
        """Yields the server's events. Ends after `seconds`, once all received events were yielded."""
        until = time.monotonic() + seconds
        while not self.ended:
            used, received = frame.decode_frame(self.unread)
            if received is not None:
                self.unread = self.unread[used:]
                event = self._assemble(received)
                if event is not None:
                    yield event
                continue
            remaining = until - time.monotonic()
            if remaining <= 0:
                return
            self.socket.settimeout(remaining)
            try:
                octets = self.socket.recv(1 << 18)
            except TimeoutError:
                return
            except OSError:
                octets = b""
            self.unread += octets
            if not octets:
                self.ended = True
                yield Event(0, None)

    def _assemble(self, received: Any) -> Event | None:
        """Returns an event if this frame completes it. A method with content is complete with its whole body."""
        if isinstance(received, frame.Heartbeat):
            return None
        if isinstance(received, frame.ProtocolHeader):
            return Event(0, received)
        channel = received.channel_number
        if isinstance(received, frame.Method):
            event = Event(channel, received.method)
            if not spec.has_content(received.method.INDEX):
                return event
            self.unfinished[channel] = (event, -1)
            return None
        event, size = self.unfinished.pop(channel)
        if isinstance(received, frame.Header):
            event.properties, size = received.properties, received.body_size
        else:
            event.body += received.fragment
        if len(event.body) == size:
            return event
        self.unfinished[channel] = (event, size)
        return None
