"""Runs measurements on a quiet machine, and keeps their output, so that a run can resume."""

import hashlib
import os
import platform
import re
import shlex
import shutil
import subprocess
import time
from pathlib import Path

from measurements import Measurement
from quoting import ROOT

REPORTS = ROOT / "target/reports"
MAX_BUSY_CORES, QUIET_WITHIN_S = 0.15, 120


class BusyError(Exception):
    pass


class NotABrokerError(Exception):
    pass


def version_of(broker: Path) -> str:
    advice = "set BROKER to a release build of holdfast-broker, or leave it out to compile one"
    try:
        printed = subprocess.run([broker, "--version"], capture_output=True, text=True, check=False).stdout
    except OSError as error:
        raise NotABrokerError(f"cannot run {broker} ({error.strerror}): {advice}") from None
    if not (match := re.match(r"holdfast-broker (\S+)", printed)):
        raise NotABrokerError(f"{broker} is not a Holdfast broker: {advice}")
    return match[1]


def machine() -> str:
    info = Path("/proc/cpuinfo").read_text()
    model = re.search(r"^model name\s*: (.*)", info, re.MULTILINE)
    return f"{len(os.sched_getaffinity(0))} {'virtual ' * ('hypervisor' in info)}cores of {model[1] if model else platform.machine()}"


def folder_of_run(broker: Path) -> Path:
    """Another binary or another machine begins a new run."""
    return REPORTS / "figures" / hashlib.sha256(broker.read_bytes() + f"{platform.node()} {machine()}".encode()).hexdigest()[:12]


def busy_seconds() -> float:
    user, nice, system = map(int, Path("/proc/stat").read_text().split()[1:4])
    return (user + nice + system) / os.sysconf("SC_CLK_TCK")


def wait_until_quiet() -> None:
    os.sync()
    for _ in range(QUIET_WITHIN_S):
        before = busy_seconds()
        time.sleep(1)
        if (cores := busy_seconds() - before) <= MAX_BUSY_CORES:
            return
    raise BusyError(f"other programs keep {cores:.1f} cores busy: end them, and run make figures again to resume")


def is_done(measurement: Measurement, folder: Path) -> bool:
    return (folder / "done").exists() and (folder / "done").read_text() == measurement.command


def measure(measurement: Measurement, folder: Path, variables: list[str]) -> bool:
    """Runs the command with these variables for make. Returns whether it has succeeded, and given figures."""
    # An earlier report would be taken for this one.
    for report in REPORTS.glob(f"bench-{measurement.suite}.*"):
        report.unlink()
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    # The variables of `make figures` are not meant for its commands.
    environment = {name: value for name, value in os.environ.items() if name not in ("MAKEFLAGS", "MFLAGS", "FLAGS", "BROKER", "BUILD")}
    with (folder / "log").open("w") as log:

        def succeeds(command: list[str]) -> bool:
            return subprocess.call(command, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log) == 0

        try:
            has_succeeded = succeeds([*shlex.split(measurement.command), *variables])
        finally:
            if measurement.clean_up:
                succeeds(shlex.split(measurement.clean_up))
    if not has_succeeded:
        return False
    for report in REPORTS.glob(f"bench-{measurement.suite}.*"):
        shutil.copy(report, folder)
    if not measurement.figures(folder):
        with (folder / "log").open("a") as log:
            print("The command has succeeded, but gave no figure.", file=log)
        return False
    (folder / "done").write_text(measurement.command)
    return True
