"""The programs that are built at their first use, and how all programs are started."""

import contextlib
import functools
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import servers

GENERATORS = Path(__file__).resolve().parents[1] / "generators"
PERF_TEST = GENERATORS.parent / "perf-test"
BUILT = Path("target/bench").resolve()


@functools.cache
def go(name: str, package: str) -> Path:
    """The versions are those of client/go.mod."""
    subprocess.run(["go", "build", "-buildvcs=false", "-o", BUILT / name, package], cwd=GENERATORS / "client", check=True)
    return BUILT / name


def go_client() -> Path:
    return go("client", ".")


def nats_server() -> Path:
    return go("nats-server", "github.com/nats-io/nats-server/v2")


@functools.cache
def floor(name: str = "floor") -> Path:
    subprocess.run(["cc", "-O2", "-Wall", "-o", BUILT / name, GENERATORS / f"{name}.c"], check=True)
    return BUILT / name


@contextlib.contextmanager
def process(command: Sequence[str | Path], log: Path, **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a program meanwhile. It is killed at the end, which also works while it is paused."""
    with open(log, "ab") as output:
        options = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output, **options}
        with subprocess.Popen(command, start_new_session=True, **options) as started:
            try:
                yield started
            finally:
                if started.poll() is None:
                    servers.end([started.pid])


def tail(log: Path) -> str:
    return log.read_text(errors="replace")[-2000:]
