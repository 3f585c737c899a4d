"""Prints the number of messages in each queue, and a hash of them in order. See ../opened.py."""
import hashlib
import json
import time

from opened import PATIENCE_SECONDS, opened, wait_for

QUEUES = ["eu", "all", "dead", "unrouted", "waits", "gathered", *(f"source-{number:02d}" for number in range(24))]
# This queue gets its messages while the program runs, in any order.
LATE_QUEUE = "came-later"


def deliver_what_waits(connection):
    """Declares the exchange for which dead letters wait, and waits until all of them are stored."""
    channel = connection.channel()
    channel.queue_declare(LATE_QUEUE, durable=True)
    channel.exchange_declare("later", "fanout", durable=True)
    channel.queue_bind(LATE_QUEUE, "later")
    last = [0, time.monotonic()]

    def is_at_rest():
        count = channel.queue_declare(LATE_QUEUE, passive=True).method.message_count
        if count != last[0]:
            last[:] = [count, time.monotonic()]
        return count > 0 and time.monotonic() - last[1] > 3

    wait_for("dead letters that waited for their exchange", is_at_rest)


def content(connection, queue):
    channel, messages = connection.channel(), []
    count = channel.queue_declare(queue, passive=True).method.message_count
    for method, properties, body in channel.consume(queue, inactivity_timeout=PATIENCE_SECONDS if count else 0.1):
        if method is None:
            break
        headers = sorted((name, str(value)) for name, value in (properties.headers or {}).items() if name[:2] != "x-")
        told = [
            method.exchange, method.routing_key, properties.message_id, properties.priority, properties.timestamp,
            properties.content_type, properties.delivery_mode, headers,
        ]
        messages.append(json.dumps(told, ensure_ascii=False).encode() + body)
        if len(messages) == count:
            break
    # This returns the messages to their places.
    channel.close()
    if queue == LATE_QUEUE:
        messages.sort()
    return [len(messages), hashlib.sha256(b"".join(messages)).hexdigest()[:16]]


with opened("guest:guest", "%2f") as (connection, _):
    found = {queue: content(connection, queue) for queue in QUEUES}
    deliver_what_waits(connection)
    found[LATE_QUEUE] = content(connection, LATE_QUEUE)
print(json.dumps(found, indent=2))
