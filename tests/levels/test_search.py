"""How `make search` finds its targets, shares its time and reports failures."""

import re
import subprocess
from collections import deque
from pathlib import Path

import pytest

import search_targets
from rust_build import Binary
from search_schedule import Failure, Job, Part, Target, passes, search, summary
from search_targets import CompiledTest
from stages import ROOT

SOURCE = """
mod tests {
    proptest! {
        #[test]
        fn first(a in 0..9) {
            fn nested() {}
        }
        #[test]
        fn second(a in 0..9) {
        }
    }
    #[test]
    fn plain() {
    }
}
#[tokio::test]
async fn own_seeds() {
    var("HOLDFAST_SEED");
}
"""
SIMULATOR = """#!/bin/sh
case "$*" in
  --help) echo "  - small: a profile" ;;
  *) echo "lost a message with $*"; exit {code} ;;
esac
"""


def searched(seconds: float, **targets: list[str]) -> list[Part]:
    """In virtual time: the target `slow` takes ten seconds, and the others one. `bad` fails."""
    durations: list[int] = []

    def attempt(target: Target) -> Failure | None:
        durations.append(10 if target.name == "slow" else 1)
        return Failure(target.name, "", Path("log")) if target.name == "bad" else None

    parts = [Part(part, deque(Target(it, lambda _: Job([], "")) for it in names)) for part, names in targets.items()]
    search(parts, seconds, attempt, lambda: sum(durations))
    return parts


def command(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([ROOT / "tests/levels/search", *arguments], capture_output=True, text=True, check=False)


def test_parts_get_equal_time() -> None:
    assert [(it.runs, it.seconds) for it in searched(60, a=["slow"], b=["quick"])] == [(3, 30), (30, 30)]


def test_a_short_search_runs_each_part_and_says_how_far_it_came() -> None:
    _, a, b, _ = summary(searched(1, a=["slow"], b=["quick", "other"]))
    assert "1 of 1" in a
    assert "1 of 2" in b


def test_a_target_fails_once_and_the_others_get_its_time() -> None:
    assert [(it.runs, len(it.failures)) for it in searched(20, a=["bad"], b=["quick", "bad"])] == [(1, 1), (19, 1)]


def test_a_hang_is_a_failure(tmp_path: Path) -> None:
    assert not passes(Job(["sleep", "600"], ""), tmp_path / "log", timeout=0.01)
    assert "seems to hang" in (tmp_path / "log").read_text()


def test_a_fuzzer_is_repeated_with_its_saved_input() -> None:
    assert Job([], "run --seed 1").repeat_after("panicked\nfuzz: to repeat the failure: run --replay a\n") == "run --replay a"


def test_seeded_tests_are_told_from_plain_ones(tmp_path: Path) -> None:
    (tmp_path / "a.rs").write_text(SOURCE)
    found = {it.function: it.variable for it in search_targets.seeded_tests_in(tmp_path / "a.rs")}
    assert found == {"first": "PROPTEST_RNG_SEED", "second": "PROPTEST_RNG_SEED", "own_seeds": "HOLDFAST_SEED"}


@pytest.mark.ci
def test_no_file_with_seeded_tests_is_missed() -> None:
    missed = [file for file in search_targets.files_with_seeded_tests() if not list(search_targets.seeded_tests_in(file))]
    assert not missed, "use a `proptest! {` block, or read HOLDFAST_SEED in the test's own body"


@pytest.mark.parametrize("seed", [1_999_999, 2**31 - 1])
def test_the_operator_gets_seeds_of_clusters_and_of_backups(seed: int) -> None:
    first = search_targets.FIRST_BACKUP_SEED
    assert f"FIRST: u64 = {first:_};" in (ROOT / "tests/mock_api/simulator/backups/seeds.rs").read_text()
    test = CompiledTest(Binary(Path("mock_api"), ROOT, is_test=True), search_targets.OPERATOR_TEST)
    clusters, backups = (int(it.job_of_seed(seed).environment["HOLDFAST_SEED"]) for it in search_targets.operator([test]))
    assert clusters + search_targets.OPERATOR_SEEDS_PER_RUN <= first <= backups


def test_the_printed_command_repeats_a_failure(tmp_path: Path) -> None:
    simulator = tmp_path / "simulator"
    simulator.touch(mode=0o755)
    for code in [0, 1]:
        simulator.write_text(SIMULATOR.format(code=code))
        done = command("sim", "--minutes=0.0001", f"--simulator={simulator}")
        assert done.returncode == code, done.stderr
        assert ("No failures found" in done.stdout) == (code == 0)
    [(log, repeat)] = re.findall(r"log: (.*)\n  repeat: (.*)", done.stdout)
    assert subprocess.getstatusoutput(repeat) == (1, (ROOT / log).read_text().strip())
    (ROOT / log).unlink()


@pytest.mark.parametrize("argument", ["fuzzz", "--minutes=0", "--minutes=nan", "--simulator=tests", "--simulator=absent"])
def test_bad_arguments_are_rejected(argument: str) -> None:
    assert command(argument).returncode == 2
