"""The steps of which cases consist. Each step is a method to send, or one of the classes here."""

import dataclasses
from collections.abc import Callable
from typing import Any, TypeAlias

from pika import spec
from pika.amqp_object import Method

from wire import Field, Login


@dataclasses.dataclass(frozen=True)
class Publish:
    """Sends a message. On a channel with confirms, waits for the confirm."""

    exchange: str
    key: str | bytes
    body: bytes
    mandatory: bool
    immediate: bool
    properties: dict[str, Any]


@dataclasses.dataclass(frozen=True)
class Reply:
    """Publishes to the `reply_to` of the last message that arrived on any channel."""

    body: bytes


@dataclasses.dataclass(frozen=True)
class WithReplyName:
    """A step that is made from the `reply_to` of the last message that arrived on any channel."""

    make: Callable[[str], "Step"]


@dataclasses.dataclass(frozen=True)
class Wait:
    """Waits for `count` more methods on this channel that are not answers, such as deliveries."""

    count: int


@dataclasses.dataclass(frozen=True)
class Quiet:
    """Waits for this time, to show that nothing arrives on this channel."""

    seconds: float


@dataclasses.dataclass(frozen=True)
class Before:
    """The steps so far race with a timer of the server. If they took this long, the case starts again."""

    seconds: float


@dataclasses.dataclass(frozen=True)
class Until:
    """Waits until the queue has this number of messages. `None`: until the queue does not exist."""

    queue: str
    messages: int | None


@dataclasses.dataclass(frozen=True)
class On:
    """Steps on another channel, and on another connection if one is named. Both are opened at their first use."""

    channel: int
    steps: tuple["Step", ...]
    connection: str


@dataclasses.dataclass(frozen=True)
class Connect:
    """Opens a connection with this log-in. The transcript includes the answers to the log-in.

    `None`: sends nothing yet.
    """

    connection: str
    login: Login | None


@dataclasses.dataclass(frozen=True)
class Octets:
    """Sends raw bytes on the present connection, and waits for `answers` methods on any channel."""

    octets: bytes
    answers: int


@dataclasses.dataclass(frozen=True)
class Drop:
    """Closes a connection's socket without `connection.close`. The server notices this a little later."""

    connection: str


@dataclasses.dataclass(frozen=True)
class Manage:
    """Sets an object through the management API, such as `policies/%2F/NAME`. Without a body, deletes the object."""

    path: str
    body: dict[str, Any] | None = None


Step: TypeAlias = Method | Publish | Reply | WithReplyName | Wait | Quiet | Before | Until | On | Connect | Octets | Drop | Manage
Cases: TypeAlias = dict[str, list[Step]]


def typed(kind: str, value: float) -> Field:
    """A number with its AMQP type: b, s, I, l are signed, B, u, i unsigned, f, d floating-point, and T a time."""
    return Field(kind, value)


def arguments(given: dict[str, Any]) -> dict[str, Any]:
    """Converts names such as `x_max_length` to `x-max-length`."""
    return {name.replace("_", "-"): value for name, value in given.items()}


def queue(
    name: str = "q",
    *,
    passive: bool = False,
    durable: bool = True,
    exclusive: bool = False,
    auto_delete: bool = False,
    nowait: bool = False,
    **more: Any,
) -> Method:
    return spec.Queue.Declare(0, name, passive, durable, exclusive, auto_delete, nowait, arguments(more))


def exchange(
    name: str = "e",
    kind: str = "direct",
    *,
    passive: bool = False,
    durable: bool = True,
    auto_delete: bool = False,
    internal: bool = False,
    nowait: bool = False,
    **more: Any,
) -> Method:
    return spec.Exchange.Declare(0, name, kind, passive, durable, auto_delete, internal, nowait, arguments(more))


def bind(to: str, source: str, key: str = "", table: dict[str, Any] | None = None) -> Method:
    return spec.Queue.Bind(0, to, source, key, False, table or {})


def unbind(to: str, source: str, key: str = "", table: dict[str, Any] | None = None) -> Method:
    return spec.Queue.Unbind(0, to, source, key, table or {})


def bind_exchange(to: str, source: str, key: str = "", table: dict[str, Any] | None = None) -> Method:
    return spec.Exchange.Bind(0, to, source, key, False, table or {})


def delete(name: str = "q", *, if_unused: bool = False, if_empty: bool = False) -> Method:
    return spec.Queue.Delete(0, name, if_unused, if_empty)


def delete_exchange(name: str = "e", *, if_unused: bool = False) -> Method:
    return spec.Exchange.Delete(0, name, if_unused)


def purge(name: str = "q") -> Method:
    return spec.Queue.Purge(0, name)


def consume(
    name: str = "q",
    tag: str = "c",
    *,
    no_local: bool = False,
    no_ack: bool = False,
    exclusive: bool = False,
    nowait: bool = False,
    **more: Any,
) -> Method:
    return spec.Basic.Consume(0, name, tag, no_local, no_ack, exclusive, nowait, arguments(more))


def cancel(tag: str = "c") -> Method:
    return spec.Basic.Cancel(tag)


def get(name: str = "q", *, no_ack: bool = True) -> Method:
    return spec.Basic.Get(0, name, no_ack)


def ack(tag: int = 1, *, multiple: bool = False) -> Method:
    return spec.Basic.Ack(tag, multiple)


def nack(tag: int = 1, *, multiple: bool = False, requeue: bool = True) -> Method:
    return spec.Basic.Nack(tag, multiple, requeue)


def reject(tag: int = 1, *, requeue: bool = True) -> Method:
    return spec.Basic.Reject(tag, requeue)


def recover(*, requeue: bool = True) -> Method:
    return spec.Basic.Recover(requeue)


def qos(count: int, *, per_channel: bool = False, size: int = 0) -> Method:
    return spec.Basic.Qos(size, count, per_channel)


def confirm() -> Method:
    return spec.Confirm.Select()


def publish(to: str = "q", body: str = "m", *, key: str | bytes = "", mandatory: bool = False, immediate: bool = False, **properties: Any) -> Publish:
    """Publishes to the queue `to`. If `to` is `@NAME`, publishes to the exchange NAME with `key`."""
    if to.startswith("@"):
        return Publish(to[1:], key, body.encode(), mandatory, immediate, properties)
    return Publish("", to, body.encode(), mandatory, immediate, properties)


def put(to: str, *bodies: str, key: str = "", **properties: Any) -> On:
    """Publishes with confirms, on a separate channel."""
    return on(9, confirm(), *(publish(to, body, key=key, **properties) for body in bodies))


def on(channel: int, *steps: Step, connection: str = "") -> On:
    return On(channel, steps, connection)


def other(*steps: Step) -> On:
    """Steps on a second connection."""
    return On(1, steps, "other")


def wait(count: int = 1) -> Wait:
    return Wait(count)


def declares(argument: str, values: dict[str, Any], **more: Any) -> Cases:
    """One case for each value of an argument. It declares a queue twice with the argument, and once without it."""
    return {
        f"declare-{argument}-{name}": [queue(**{argument: value}, **more), queue(**{argument: value}, **more), queue(**more)]
        for name, value in values.items()
    }


# Values for arguments that are numbers. Some are valid for all of these arguments, some for a few, some for none.
NUMBERS: dict[str, Any] = {
    "good": 60000,
    "short": typed("s", 30000),
    "long": typed("l", 60000),
    "unsigned": typed("i", 60000),
    "zero": 0,
    "negative": -1,
    "text": "60000",
    "fraction": typed("d", 1.5),
    "true": True,
    "void": None,
    "table": {},
    "over-32-bits": typed("l", 2**32),
    "over-53-bits": typed("l", 2**60),
}
