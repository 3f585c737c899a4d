"""Messages that expire: `x-message-ttl` of the queue, `expiration` of the message."""

from typing import Any

from steps import NUMBERS, Before, Cases, Quiet, Step, Until, bind, consume, declares, exchange, get, nack, on, publish, put, queue, wait


def dead_letter(message: Step, **arguments: Any) -> list[Step]:
    """Lets a message expire, and consumes it from the dead-letter queue."""
    letters: dict[str, Any] = {"x_dead_letter_exchange": "", "x_dead_letter_routing_key": "d"}
    return [queue("d"), queue(**arguments, **letters), on(2, consume("d", no_ack=True)), message, on(2, wait())]


def expiration(text: str) -> list[Step]:
    """Publishes a message with this text as its expiration, and gets the message."""
    return [queue(), publish(expiration=text), get(), get()]


CASES: Cases = {
    **declares("x-message-ttl", NUMBERS),
    "expiration-kept": expiration("60000"),
    "expiration-empty": expiration(""),
    "expiration-negative": expiration("-1"),
    "expiration-word": expiration("soon"),
    "expiration-fraction": expiration("60000.5"),
    "expiration-with-space": expiration(" 60000"),
    "expiration-with-zeros": expiration("0060000"),
    "expiration-with-plus": expiration("+60000"),
    "expiration-over-32-bits": expiration("4294967296"),
    "expiration-over-64-bits": expiration("99999999999999999999"),
    "expiration-no-queue": [publish("nobody", expiration="soon"), queue()],
    "expiration-among-others": [
        queue(),
        publish(body="1"),
        publish(body="2", expiration="60000"),
        publish(body="3"),
        publish(body="4", expiration="60000"),
        publish(body="5"),
        *(get() for _ in range(6)),
    ],
    "queue-drops": [queue(x_message_ttl=20), put("q", "a", "b"), Until("q", 0), get()],
    "queue-dead-letters": dead_letter(put("q", "m"), x_message_ttl=20),
    "queue-dead-letters-not-durable": [
        queue("d", durable=False),
        queue(durable=False, x_message_ttl=20, x_dead_letter_exchange="", x_dead_letter_routing_key="d"),
        on(2, consume("d", no_ack=True)),
        put("q", "m"),
        on(2, wait()),
    ],
    "message-drops": [queue(), put("q", "m", expiration="20"), Until("q", 0), get()],
    "message-dead-letters": dead_letter(put("q", "m", expiration="20", headers={"a": 1}, delivery_mode=2)),
    "shorter-one-counts-queue": dead_letter(put("q", "m", expiration="60000"), x_message_ttl=20),
    "shorter-one-counts-message": dead_letter(put("q", "m", expiration="20"), x_message_ttl=60000),
    "zero-without-consumer": [queue(x_message_ttl=0), put("q", "m"), Until("q", 0), get()],
    "zero-with-consumer": [queue(x_message_ttl=0), on(2, consume(no_ack=True)), put("q", "m"), on(2, wait())],
    "zero-message-with-consumer": [queue(), on(2, consume(no_ack=True)), put("q", "m", expiration="0"), on(2, wait())],
    "zero-message-dead-letters": dead_letter(put("q", "m", expiration="0")),
    "order-of-dead-letters": [*dead_letter(put("q", "a", "b", "c"), x_message_ttl=20), on(2, wait(2))],
    "behind-one-that-stays": [queue(), put("q", "a"), put("q", "b", expiration="20"), Quiet(0.3), get(), get()],
    "unacked-does-not-expire": [
        queue(),
        publish(expiration="1000"),
        get(no_ack=False),
        Before(1),
        Quiet(1.3),
        queue(passive=True),
        nack(),
        Until("q", 0),
        get(),
    ],
    "returned-dead-letters": [*dead_letter(on(1, publish(expiration="1000"), get(no_ack=False), Before(1), Quiet(1.3), nack()))],
    "refused-loses-its-time": [*dead_letter(on(1, publish(expiration="60000"), get(no_ack=False), nack(requeue=False)))],
    "dead-letter-queue-with-ttl": [
        queue("e"),
        queue("d", x_message_ttl=20, x_dead_letter_exchange="", x_dead_letter_routing_key="e"),
        queue(x_message_ttl=20, x_dead_letter_exchange="", x_dead_letter_routing_key="d"),
        on(2, consume("e", no_ack=True)),
        put("q", "m"),
        on(2, wait()),
    ],
    "cycle-is-kept-alive-by-consumers": [
        queue("d", x_dead_letter_exchange="", x_dead_letter_routing_key="q"),
        queue(x_message_ttl=20, x_dead_letter_exchange="", x_dead_letter_routing_key="d"),
        on(2, consume("d")),
        put("q", "m"),
        on(2, wait(), nack(1, requeue=False), wait(), nack(2, requeue=False), wait()),
    ],
    "cycle-of-expiry-is-cut": [
        exchange("back", "fanout"),
        queue("d", x_message_ttl=20, x_dead_letter_exchange="back"),
        queue(x_dead_letter_exchange="", x_dead_letter_routing_key="d"),
        # This queue shows when the message would be back in `q`. It would stay there, since it has lost its expiration.
        queue("witness"),
        bind("q", "back"),
        bind("witness", "back"),
        put("q", "m", expiration="20"),
        Until("witness", 1),
        get(),
        get("d"),
    ],
    "header-ttl-is-nothing": [queue(), publish(headers={"x-message-ttl": 1}), Quiet(0.1), get()],
    "quorum-queue": dead_letter(put("q", "m"), x_message_ttl=20, x_queue_type="quorum"),
    "quorum-message": dead_letter(put("q", "m", expiration="20"), x_queue_type="quorum"),
}
