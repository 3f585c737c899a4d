"""The faults and backups of a run. Each quarter has the same cycles of them.

The first member runs until the end, since a restart would hide a leak.
"""

import ctypes
import gc
import shutil
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from urllib.error import HTTPError

from flows import Churn, Flow
from harness.brokers import RUN
from identity import PATIENCE_S, Site, until
from monitor import Monitor, get
from regions import Member, Region, issue_certificate
from samples import MIB, VOLUME_MIB, Recorder, Series
from volumes import volume
from workload import LOADS, Consumed

CYCLE_S = 180
# Long enough for elections, and for the member to fall behind.
DOWN_S = 5
# As on a volume of 8 GiB with default settings.
SEGMENTS_PER_VOLUME = 128
MIN_PUBLISHED_SHARE = 0.9


def verify(*words: object) -> None:
    done = subprocess.run([RUN.program, *map(str, words)], capture_output=True, text=True, timeout=CYCLE_S, check=False)
    assert done.returncode == 0, (done.stdout + done.stderr)[-2000:]


def release_memory() -> None:
    """Closed connections keep their buffers in reference cycles, and glibc keeps what each thread has freed."""
    gc.collect()
    with suppress(AttributeError):
        ctypes.CDLL(None).malloc_trim(0)


class Soak:
    def __init__(self, site: Site, folder: Path, seconds: float) -> None:
        self.site, self.folder = site, folder
        self.region = Region(site, "soak", Path(RUN.program), issue_certificate(site))
        self.members = self.region.members
        for member in self.members:
            site.enter_context(volume(Path(member.config["dataDir"]), VOLUME_MIB * MIB))
            member.config |= {
                "clients": {"listeners": {name: {"listen": member.addresses[name]} for name in ("kafka", "mqtt", "stomp")}},
                "limits": {"journalSegmentMib": VOLUME_MIB // SEGMENTS_PER_VOLUME, "scrubIntervalSeconds": CYCLE_S},
                # A continuous archive would keep all traffic of at least a day.
                "archive": {"store": self.region.store, "continuous": False},
            }
        site.callback(self.save_logs)
        self.region.bootstrap()
        self.recorder = Recorder(folder, seconds)
        # A run that is too short for a cycle in each quarter is also too short to compare them.
        self.cycles = 4 * round(seconds / 4 / CYCLE_S) or 1
        self.flows = [Flow(load, self.recorder, seconds / self.cycles) for load in LOADS]
        for number, flow in enumerate(self.flows):
            flow.start(self.region, self.members[number % 3], self.members[(number + 1) % 3])
        self.publishers = [Churn(self.region, self.recorder).worker, *(flow.publisher for flow in self.flows)]
        self.workers = self.publishers + [flow.consumer for flow in self.flows if flow.load.consumed is not Consumed.AT_THE_END]
        self.monitor = Monitor(self.members, self.flows, self.recorder)

    def run(self) -> None:
        threading.Thread(target=self.monitor.run, daemon=True).start()
        for cycle in range(self.cycles):
            self.run_cycle(cycle)
        self.attempt("wait for the last confirms", self.end_publishers)
        self.attempt("kill all members", self.kill_all)
        for member in self.members:
            self.attempt(f"replay the topics at {member.name}", partial(self.replay, member))
        self.attempt("drain the queues", self.drain)
        self.attempt("verify the journals", self.verify_journals)
        self.recorder.finish()

    def run_cycle(self, cycle: int) -> None:
        first, second, third = self.members
        steps: dict[str, Callable[[], None]] = {
            f"kill {second.name}": partial(self.kill, second),
            "back up the disks": partial(self.back_up_disks, f"disks-{cycle}"),
            f"restart {third.name}": partial(self.restart, third),
            f"replay the topics at {first.name}": partial(self.replay, first),
            f"restart {second.name}": partial(self.restart, second),
            "back up to the archive": partial(self.back_up_to_archive, f"archive-{cycle}"),
            f"kill {third.name}": partial(self.kill, third),
        }
        cycle_s, before = self.recorder.seconds / self.cycles, [worker.messages for worker in self.workers]
        if self.recorder.now() > (cycle + 0.5) * cycle_s:
            self.recorder.problem(f"cycle {cycle} is left out, since earlier steps took too long")
            return
        for number, (what, step) in enumerate(steps.items()):
            self.recorder.sleep_until((cycle + (number + 0.5) / len(steps)) * cycle_s)
            self.attempt(what, step)
        self.recorder.sleep_until((cycle + 1) * cycle_s)
        for worker, messages in zip(self.workers, before, strict=True):
            if worker.messages == messages:
                self.recorder.problem(f"no progress in a whole cycle: {worker}")
        (self.folder / "clients.log").write_text("".join(f"{worker}\n" for worker in self.workers))

    def attempt(self, what: str, step: Callable[[], None]) -> None:
        """A failure does not end the run."""
        self.recorder.event(what)
        try:
            for member in self.members:
                if (code := member.runs[-1].child.poll()) is not None:
                    self.recorder.problem(f"{member.name} has exited with {code}:\n{member.runs[-1].log()[-1000:]}")
                    member.start()
            step()
        except Exception as error:  # noqa: BLE001
            response = error.read().decode() if isinstance(error, HTTPError) else ""
            self.recorder.problem(f"cannot {what}: {error!r} {response}")
        release_memory()

    def kill(self, member: Member) -> None:
        member.kill()
        time.sleep(DOWN_S)
        self.start(member, "after a kill")

    def restart(self, member: Member) -> None:
        member.stop()
        self.start(member, "after a shutdown")

    def start(self, member: Member, after: str) -> None:
        began = time.monotonic()
        member.start()
        while get(member, "/readyz") is None:
            assert time.monotonic() < began + PATIENCE_S, f"{member.name} is not ready: {member.health()}"
            time.sleep(0.01)
        self.recorder.sample(Series.START, after, time.monotonic() - began)
        read_bytes = int(Path(f"/proc/{member.runs[-1].child.pid}/io").read_text().split("rchar:")[1].split()[0])
        self.recorder.sample(Series.START_READ, after, read_bytes / MIB)
        self.region.catch_up()
        self.recorder.sample(Series.CATCH_UP, after, time.monotonic() - began)

    def back_up_disks(self, name: str) -> None:
        began, first = time.monotonic(), self.region.first
        first.admin("backup/barriers", {"id": name, "holdSeconds": 2 * CYCLE_S})
        with tempfile.TemporaryDirectory(dir=self.site.folder) as copy:
            try:
                shutil.copytree(Path(first.config["dataDir"], "journal/holds", name), copy, dirs_exist_ok=True)
            finally:
                for member in self.members:
                    member.admin(f"backup/barriers/{name}", method="DELETE")
            verify("journal", "verify", "--manifest", f"{copy}/manifest.json", copy)
        self.recorder.sample(Series.BACKUP, "disks", time.monotonic() - began)

    def back_up_to_archive(self, name: str) -> None:
        began = time.monotonic()
        self.region.command(self.members, "archive", "backup", name)
        verify("archive", "verify", self.region.store["url"])
        self.region.command(self.members, "archive", "release", name)
        self.recorder.sample(Series.BACKUP, "archive", time.monotonic() - began)

    def replay(self, member: Member) -> None:
        for flow in self.flows:
            if flow.load.topic:
                flow.replay(member)

    def end_publishers(self) -> None:
        until(lambda: all(it.is_done for it in self.publishers), lambda: str([it for it in self.publishers if not it.is_done]))
        for flow in self.flows:
            # The last kill may have interrupted it just now.
            if flow.publisher.messages < MIN_PUBLISHED_SHARE * flow.load.per_second * (self.recorder.seconds - PATIENCE_S):
                self.recorder.problem(f"the cluster has not kept up with {flow.publisher}")

    def kill_all(self) -> None:
        for member in self.members:
            member.kill()
        for member in self.members:
            member.start()
        self.region.catch_up()

    def drain(self) -> None:
        """Waits while messages arrive. The ledger names those that do not."""
        for flow in self.flows:
            flow.is_draining = True

        def unsettled() -> int:
            return sum(len(flow.history.unsettled) for flow in self.flows)

        with suppress(AssertionError):
            while before := unsettled():
                until(lambda: unsettled() < before, str)

    def verify_journals(self) -> None:
        for member in self.members:
            self.monitor.sample_member(member)
        for member in self.members:
            member.stop()
            verify("journal", "verify", member.config["dataDir"])
            assert not any("panicked" in run.log() for run in member.runs), f"{member.name} has panicked: see its log"

    def save_logs(self) -> None:
        for member in self.members:
            (self.folder / f"{member.name}.log").write_text(member.log())
