"""The suites that run a Rust example of broker/program/node or broker/engine. The Makefile says which one each needs."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import servers
from clusters import MEMBERS
from figures import REPORTS, report
from members import chill
from suite import Given, Option, Suite

# Messages in each Raft entry.
BATCHES = 1, 50
# Other members begin to suspect a member that is silent for this long.
MOST_STILL_MS = 600


def example(given: Given, name: str, *words: object) -> list[str]:
    return [f"{given.examples}/{name}", *map(str, words)]


def throughput(given: Given, _: Path) -> None:
    """throughput, latency and syncs; set by BENCH_QUEUES ("1 100"), BENCH_SECONDS (30), BENCH_RATE (0: unlimited) and BENCH_WORKERS"""
    workers = os.environ.get("BENCH_WORKERS")
    with servers.holdfast(given.broker, MEMBERS, ["--workers", workers] if workers else []) as server:
        server.ready()
        subprocess.run(example(given, "load", server.described, REPORTS / "bench-load.json"), check=True)


def idle(given: Given, folder: Path) -> None:
    """declares a second, memory, CPU and restarts; set by QUEUES (10000) and IDLE_SECONDS (60)"""
    subprocess.run(example(given, "many_queues", given.broker, folder / "data", REPORTS / "bench-queues.json"), check=True)


def killed(given: Given, folder: Path) -> None:
    """the start after a kill, then the longest pause while more messages are published, and while all are purged"""
    for batch in BATCHES:
        what, data = f"{given.messages} messages, {batch} in an entry", folder / "data"
        data.mkdir()
        subprocess.run(example(given, "restart", "fill", data, given.messages, batch), check=True)
        report(f"{what}: on disk", [sum(file.stat().st_blocks for file in data.rglob("*")) / 2048], "MiB")
        chill(data)
        for cache in "cold", "warm":
            found = json.loads(subprocess.check_output(example(given, "restart", "start", data)))
            for step, most in ("opened", None), ("ready", None), ("first_message", 5):
                report(f"{what}, {cache} disk: {step.replace('_', ' ')}", [found[f"{step}_seconds"]], "s", most)
        for words in ("publish", data, given.messages // 10), ("purge", data):
            found = json.loads(subprocess.check_output(example(given, "restart", *words)))
            for step in "step", "write":
                report(f"{what}, {words[0]}: longest {step}", [found[f"longest_{step}_ms"]], "ms", MOST_STILL_MS)
        shutil.rmtree(data)


def queued(given: Given, folder: Path) -> None:
    """bytes for each message, ready and unacknowledged"""
    for batch in BATCHES:
        (data := folder / "data").mkdir()
        found = json.loads(subprocess.check_output(example(given, "queue_memory", given.messages, batch, data)))
        for state, most in ("ready", 40), ("unacked", 80):
            report(f"{given.messages} messages, {batch} in an entry: {state}", [found[f"{state}_bytes_per_message"]], "bytes each", most)
        shutil.rmtree(data)


MESSAGES = Option("messages", os.environ.get("BENCH_MESSAGES") or 10_000_000, "in the queue; also BENCH_MESSAGES")
LOAD = Suite.of("Three members under a light client.", [throughput], [])
QUEUES = Suite.of("Three members with many replicated queues.", [idle], [])
RESTART = Suite.of("The pauses of one engine with a long queue. It runs without the broker's binary.", [killed], [MESSAGES])
MEMORY = Suite.of("The memory of one engine with a long queue. It runs without the broker's binary.", [queued], [MESSAGES])
