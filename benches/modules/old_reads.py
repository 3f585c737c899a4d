"""Reads partitions that were written in turns, from a limited disk with a cold cache. It needs root."""

import contextlib
import shutil
import time
from dataclasses import dataclass
from pathlib import Path

import apache_kafka
import disk_limits
import members
from clusters import MEMBERS
from figures import ratios, report
from meters import metric
from suite import Given, Option
from topics import BATCH_BYTES, Topic

PARTITIONS = 24
# Each round reads another one. Java warms up with the last.
MEASURED, WARM_UP = (3, 11, 19), PARTITIONS - 1
QUIET_S, TIMEOUT_S = 10, 1800
# The journal sorts a segment after a minute at the latest.
AGE_S = 60
# More than the metadata take.
FIRST_BYTES = 256 << 10


@dataclass(frozen=True)
class ColdRead:
    mb_per_s: float
    kib_per_read: float
    read_per_delivered: float


def fill(topic: Topic, given: Given) -> None:
    topic.fill((given.cold_mib << 20) // BATCH_BYTES)


def wait_for_relocation(cluster: members.Members, topic: Topic) -> None:
    running = [cluster.described[number] for number in cluster.started]
    began = changed = time.monotonic()
    relocated = metric(running, "holdfast_journal_relocated_bytes_total")
    while time.monotonic() < max(changed, began + AGE_S) + QUIET_S:
        assert changed < began + TIMEOUT_S, "the journal does not stop relocating"
        time.sleep(0.5)
        if (now := metric(running, "holdfast_journal_relocated_bytes_total")) != relocated:
            relocated, changed = now, time.monotonic()
    stored_bytes = len(running) * topic.published_bytes
    report(f"the wait until relocation has stood still for {QUIET_S} s", [time.monotonic() - began], "s")
    report("relocated for each published byte", [relocated / stored_bytes], "bytes")
    report("written for each published byte", [metric(running, "holdfast_disk_written_bytes_total") / stored_bytes], "bytes")


def read_cold(topic: Topic, partition: int, pids: list[int], folder: Path) -> ColdRead:
    members.chill(folder)
    with disk_limits.gp3(pids, folder):
        began = time.monotonic()
        topic.read(partition)
        seconds, reads = time.monotonic() - began, disk_limits.reads(pids, folder)
    delivered = topic.records * topic.size
    return ColdRead(delivered / 1e6 / seconds, reads.kib_each, reads.size_bytes / delivered)


def measure(name: str, topic: Topic, pids: list[int], folder: Path, min_kib: int | None = None) -> list[float]:
    """Returns the MB/s of each round."""
    topic.read(WARM_UP)
    rounds = [read_cold(topic, partition, pids, folder) for partition in MEASURED]
    report(f"{name}: a disk read has", [it.kib_per_read for it in rounds], "KiB", at_least=min_kib)
    report(f"{name}: read for each delivered byte", [it.read_per_delivered for it in rounds], "bytes")
    report(f"{name}: throughput", rates := [it.mb_per_s for it in rounds], "MB/s")
    return rates


def cold(given: Given, folder: Path) -> None:
    """one of 24 partitions is read from its start under gp3, compared with one Kafka broker"""
    with members.running(given.broker, folder, 1) as member:
        topic = Topic(member.described[0]["kafka"], PARTITIONS)
        fill(topic, given)
        wait_for_relocation(member, topic)
        ours = measure("Holdfast", topic, member.pids, folder, min_kib=128)
    if given.without_kafka:
        return
    shutil.rmtree(folder / "data")
    version = apache_kafka.install_broker()
    with contextlib.ExitStack() as ending:
        kafka = apache_kafka.start(folder, ending, brokers=1)
        topic = Topic(kafka.address, PARTITIONS)
        fill(topic, given)
        theirs = measure(f"Kafka {version}", topic, kafka.pids, folder)
    report("throughput, compared with Kafka", ratios(ours, theirs), "times", at_least=0.9)


def copy(given: Given, folder: Path) -> None:
    """a member with an empty disk copies those partitions from two others, all under gp3"""
    with members.running(given.broker, folder, MEMBERS) as cluster:
        topic, new = Topic(cluster.described[0]["kafka"], PARTITIONS), cluster.described[-1]
        cluster.stop(MEMBERS - 1)
        shutil.rmtree(new["dataDir"])
        fill(topic, given)
        wait_for_relocation(cluster, topic)
        members.chill(folder)
        sources = cluster.pids

        def time_of(copied_bytes: int) -> float:
            while time.monotonic() < started + TIMEOUT_S:
                assert all(it.poll() is None for it in cluster.started.values()), "a member has ended"
                with contextlib.suppress(OSError):  # It does not listen yet.
                    if metric([new], "holdfast_journal_live_bytes") >= copied_bytes:
                        return time.monotonic()
                time.sleep(0.1)
            raise AssertionError(f"{new['name']} has not copied {copied_bytes} bytes")

        started = time.monotonic()
        with disk_limits.gp3(sources, folder), cluster.started_on_gp3():
            began, ended = time_of(FIRST_BYTES), time_of(topic.published_bytes)
            reads = disk_limits.reads(sources, folder)
        rate = topic.published_bytes / (ended - began)
        report("the copy begins after", [began - started], "s")
        report("a disk read of its sources has", [reads.kib_each], "KiB")
        report("they read for each copied byte", [reads.size_bytes / topic.published_bytes], "bytes")
        report("the new member copies", [rate / 1e6], "MB/s")
        report("the copy takes", [100 * rate / disk_limits.GP3_BYTES_PER_SECOND], "% of a disk's bandwidth", at_least=80)
        cluster.wait_until_ready()
        topic.address = new["kafka"]
        for partition in MEASURED:
            topic.read(partition)


OPTIONS = [Option("cold-mib", 128, "of each partition in `cold` and `copy`"), Option("without-kafka", None, "`cold` measures only Holdfast", None)]
