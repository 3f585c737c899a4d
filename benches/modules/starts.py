"""What a member with many partitions reads when it starts, and its memory meanwhile. It needs root."""

import time
from pathlib import Path

import disk_limits
import members
from figures import report
from harness.memory_limits import capped_program
from meters import bytes_from_disk, metric, peak_resident_mib, resident_mib
from suite import Given, Option
from topics import BATCH_BYTES, Topic

MIB = 1 << 20


def replay(given: Given, folder: Path) -> None:
    """a start under gp3 with a cold cache, after a kill and after a graceful shutdown"""
    with members.running(given.broker, folder, 1) as member:
        topic = Topic(member.described[0]["kafka"], given.partitions)
        for what, end, max_mib in ("a kill", member.kill, 1024), ("a graceful shutdown", member.stop, 256):
            topic.fill(given.partition_mib * MIB // BATCH_BYTES // 2)
            with disk_limits.gp3(member.pids, folder):
                began = time.monotonic()
                end(0)
                report(f"{what} takes", [time.monotonic() - began], "s")
            members.chill(folder)
            began = time.monotonic()
            with member.started_on_gp3():
                member.wait_until_ready()
                report(f"ready after {what}", [time.monotonic() - began], "s")
                report(f"read after {what}", [bytes_from_disk(member.pids) / MIB], "MiB", max_mib)
            topic.check()


def memory(given: Given, folder: Path) -> None:
    """peak memory of a start after tiny batches in 50 partitions, in a cgroup with a memory limit"""
    with capped_program(given.memory_mib * MIB) as program, members.running(program, folder, 1) as member:
        assert metric(member.described, "rabbitmq_resident_memory_limit_bytes") < given.memory_mib * MIB, "the member does not see its limit"
        topic = Topic(member.described[0]["kafka"], 50, size=10)
        topic.fill(given.batches // topic.partitions)
        running_mib = resident_mib(member.pids)
        report("memory while it runs", [running_mib], "MiB")
        member.kill(0)
        members.chill(folder)
        member.start()
        member.wait_until_ready()
        topic.check()
        report("peak of the start, compared with that", [peak_resident_mib(member.pids) / running_mib], "times", 1.25)


OPTIONS = [
    Option("partitions", 2000, "in `replay`"),
    Option("partition-mib", 8, "of each partition"),
    Option("batches", 800_000, "in `memory`"),
    Option("memory-mib", 256, "the member's limit there"),
]
