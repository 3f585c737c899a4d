"""A job that parks half of a backlog. Needs Go."""

import socket
import statistics
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from pika import frame, spec

from figures import ratios, report, require_none
from harness.brokers import Broker, until
from suite import Given, Option, Suite
from suites.groups import CONSUMERS, Queue, new_cluster, new_queue

PATIENCE_S = 900
QUIET_S = 5
NO_RATE = 1_000_000
# The target lets a job take this many times as long as consuming, and delay confirms as much.
MAX_RATIO = 2
# About as many as a job's round has.
PUBLISHED_TOGETHER = 80


@dataclass(frozen=True)
class Phase:
    seconds: float
    # Of the confirms of another queue meanwhile.
    p99_ms: float


def beside(other: Queue, work: Callable[[], object]) -> Phase:
    confirms_ms, began = [], time.monotonic()
    with ThreadPoolExecutor(1) as thread:
        working = thread.submit(work)
        while not working.done():
            sent = time.monotonic()
            other.channel.basic_publish("", other.name, bytes(1024))
            confirms_ms.append((time.monotonic() - sent) * 1000)
            time.sleep(0.002)
        working.result()
    return Phase(time.monotonic() - began, statistics.quantiles(confirms_ms, n=100)[-1])


def park_half(queue: Queue, rate: int) -> None:
    api = Broker("ours", [], [queue.members.described[0]["management"]], Path())
    jobs = "holdfast", "queues", "/", queue.name, "jobs"
    api.api("POST", *jobs, body={"action": "park", "selector": f"group = '{1:036}'", "rate": rate if rate < NO_RATE else None})
    until("the job's end", lambda: api.api("GET", *jobs)[0]["state"] == "done", PATIENCE_S)


def publish_steadily(queue: Queue, messages: int, seconds: float) -> None:
    """Only stores as much as the job does, and searches nothing. The frames are encoded once, so the client takes no CPU."""
    number = queue.channel.channel_number
    frames = [
        frame.Method(number, spec.Basic.Publish(routing_key=queue.name)),
        frame.Header(number, 1024, spec.BasicProperties(delivery_mode=2)),
        frame.Body(number, bytes(1024)),
    ]
    batch, began = b"".join(it.marshal() for it in frames) * PUBLISHED_TOGETHER, time.monotonic()
    connection: socket.socket = queue.channel.connection._impl._transport._sock
    connection.setblocking(True)
    for sent in range(0, messages, PUBLISHED_TOGETHER):
        time.sleep(max(0, began + seconds * sent / messages - time.monotonic()))
        connection.sendall(batch)
    connection.setblocking(False)


def park(given: Given, folder: Path) -> None:
    """parking every other message against consuming as many, and the confirms of another queue: three members, 1 KiB"""
    half: int = given.messages // 2
    quiet: list[Phase] = []
    parked: list[Phase] = []
    consumed: list[Phase] = []
    published: list[Phase] = []

    def turn(queue: Queue, other: Queue) -> int:
        other.channel.confirm_delivery()
        queue.publish(2 * half, size=1024, groups=2)
        time.sleep(QUIET_S)
        quiet.append(beside(other, lambda: time.sleep(QUIET_S)))
        parked.append(beside(other, lambda: park_half(queue, given.rate)))
        consumed.append(beside(other, lambda: queue.publish(half, consumers=CONSUMERS, drain=True)))
        time.sleep(QUIET_S)
        published.append(beside(other, lambda: publish_steadily(queue, half // 2, MAX_RATIO * consumed[-1].seconds / 2)))
        return abs(int(queue.channel.queue_delete(f"{queue.name}.parked").method.message_count) - half)

    missing = 0
    with new_cluster(given.broker, folder / "ours", 3) as cluster:
        for _ in range(given.rounds):
            with new_queue(cluster, has_groups=False) as queue, new_queue(cluster, has_groups=False) as other:
                missing += turn(queue, other)
    require_none("messages too many or too few in the parked queue", missing)
    for name, phases in (f"parking {half:,}", parked), (f"consuming {half:,}", consumed):
        report(name, [it.seconds for it in phases], "s")
    for name, phases in ("at rest", quiet), ("while parking", parked), ("while consuming", consumed), ("while publishing", published):
        report(f"p99 of another queue's confirms {name}", [it.p99_ms for it in phases], "ms")
    report("parking against consuming", ratios([it.seconds for it in parked], [it.seconds for it in consumed]), "times", MAX_RATIO)
    report("that p99 while parking against at rest", ratios([it.p99_ms for it in parked], [it.p99_ms for it in quiet]), "times", MAX_RATIO)
    report("that p99 while publishing at the slowest allowed pace against at rest", ratios([it.p99_ms for it in published], [it.p99_ms for it in quiet]), "times")


OPTIONS = [
    Option("rounds", 3, "each with a new queue"),
    Option("messages", 1_000_000, "in the queue"),
    Option("rate", NO_RATE, "of the job, in messages a second; the default is none"),
]
SUITE = Suite.of(__doc__, [park], OPTIONS)
