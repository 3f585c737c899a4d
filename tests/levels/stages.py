"""Runs stages, and keeps their logs and results."""

import dataclasses
import enum
import hashlib
import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

from results import Result

ROOT = Path(__file__).resolve().parents[2]
CACHE = Path(os.environ.get("HOLDFAST_CACHE") or Path.home() / ".cache/holdfast")


class Kind(enum.Enum):
    # A resumed run leaves it out if it has passed.
    TEST = enum.auto()
    # Prepares the machine, so a resumed run repeats it.
    SETUP = enum.auto()
    # The same, and its failure ends the run.
    REQUIRED = enum.auto()


@dataclasses.dataclass(frozen=True)
class Stage:
    command: str
    kind: Kind = Kind.TEST
    # It runs beside the later stages, with the lowest priority. Its output is shown only if it fails.
    in_background: bool = False

    def log_in(self, folder: Path) -> Path:
        return folder / (re.sub(r"\W+", "-", self.command).strip("-") + ".log")

    def result_in(self, folder: Path) -> Path:
        return self.log_in(folder).with_suffix(".json")


def fingerprint(checkout: Path) -> str:
    """Changes with the commit, with any edit or new file, and with the variables that `make` was given."""
    script = "git rev-parse HEAD && git diff HEAD && git ls-files -z --others --exclude-standard | xargs -0r cksum"
    state = subprocess.check_output(script, shell=True, cwd=checkout)
    return hashlib.sha256(state + os.environ.get("MAKEFLAGS", "").encode()).hexdigest()[:12]


def execute(stage: Stage, log: Path) -> Result:
    began = time.monotonic()
    command = [*(["nice", "-n", "19"] if stage.in_background else []), "bash", "-c", stage.command]
    environment = os.environ | {"PYTHONUNBUFFERED": "1", "GNUMAKEFLAGS": "--no-print-directory"}
    # A pipe would stay open in the servers that a stage leaves running.
    with log.open("w") as output, log.open(errors="replace") as written:
        process = subprocess.Popen(command, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        ended = 0
        while not ended:
            time.sleep(0.1)
            ended, status, usage = os.wait4(process.pid, os.WNOHANG)
            if not stage.in_background:
                print(written.read(), end="", flush=True)
    process.returncode, printed = os.waitstatus_to_exitcode(status), log.read_text(errors="replace")
    if stage.in_background and process.returncode:
        print(f"\n==== FAILED: {stage.command}\n{printed}", flush=True)
    result = Result.of(stage.command, process.returncode, printed)
    return dataclasses.replace(result, seconds=time.monotonic() - began, cpu_seconds=usage.ru_utime + usage.ru_stime)


def result_of(stage: Stage, folder: Path) -> Result:
    """Runs the stage, unless `folder` has its result."""
    kept = stage.result_in(folder)
    if kept.exists():
        print(f"==== passed earlier: {stage.command}", flush=True)
        return Result(**json.loads(kept.read_text()))
    print(f"\n==== {stage.command}{' &' * stage.in_background}\n", end="", flush=True)
    result = execute(stage, stage.log_in(folder))
    if stage.kind is Kind.TEST and result.is_complete:
        partial = kept.with_suffix(".new")
        partial.write_text(json.dumps(dataclasses.asdict(result)))
        partial.rename(kept)
    return result


def without_results(stages: Iterable[Stage], folder: Path) -> Iterator[Stage]:
    """Deletes each stage's earlier result, so that it runs again."""
    for stage in stages:
        stage.result_in(folder).unlink(missing_ok=True)
        yield stage


def run(stages: Iterable[Stage], folder: Path) -> list[Result]:
    folder.mkdir(parents=True, exist_ok=True)
    results: list[Future[Result]] = []
    with ThreadPoolExecutor() as threads:
        for stage in stages:
            results.append(threads.submit(result_of, stage, folder))
            if stage.in_background:
                continue
            if results[-1].result().failed and stage.kind is Kind.REQUIRED:
                print("The later stages cannot run without this one.", file=sys.stderr)
                break
    return [it.result() for it in results]
