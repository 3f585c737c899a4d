"""Starts `holdfast-broker` for all tests and benchmarks in Python. Each process ends with its context, and appends its output to a log."""

import contextlib
import os
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

Process = subprocess.Popen[bytes]
Variables = Mapping[str, str] | None
# Only a start that fails takes this long.
START_TIMEOUT_S = 300
STOP_TIMEOUT_S = 90


@contextlib.contextmanager
def process(command: Sequence[object], log: Path, environment: Variables = None, folder: Path | None = None) -> Iterator[Process]:
    """Runs any command with additional variables. It is killed at the end, which also works while it is paused."""
    words, variables = list(map(str, command)), {**os.environ, **(environment or {})}
    with log.open("ab") as output:
        started = subprocess.Popen(words, cwd=folder, env=variables, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)
    try:
        yield started
    finally:
        started.kill()
        started.wait()


def wait_until(is_ready: Callable[[], object], started: Process, log: Path) -> None:
    end = time.monotonic() + START_TIMEOUT_S
    while not is_ready():
        if started.poll() is not None or time.monotonic() > end:
            raise RuntimeError(f"the broker did not start:\n{log.read_text(errors='replace')[-3000:]}")
        time.sleep(0.05)


@contextlib.contextmanager
def dev(
    program: str | Path, data: Path, log: Path, options: Sequence[str] = (), environment: Variables = None, port: int = 0
) -> Iterator[Process]:
    """A cluster, on free ports by default. It is ready once `data` has a `dev.json`, and shuts down gracefully."""
    with process([program, "dev", f"--port={port}", f"--data-dir={data}", *options], log, environment) as started:
        try:
            yield started
        finally:
            started.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                started.wait(STOP_TIMEOUT_S)


@contextlib.contextmanager
def single(program: str | Path, log: Path, ports: Mapping[str, int], environment: Variables = None) -> Iterator[Process]:
    """A single member that is ready. It runs in the folder of the new file `log`. The keys of `ports` are its options."""
    options = ["--listen=127.0.0.1", f"--data-dir={log.parent}/data", *(f"--{name}={port}" for name, port in ports.items())]
    with process([program, "single", *options], log, environment, log.parent) as started:
        wait_until(lambda: "Server startup complete" in log.read_text(), started, log)
        yield started


def member(
    program: str | Path, config: str | Path, log: Path, environment: Variables = None, wrapper: Sequence[object] = ()
) -> contextlib.AbstractContextManager[Process]:
    """One member with this configuration file. `wrapper` is a command that runs it, such as `unshare`."""
    return process([*wrapper, program, "run", "--config", config], log, environment)
