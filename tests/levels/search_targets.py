"""What each part of a search runs. The lists come from sources and binaries, so a new target needs no entry here."""

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from plan import listed, profiles
from rust_build import Binary
from search_schedule import Job, Target
from stages import ROOT

FUZZ = "tests/fuzz/run"
MAX_FUZZ_SECONDS = 300
# One for each of its threads.
SIMULATOR_SEEDS_PER_RUN = os.cpu_count() or 1
OPERATOR_SEEDS_PER_RUN = 5
# As `FIRST` in tests/mock_api/simulator/backups/seeds.rs.
FIRST_BACKUP_SEED = 1_000_000
OPERATOR_TEST = "seeds_keep_the_invariants"

PROPTEST_BLOCK = re.compile(r"^( *)(?:proptest::)?proptest! \{$(.*?)^\1\}", re.MULTILINE | re.DOTALL)
TEST = re.compile(r"^( *)#\[(?:tokio::)?test\b.*?\bfn (\w+)(.*?)^\1\}", re.MULTILINE | re.DOTALL)


@dataclass(frozen=True)
class SeededTest:
    file: Path
    function: str
    # The environment variable that has its seed.
    variable: str


@dataclass(frozen=True)
class CompiledTest:
    binary: Binary
    name: str

    def job(self, repeat: str, environment: dict[str, str]) -> Job:
        return Job([str(self.binary.path), "--exact", self.name, "--include-ignored"], repeat, environment, self.binary.package)


def seeded_tests_in(file: Path) -> Iterator[SeededTest]:
    source = file.read_text()
    for _, block in PROPTEST_BLOCK.findall(source):
        yield from (SeededTest(file, name, "PROPTEST_RNG_SEED") for name in re.findall(r"#\[test\].*?\bfn (\w+)", block, re.DOTALL))
    yield from (SeededTest(file, name, "HOLDFAST_SEED") for _, name, body in TEST.findall(source) if '"HOLDFAST_SEED"' in body)


def files_with_seeded_tests() -> list[Path]:
    return [ROOT / it for it in listed(r".+", "git", "grep", "--untracked", "-lE", 'proptest!|"HOLDFAST_SEED"', "--", "*.rs")]


def find(compiled: Sequence[CompiledTest], function: str, place: Path) -> list[CompiledTest]:
    found = [it for it in compiled if it.name.rpartition("::")[2] == function and place.is_relative_to(it.binary.package)]
    return found or sys.exit(f"no test binary has the test {function} of {place}: is a `mod` line missing?")


def properties(compiled: Sequence[CompiledTest]) -> list[Target]:
    def job(test: CompiledTest, variable: str, seed: int) -> Job:
        repeat = f"{variable}={seed} make test-rust CASE={test.name} FLAGS=--include-ignored"
        # Otherwise proptest writes a file into the sources, and every later run replays it.
        return test.job(repeat, {variable: str(seed), "PROPTEST_DISABLE_FAILURE_PERSISTENCE": "1"})

    written = [it for file in files_with_seeded_tests() for it in seeded_tests_in(file) if it.function != OPERATOR_TEST]
    return [Target(test.name, partial(job, test, it.variable)) for it in written for test in find(compiled, it.function, it.file)]


def operator(compiled: Sequence[CompiledTest]) -> list[Target]:
    [test] = find(compiled, OPERATOR_TEST, ROOT / "tests/mock_api")

    def job(first: int) -> Job:
        repeat = f"make sim-operator SEED={first} SEEDS={OPERATOR_SEEDS_PER_RUN}"
        return test.job(repeat, {"HOLDFAST_SEED": str(first), "HOLDFAST_SEEDS": str(OPERATOR_SEEDS_PER_RUN)})

    return [
        Target("operator clusters", lambda seed: job(seed % (FIRST_BACKUP_SEED - OPERATOR_SEEDS_PER_RUN))),
        Target("operator backups", lambda seed: job(FIRST_BACKUP_SEED + seed)),
    ]


def simulator(binary: str) -> list[Target]:
    def job(profile: str, seed: int) -> Job:
        # With --seeds, `rot` also judges the share of repairs in place, which a few seeds can miss by chance.
        seeds = ["--seed", str(seed)] if profile == "rot" else ["--first", str(seed), "--seeds", str(SIMULATOR_SEEDS_PER_RUN)]
        command = [binary, "--profile", profile, *seeds]
        return Job(command, shlex.join(command))

    return [Target(f"sim {it}", partial(job, it)) for it in profiles(binary)]


def fuzzers(total_seconds: float) -> list[Target]:
    if subprocess.call([FUZZ, "--build"], cwd=ROOT):
        sys.exit(f"{FUZZ} --build failed. To search without the fuzzers, name the other parts.")
    names = listed(r"^\S+", FUZZ, "--list")
    seconds = max(1, min(int(total_seconds / len(names)), MAX_FUZZ_SECONDS))

    def job(name: str, seed: int) -> Job:
        command = [FUZZ, "--seconds", str(seconds), "--seed", str(seed), name]
        return Job(command, shlex.join(command))

    return [Target(f"fuzz {it}", partial(job, it)) for it in names]
