"""The disk that a few old messages keep."""

import contextlib
import time
from pathlib import Path

from pika import spec
from pika.frame import Body, Header, Method

import members
from clients import Channel
from figures import report
from meters import metric
from suite import Given, Option

MIB = 1 << 20
BODY_BYTES, ONE_IN = 4096, 100
SEGMENT_MIB = 8
WEEKS_MS = 14 * 24 * 3600 * 1000
SETTLES_WITHIN_S = 90


def delayed(delay_ms: int) -> bytes:
    properties = spec.BasicProperties(delivery_mode=2, headers={"x-delay": delay_ms})
    frames = Method(1, spec.Basic.Publish(exchange="later")), Header(1, BODY_BYTES, properties), Body(1, bytes(BODY_BYTES))
    return b"".join(frame.marshal() for frame in frames)


def segment_mib(folder: Path) -> float:
    total = 0
    for file in folder.rglob("segment-*.log"):
        with contextlib.suppress(FileNotFoundError):  # The journal removes files meanwhile.
            total += file.stat().st_size
    return total / MIB


def sparse(given: Given, folder: Path) -> None:
    """a delayed exchange where 1 message in 100 waits for weeks"""
    with members.running(given.broker, folder, 1) as member:
        member.restart_with({"journalSegmentMib": SEGMENT_MIB})
        batch = delayed(WEEKS_MS) + delayed(100) * (ONE_IN - 1)
        with Channel(member.addresses[0]) as channel:
            declare = spec.Exchange.Declare(exchange="later", type="x-delayed-message", durable=True, arguments={"x-delayed-type": "fanout"})
            channel.send(declare).expect(spec.Exchange.DeclareOk)
            channel.declare("due", {"x-max-length": 1})
            channel.send(spec.Queue.Bind(queue="due", exchange="later")).expect(spec.Queue.BindOk)
            for _ in range(given.survivors):
                channel.publish(batch, ONE_IN)
        live_mib, began = given.survivors * BODY_BYTES / MIB, time.monotonic()
        max_mib = 4 * live_mib + 2 * SEGMENT_MIB
        while segment_mib(folder) > max_mib and time.monotonic() < began + SETTLES_WITHIN_S:
            time.sleep(1)
        report("waiting messages", [live_mib], "MiB")
        report("idle for", [time.monotonic() - began], "s")
        report("live in the journal", [metric(member.described, "holdfast_journal_live_bytes") / MIB], "MiB")
        report("all segments", [segment_mib(folder)], "MiB", max_mib)


OPTIONS = [Option("survivors", 1000, "messages of 4 KiB that wait in `sparse`")]
