"""Queues that are deleted when nobody uses them: `x-expires`."""

from steps import NUMBERS, Before, Cases, Quiet, Until, bind, cancel, consume, declares, exchange, get, on, publish, put, queue

CASES: Cases = {
    **declares("x-expires", NUMBERS),
    "unused-goes": [queue(x_expires=50), Until("q", None), get()],
    "unused-goes-not-durable": [queue(durable=False, x_expires=50), Until("q", None)],
    "with-messages-goes": [queue(x_expires=50), put("q", "m"), Until("q", None)],
    "messages-are-no-dead-letters": [
        queue("d"),
        queue(x_expires=50, x_dead_letter_exchange="", x_dead_letter_routing_key="d"),
        put("q", "m"),
        Until("q", None),
        get("d"),
    ],
    "used-stays": [queue(x_expires=1000), consume(), Before(1), Quiet(1.5), queue(passive=True)],
    "goes-after-cancel": [queue(x_expires=1000), consume(), Before(1), Quiet(1.5), cancel(), Until("q", None)],
    "bindings-go": [exchange(auto_delete=True), queue(x_expires=1000), bind("q", "e"), Before(1), Until("q", None), exchange(passive=True)],
    "unacked-does-not-keep-it": [queue(x_expires=1000), on(2, publish(), get(no_ack=False)), Before(1), Until("q", None)],
    "quorum": [queue(x_expires=50, x_queue_type="quorum"), Until("q", None)],
}
