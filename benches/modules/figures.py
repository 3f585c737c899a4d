"""Prints the figures of a benchmark beside their targets, and keeps them for its report."""

import json
import statistics
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any


@dataclass
class Figure:
    what: str
    value: float
    unit: str
    at_most: float | None
    at_least: float | None
    samples: list[float]

    def is_missed(self) -> bool:
        return (self.at_most is not None and self.value > self.at_most) or (self.at_least is not None and self.value < self.at_least)


FIGURES: list[Figure] = []
REPORTS = Path("target/reports")


def report(what: str, samples: list[float], unit: str, at_most: float | None = None, *, at_least: float | None = None, worst: bool = False) -> None:
    """Prints the median of the samples, or the largest of them, with their spread."""
    middle = statistics.median(samples)
    figure = Figure(what, max(samples) if worst else middle, unit, at_most, at_least, samples)
    FIGURES.append(figure)
    line = f"  {what}: {figure.value:.2f} {unit}".rstrip()
    if len(samples) > 1:
        line += f" ({f'the worst of {len(samples)}, median {middle:.2f}' if worst else f'median of {len(samples)}'}; {min(samples):.2f} to {max(samples):.2f})"
    for words, target in ("at most", at_most), ("at least", at_least):
        if target is not None:
            line += f"; target {words} {target:g}: {'MISSED' if figure.is_missed() else 'met'}"
    print(line, flush=True)


def require_none(what: str, count: float) -> None:
    """Reports a number of wrong results. Unlike a missed target, any of them fails the part."""
    report(what, [count], "", 0)
    assert not count, f"{what}: {count:g}"


def ratios(these: list[float], those: list[float]) -> list[float]:
    return [this / that for this, that in zip(these, those, strict=True)]


def write(file: Path, settings: dict[str, Any], failed: list[str]) -> None:
    file.write_text(json.dumps({"settings": settings, "failed": failed, "figures": [asdict(figure) for figure in FIGURES]}, indent=2))
