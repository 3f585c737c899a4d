"""Starts small first programs with the clients and frameworks that people use, and prints what works. See README.md beside this file."""

import argparse
import contextlib
import hashlib
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import tomllib
import urllib.parse
from pathlib import Path
from typing import Any

import pytest

from harness.brokers import RUN
from management import ask
from servers import CACHE, ROOT, holdfast, rabbitmq, say

pytestmark = pytest.mark.slow

HERE = Path(__file__).resolve().parent
PROGRAMS = tomllib.loads((HERE / "programs.toml").read_text())
LOGS = ROOT / "target/compat"
OUTCOME = re.compile(r"^(passed|refused) ([^:\n]*)(?:: (.*))?$", re.MULTILINE)
INSTALLS_WITHIN = 1800
RUNS_WITHIN = 900
# The check that `--kill-leader` adds. A quick program may end before the member is killed; it is then started again.
KILLED = "leader killed meanwhile"
RUNS_UNTIL_KILLED = 3


def missing(program: dict[str, Any]) -> str:
    """Returns what this machine lacks for the program, or an empty text."""
    if any(shutil.which(needed) is None for needed in program.get("needs", [])):
        return f"needs {' and '.join(program['needs'])}"
    package = program.get("debian")
    if package and subprocess.run(["dpkg-query", "-W", package], check=False, capture_output=True).returncode:
        return f"needs Debian's {package}"
    return ""


def prepare(name: str, program: dict[str, Any]) -> Path:
    """Returns a folder with the program and its dependencies, which are installed the first time."""
    install, name = program.get("install", ""), program.get("folder", name)
    folder = CACHE / "compat-programs" / f"{name}-{hashlib.sha256(install.encode()).hexdigest()[:12]}"
    if not (folder / ".complete").exists():
        shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(HERE / "programs" / name, folder, dirs_exist_ok=True)
    if install and not (folder / ".complete").exists():
        say(f"installing what {name} needs")
        done = subprocess.run(["bash", "-euc", install], check=False, cwd=folder, timeout=INSTALLS_WITHIN, capture_output=True)
        if done.returncode:
            pytest.fail(f"{name} could not be installed: {(done.stdout + done.stderr).decode(errors='replace')[-2000:]}")
        (folder / ".complete").touch()
    return folder


def run(command: str, folder: Path, ports: list[int], tools: dict[str, str], log: Path) -> dict[str, str]:
    """Returns the result of each check: an empty text if it passed, else the reason."""
    urls = [f"amqp://guest:guest@127.0.0.1:{port}/%2F" for port in (ports[0], ports[-1])]
    environment = {**os.environ, "AMQP_URL": urls[0], "AMQP_URL_2": urls[1], "PYTHONPATH": f"{HERE}:{ROOT}/tests/support", **tools}
    with tempfile.TemporaryFile() as output, open(log, "wb") as errors:
        process = subprocess.Popen(["bash", "-euc", command], cwd=folder, env=environment, stdout=output, stderr=errors, start_new_session=True)
        try:
            ended = f"ended with {process.wait(RUNS_WITHIN)}"
        except subprocess.TimeoutExpired:
            ended = f"did not end within {RUNS_WITHIN} s"
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        output.seek(0)
        outcomes = {check: why if word == "refused" else "" for word, check, why in OUTCOME.findall(output.read().decode(errors="replace"))}
    if process.returncode:
        lines = log.read_text(errors="replace").strip().splitlines() or [""]
        outcomes["to the end"] = f"{ended}: {lines[-1]}"
    return outcomes


class LeaderKiller(threading.Thread):
    """Kills the member to which the program has no connection, as soon as it leads one of the program's queues."""

    def __init__(self, described: Path) -> None:
        super().__init__(daemon=True)
        self.members = json.loads(described.read_text())["members"]
        self.address = self.members[0]["management"]
        self.placed: set[str] = set()
        self.ended = threading.Event()
        self.killed = False
        self.place_leaders()

    def list(self, path: str) -> list[dict[str, Any]]:
        """Lists objects through the management API of a member that is not killed."""
        return ask(self.address, path)[1] or []

    def place_leaders(self) -> None:
        """Sets a policy in each new virtual host. Without it, the members that the program connects to would lead all its queues."""
        policy = {"pattern": "", "apply-to": "queues", "definition": {"queue-leader-zones": [self.members[1]["zone"]]}}
        for name in {host["name"] for host in self.list("vhosts?columns=name")} - self.placed:
            # This fails if the program has deleted the virtual host again.
            ask(self.address, f"policies/{urllib.parse.quote(name, safe='')}/led-by-another", "PUT", policy)
            self.placed.add(name)

    def run(self) -> None:
        leader = self.members[1]
        while not self.ended.wait(0.02):
            self.place_leaders()
            for queue in self.list("queues?columns=name,leader,durable,exclusive"):
                if queue["durable"] and not queue["exclusive"] and queue.get("leader") == leader["name"]:
                    os.kill(leader["pid"], signal.SIGKILL)
                    self.killed = True
                    return


def start(program: dict[str, Any], folder: Path, given: argparse.Namespace, log: Path) -> dict[str, str]:
    """Runs a program with new servers, and returns its outcomes."""
    with rabbitmq("3.13", keep=False, new=True) if given.against_rabbitmq else holdfast(RUN.program, members=3) as server:
        ports = server.ready()
        if not (given.kill_leader and server.described):
            return run(program["run"], folder, ports, server.tools(), log)
        killer = LeaderKiller(server.described)
        killer.start()
        outcomes = run(program["run"], folder, ports, server.tools(), log)
        killer.ended.set()
        killer.join()
    return outcomes and {**outcomes, KILLED: "" if killer.killed else "the program ended too early"}


@pytest.mark.parametrize("name", PROGRAMS)
def test_program(name: str, pytestconfig: pytest.Config) -> None:
    program, given = PROGRAMS[name], pytestconfig.option
    if lacking := missing(program):
        pytest.skip(lacking)
    LOGS.mkdir(parents=True, exist_ok=True)
    folder, log = prepare(name, program), LOGS / f"{name}.log"
    outcomes = start(program, folder, given, log)
    for _ in range(RUNS_UNTIL_KILLED - 1):
        if outcomes.get(KILLED):
            outcomes = start(program, folder, given, log)
    print()
    for check, why in outcomes.items():
        print(f"  {check}: refused: {why[:200]}" if why else f"  {check}: passed")
    assert outcomes, f"the program has tried nothing: see {log}"
    refused = {check for check, why in outcomes.items() if why}
    assert refused == (set() if given.against_rabbitmq else set(program["refused"])), "programs.toml expects other refusals"
