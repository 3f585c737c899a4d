"""Fills the templates of tables.txt with figures, and puts them into the README and the manual."""

import json
import math
import re
from collections.abc import Iterator
from dataclasses import astuple, dataclass, field
from pathlib import Path
from typing import Self

ROOT = Path(__file__).resolve().parents[2]
TEMPLATES, RESULTS = Path(__file__).with_name("tables.txt"), Path(__file__).with_name("results.json")
BLOCK = re.compile(r"^<!-- figures: (?P<name>[\w-]+) -->\n(?P<text>.*?)^<!-- end -->$", re.MULTILINE | re.DOTALL)


class QuotingError(Exception):
    pass


def rounded(value: float) -> str:
    """Two digits are significant, and three from 100 on. A count below ten has no decimals."""
    if value == int(value) and abs(value) < 10:
        return f"{value:.0f}"
    value = float(f"{value:.{3 if abs(value) >= 100 else 2}g}")
    return f"{value:,.{max(0, 1 - math.floor(math.log10(abs(value))))}f}"


@dataclass(frozen=True)
class Figure:
    value: float
    # The range of its samples.
    low: float
    high: float

    @classmethod
    def of(cls, value: float, samples: list[float]) -> Self:
        return cls(*(float(f"{it:.6g}") for it in (value, min(samples), max(samples))))

    def __format__(self, specification: str) -> str:
        return format(self.value, specification) if specification else rounded(self.value)

    @property
    def with_range(self) -> str:
        return f"{self} ({rounded(self.low)}–{rounded(self.high)})"

    @property
    def worst(self) -> str:
        return rounded(self.high)


@dataclass
class Result:
    """Of one measurement."""

    command: str
    figures: dict[str, Figure]
    quoted: set[str] = field(default_factory=set)

    def __getitem__(self, name: str) -> Figure:
        if name not in self.figures:
            raise QuotingError(f"`{self.command}` gave no figure {name!r}, or several. It gave: {'; '.join(self.figures)}. Repeat it with --measure, or correct {TEMPLATES.name}.")
        self.quoted.add(name)
        return self.figures[name]


@dataclass(frozen=True)
class Run:
    version: str
    machine: str
    results: dict[str, Result]

    @classmethod
    def load(cls, file: Path) -> Self:
        stored = json.loads(file.read_text())
        results = {
            name: Result(it["command"], {what: Figure(*numbers) for what, numbers in it["figures"].items()}) for name, it in stored["results"].items()
        }
        return cls(stored["version"], stored["machine"], results)

    def save(self, file: Path) -> None:
        """Keeps the figures that were quoted, each on a line with its value and range."""
        results = {
            name: {"command": it.command, "figures": {what: astuple(it.figures[what]) for what in sorted(it.quoted)}} for name, it in self.results.items()
        }
        text = json.dumps({"version": self.version, "machine": self.machine, "results": results}, indent=1, ensure_ascii=False)
        file.write_text(re.sub(r"\[\n[^]]*]", lambda numbers: json.dumps(json.loads(numbers[0])), text) + "\n")

    def fill(self, templates: str) -> dict[str, str]:
        """Returns each block with its markers, by name."""
        try:
            return {it["name"]: it[0].format(version=self.version, machine=self.machine, **self.results) for it in BLOCK.finditer(templates)}
        except KeyError as error:
            raise QuotingError(f"{TEMPLATES.name} names the measurement {error}, which has no result: run make figures") from None


def pages() -> Iterator[Path]:
    yield ROOT / "README.md"
    yield from sorted((ROOT / "docs").rglob("*.md"))


def rewritten(texts: dict[Path, str], blocks: dict[str, str]) -> dict[Path, str]:
    """Returns the pages that change. Each block must be on exactly one page."""
    placed = sorted(it["name"] for text in texts.values() for it in BLOCK.finditer(text))
    if wrong := sorted(name for name in {*placed, *blocks} if placed.count(name) != 1 or name not in blocks):
        raise QuotingError(f"each block needs one template in {TEMPLATES.name} and one place in the manual; correct these: {', '.join(wrong)}")
    new = {page: BLOCK.sub(lambda it: blocks[it["name"]], text) for page, text in texts.items()}
    return {page: text for page, text in new.items() if text != texts[page]}


def outdated_pages(run: Run) -> dict[Path, str]:
    return rewritten({page: page.read_text() for page in pages()}, run.fill(TEMPLATES.read_text()))
