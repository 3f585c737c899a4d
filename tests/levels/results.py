"""What a stage has reported, and the table at the end of a level."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

# The last lines of a test binary in Rust, of pytest, and of the end-to-end cases.
SUMMARY = re.compile(r"^(?:test result: .*|=* ?\d+ [a-z].* in [\d.]+s.*|\d+ passed, \d+ failed)$", re.MULTILINE)
# Rust's test harness cannot skip at run time, and counts these as passed. `holdfast_support::skip` prints them.
SKIPPED_IN_RUST = re.compile(r"SKIPPED: (.*)")
SKIPPED_IN_PYTHON = re.compile(r"^SKIPPED (\S+\.py\b.*)", re.MULTILINE)


@dataclass
class Result:
    command: str
    passed: int
    failed: int
    # Each is a test and the reason.
    skipped: list[str]
    seconds: float = 0
    cpu_seconds: float = 0

    @staticmethod
    def of(command: str, code: int, output: str) -> "Result":
        """A stage has failed exactly if its exit code says so."""
        summaries = "\n".join(SUMMARY.findall(output))
        passed, failed = (sum(map(int, re.findall(rf"(\d+) {word}", summaries))) for word in ("passed", "(?:failed|error)"))
        in_rust = sorted(set(SKIPPED_IN_RUST.findall(output)))
        return Result(command, max(0, passed - len(in_rust)), max(1, failed) if code else 0, in_rust + SKIPPED_IN_PYTHON.findall(output))

    @property
    def is_complete(self) -> bool:
        return not (self.failed or self.skipped)


def table(results: Sequence[Result]) -> Iterator[str]:
    yield from (f"skipped: {test}" for it in results for test in it.skipped)
    yield "result   passed failed skipped  wall s   CPU s  command"
    for it in results:
        word = "FAILED" if it.failed else "skips" if it.skipped else "ok"
        yield f"{word:8} {it.passed or '':6} {it.failed or '':6} {len(it.skipped) or '':7} {it.seconds:7.0f} {it.cpu_seconds:7.0f}  {it.command}"
    yield f"{sum(it.passed for it in results)} passed, {sum(it.failed for it in results)} failed, {sum(len(it.skipped) for it in results)} skipped"
