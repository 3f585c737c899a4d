"""Samples the members' metrics, and how busy the machine is otherwise."""

import os
import re
import shutil
import time
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from flows import Flow
from meters import TICKS_PER_S, resident_mib
from regions import Member, findings_that_alert
from samples import MIB, Recorder, Sample, Series

EVERY_S = 5
MUST_BE_ZERO = [
    "holdfast_invariant_violations_total",
    "holdfast_journal_damaged_replicas_total",
    "holdfast_replicas_diverged",
    "holdfast_replicas_panicked_total",
    "holdfast_replicas_quarantined_total",
    "rabbitmq_alarms_free_disk_space_watermark",
    "rabbitmq_alarms_memory_used_watermark",
]


def get(member: Member, path: str) -> str | None:
    """`None` unless the member responds with 200."""
    try:
        with closing(HTTPConnection(member.addresses["http"], timeout=EVERY_S)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.read().decode() if response.status == 200 else None
    except (OSError, HTTPException):
        return None


class Monitor:
    def __init__(self, members: list[Member], flows: list[Flow], recorder: Recorder) -> None:
        self.members, self.flows, self.recorder = members, flows, recorder
        self.counters: dict[tuple[Series, str], Sample] = {}
        self.reported: set[str] = set()

    def run(self) -> None:
        while not self.recorder.is_over():
            time.sleep(EVERY_S - self.recorder.now() % EVERY_S)
            try:
                self.sample()
            except Exception as error:  # noqa: BLE001
                self.report_once(f"cannot take samples: {error!r}")

    def report_once(self, problem: str) -> None:
        if problem not in self.reported:
            self.reported.add(problem)
            self.recorder.problem(problem)

    def sample_rate(self, series: Series, source: str, total: float) -> None:
        now, before = Sample(self.recorder.now(), total), self.counters.get((series, source))
        self.counters[series, source] = now
        # A restart resets a counter.
        if before and now.value >= before.value:
            self.recorder.sample(series, source, (now.value - before.value) / (now.at - before.at))

    def sample(self) -> None:
        for member in self.members:
            self.sample_member(member)
        self.sample_rate(Series.PUBLISHED, "all", sum(it.publisher.messages * it.load.size for it in self.flows) / MIB)
        self.recorder.sample(Series.OWN_MEMORY, "test", resident_mib([os.getpid()]))
        self.sample_rate(Series.MACHINE_CPU, "test", 100 * time.process_time())
        user, nice, system, _idle, _waiting, *others = map(int, Path("/proc/stat").read_text().split()[1:9])
        self.sample_rate(Series.MACHINE_CPU, "all processes", 100 * (user + nice + system + sum(others)) / TICKS_PER_S)
        with (self.members[0].site.folder / "synced").open("wb", buffering=0) as file:
            began = time.monotonic()
            file.write(bytes(4096))
            os.fdatasync(file)
            self.recorder.sample(Series.MACHINE_SYNC, "test", 1000 * (time.monotonic() - began))

    def sample_member(self, member: Member) -> None:
        page = get(member, "/metrics") or ""
        for finding in findings_that_alert(page):
            self.report_once(f"a finding alerts: {finding}")
        metrics = {name: float(value) for name, value in re.findall(r"^(\w+) (\S+)$", page, re.MULTILINE)}
        for name in MUST_BE_ZERO:
            if metrics.get(name):
                self.report_once(f"{name} of {member.name} is above 0")
        if not metrics.get("holdfast_ready"):
            return
        assert metrics.keys() >= set(MUST_BE_ZERO), f"{member.name} lacks {set(MUST_BE_ZERO) - metrics.keys()}"
        for series, value in (
            (Series.MEMORY, metrics["process_resident_memory_bytes"] / MIB),
            (Series.DISK, shutil.disk_usage(member.config["dataDir"]).used / MIB),
            (Series.LIVE, metrics["holdfast_journal_live_bytes"] / MIB),
            (Series.FILES, metrics["rabbitmq_process_open_fds"]),
        ):
            self.recorder.sample(series, member.name, value)
        self.sample_rate(Series.WRITTEN, member.name, metrics["holdfast_disk_written_bytes_total"] / MIB)
        self.sample_rate(Series.CPU, member.name, 100 * metrics["process_cpu_seconds_total"])
