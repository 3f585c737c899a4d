"""Shares the time of a search among its parts, and collects their failures."""

import contextlib
import os
import re
import signal
import subprocess
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from stages import ROOT


@dataclass(frozen=True)
class Job:
    command: list[str]
    # For a shell in the checkout.
    repeat: str
    environment: dict[str, str] = field(default_factory=dict)
    folder: Path = ROOT

    def repeat_after(self, output: str) -> str:
        """A fuzzer names its saved input. Its seed is not enough, because its corpus grows."""
        named = re.search(r"^fuzz: to repeat the failure: (.+)", output, re.MULTILINE)
        return named[1] if named else self.repeat


@dataclass(frozen=True)
class Target:
    """A fuzzer, a property, or a profile of a simulator."""

    name: str
    job_of_seed: Callable[[int], Job]


@dataclass(frozen=True)
class Failure:
    target: str
    repeat: str
    log: Path


@dataclass
class Part:
    name: str
    # They take turns. One that fails is removed, so that a bug is reported once.
    targets: deque[Target]
    seconds: float = 0
    runs: int = 0
    failures: list[Failure] = field(default_factory=list)


def passes(job: Job, log: Path, timeout: float) -> bool:
    with log.open("a") as output:
        process = subprocess.Popen(
            job.command, cwd=job.folder, env=os.environ | job.environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output, process_group=0
        )
        try:
            return process.wait(timeout) == 0
        except subprocess.TimeoutExpired:
            output.write(f"\nsearch: killed after {timeout:.0f} s, because it seems to hang\n")
            return False
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()


def search(parts: Sequence[Part], seconds: float, attempt: Callable[[Target], Failure | None], clock: Callable[[], float]) -> None:
    """The part that has had the least time goes next. Each runs at least once, and the last run is not cut short."""
    end = clock() + seconds
    while waiting := [it for it in parts if it.targets and (clock() < end or not it.runs)]:
        part, began = min(waiting, key=lambda it: it.seconds), clock()
        failure = attempt(part.targets[0])
        part.runs += 1
        part.seconds += clock() - began
        if failure:
            part.failures.append(failure)
            part.targets.popleft()
        else:
            part.targets.rotate(-1)


def summary(parts: Sequence[Part]) -> Iterator[str]:
    yield "part        targets tried    runs  failed  wall s"
    for part in parts:
        targets = len(part.targets) + len(part.failures)
        tried = f"{min(part.runs, targets)} of {targets}"
        yield f"{part.name:11} {tried:>13} {part.runs:7} {len(part.failures):7} {part.seconds:7.0f}"
    if not any(part.failures for part in parts):
        yield "No failures found."
    for part in parts:
        yield from (f"\nFAILED: {it.target}\n  log: {it.log}\n  repeat: {it.repeat}" for it in part.failures)
