"""The clients that load a cluster. Each tells once a second what it has seen."""

import contextlib
import json
import queue
import re
import subprocess
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import programs
from clusters import Cluster, Queues

PATIENCE_S = 120


@dataclass(frozen=True)
class Load:
    """Persistent messages with confirms. Each publisher has a connection, and so has the one consumer of each queue."""

    queues: int = 1
    publishers: int = 1
    size: int = 1024
    # The unconfirmed messages of a publisher.
    window: int = 1000
    prefetch: int = 2000
    ack_every: int = 500
    # Messages a second of a publisher. 0: as fast as it goes.
    rate: int = 0
    # Queues and connections are spread over this many members.
    members: int = 1
    # Each message goes to all queues. Only PerfTest can do this, and TLS.
    fan_out: bool = False
    tls: bool = False
    # Only the Go client has these three.
    has_consumers: bool = True
    # Without confirms, a tick's `confirmed` counts what was sent.
    has_confirms: bool = True
    # A queue type. Before each message, its publisher declares an exchange, and its queue with this type.
    declares: str = ""


@dataclass(frozen=True)
class Tick:
    """What a client has seen since its last tick. The times are those from publish to confirm."""

    seconds: float
    confirmed: float
    consumed: float
    median_ms: float | None = None
    p99_ms: float | None = None
    # The idle connections that are open now.
    connected: float = 0


@dataclass(frozen=True)
class Running:
    client: int
    members: list[int]
    next_tick: Callable[[], Tick]


Client = Callable[[Cluster, Load, Queues], contextlib.AbstractContextManager[Running]]


class Talk:
    """The standard input and output of a program."""

    def __init__(self, started: subprocess.Popen[bytes], log: Path) -> None:
        assert started.stdin and started.stdout
        self.started, self.input, self.output, self.log = started, started.stdin, started.stdout, log
        self.lines: queue.SimpleQueue[bytes] = queue.SimpleQueue()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        with contextlib.suppress(ValueError):  # The pipe is closed once the program has ended.
            for line in self.output:
                self.lines.put(line)
        self.lines.put(b"")

    def say(self, line: str) -> None:
        self.input.write(f"{line}\n".encode())
        self.input.flush()

    def hear(self) -> str:
        with contextlib.suppress(queue.Empty):
            if line := self.lines.get(timeout=PATIENCE_S):
                with open(self.log, "ab") as log:
                    log.write(line)
                return line.decode()
        raise AssertionError(f"the client has ended or is silent:\n{programs.tail(self.log)}")

    def hear_tick(self) -> Tick:
        return Tick(**json.loads(self.hear()))


@contextlib.contextmanager
def talking(command: list[str | Path], log: Path) -> Iterator[Talk]:
    """Runs a program that ends with its standard input."""
    with programs.process(command, log, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as started:
        talk = Talk(started, log)
        yield talk
        talk.input.close()
        assert started.wait(PATIENCE_S) == 0, f"the client has failed:\n{programs.tail(log)}"


@contextlib.contextmanager
def go(cluster: Cluster, load: Load, queues: Queues) -> Iterator[Running]:
    assert not load.fan_out and not load.tls
    options = f"-members {','.join(cluster.urls()[: load.members])} -queues {','.join(queues.names)} -publishers {load.publishers}"
    options += f" -rate {load.rate} -size {load.size} -window {load.window} -prefetch {load.prefetch} -ack-every {load.ack_every} -consume={load.has_consumers}"
    options += f" -confirm={load.has_confirms} -declare={load.declares}"
    with talking([programs.go_client(), *options.split()], cluster.folder / "client.log") as talk:
        yield Running(talk.started.pid, cluster.pids, talk.hear_tick)


@contextlib.contextmanager
def floor(cluster: Cluster, load: Load, _: Queues) -> Iterator[Running]:
    with talking([programs.floor(), cluster.folder, str(load.size), str(load.rate), str(load.window)], cluster.folder / "client.log") as talk:
        yield Running(talk.started.pid, json.loads(talk.hear()), talk.hear_tick)


def perf_test_flags(load: Load) -> str:
    flags = f"-qq -x {load.publishers} -y {load.queues} -s {load.size} -c {load.window} -q {load.prefetch}"
    return flags + f" -A {load.ack_every}" * (load.ack_every > 1) + f" -r {load.rate}" * (load.rate > 0) + " -t fanout -e amq.fanout" * load.fan_out


class PerfTest:
    """RabbitMQ's PerfTest. One Java process serves all loads (PerfTests.java); it is idle between them."""

    ENDED = "PerfTest has ended\n"

    def __init__(self, talk: Talk) -> None:
        self.talk = talk

    @classmethod
    @contextlib.contextmanager
    def started(cls, log: Path, java_options: Sequence[str] = ()) -> Iterator["PerfTest"]:
        libraries = subprocess.check_output([programs.PERF_TEST, "--class-path"], text=True).strip()
        with talking(["java", *java_options, "-Duser.language=en", "-cp", libraries, programs.GENERATORS / "PerfTests.java"], log) as talk:
            yield cls(talk)

    @contextlib.contextmanager
    def __call__(self, cluster: Cluster, load: Load, queues: Queues) -> Iterator[Running]:
        where = f"-H {','.join(cluster.urls(tls=load.tls)[: load.members])} -qp {queues.prefix}%d -qpf 1 -qpt {queues.count}"
        self.talk.say("\t".join(f"{perf_test_flags(load)} {where} --disable-connection-recovery".split()))
        self.has_ended, self.time = False, 0.0
        try:
            yield Running(self.talk.started.pid, cluster.pids, self.next_tick)
        finally:
            self.talk.say("end")
            while not self.has_ended:
                self.has_ended = self.talk.hear() == self.ENDED

    def next_tick(self) -> Tick:
        while not (time := re.search(r"time ([\d.]+) s, ", line := self.talk.hear())):
            self.has_ended = line == self.ENDED
            assert not self.has_ended, f"PerfTest has ended early:\n{programs.tail(self.talk.log)}"
        seconds, self.time = float(time[1]) - self.time, float(time[1])
        rates = {what: float(rate) for what, rate in re.findall(r"(\w+): ([\d.]+) msg/s", line)}
        assert not rates["nacked"], f"the broker refuses messages: {line}"
        # The least, the median, and the 75th, 95th and 99th percentile.
        waits = re.search(r"confirm latency: \d+/(\d+)/\d+/\d+/(\d+)\S* \S+s$", line)
        assert waits, f"PerfTest's line has no confirm latency: {line}"
        milliseconds = [int(wait) / 1000 for wait in waits.groups()] if rates["confirmed"] else []
        return Tick(seconds, rates["confirmed"] * seconds, rates["received"] * seconds, *milliseconds)
