"""Three members in turns with one ActiveMQ that syncs KahaDB: ActiveMQ's client, one queue, persistent messages of 1 KiB. Needs Maven and Java."""

import contextlib
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path

import servers
from cases.jms.activemq import ActiveMQ
from cases.openwire.programs import failover_url, java
from figures import ratios, report
from harness import brokers
from suite import Given, Measure, Option, Suite

PARTS = {"twenty": "20 synchronous senders, and a consumer", "one": "one synchronous sender, and a consumer"}
SENDERS = {"twenty": 20, "one": 1}


def turn(ports: list[int], senders: int, given: Given) -> float:
    """Each connection chooses one of the ports at random."""
    arguments = map(str, (uuid.uuid4(), senders, given.warm_up, given.seconds))
    command = java(f"-Dspring.activemq.broker-url={failover_url(ports)}", "Senders", *arguments, is_optimised=True)
    rate = float(subprocess.check_output(command, timeout=given.warm_up + given.seconds + brokers.PATIENCE))
    assert rate, "no message was consumed"
    return rate


@contextlib.contextmanager
def comparing(given: Given, _: Path) -> Iterator[Measure]:
    subprocess.run([servers.ROOT / ".ci/install", "jms", "openwire"], check=True)
    with ActiveMQ(is_optimised=True) as original, brokers.new_holdfast("bench", 3, ["--listeners=openwire"]) as cluster:
        players = {"ActiveMQ": [original.openwire_port], "Holdfast": [cluster.listeners(at)["openwire"] for at in range(3)]}
        # Its JVM compiles the broker during this turn.
        turn(players["ActiveMQ"], SENDERS["twenty"], given)

        def measure(part: str, _: Path) -> None:
            rates: dict[str, list[float]] = {name: [] for name in players}
            for number in range(given.rounds):
                for name in sorted(players, reverse=number % 2 == 1):
                    rates[name].append(turn(players[name], SENDERS[part], given))
            for name, taken in rates.items():
                report(f"{part}: {name}, throughput", taken, "msg/s")
            compared = ratios(rates["Holdfast"], rates["ActiveMQ"])
            report(f"{part}: throughput compared with ActiveMQ", compared, "times", at_least=1 if part == "twenty" else None)

        yield measure


OPTIONS = [Option("rounds", 3, "turns of each broker in each part"), Option("seconds", 8, "that are measured in a turn"), Option("warm-up", 12, "seconds before them")]
SUITE = Suite(__doc__, PARTS, OPTIONS, comparing)
