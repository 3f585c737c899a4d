"""Fails for a test that no level runs, and for an assertion that no build checks."""

import ast
import json
import os
import re
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest

import plan
from harness.brokers import RUN
from stages import ROOT

pytestmark = pytest.mark.ci

MODULE = re.compile(r'(?:#\[path = "(.*)"\]\s*(?:#\[.*\]\s*)*)?^(?:pub\S* )?mod (\w+);', re.MULTILINE)


def output(*command: object) -> str:
    return subprocess.check_output(list(map(str, command)), cwd=ROOT, text=True)


def files_with(pattern: str, *paths: str) -> set[Path]:
    return {ROOT / it for it in output("git", "grep", "--untracked", "-IlE", pattern, "--", *paths).splitlines()}


def modules(file: Path, folder: Path) -> Iterator[Path]:
    """A file in Rust and all that it declares. `folder` has its modules."""
    yield file.resolve()
    for path, name in MODULE.findall(file.read_text()):
        if path:
            yield from modules(file.parent / path, (file.parent / path).parent)
        else:
            flat = folder / f"{name}.rs"
            yield from modules(flat if flat.exists() else folder / name / "mod.rs", folder / name)


@pytest.fixture(scope="module")
def commands() -> list[str]:
    """Those of `make test-all`."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(plan, "binary", lambda name: str(RUN.binaries / name))
        return [stage.command for stage in plan.everything()]


def test_each_file_with_tests_in_rust_is_in_a_test_binary() -> None:
    packages = json.loads(output("cargo", "metadata", "--no-deps", "--format-version=1"))["packages"]
    roots = [Path(target["src_path"]) for package in packages for target in package["targets"] if target["test"]]
    compiled = {file for root in roots for file in modules(root, root.parent)}
    assert not files_with(r"^ *#\[(tokio::)?test\b", "*.rs") - compiled, "add a `mod` line, or remove `test = false` from Cargo.toml"


def test_each_crate_with_debug_assertions_is_compiled_with_them() -> None:
    def crate_of(file: Path) -> str:
        manifest = next(folder / "Cargo.toml" for folder in file.parents if (folder / "Cargo.toml").exists())
        return tomllib.loads(manifest.read_text())["package"]["name"]

    settings = tomllib.loads((ROOT / "Cargo.toml").read_text())["profile"]["dev"]["package"]
    compiled_with_them = {crate for crate, it in settings.items() if it.get("debug-assertions")}
    assert set(map(crate_of, files_with("debug_assert", "*.rs"))) == compiled_with_them, "use `invariant!`, or change [profile.dev.package] in Cargo.toml"


def test_ignored_tests_in_rust_run(commands: list[str]) -> None:
    [ignored] = [it for it in commands if it.startswith("make test-rust FLAGS='--ignored")]
    for name in re.findall(r"--skip ([\w:]+)", ignored):
        command = plan.SPECIAL_RUST[name]
        assert command in commands
        assert name in (output(*command.split(), "--dry-run") if command.startswith("make ") else command)


def test_pytest_collects_each_test_in_python() -> None:
    collected = output(sys.executable, "-m", "pytest", "--collect-only", "--quiet")
    found = {(ROOT / file, name) for file, name in re.findall(r"^(\S+?\.py)::(?:\w+::)?(\w+)", collected, re.MULTILINE)}
    written = {
        (file, node.name)
        for file in files_with(r"^ *def test_", ":!tests/support/harness/table.py", ":!*.md")
        for node in ast.walk(ast.parse(file.read_text()))
        if isinstance(node, ast.FunctionDef) and node.name.startswith("test_")
    }
    assert not written - found, "pytest collects the files tests/**/test_*.py"


def test_each_drill_and_end_to_end_case_runs(commands: list[str]) -> None:
    for file, command, special in [
        ("e2e/src/cases/mod.rs", plan.E2E, plan.SPECIAL_E2E),
        ("drill/src/faults/mod.rs", "make drill FAULT={}", plan.SPECIAL_DRILLS),
    ]:
        names = re.findall(r'\bname: "([\w-]+)"', (ROOT / "tests" / file).read_text())
        assert names
        assert not [name for name in names if special.get(name, command.format(name)) not in commands]


def test_each_target_that_tests_runs(commands: list[str]) -> None:
    makefiles = "".join(file.read_text() for file in files_with(".", "Makefile", "*.mk"))
    targets = set(re.findall(r"^((?:test|sim|compat)-[\w-]+|soak):.*\n\t", makefiles, re.MULTILINE))
    assert not targets - {word for command in commands for word in command.split()}, "add a stage to tests/levels/plan.py"


def test_each_script_has_a_caller() -> None:
    code = {file: file.read_text() for file in files_with(".", "Makefile", "*.mk", ".ci", "tests", ":!*.md", ":!*.json")}
    scripts = [file for file in code if file.is_relative_to(ROOT / "tests") and os.access(file, os.X_OK)]

    def calls(file: Path, script: Path) -> bool:
        name = script.name if file.is_relative_to(script.parent) else f"{script.parent.name}/{script.name}"
        return file != script and bool(re.search(rf'[/"]{re.escape(name)}(?![\w.-])', code[file]))

    assert not [script for script in scripts if not any(calls(file, script) for file in code)], "add a stage to tests/levels/plan.py"
