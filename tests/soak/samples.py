"""What a run measures. Each line is written at once, so a report can be made during the run, or after it was killed."""

import enum
import json
import time
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

SAMPLES, HISTORIES = "samples.jsonl", "histories"
MIB = 1 << 20
VOLUME_MIB = 512
# By then, every limit of retention is reached.
WARM_UP_S = 300


class Series(enum.StrEnum):
    MEMORY = "memory, MiB"
    DISK = "used disk, MiB"
    LIVE = "live data, MiB"
    FILES = "file descriptors"
    WRITTEN = "written, MiB/s"
    CPU = "CPU, % of a core"
    LATENCY = "confirm latency, ms"
    START = "start time, s"
    START_READ = "read at a start, MiB"
    CATCH_UP = "catching up after a start, s"
    BACKUP = "backup and its verification, s"
    PUBLISHED = "published, MiB/s"
    OWN_MEMORY = "memory of the test, MiB"
    MACHINE_CPU = "CPU of the machine, % of a core"
    MACHINE_SYNC = "a sync outside the volumes, ms"


def append(file: Path, line: str) -> None:
    """The lines of different threads do not mix."""
    with file.open("ab", buffering=0) as opened:
        opened.write(f"{line}\n".encode())


def whole_lines(file: Path) -> list[str]:
    return file.read_text().split("\n")[:-1]


class Recorder:
    def __init__(self, folder: Path, seconds: float) -> None:
        self.folder, self.seconds, self.began = folder, seconds, time.monotonic()
        (folder / HISTORIES).mkdir()
        self.write(seconds=seconds)

    def now(self) -> float:
        return time.monotonic() - self.began

    def is_over(self) -> bool:
        return self.now() >= self.seconds

    def sleep_until(self, at: float) -> None:
        time.sleep(max(0, at - self.now()))

    def write(self, **fields: object) -> None:
        append(self.folder / SAMPLES, json.dumps({"at": round(self.now(), 2), **fields}))

    def sample(self, series: Series, source: str, value: float) -> None:
        self.write(series=series.name, source=source, value=round(value, 3))

    def event(self, text: str) -> None:
        self.write(event=text)
        print(f"{time.strftime('%T')} {self.now():5.0f} s  {text}", flush=True)

    def problem(self, text: str) -> None:
        """The run goes on, and fails at its end."""
        self.write(problem=text)
        self.event(f"PROBLEM: {text}")

    def finish(self) -> None:
        self.write(finished=True)


@dataclass(frozen=True, slots=True)
class Sample:
    at: float
    value: float


class Recording:
    def __init__(self, folder: Path) -> None:
        self.samples: dict[Series, dict[str, list[Sample]]] = {series: defaultdict(list) for series in Series}
        self.problems: list[str] = []
        self.is_finished = False
        rows = map(json.loads, whole_lines(folder / SAMPLES))
        self.seconds: float = next(rows)["seconds"]
        for row in rows:
            if "series" in row and row["at"] < self.seconds:
                self.samples[Series[row["series"]]][row["source"]].append(Sample(row["at"], row["value"]))
            elif "problem" in row:
                self.problems.append(f"at {row['at']:.0f} s: {row['problem']}")
            self.is_finished |= "finished" in row
