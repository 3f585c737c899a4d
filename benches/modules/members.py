"""A cluster of Holdfast whose members can be killed and started again."""

import contextlib
import json
import os
import signal
import subprocess
import urllib.request
from base64 import b64encode
from collections.abc import Iterator, Sequence
from pathlib import Path

import yaml

import disk_limits
import launch
import servers
from clusters import Cluster, Peer, is_healthy, wait_for
from harness.brokers import certificates
from meters import process_seconds


class Members:
    def __init__(self, program: str, folder: Path, count: int, ending: contextlib.ExitStack, dev_options: Sequence[str] = ()) -> None:
        """`dev` founds the cluster. Its members then start again with a listener for TLS and the limits of production."""
        self.program, self.log, self.ending = program, folder / "log", ending
        described = folder / "data/dev.json"
        with launch.dev(program, described.parent, self.log, [f"--members={count}", *dev_options]) as dev:
            launch.wait_until(described.exists, dev, self.log)
            self.described = json.loads(described.read_text())["members"]
        tls_ports = [servers.free_port() for _ in range(count)]
        for member, tls_port in zip(self.described, tls_ports, strict=True):
            config = yaml.safe_load(Path(member["config"]).read_text())
            del config["limits"]
            config["listeners"]["amqps"] = f"127.0.0.1:{tls_port}"
            config["clients"] = (config.get("clients") or {}) | {"tls": {"cert": f"{certificates()}/server.crt", "key": f"{certificates()}/server.key"}}
            Path(member["config"]).write_text(yaml.safe_dump(config))
        self.addresses: list[str] = [member["amqp"] for member in self.described]
        ports = [int(address.rpartition(":")[2]) for address in self.addresses]
        description = f"{program}; syncs before it confirms; mutual TLS between members and default limits, as in production"
        self.cluster = Cluster(Peer.HOLDFAST, description, folder, [0] * count, ports, tls_ports)
        self.started: dict[int, subprocess.Popen[bytes]] = {}
        self.ended_cpu_s = 0.0
        self.start()
        self.wait_until_ready()

    def start(self) -> None:
        """Starts those that do not run."""
        for number, member in enumerate(self.described):
            if number not in self.started:
                started = launch.member(self.program, member["config"], self.log, {"RUST_LOG": "warn", **os.environ})
                self.started[number] = self.ending.enter_context(started)
                self.cluster.pids[number] = self.started[number].pid

    @contextlib.contextmanager
    def started_on_gp3(self) -> Iterator[None]:
        """Starts those that do not run, and limits their disks meanwhile. They are paused until the limit holds."""
        running = self.pids
        self.start()
        new = [pid for pid in self.pids if pid not in running]
        for pid in new:
            os.kill(pid, signal.SIGSTOP)
        with disk_limits.gp3(new, self.cluster.folder):
            for pid in new:
                os.kill(pid, signal.SIGCONT)
            yield

    def wait_until_ready(self) -> None:
        wait_for(self.program, lambda: all(is_healthy(f"http://{it['http']}/readyz") for it in self.described), list(self.started.values()), self.log)

    @property
    def pids(self) -> list[int]:
        return [started.pid for started in self.started.values()]

    def cpu_seconds(self) -> float:
        """Also of the members that have ended."""
        return self.ended_cpu_s + process_seconds(self.pids)

    def stop(self, number: int) -> None:
        """A graceful shutdown."""
        stopping = self.started.pop(number)
        stopping.terminate()
        usage = os.wait4(stopping.pid, 0)[2]
        self.ended_cpu_s += usage.ru_utime + usage.ru_stime

    def restart_with(self, limits: dict[str, int]) -> None:
        """The limits that are not named get their defaults."""
        for number, member in enumerate(self.described):
            self.stop(number)
            config = Path(member["config"])
            config.write_text(yaml.safe_dump(yaml.safe_load(config.read_text()) | {"limits": limits}))
        self.start()
        self.wait_until_ready()

    def kill(self, *numbers: int) -> None:
        self.ended_cpu_s += process_seconds([self.started[number].pid for number in numbers])
        servers.end([self.started.pop(number).pid for number in numbers])

    def leader_of(self, queue: str) -> int:
        url = f"http://{self.described[0]['management']}/api/queues/%2F/{queue}?columns=leader"
        with urllib.request.urlopen(urllib.request.Request(url, headers={"authorization": f"Basic {b64encode(b'guest:guest').decode()}"})) as answer:
            leader = json.load(answer)["leader"]
        return [member["name"] for member in self.described].index(leader)


def chill(folder: Path) -> None:
    """Takes the files in this folder out of the page cache."""
    os.sync()
    for file in folder.rglob("*"):
        # The journal removes files meanwhile.
        with contextlib.suppress(FileNotFoundError, IsADirectoryError), open(file, "rb") as opened:
            os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@contextlib.contextmanager
def running(program: str, folder: Path, count: int) -> Iterator[Members]:
    with contextlib.ExitStack() as ending:
        yield Members(program, folder, count, ending)
