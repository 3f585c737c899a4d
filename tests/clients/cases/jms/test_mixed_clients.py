"""Runs the cases of `java/MixedClients.java`, each in a JVM of its own."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from cases.jms.activemq import java
from harness import brokers

pytestmark = [pytest.mark.slow, pytest.mark.needs("jms")]
CASES = re.findall(r"public void (\w+)\(", (Path(__file__).parent / "java/MixedClients.java").read_text())


@pytest.fixture(scope="module")
def urls() -> Iterator[list[str]]:
    with brokers.new_holdfast("mixed-jms", 3, ["--listeners=openwire", "--activemq-compatibility"]) as cluster:
        ports = cluster.listeners()
        yield [f"tcp://127.0.0.1:{ports['openwire']}", f"amqp://127.0.0.1:{ports['amqp']}"]


@pytest.mark.parametrize("case", CASES)
def test_case(case: str, urls: list[str]) -> None:
    subprocess.run([*java(), "MixedClients", *urls, case], check=True, timeout=3 * brokers.PATIENCE)
