"""What is read or written again although it has not changed: by a later backup, and by log compaction."""

import contextlib
import os
import random
import subprocess
import time
from collections.abc import Iterable
from pathlib import Path

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

import members
from clients import Publisher
from figures import report
from meters import bytes_read, metric, peak_resident_mib
from sites import until
from suite import Given, Option

MIB = 1 << 20
TOPIC = "table"
VALUE_BYTES = 100
# Updates come in steps, between which compaction catches up. So the figure does not depend on the machine's speed.
STEPS_PER_TURNOVER, TURNOVERS = 3, 2
# A pass is due once as much is new as was left. Compacted records are slightly larger than new ones.
UPDATES_PER_KEY = 1.1
# A member looks for a due pass every two seconds.
QUIET_S = 4.5
TIMEOUT_S = 600


def backups(given: Given, folder: Path) -> None:
    """bytes that later backups of a stream into an archive read, also from the page cache"""
    size = given.stream_mib * MIB
    with contextlib.ExitStack() as ending:
        member = members.Members(given.broker, folder, 1, ending, [f"--archive={folder / 'archive'}"])
        files = {"ca": "ca.crt", "cert": "admin.crt", "key": "admin.key"}
        to = [f"--to=https://{member.described[0]['admin']}", *(f"--{name}={folder}/data/certificates/{file}" for name, file in files.items())]
        stream, arguments = Publisher("kept", 64 << 10), {"x-queue-type": "stream", "x-max-length-bytes": size}

        def back_up(name: str) -> list[float]:
            before = bytes_read(member.pids[0], "archive")
            subprocess.run([given.broker, "archive", "backup", name, *to], check=True, capture_output=True, timeout=TIMEOUT_S)
            return [100 * (bytes_read(member.pids[0], "archive") - before) / size]

        stream.fill(member.addresses[0], size, arguments)
        member.restart_with({})
        report("the first backup reads", back_up("first"), "%")
        report("the second", back_up("second"), "%", 10)
        member.restart_with({})
        report("one after a restart", back_up("restarted"), "%", 10)
        stream.fill(member.addresses[0], 1.02 * size, arguments)
        report("one after 2 % were appended and have expired", back_up("changed"), "%", 10)


def written_per_update(keys: int, member: members.Members) -> float:
    settings = {"bootstrap.servers": member.described[0]["kafka"], "log_level": 0}
    admin, producer, value = AdminClient(settings), Producer(settings), os.urandom(VALUE_BYTES)
    admin.create_topics([NewTopic(TOPIC, 1, config={"cleanup.policy": "compact"})])[TOPIC].result()

    def written() -> float:
        return metric(member.described, "holdfast_disk_written_bytes_total")

    def is_quiet() -> bool:
        before = bytes_read(member.pids[0], "stream-reader")
        time.sleep(QUIET_S)
        return bytes_read(member.pids[0], "stream-reader") == before

    def produce(numbers: Iterable[int]) -> None:
        for count, number in enumerate(numbers):
            producer.produce(TOPIC, value, b"%010d" % number)
            if count % 50_000 == 0:
                producer.flush(TIMEOUT_S)
        assert producer.flush(TIMEOUT_S) == 0, "records were not acknowledged"
        until("compaction has caught up", is_quiet)

    produce(range(keys))
    before, step = written(), int(keys * UPDATES_PER_KEY / STEPS_PER_TURNOVER)
    for _ in range(STEPS_PER_TURNOVER * TURNOVERS):
        produce(random.choices(range(keys), k=step))
    return (written() - before) / (step * STEPS_PER_TURNOVER * TURNOVERS)


def compaction(given: Given, folder: Path) -> None:
    """bytes written for each random update of a compacted partition, and of one with a tenth of its keys"""
    costs = []
    for keys in given.keys // 10, given.keys:
        (folder / str(keys)).mkdir()
        with members.running(given.broker, folder / str(keys), 1) as member:
            costs.append(written_per_update(keys, member))
            report(f"written for each update, with {keys:,} keys", costs[-1:], "bytes")
            report(f"peak memory with {keys:,} keys", [peak_resident_mib(member.pids)], "MiB")
    report("written with ten times the keys", [costs[1] / costs[0]], "times", 1.3)


OPTIONS = [Option("stream-mib", 1024, "in `backups`"), Option("keys", 3_000_000, "in `compaction`")]
