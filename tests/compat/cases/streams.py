"""Streams over AMQP 0-9-1: declaring, policies, offsets, deliveries, filters, and what streams refuse."""

from typing import Any

from pika import spec
from pika.amqp_object import Method

from steps import (
    Cases,
    Manage,
    Quiet,
    Step,
    Until,
    ack,
    bind,
    cancel,
    consume,
    delete,
    exchange,
    get,
    nack,
    on,
    other,
    publish,
    purge,
    put,
    qos,
    queue,
    recover,
    reject,
    typed,
    wait,
)

# For each argument of other queue types, a value that they take.
OF_QUEUES: dict[str, Any] = {
    "x-expires": 60000,
    "x-message-ttl": 60000,
    "x-max-length": 10,
    "x-max-priority": 5,
    "x-overflow": "drop-head",
    "x-dead-letter-exchange": "e",
    "x-dead-letter-strategy": "at-most-once",
    "x-delivery-limit": 5,
    "x-single-active-consumer": True,
    "x-quorum-initial-group-size": 1,
    "x-queue-mode": "lazy",
    "x-queue-version": 2,
    "x-queue-master-locator": "client-local",
    "x-max-in-memory-length": 10,
    "x-consumer-timeout": 60000,
}
OF_STREAMS: dict[str, dict[str, Any]] = {
    "x-max-age": {
        "days": "7D",
        "zero": "0s",
        "negative": "-1s",
        "without-unit": "7",
        "unknown-unit": "7d",
        "two-units": "1h30m",
        "huge": f"{10**30}Y",
        "empty": "",
        "number": 7,
    },
    "x-max-length-bytes": {"good": typed("l", 20_000_000_000), "zero": 0, "negative": -1, "text": "1000"},
    "x-initial-cluster-size": {"one": 1, "many": 99, "zero": 0, "text": "1"},
    "x-queue-leader-locator": {"local": "client-local", "balanced": "balanced", "least-leaders": "least-leaders", "unknown": "nonsense"},
    "x-stream-max-segment-size-bytes": {"most": typed("l", 3_000_000_000), "more": typed("l", 3_000_000_001), "negative": -1, "text": "1000"},
    "x-stream-filter-size-bytes": {"least": 16, "less": 15, "most": 255, "more": 256, "text": "32"},
}


def stream(name: str = "s", **more: Any) -> Method:
    return queue(name, x_queue_type="stream", **more)


def store(to: str, *bodies: str, **more: Any) -> Step:
    """Publishes with a delivery mode, since RabbitMQ's streams give one to messages that have none."""
    return put(to, *bodies, delivery_mode=2, **more)


def filled(*bodies: str) -> list[Step]:
    """A stream with these messages. Each is confirmed before the next is sent, so that each is a batch of its own."""
    return [stream(), store("s", *bodies)]


def read(offset: Any, count: int, *, prefetch: int = 10, **more: Any) -> list[Step]:
    return [qos(prefetch), consume("s", x_stream_offset=offset, **more), wait(count)]


def policy(apply_to: str, definition: dict[str, Any], name: str = "streamed", priority: int = 0) -> Manage:
    return Manage(f"policies/%2F/{name}", {"pattern": "^s$", "apply-to": apply_to, "priority": priority, "definition": definition})


def valued(body: str, value: Any) -> Step:
    return store("s", body, headers={"x-stream-filter-value": value})


# RabbitMQ filters whole batches, so each message is a batch of its own. The last one matches every filter below.
VALUED: list[Step] = [stream(), valued("a", "red"), valued("b", "green"), store("s", "c"), valued("d", "blue"), valued("e", "red")]
NAMED: dict[str, Any] = {"x_stream_automatic_offset_tracking": True}
SUPER: list[Step] = [
    exchange("e", x_super_stream=True),
    *(step for number in range(2) for step in (stream(f"e-{number}"), bind(f"e-{number}", "e", str(number), {"x-stream-partition-order": number}))),
]

CASES: Cases = {
    "declare-twice": [stream(), stream(), queue("s", passive=True)],
    "declare-exclusive": [stream(exclusive=True)],
    "declare-auto-delete": [stream(auto_delete=True)],
    "declare-server-named": [stream("")],
    "declare-unknown-argument": [stream(x_nonsense=1), stream()],
    "declare-again-as-quorum": [stream(), queue("s", x_queue_type="quorum")],
    "declare-again-as-classic": [stream(), queue("s", x_queue_type="classic")],
    "declare-over-a-queue": [queue("s"), stream()],
    "declare-cluster-size-of-a-queue": [queue(x_initial_cluster_size=1)],
    **{f"declare-with-{name}": [stream(**{name: value})] for name, value in OF_QUEUES.items()},
    **{
        f"declare-{name}-{kind}": [stream(**{name: value}), stream(**{name: value}), stream()]
        for name, values in OF_STREAMS.items()
        for kind, value in values.items()
    },
    "declare-same-age-in-other-unit": [stream(x_max_age="1h"), stream(x_max_age="60m")],
    "declare-ok-counts": [*filled("a", "b"), on(2, *read("first", 2), ack(2, multiple=True)), Until("s", 2), stream()],
    "policy-for-streams": [policy("streams", {"max-age": "1h", "max-length-bytes": 1000000}), *filled("a"), *read("first", 1)],
    "policy-for-streams-and-a-queue": [policy("streams", {"max-length-bytes": 1}), queue("s"), store("s", "aa", "bb"), get("s")],
    "policy-of-queues-does-not-match": [policy("all", {"message-ttl": 0, "max-length-bytes": 1}), *filled("aa", "bb"), *read("first", 2)],
    "policy-overrides-argument": [
        policy("queues", {"max-length-bytes": 1000000}),
        stream(x_max_length_bytes=500, x_stream_max_segment_size_bytes=500),
        store("s", *(letter * 600 for letter in "abc")),
        *read("first", 1, prefetch=1),
    ],
    **{f"policy-age-{name}": [policy("streams", {"max-age": age})] for name, age in {"without-unit": "7", "zero": "0s", "number": 7}.items()},
    **{f"policy-filter-size-{size}": [policy("streams", {"stream-filter-size-bytes": size})] for size in (15, 16, 256)},
    "policy-segment-size-too-large": [policy("streams", {"stream-max-segment-size-bytes": 3_000_000_001})],
    "retention-of-the-last-message": [stream(x_max_age="1s"), store("s", "a"), Quiet(1.3), on(2, *read("first", 0), Quiet(0.2))],
    "consume-without-prefetch": [stream(), consume("s")],
    "consume-no-ack": [stream(), qos(10), consume("s", no_ack=True)],
    "consume-no-ack-without-prefetch": [stream(), consume("s", no_ack=True)],
    "consume-global-prefetch": [stream(), qos(10), qos(10, per_channel=True), consume("s")],
    "consume-only-global-prefetch": [stream(), qos(10, per_channel=True), consume("s")],
    "consume-priority": [stream(), qos(10), consume("s", x_priority=1)],
    "consume-exclusive": [stream(), qos(10), consume("s", exclusive=True), other(qos(10), consume("s"))],
    "consume-offset-of-a-queue": [queue(), qos(10), consume(x_stream_offset="first")],
    "consume-on-another-connection": [*filled("a"), other(*read("first", 1))],
    "consume-twice": [*filled("a", "b"), *read("first", 2), ack(2, multiple=True), cancel(), on(2, *read("first", 2))],
    "consume-cancelled-by-deletion": [stream(), on(2, *read("next", 0)), delete("s"), on(2, wait())],
    "offset-default": [*filled("a"), qos(10), consume("s"), store("s", "b"), wait()],
    "offset-next": [*filled("a"), *read("next", 0), store("s", "b"), wait()],
    "offset-first": [*filled("a", "b", "c"), *read("first", 3)],
    "offset-last": [*filled("a", "b", "c"), *read("last", 1)],
    **{f"offset-{name}-of-empty": [stream(), *read(offset, 0), store("s", "a"), wait()] for name, offset in {"first": "first", "last": "last"}.items()},
    **{f"offset-number-{kind}": [*filled("a", "b", "c"), *read(typed(kind, 1), 2)] for kind in "bIl"},
    "offset-too-high": [*filled("a"), *read(1000, 0), store("s", "b"), Quiet(0.2)],
    "offset-negative": [*filled("a", "b", "c"), *read(-1, 3)],
    "offset-time-past": [*filled("a", "b"), *read(typed("T", 1_000_000_000), 2)],
    "offset-time-future": [*filled("a"), *read(typed("T", 4_000_000_000), 0), store("s", "b"), wait()],
    "offset-interval": [*filled("a", "b"), *read("1h", 2)],
    **{
        f"offset-{name}": [stream(), *read(offset, 0)]
        for name, offset in {"unknown": "nonsense", "digits": "5", "zero-interval": "0s", "fraction": typed("d", 1.5), "true": True}.items()
    },
    "delivery-as-published": [
        stream(),
        exchange(),
        bind("s", "e", "key"),
        store("@e", "a", key="key", content_type="text/plain", message_id="1", priority=3, headers={"text": "t"}),
        *read("first", 1),
    ],
    "delivery-without-mode": [stream(), put("s", "a"), *read("first", 1)],
    "delivery-of-tables-and-arrays": [stream(), store("s", "a", headers={"table": {"a": "b"}, "array": ["a"]}), *read("first", 1)],
    "delivery-of-an-offset-header": [stream(), store("s", "a", headers={"x-stream-offset": typed("l", 77)}), *read("first", 1)],
    "delivery-of-an-expired-message": [stream(), store("s", "a", expiration="0"), *read("first", 1)],
    "delivery-of-a-dead-letter": [
        stream(),
        queue(x_max_length=0, x_dead_letter_exchange="", x_dead_letter_routing_key="s"),
        put("q", "a"),
        Until("s", 1),
    ],
    "transaction": [
        stream(),
        on(2, spec.Tx.Select(), publish("s", "a"), spec.Tx.Rollback(), publish("s", "b", delivery_mode=2), spec.Tx.Commit()),
        *read("first", 1),
    ],
    "prefetch-holds-back": [*filled("a", "b"), *read("first", 1, prefetch=1), Quiet(0.2)],
    **{
        f"credit-by-{name}": [*filled("a", "b"), *read("first", 1, prefetch=1), step, wait()]
        for name, step in {"ack": ack(), "nack": nack(), "reject": reject(), "reject-for-good": reject(requeue=False)}.items()
    },
    "recover": [*filled("a"), *read("first", 1), recover(), Quiet(0.2)],
    "filter-text": [*VALUED, *read("first", 2, x_stream_filter="red")],
    "filter-array": [*VALUED, *read("first", 3, x_stream_filter=["red", "blue"])],
    "filter-and-unfiltered": [*VALUED, *read("first", 3, x_stream_filter="red", x_stream_match_unfiltered=True)],
    "filter-number": [stream(), *read("first", 0, x_stream_filter=5)],
    "get": [*filled("a"), get("s", no_ack=False)],
    "purge": [*filled("a"), purge("s")],
    "delete-counts": [*filled("a", "b"), Until("s", 2), delete("s")],
    "delete-if-empty": [*filled("a"), delete("s", if_empty=True), queue("s", passive=True)],
    "delete-if-unused": [stream(), on(2, *read("next", 0)), delete("s", if_unused=True), on(2, wait())],
    "delete-and-begin-at-zero": [*filled("a"), Manage("queues/%2F/s"), *filled("b"), *read("first", 1)],
    "named-consumer-continues": [
        *filled("a", "b"),
        on(2, *read("first", 2, **NAMED), ack(1), spec.Channel.Close(200, "", 0, 0)),
        *read("first", 1, prefetch=1, **NAMED),
    ],
    "super-stream": [
        *SUPER,
        store("@e", "a", key="1"),
        store("@e", "b", key="other", mandatory=True),
        qos(10),
        consume("e-1", x_stream_offset=0),
        wait(),
    ],
}
