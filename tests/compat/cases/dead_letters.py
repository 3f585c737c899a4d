"""Dead letters: arguments, where they go, and what their headers say."""

from typing import Any

from steps import Cases, Quiet, Step, Until, bind, consume, declares, exchange, get, nack, on, publish, purge, put, queue, reject, typed, wait

LETTERS: dict[str, Any] = {"x_dead_letter_exchange": "", "x_dead_letter_routing_key": "d"}


def refused(*before: Step, **properties: Any) -> list[Step]:
    """Rejects a message, and consumes it from the dead-letter queue."""
    return [
        *(before or (queue("d"), queue(**LETTERS))),
        on(2, consume("d", no_ack=True)),
        put("q", "m", **properties),
        get(no_ack=False),
        reject(requeue=False),
        on(2, wait()),
    ]


TYPES = {
    "short": typed("s", 5),
    "long": typed("l", 5),
    "time": typed("T", 5),
    "float": typed("f", 1.5),
    "void": None,
    "octets": b"\0\1",
    "array": [typed("b", 1), {"a": True}],
}

# An `x-death` header, as in a dead letter that a program publishes again.
DEATH = {"count": typed("l", 3), "exchange": "", "queue": "q", "reason": "rejected", "routing-keys": ["q"], "time": typed("T", 1500000000)}

CASES: Cases = {
    **declares("x-dead-letter-exchange", {"good": "amq.fanout", "missing": "nobody", "empty": "", "number": 1}),
    **declares("x-dead-letter-routing-key", {"good": "k", "number": 1}, x_dead_letter_exchange="amq.fanout"),
    "key-without-exchange": [queue(x_dead_letter_routing_key="k")],
    **declares("x-dead-letter-strategy", {"at-most-once": "at-most-once", "unknown": "nonsense"}, x_queue_type="quorum", **LETTERS),
    "strategy-classic": [queue(x_dead_letter_strategy="at-most-once")],
    "strategy-at-least-once": [queue(x_queue_type="quorum", x_dead_letter_strategy="at-least-once", x_overflow="reject-publish", **LETTERS)],
    "strategy-at-least-once-drop-head": [queue(x_queue_type="quorum", x_dead_letter_strategy="at-least-once", **LETTERS)],
    **declares("x-delivery-limit", {"good": 5, "zero": 0, "negative": -1, "text": "5"}, x_queue_type="quorum"),
    "delivery-limit-classic": [queue(x_delivery_limit=5)],
    "refused": refused(),
    "refused-types-of-headers": refused(headers=TYPES),
    "refused-properties": refused(delivery_mode=2, correlation_id="c", priority=3, message_id="m", timestamp=5),
    "refused-with-headers-of-almost-a-frame": refused(headers={"long": "x" * 130_800}),
    "refused-not-durable": refused(queue("d", durable=False), queue(durable=False, **LETTERS)),
    "refused-quorum": refused(queue("d"), queue(x_queue_type="quorum", **LETTERS)),
    "own-key": refused(queue("d"), exchange(), bind("d", "e", "q"), queue(x_dead_letter_exchange="e")),
    "own-key-of-an-exchange": [
        queue("d"),
        exchange("dead", "topic"),
        bind("d", "dead", "a.#"),
        queue(x_dead_letter_exchange="dead"),
        exchange(),
        bind("q", "e", "a.b"),
        on(2, consume("d", no_ack=True)),
        put("@e", "m", key="a.b"),
        get(no_ack=False),
        nack(requeue=False),
        on(2, wait()),
    ],
    "copies": refused(headers={"CC": ["x", "y"]}),
    "blind-copies": refused(headers={"BCC": ["x"]}),
    "copies-own-key": refused(queue("d"), exchange(kind="fanout"), bind("d", "e"), queue(x_dead_letter_exchange="e"), headers={"CC": ["x"]}),
    "missing-exchange-drops": [queue(x_dead_letter_exchange="nobody"), publish(), get(no_ack=False), nack(requeue=False), get()],
    "to-itself-by-refusal": [
        queue(x_dead_letter_exchange="", x_dead_letter_routing_key="q"),
        on(2, consume()),
        put("q", "m"),
        on(2, wait(), nack(1, requeue=False), wait(), nack(2, requeue=False), wait()),
    ],
    "twice": [
        queue("end"),
        queue("d", x_dead_letter_exchange="", x_dead_letter_routing_key="end"),
        queue(**LETTERS),
        on(2, consume("end", no_ack=True)),
        put("q", "m", headers={"a": 1}),
        get(no_ack=False),
        nack(requeue=False),
        Until("d", 1),
        get("d", no_ack=False),
        nack(2, requeue=False),
        on(2, wait()),
    ],
    "header-of-the-client-no-list": refused(headers={"x-death": "mine"}),
    "header-of-the-client-list": refused(headers={"x-death": [{"queue": "q", "reason": "rejected", "count": typed("l", 3)}]}),
    "header-published-again": refused(
        headers={"x-death": [DEATH], "x-first-death-queue": "q", "x-first-death-reason": "rejected", "x-first-death-exchange": ""}
    ),
    "header-of-the-client-first": refused(headers={"x-first-death-queue": "mine"}),
    "delivery-limit": [
        queue("d"),
        queue(x_queue_type="quorum", x_delivery_limit=1, **LETTERS),
        on(2, consume("d", no_ack=True)),
        put("q", "m"),
        get(no_ack=False),
        nack(),
        get(no_ack=False),
        nack(),
        on(2, wait()),
    ],
    "full-target-at-most-once": [
        queue("d", x_max_length=1, x_overflow="reject-publish"),
        queue(x_queue_type="quorum", x_dead_letter_strategy="at-most-once", **LETTERS),
        put("q", "a", "b"),
        *[get(no_ack=False)] * 2,
        nack(2, multiple=True, requeue=False),
        Until("d", 1),
        Quiet(1),
        queue("d", passive=True),
        purge("d"),
        Quiet(1),
        get("d"),
    ],
    "multiple-in-order": [
        queue("d"),
        queue(**LETTERS),
        on(2, consume("d", no_ack=True)),
        put("q", "a", "b", "c"),
        *[get(no_ack=False)] * 3,
        nack(3, multiple=True, requeue=False),
        on(2, wait(3)),
    ],
}
