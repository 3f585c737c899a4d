"""What a large replica costs: its checkpoints, and catching up with it. Both are read from the members' log."""

import os
import re
import time
from pathlib import Path
from unittest.mock import patch

import members
from clients import Publisher
from clusters import is_healthy
from figures import report
from suite import Given, Option
from topics import Topic

MIB = 1 << 20
# About the smallest batches that are not packed, which give the largest checkpoints.
BATCH_BYTES = 9 << 10
TIMEOUT_S = 600


def checkpoint_bytes(log: Path) -> int:
    lines = [line for line in log.read_text().splitlines() if "checkpoint" in line]
    return sum(int(size) for line in lines for size in re.findall(r'\bbytes(?:=|":)(\d+)', line))


def checkpoints(given: Given, folder: Path) -> None:
    """the share of a partition's checkpoints in its writes, at a tenth of its size and at all of it"""
    with patch.dict(os.environ, RUST_LOG="warn,holdfast_replica::log::compaction=debug"), members.running(given.broker, folder, 1) as member:
        topic = Topic(member.described[0]["kafka"], 1, BATCH_BYTES)
        batches = given.replica_mib * MIB // BATCH_BYTES // 10
        for tenth in range(1, 11):
            before = checkpoint_bytes(member.log)
            topic.fill(batches)
            written = checkpoint_bytes(member.log) - before
            if tenth in (1, 10):
                assert written > 0, "the log shows no checkpoint: raise --replica-mib"
                report(f"checkpoints at {given.replica_mib * tenth // 10} MiB", [100 * written / (written + batches * BATCH_BYTES)], "% of the writes", 15)


def absence(given: Given, folder: Path) -> None:
    """one of three members returns, and lacks a long queue"""
    with patch.dict(os.environ, RUST_LOG="info"), members.running(given.broker, folder, 3) as cluster:
        publisher = Publisher("backlog", 1024)
        publisher.fill(cluster.addresses[0], 1)
        cluster.stop(2)
        publisher.fill(cluster.addresses[0], given.missed_mib * MIB)
        logged, began, failed = len(cluster.log.read_text()), time.monotonic(), 0
        cluster.start()
        cluster.wait_until_ready()
        while "installed a raft snapshot" not in cluster.log.read_text()[logged:]:
            assert time.monotonic() < began + TIMEOUT_S, "the member has not caught up"
            failed += not is_healthy(f"http://{cluster.described[2]['http']}/livez")
            time.sleep(0.1)
        seconds = time.monotonic() - began
        report("caught up after", [seconds], "s")
        report("failed liveness probes", [failed], "", 0)
        report("lines of progress in the log", [cluster.log.read_text()[logged:].count("catching up: ")], "", at_least=seconds // 10)


OPTIONS = [Option("replica-mib", 4096, "of the partition in `checkpoints`"), Option("missed-mib", 2048, "in `absence`; at least 32")]
