"""The options, fixtures and rules for skips that all tests in Python share. docs/internals/testing.md describes them."""

import functools
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

import servers
from harness import brokers, table
from harness.brokers import RUN


def pytest_addoption(parser: pytest.Parser) -> None:
    option = parser.getgroup("holdfast").addoption
    option("--binaries", type=Path, default=RUN.binaries, help="the folder of the binaries under test (target/debug)")
    option("--broker", help="another holdfast-broker than the one in that folder")
    option("--rabbitmq", choices=list(servers.PACKAGES), default=RUN.version, help="the version of RabbitMQ (%(default)s)")
    option("--keep-rabbitmq", action="store_true", help="leave RabbitMQ running, until the same cases run without this option")
    option("--queues", type=int, default=RUN.queues, help="links: queues of the interrupted migration (%(default)s)")
    option("--messages", type=int, default=RUN.messages, help="links: messages in all of them (%(default)s)")
    option("--kill-leader", action="store_true", help="compat: kill a member that leads a queue while a program runs")
    option("--against-rabbitmq", action="store_true", help="compat: run the programs against RabbitMQ, where everything must pass")


def pytest_configure(config: pytest.Config) -> None:
    given = config.option
    if given.broker and not shutil.which(given.broker):
        raise pytest.UsageError(f"{given.broker} is not a program: build one, or leave out BROKER= to have it built")
    RUN.binaries = given.binaries.absolute()
    RUN.program = os.path.abspath(shutil.which(given.broker) if given.broker else RUN.binaries / "holdfast-broker")
    RUN.version, RUN.keeps, RUN.queues, RUN.messages = given.rabbitmq, given.keep_rabbitmq, given.queues, given.messages
    # Fixtures end their processes, as after Ctrl-C.
    signal.signal(signal.SIGTERM, signal.default_int_handler)


def pytest_collection_modifyitems(items: list[pytest.Function]) -> None:
    """The classes of a file share their brokers, and run in alphabetical order as under unittest."""
    items.sort(key=lambda item: (item.path, item.cls.__name__ if item.cls else ""))


@pytest.fixture(scope="session")
def broker() -> Path:
    """The binary under test."""
    return Path(RUN.program)


@pytest.fixture(scope="module", autouse=True)
def shared_brokers() -> Iterator[None]:
    """Each file gets new brokers, so its result does not depend on the files before it."""
    with brokers.started():
        yield


@functools.cache
def install(part: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([servers.ROOT / ".ci/install", part], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Installs what the test needs, before its fixtures start."""
    for part in (part for mark in item.iter_markers("needs") for part in mark.args):
        done = install(part)
        if done.returncode == os.EX_UNAVAILABLE:
            pytest.skip(done.stdout.splitlines()[-1].removeprefix("install: "))
        if done.returncode:
            pytest.fail(f".ci/install {part} failed:\n{done.stdout}", pytrace=False)


def is_inapplicable(report: pytest.TestReport) -> bool:
    return report.skipped and f"{table.INAPPLICABLE}: " in str(report.longrepr)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    report = yield
    if report.skipped and os.environ.get("HOLDFAST_NO_SKIPS") and not is_inapplicable(report):
        report.outcome, report.longrepr = "failed", f"HOLDFAST_NO_SKIPS is set, and this test cannot run: {report.longrepr}"
    return report


def pytest_report_teststatus(report: pytest.TestReport) -> tuple[str, str, str] | None:
    return (table.INAPPLICABLE, "-", table.INAPPLICABLE.upper()) if is_inapplicable(report) else None


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    # A cell may have several reports. The later mark wins.
    marks = {"passed": "ok", table.INAPPLICABLE: "-", "skipped": "skipped", "error": "FAILED", "failed": "FAILED"}
    reports = ((report, mark) for outcome, mark in marks.items() for report in terminalreporter.stats.get(outcome, []))
    for line in table.lines({report.nodeid: mark for report, mark in reports if "table_cell" in getattr(report, "keywords", ())}):
        terminalreporter.write_line(line)
