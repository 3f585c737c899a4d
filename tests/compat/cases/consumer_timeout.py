"""Consumers that never acknowledge: `x-consumer-timeout`."""

from steps import NUMBERS, Before, Cases, Quiet, Until, cancel, consume, declares, get, on, put, queue, wait

CASES: Cases = {
    **declares("x-consumer-timeout", NUMBERS),
    "too-late": [queue(x_consumer_timeout=200), on(2, consume()), put("q", "m"), on(2, wait(2)), Until("q", 1), get()],
    "too-late-not-durable": [queue(durable=False, x_consumer_timeout=200), on(2, consume()), put("q", "m"), on(2, wait(2)), Until("q", 1), get()],
    "too-late-get": [queue(x_consumer_timeout=200), put("q", "m"), on(2, get(no_ack=False), wait()), Until("q", 1), get()],
    "too-late-after-cancel": [
        queue(x_consumer_timeout=1000),
        put("q", "m"),
        on(2, consume(), wait(), cancel(), Before(1), wait()),
        Until("q", 1),
        get(),
    ],
    "no-acknowledgements": [queue(x_consumer_timeout=200), on(2, consume(no_ack=True)), put("q", "m"), on(2, wait(), Quiet(1))],
    "nothing-delivered": [queue(x_consumer_timeout=200), consume(), Quiet(1), queue(passive=True)],
    "quorum": [queue(x_queue_type="quorum", x_consumer_timeout=200), on(2, consume()), put("q", "m"), on(2, wait(2)), Until("q", 1), get()],
}
