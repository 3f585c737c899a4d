"""How the levels count, resume and skip."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import stages
from results import Result
from stages import ROOT, Kind, Stage

OUTPUTS = {
    "rust": (0, "test result: ok. 3 passed; 0 failed; 9 ignored\ntest result: ok. 2 passed; 0 failed", (5, 0, 0)),
    "rust-skip": (0, "test a ... SKIPPED: b needs root\ntest result: ok. 3 passed; 0 failed", (2, 0, 1)),
    "pytest": (1, "SKIPPED a.py::b - needs root\n== 1 failed, 4 passed, 1 skipped, 2 errors, 7 subtests passed in 61.5s (0:01:01) ==", (4, 3, 1)),
    "e2e": (1, "e2e: ready passed in 3.0 s\n4 passed, 1 failed", (4, 1, 0)),
    "crash": (-9, "test result: ok. 3 passed; 0 failed", (3, 1, 0)),
}


@pytest.mark.parametrize("name", OUTPUTS)
def test_counts(name: str) -> None:
    code, output, expected = OUTPUTS[name]
    result = Result.of(name, code, output)
    assert (result.passed, result.failed, len(result.skipped)) == expected


def test_a_resumed_run_repeats_all_but_the_tests_that_passed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAN", str(tmp_path / "ran"))
    level = [Stage("echo setup >>$RAN", Kind.SETUP), Stage("echo fails >>$RAN; false"), Stage("echo passes >>$RAN")]
    level += [Stage("echo skips >>$RAN; echo SKIPPED: a needs b"), Stage("false", in_background=True)]
    for _ in range(2):
        assert [it.is_complete for it in stages.run(level, tmp_path)] == [True, False, True, False, False]
    assert (tmp_path / "ran").read_text().split() == ["setup", "fails", "passes", "skips", "setup", "fails", "skips"]


PLAN = """
from stages import Stage
INTRODUCTIONS = {}
LEVELS = {"test-all": lambda: [Stage(f"echo {it} >>ran; test ! -e {it}-fails") for it in ("one", "two")]}
"""


def test_after_a_fix_only_the_named_stages_run_again(tmp_path: Path) -> None:
    copy = shutil.copytree(ROOT / "tests/levels", tmp_path / "tests/levels")
    (copy / "plan.py").write_text(PLAN)
    (tmp_path / "target/reports/test-all/earlier").mkdir(parents=True)

    def run(*flags: str) -> int:
        return subprocess.call([sys.executable, copy / "run", "test-all", "--resume=earlier", *flags])

    assert run() == run() == 0
    (tmp_path / "two-fails").touch()
    assert run("--stages=two") == run() == 1
    assert (tmp_path / "ran").read_text().split() == ["one", "two", "two", "two"]
    assert (run("--stages=three"), run("--stages=("), run("--resume=unknown", "--stages=one")) == (1, 2, 1)


def test_nothing_runs_after_a_required_stage_has_failed(tmp_path: Path) -> None:
    assert [it.failed for it in stages.run([Stage("false", Kind.REQUIRED), Stage("true")], tmp_path)] == [1]


def test_make_test_first_says_how_long_it_takes(tmp_path: Path) -> None:
    # The copy lacks the script of the first stage, so its run ends there.
    copy = shutil.copytree(ROOT / "tests/levels", tmp_path / "tests/levels")
    done = subprocess.run([sys.executable, copy / "run", "test"], capture_output=True, text=True, check=False)
    introduction, _ = done.stdout.split("==== .ci/install", 1)
    assert "minutes" in introduction
    assert "make quick" in introduction


@pytest.mark.ci
def test_any_change_of_the_sources_starts_a_new_run(tmp_path: Path) -> None:
    commit = "git add . && git -c user.name=a -c user.email=a@example.org -c commit.gpgsign=false commit -qm a"
    changes = [f"git init -q && touch a && {commit}", "echo 1 >a", "echo 1 >b", "echo 2 >b", commit]
    seen = set()
    for change in changes:
        subprocess.run(change, shell=True, cwd=tmp_path, check=True)
        seen |= {stages.fingerprint(tmp_path), stages.fingerprint(tmp_path)}
    assert len(seen) == len(changes)


SKIPPING = """
import unittest, pytest
@pytest.mark.skip("needs a")
def test_marked(): pass
class Cases(unittest.TestCase):
    def test_at_run_time(self): self.skipTest("needs b")
    def test_cell(self): self.skipTest("inapplicable: c")
"""


@pytest.mark.parametrize(("no_skips", "expected"), [("", (0, 0, 2)), ("1", (0, 2, 0))])
def test_a_skip_has_its_reason_and_fails_in_ci(no_skips: str, expected: tuple[int, int, int], tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text(SKIPPING)
    (tmp_path / "conftest.py").write_text((ROOT / "tests/conftest.py").read_text())
    command = [sys.executable, "-m", "pytest", "-c", ROOT / "pyproject.toml", "--rootdir=.", "--confcutdir=.", "test_it.py"]
    done = subprocess.run(command, cwd=tmp_path, env=os.environ | {"HOLDFAST_NO_SKIPS": no_skips}, capture_output=True, text=True, check=False)
    result = Result.of("pytest", done.returncode, done.stdout)
    assert (result.passed, result.failed, len(result.skipped)) == expected, done.stdout + done.stderr
    assert all("needs" in it for it in result.skipped)
