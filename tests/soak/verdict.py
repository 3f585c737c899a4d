"""Judges and plots a run from its files alone."""

import itertools
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from statistics import mean, median

import plots
from samples import HISTORIES, VOLUME_MIB, WARM_UP_S, Recording, Sample, Series, whole_lines
from traffic import judge

MAX_GROWTH = 1.2
POINTS = 120


def p99(values: list[float]) -> float:
    return sorted(values)[len(values) * 99 // 100]


@dataclass(frozen=True)
class Trend:
    series: Series
    statistic: Callable[[list[float]], float] = mean
    is_judged: bool = False

    @property
    def title(self) -> str:
        return f"{self.series} ({self.statistic.__name__})"

    def between(self, samples: list[Sample], start: float, end: float) -> float | None:
        values = [it.value for it in samples if start <= it.at < end]
        return self.statistic(values) if values else None

    def line(self, samples: list[Sample], step_s: float) -> list[Sample]:
        steps = itertools.groupby(samples, lambda it: it.at // step_s)
        return [Sample((step + 0.5) * step_s, self.statistic([it.value for it in within])) for step, within in steps]


TRENDS = [
    Trend(Series.MEMORY, is_judged=True),
    Trend(Series.DISK, is_judged=True),
    Trend(Series.FILES, is_judged=True),
    Trend(Series.LATENCY, median, is_judged=True),
    Trend(Series.START, median, is_judged=True),
    Trend(Series.START_READ),
    Trend(Series.LATENCY, p99),
    Trend(Series.CATCH_UP, median),
    Trend(Series.BACKUP, median),
    Trend(Series.LIVE),
    Trend(Series.WRITTEN),
    Trend(Series.CPU),
    Trend(Series.MACHINE_CPU),
    Trend(Series.MACHINE_SYNC, median),
    Trend(Series.OWN_MEMORY),
    Trend(Series.PUBLISHED),
]


class Verdict:
    def __init__(self, folder: Path) -> None:
        self.folder, self.recording = folder, Recording(folder)
        self.lines: list[str] = []
        self.failures = list(self.recording.problems)
        self.quarter_s = self.recording.seconds / 4
        self.compares_quarters = self.quarter_s >= WARM_UP_S

    def judge_histories(self) -> None:
        files = sorted((self.folder / HISTORIES).iterdir())
        if not files:
            self.failures.append("there are no histories")
        for file in files:
            history = whole_lines(file)
            verdict = judge(history)
            self.lines.append(f"{file.name:14}{verdict.stdout.strip()[:2000]}")
            if verdict.returncode:
                self.failures.append(f"the ledger rejects {file.name}")
            elif not any(line.startswith("confirmed") for line in history):
                self.failures.append(f"nothing was confirmed in {file.name}")

    def compare(self, trend: Trend) -> None:
        is_judged = trend.is_judged and self.compares_quarters
        for source, samples in sorted(self.recording.samples[trend.series].items()) or [("all", [])]:
            what = f"{trend.title}: {source}"
            second, last = (trend.between(samples, number * self.quarter_s, (number + 1) * self.quarter_s) for number in (1, 3))
            if not second or last is None:
                if is_judged:
                    self.failures.append(f"{what} lacks samples in a quarter")
                continue
            is_missed = is_judged and last > MAX_GROWTH * second
            result = "  MISSED" if is_missed else "  met" if is_judged else ""
            self.lines.append(f"{what:60}{second:9.2f}{last:9.2f}{last / second - 1:+8.0%}{result}")
            if is_missed:
                self.failures.append(f"{what} has grown by {last / second - 1:.0%}")

    def plot(self) -> None:
        seconds, samples = self.recording.seconds, self.recording.samples
        lines = {it.title: {source: it.line(line, seconds / POINTS) for source, line in samples[it.series].items()} for it in TRENDS}
        (self.folder / "plots.svg").write_text(plots.svg(lines, seconds))

    def report(self) -> bool:
        """Returns whether the run has passed."""
        self.plot()
        if self.recording.is_finished:
            self.judge_histories()
        else:
            self.failures.append("the run has not finished, so the ledger cannot tell lost messages from waiting ones")
        self.lines.append(f"\n{'quarter':60}{'second':>9}{'last':>9}")
        for trend in TRENDS:
            self.compare(trend)
        if rates := self.recording.samples[Series.PUBLISHED]["all"]:
            mib = mean(it.value for it in rates) * rates[-1].at
            self.lines.append(f"\nAbout {mib:.0f} MiB were published, {mib / VOLUME_MIB:.1f} times a volume.")
        if not self.compares_quarters:
            self.lines.append(f"The quarters are not judged: that takes a run of {4 * WARM_UP_S // 60} minutes.")
        self.lines += [f"FAILED: {it}" for it in self.failures] or ["Passed."]
        text = "\n".join(self.lines)
        (self.folder / "verdict.txt").write_text(f"{text}\n")
        print(f"{text}\nPlots, samples, histories and logs are in {self.folder}.", flush=True)
        return not self.failures
