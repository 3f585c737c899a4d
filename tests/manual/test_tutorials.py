"""Runs the tutorials that need no Kubernetes, as they are printed.

All `sh` blocks of a page run in one shell. A `text` block is the output of the block before it, where `…` stands for
any part of a line. The shell has its own network and PID namespaces, so the ports are free and no process outlives it.
"""

import os
import re
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.needs("tools")]

DOCS = Path(__file__).resolve().parents[2] / "docs"
PAGES = [DOCS / f"tutorial-{name}.md" for name in ("failover", "pitr", "groups", "poison", "bad-deploy")]
ISOLATED = ["timeout", "--signal=KILL", "300", "unshare", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc"]
END_OF_STEP = "--- end of step ---"


@dataclass
class Step:
    commands: str
    output: str | None = None

    def allows(self, printed: str) -> bool:
        return self.output is None or bool(re.fullmatch(".*".join(map(re.escape, self.output.split("…"))), printed))


def steps_of(page: Path) -> list[Step]:
    steps: list[Step] = []
    for language, text in re.findall(r"^```(\w*)\n(.*?)^```$", page.read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL):
        if language == "sh":
            steps.append(Step(text))
        elif language == "text" and steps and steps[-1].output is None:
            steps[-1].output = text
        else:
            pytest.fail(f"{page.name}: this block is neither `sh`, nor `text` after `sh`:\n{text}")
    if not any(step.output for step in steps):
        pytest.fail(f"{page.name} shows no output to check")
    return steps


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_a_tutorial_works_as_printed(page: Path, broker: Path) -> None:
    steps = steps_of(page)
    # `set -e` overlooks a failure before `&&`, so the status of each block is checked too.
    script = "ip link set lo up\n" + "".join(f"{step.commands}test $? = 0\necho '{END_OF_STEP}'\n" for step in steps)
    with tempfile.TemporaryDirectory() as tools, tempfile.TemporaryDirectory() as work:
        Path(tools, "holdfast-broker").symlink_to(broker.resolve(strict=True))
        path = os.pathsep.join([tools, str(Path(sys.executable).parent), os.environ["PATH"]])
        command = [*ISOLATED, "bash", "-euo", "pipefail", "-c", script]
        run = subprocess.run(command, cwd=work, env={"PATH": path}, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    *finished, rest = run.stdout.split(f"{END_OF_STEP}\n")
    for step, printed in zip(steps, finished, strict=False):
        if not step.allows(printed):
            pytest.fail(f"{page.name}:\n{step.commands}printed\n{printed}instead of\n{step.output}{run.stderr}")
    if len(finished) < len(steps):
        pytest.fail(f"{page.name}:\n{steps[len(finished)].commands}ended with status {run.returncode}:\n{rest}{run.stderr}")


def test_the_quick_start(broker: Path) -> None:
    subprocess.run([Path(__file__).with_name("quick-start"), broker, "9400"], check=True)
