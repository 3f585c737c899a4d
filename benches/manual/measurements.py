"""The commands that measure the manual's figures, and how their results are read. tables.txt uses their names."""

import json
import re
from dataclasses import dataclass, field
from pathlib import Path

from quoting import Figure


@dataclass(frozen=True)
class Measurement:
    # As the manual prints it.
    command: str
    # For each figure, a pattern whose group is its value in the output. Several values, with commas, are its samples.
    printed: dict[str, str] = field(default_factory=dict)
    # The benchmark's suite, whose report has the figures instead.
    suite: str = ""
    # It runs afterwards, also after a failure.
    clean_up: str = ""
    # Otherwise it counts, or has a simulated clock, and needs no quiet machine.
    is_timed: bool = True

    def figures(self, folder: Path) -> dict[str, Figure]:
        """`folder` has the command's output and reports."""
        if self.suite:
            report = folder / f"bench-{self.suite}.json"
            reported = json.loads(report.read_text())["figures"] if report.exists() else []
            names = [it["what"] for it in reported]
            return {it["what"]: Figure.of(it["value"], it["samples"]) for it in reported if names.count(it["what"]) == 1}
        output = (folder / "log").read_text(errors="replace")
        return {name: parsed(match[1]) for name, pattern in self.printed.items() if (match := re.search(pattern, output))}


MILLISECONDS = {"ns": 1e-6, "µs": 1e-3, "ms": 1, "s": 1e3, "": 1}


def parsed(text: str) -> Figure:
    """The worst of some numbers. A duration as Rust prints it becomes milliseconds."""
    samples = [float(number) * MILLISECONDS[unit] for number, unit in re.findall(r"([\d.]+)([nµm]?s)?", text)]
    return Figure.of(max(samples), samples)


def bench(suite: str, parts: str, more: str = "") -> Measurement:
    quoted = f'"{parts}"' if " " in parts else parts
    return Measurement(f"make bench-{suite}{f' PARTS={quoted}' * bool(parts)} {more}".strip(), suite=suite)


def drill(fault: int) -> Measurement:
    printed = {"confirmed": r"runs safe.*confirmed (\d+)", "lost": r"runs safe.* lost (\d+)", "pause": r"runs safe.*gap p50/p95/max \d+ / \d+ / (\d+)"}
    return Measurement(f"make drill FAULT={fault}", printed)


SHORT_TURNS = "--seconds 4"

MEASUREMENTS = {
    "rabbitmq": bench(
        "peers", "one ten 64k single everyday tls queues connections backlog memory", f'PEERS=rabbitmq FLAGS="{SHORT_TURNS} --backlog 1500000"'
    ),
    "nats": bench("peers", "go go-single", f'PEERS=nats,nats-synced FLAGS="{SHORT_TURNS}"'),
    "small_disk": bench("peers", "one single everyday", f'PEERS=rabbitmq FLAGS="{SHORT_TURNS} --small-disk"'),
    "kafka": bench("kafka", "1k latency transactions disk memory acls", 'FLAGS="--backlog 2000000 --warm-up 120"'),
    "drill_kill": drill(1),
    "drill_partition": drill(9),
    "archive": bench("archive", "points failover size replay", 'FLAGS="--size-mb 200"'),
    "applications": bench("applications", "declare flood", 'FLAGS="--queue-types classic --seconds 3 --backlog 100000"'),
    "waits": bench("applications", "new large", "PEERS=none"),
    "slow": bench("slow", ""),
    "mqtt": bench("mqtt", "throughput fanout"),
    "amqp1": bench("amqp1", ""),
    "openwire": bench("openwire", "twenty", 'FLAGS="--warm-up 10 --seconds 5"'),
    "selectors": bench("selectors", "search"),
    "groups": bench("groups", "throughput memory bursts"),
    "streams": bench("streams", "publish ten cold", "FLAGS=--without-rabbitmq"),
    "backlog": bench("backlog", "", 'FLAGS="--megabytes 2000"'),
    "jobs": bench("jobs", ""),
    "links": bench("links", "rate distance gap"),
    "zones": bench("zones", ""),
    "overload": bench("overload", "reconnect publish"),
    "age": bench("age", "replay full cold", 'FLAGS="--partition-mib 4 --volume-mib 2048 --mib-per-s 80 --cold-mib 64"'),
    "idle_queues": Measurement(
        "make bench-queues IDLE_SECONDS=20",
        {"memory": r"idle for .*resident MiB ([\d., ]+);", "cpu": r"idle for .*% of a core ([\d., ]+)", "restart": r"at once: s to serve ([\d., ]+)"},
    ),
    "users": Measurement("make test-logins CASE=mosquitto.Fleet", {"bytes": r"(\d+) bytes for each user"}, is_timed=False),
    "findings": Measurement(
        "make test-rust CASE=the_cost_of_a_look FLAGS='--ignored --nocapture'",
        {f"{queues} {state}": rf"\b{queues} {state} queues: a look takes (\S+)" for queues in (1000, 10_000) for state in ("idle", "busy")},
    ),
    "archived_stream": Measurement(
        "make test-rust CASE=a_week_of FLAGS=--nocapture",
        {what: rf"a stream that {what}: ([\d.]+)" for what in ("grows", "stays at its limit")},
        is_timed=False,
    ),
    "api_requests": Measurement(
        "make test-rust CASE=idle_requests FLAGS=--nocapture",
        {access: rf"node access {access}: ([\d.]+)" for access in ("Watch", "Read", "Nothing")}
        | {kind: rf"for one {kind}: (\d+)" for kind in ("MessageQueueBackup", "MessageQueueBackupSchedule", "Vhost")},
        is_timed=False,
    ),
    "fleet": Measurement(
        "make test-fleet",
        {
            f"{when} {what}": f"{line}: .*{pattern}"
            for when, line in {"start": "the first 20 s", "outage": "brokers silent"}.items()
            for what, pattern in {"peak": r"peak (\d+)", "code": r"code (\d+)", "gap": r"at most ([\d.]+)"}.items()
        },
        is_timed=False,
    ),
    "kubernetes": Measurement(
        'make e2e CASE="ready leader-kill recovery" STRIKES=5',
        {
            "ready": r"e2e: Ready after ([\d.]+)",
            "confirmed": r"strikes, confirmed (\d+)",
            "lost": r"strikes, .*lost (\d+)",
            "pause": r"strikes, .*: (\d+) ms of",
            "recovered": r"e2e: recovered ([\d.]+) s after",
            "recovered and ready": r"e2e: Ready ([\d.]+) s after the disks",
        },
        clean_up="make cluster-down",
    ),
}
