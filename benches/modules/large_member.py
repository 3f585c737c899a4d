"""One member with default settings and much incompressible data, through a kill."""

import math
import os
import shutil
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import members
from clients import Channel, message
from figures import report
from meters import bytes_from_disk, metric, peak_resident_mib, resident_mib
from suite import Given, Option
from topics import BATCH_BYTES, Topic

CONFIRMS = 1000
READERS = 4
# For indexes, checkpoints and the disk alarm's limit.
SPARE_SHARE, SPARE_BYTES = 0.05, 1e9


def report_state(when: str, member: members.Members) -> None:
    frames, latencies_ms = message("single", 100), []
    with Channel(member.addresses[0]) as channel:
        channel.declare("single")
        for _ in range(CONFIRMS):
            began = time.monotonic()
            channel.publish(frames)
            latencies_ms.append(1000 * (time.monotonic() - began))
    report(f"{when}: confirm latency, p50", [statistics.median(latencies_ms)], "ms")
    report(f"{when}: confirm latency, p99", [statistics.quantiles(latencies_ms, n=100)[-1]], "ms")
    report(f"{when}: memory", [resident_mib(member.pids)], "MiB")
    report(f"{when}: file descriptors", [len(os.listdir(f"/proc/{member.pids[0]}/fd"))], "")


def large(given: Given, folder: Path) -> None:
    """40 GB in batches of 16 KiB, a kill and a start with a cold cache; then each byte is verified (only by name)"""
    with members.running(given.broker, folder, 1) as member:
        topic = Topic(member.described[0]["kafka"], given.large_partitions)
        report_state("empty", member)
        began = time.monotonic()
        topic.fill(math.ceil(given.large_mb * 1e6 / BATCH_BYTES / topic.partitions))
        report("published", [topic.published_bytes / 1e9], "GB")
        report("published at", [topic.published_bytes / 1e6 / (time.monotonic() - began)], "MB/s")
        report("written for each published byte", [metric(member.described, "holdfast_disk_written_bytes_total") / topic.published_bytes], "bytes")
        report_state("before the kill", member)
        member.kill(0)
        members.chill(folder)
        began = time.monotonic()
        member.start()
        member.wait_until_ready()
        report("the start takes", [time.monotonic() - began], "s")
        report("the start reads", [bytes_from_disk(member.pids) / (1 << 20)], "MiB", 1024)
        report("peak memory of the start", [peak_resident_mib(member.pids)], "MiB")
        topic.check()
        report_state("after the kill", member)
        began = time.monotonic()
        with ThreadPoolExecutor(READERS) as threads:
            list(threads.map(topic.read, range(topic.partitions)))
        report("all records are verified at", [topic.published_bytes / 1e6 / (time.monotonic() - began)], "MB/s")
        report("peak memory since the start", [peak_resident_mib(member.pids)], "MiB")


def check(given: Given) -> None:
    needed = given.large_mb * 1e6 * (1 + SPARE_SHARE) + SPARE_BYTES
    if shutil.disk_usage(given.folder).free < needed:
        raise OSError(f"age.large needs {needed / 1e9:.0f} GB in {given.folder}: give another --folder, or a lower --large-mb")


OPTIONS = [Option("large-mb", 40_000, "of all data in `large`"), Option("large-partitions", 240, "which hold them")]
