"""`make figures`: the pages quote its last run, and a run resumes."""

import json
import sys
from pathlib import Path

import pytest

import quoting
import running
from measurements import MEASUREMENTS, Measurement
from quoting import Figure, QuotingError, Result, Run

pytestmark = pytest.mark.ci

BLOCK = "<!-- figures: speed -->\n{}\n<!-- end -->"


def test_the_pages_quote_the_last_run() -> None:
    run = Run.load(quoting.RESULTS)
    assert list(quoting.outdated_pages(run)) == [], "edit benches/manual/tables.txt, and run make figures FLAGS=--only-rewrite"
    assert {name: it.command for name, it in run.results.items()} == {name: it.command for name, it in MEASUREMENTS.items()}
    assert [name for name, it in run.results.items() if not it.quoted] == []


@pytest.mark.parametrize(
    ("value", "text"),
    [(0, "0"), (5, "5"), (0.0381, "0.038"), (0.914, "0.91"), (0.996, "1.0"), (7.34, "7.3"), (9.97, "10"), (58.4, "58"), (721.3, "721"), (64_149, "64,100")],
)
def test_figures_are_rounded(value: float, text: str) -> None:
    assert quoting.rounded(value) == text


def test_a_block_is_replaced_and_the_rest_of_its_page_stays() -> None:
    run = Run("1.0.0", "a machine", {"peers": Result("make it", {"one: rate, beside X": Figure.of(7.31, [5.8, 7.31, 8.5])})})
    blocks = run.fill(BLOCK.format(r"{peers[one: rate, beside X].with_range} \1 by `{peers.command}`"))
    pages = {Path("a"): f"before\n{BLOCK.format('old')}\nafter\n", Path("b"): "no figures\n"}
    assert quoting.rewritten(pages, blocks) == {Path("a"): "before\n" + BLOCK.format(r"7.3 (5.8–8.5) \1 by `make it`") + "\nafter\n"}


@pytest.mark.parametrize(("page", "template"), [("", BLOCK), (f"{BLOCK}\n{BLOCK}", BLOCK), (BLOCK, "")], ids=["no-place", "two-places", "no-template"])
def test_a_block_needs_one_place_and_a_template(page: str, template: str) -> None:
    with pytest.raises(QuotingError, match="correct these: speed"):
        quoting.rewritten({Path("a"): page}, Run("", "", {}).fill(template.format("text")))


def test_a_figure_that_is_missing_or_ambiguous_is_named(tmp_path: Path) -> None:
    reported = [{"what": what, "value": 1, "samples": [1]} for what in ("once", "twice", "twice")]
    (tmp_path / "bench-jobs.json").write_text(json.dumps({"figures": reported}))
    run = Run("", "", {"jobs": Result("make it", Measurement("make it", suite="jobs").figures(tmp_path))})
    with pytest.raises(QuotingError, match=r"`make it` gave no figure 'twice', or several\. It gave: once"):
        run.fill(BLOCK.format("{jobs[twice]}"))


def test_only_a_command_that_has_succeeded_is_left_out(tmp_path: Path) -> None:
    printed = {"memory": r"MiB ([\d., ]+);", "look": r"takes (\S+)"}
    good = Measurement(f"""{sys.executable} -c 'print("MiB 7.0, 9.5, 8.0; takes 38.0µs")'""", printed)
    bad = Measurement("false", clean_up=f"touch {tmp_path}/cleaned")
    assert running.measure(good, tmp_path / "a", []) and not running.measure(bad, tmp_path / "b", [])
    assert good.figures(tmp_path / "a") == {"memory": Figure(9.5, 7, 9.5), "look": Figure(0.038, 0.038, 0.038)}
    assert running.is_done(good, tmp_path / "a") and not running.is_done(bad, tmp_path / "b")
    assert not running.is_done(Measurement("another command"), tmp_path / "a")
    assert (tmp_path / "cleaned").exists()


@pytest.mark.parametrize("silent", [Measurement("true", {"memory": r"MiB (\d+)"}), Measurement("true", suite="none")], ids=["output", "report"])
def test_a_command_that_gives_no_figure_is_repeated(silent: Measurement, tmp_path: Path) -> None:
    assert not running.measure(silent, tmp_path, []) and not running.is_done(silent, tmp_path)
    assert "gave no figure" in (tmp_path / "log").read_text()


@pytest.mark.parametrize(
    ("program", "problem"),
    [("no-such-file", "cannot run"), (__file__, "cannot run"), (sys.executable, "is not a Holdfast broker")],
    ids=["missing", "not-executable", "another-program"],
)
def test_a_file_that_is_not_a_broker_is_rejected(program: str, problem: str) -> None:
    with pytest.raises(running.NotABrokerError, match=f"{problem}.*set BROKER"):
        running.version_of(Path(program))
