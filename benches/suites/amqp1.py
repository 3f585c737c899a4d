"""AMQP 1.0 in turns with RabbitMQ: one replicated queue, 1 KiB, 1,000 unsettled publishes, credit 2,000. Needs micromamba and Go."""

import contextlib
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import clusters
import meters
import programs
from clusters import Cluster
from figures import ratios, report
from members import Members
from suite import Given, Measure, Option, Suite

PARTS = {"lean": "a client that batches its writes and dispositions", "go-amqp": "that library, which writes each frame by itself"}


@dataclass(frozen=True)
class Sample:
    rate: float
    # CPU time per message.
    brokers_us: float
    client_us: float


def turn(cluster: Cluster, part: str, given: Given, log: Path) -> Sample:
    command: list[str | Path] = [programs.go("amqp1", "./amqp1"), part, cluster.address]
    with (
        cluster.running(),
        cluster.queues(1) as queues,
        programs.process([*command, *queues.names], log, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as client,
    ):

        def counters_after(seconds: float) -> list[float]:
            time.sleep(seconds)
            assert client.stdin and client.stdout and client.poll() is None, programs.tail(log)
            client.stdin.write(b"\n")
            return [int(client.stdout.readline()), time.monotonic(), *(meters.cpu_seconds(Path(f"/proc/{it}")) for it in [client.pid, *cluster.pids])]

        before, after = counters_after(given.warm_up), counters_after(given.seconds)
    messages, seconds, own, *members = (end - start for start, end in zip(before, after, strict=True))
    assert messages, "no message was consumed"
    return Sample(messages / seconds, sum(members) * 1e6 / messages, own * 1e6 / messages)


@contextlib.contextmanager
def comparing(given: Given, folder: Path) -> Iterator[Measure]:
    with contextlib.ExitStack() as ending:
        for name in "holdfast", "rabbitmq":
            (folder / name).mkdir()
        players = {
            "RabbitMQ": ending.enter_context(clusters.rabbitmq(folder / "rabbitmq")),
            "Holdfast": Members(given.broker, folder / "holdfast", clusters.MEMBERS, ending).cluster,
        }
        for name, cluster in players.items():
            cluster.pause()
            print(f"  {name}: {cluster.description}", flush=True)

        def measure(part: str, own: Path) -> None:
            samples: dict[str, list[Sample]] = {name: [] for name in players}
            for number in range(given.rounds):
                for name in sorted(players, reverse=number % 2 == 1):
                    samples[name].append(turn(players[name], part, given, own / "log"))
            for name, taken in samples.items():
                report(f"{part}: {name}, throughput", [it.rate for it in taken], "msg/s")
                report(f"{part}: {name}, CPU of the members", [it.brokers_us for it in taken], "µs/msg")
                report(f"{part}: {name}, CPU of the client", [it.client_us for it in taken], "µs/msg")
            ours, theirs = ([it.rate for it in samples[name]] for name in ("Holdfast", "RabbitMQ"))
            report(f"{part}: throughput compared with RabbitMQ", ratios(ours, theirs), "times", at_least=4 if part == "lean" else None)

        yield measure


OPTIONS = [Option("rounds", 3, "turns of each cluster in each part"), Option("seconds", 4, "that are measured in a turn"), Option("warm-up", 1, "seconds before them")]
SUITE = Suite(__doc__, PARTS, OPTIONS, comparing)
