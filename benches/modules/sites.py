"""The processes of a measurement: a store, clusters of three members, and commands."""

import json
import os
import secrets
import signal
import ssl
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

import launch
from meters import cpu_seconds, fetch
from servers import free_port

S3_SERVER = Path(__file__).resolve().parents[2] / "tests/cluster/s3-server"
PATIENCE_S = 600
# The default time between two pages. That of `dev` is shorter.
INTERVAL_S = 5
Found = TypeVar("Found")


def until(what: str, found: Callable[[], Found | None], every_s: float = 0.1) -> Found:
    """Waits until `found` returns something true. A server that does not answer is asked again."""
    end, why = time.monotonic() + PATIENCE_S, ""
    while time.monotonic() < end:
        try:
            if result := found():
                return result
        except OSError as error:
            why = f": {error}"
        time.sleep(every_s)
    raise RuntimeError(f"waited {PATIENCE_S} s until {what}{why}")


def memory_mib(pid: int, field: str) -> float:
    """`VmRSS` is the resident memory now, and `VmHWM` its peak. A process that has ended has neither."""
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next((int(line.split()[1]) / 1024 for line in lines if line.startswith(f"{field}:")), 0.0)


@dataclass
class Done:
    """A command that has succeeded."""

    output: str
    seconds: float
    peak_mib: float


class Cluster:
    """Three members that `holdfast-broker dev` runs."""

    def __init__(self, folder: Path, process: subprocess.Popen[bytes]) -> None:
        self.folder, self.process = folder, process
        described = until(f"{folder.name} has started", self.described)
        self.id: str = described["clusterId"]
        self.members: list[dict[str, Any]] = described["members"]
        self.amqp: list[str] = [member["amqp"] for member in self.members]
        self.pids: list[int] = [member["pid"] for member in self.members]
        files = described["tls"]
        self.certificates = [f"--{name}={path}" for name, path in files.items()]
        self.to = [f"--to=https://{member['admin']}" for member in self.members]
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.load_verify_locations(files["ca"])
        self.tls.load_cert_chain(files["cert"], files["key"])

    def must_run(self) -> None:
        if self.process.poll() is not None:
            raise RuntimeError(f"{self.folder.name} has ended with code {self.process.returncode}")

    def described(self) -> Any:
        self.must_run()
        return json.loads((self.folder / "dev.json").read_text())

    def get(self, path: str, member: int = 0) -> Any:
        self.must_run()
        return json.loads(fetch(f"https://{self.members[member]['admin']}/v1/{path}", self.tls))

    def stored(self) -> float:
        """The time of the newest exact point in its archive."""
        return float((self.get("archive")["lastExactPoint"] or {"timeMs": 0})["timeMs"] / 1000)

    def followed(self) -> float:
        """The time of the point that this standby has."""
        return float((self.get("source")["point"] or {"timeMs": 0})["timeMs"] / 1000)

    def wait_until_stored(self) -> float:
        """Waits until the archive has all that was confirmed so far, and returns the time of that point."""
        now = time.time()
        until("the archive has caught up", lambda: self.stored() > now)
        return self.stored()

    def leaders_are_even(self) -> bool:
        """Only the metadata's leader knows."""
        leader = [member["name"] for member in self.members].index(self.get("health")["metadataLeader"])
        return "members lead about as many" in self.get("rebalance", leader)["leaders"]

    def cpu_seconds(self) -> list[float]:
        return [cpu_seconds(Path(f"/proc/{pid}")) for pid in self.pids]

    def memory_mib(self, field: str) -> list[float]:
        return [memory_mib(pid, field) for pid in self.pids]

    def forget_peak_memory(self) -> None:
        for pid in self.pids:
            Path(f"/proc/{pid}/clear_refs").write_text("5")

    def kill(self) -> None:
        """Ends all members at once, as the loss of a region does."""
        for pid in self.pids:
            os.kill(pid, signal.SIGKILL)
        self.process.wait(PATIENCE_S)


class Site:
    """A temporary folder with a store for one encrypted archive, and the processes that use it."""

    def __init__(self, broker: str, folder: Path, processes: ExitStack) -> None:
        self.broker, self.folder, self.processes = broker, folder, processes
        (folder / "keys").write_text(f"bench: {secrets.token_hex(32)}\n")
        self.url, self.options = str(folder / "archive"), [f"--keys-path={folder / 'keys'}"]

    def start(self, name: str, command: list[str]) -> subprocess.Popen[bytes]:
        with open(self.folder / f"{name}.log", "wb") as log:
            process = self.processes.enter_context(subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log))
        self.processes.callback(process.terminate)
        return process

    def use_s3(self) -> None:
        address = f"127.0.0.1:{free_port()}"
        server = self.start("s3", [str(S3_SERVER), str(self.folder / "s3"), address])
        until("the S3 server answers", lambda: server.poll() is not None or fetch(f"http://{address}/minio/health/cluster") is not None)
        if server.poll() is not None:
            raise RuntimeError("the S3 server has ended")
        self.url = "s3://holdfast/bench"
        self.options += [f"--endpoint=http://{address}", f"--credentials-path={self.folder / 's3/credentials'}"]

    def cluster(self, name: str, *options: str) -> Cluster:
        folder = self.folder / name
        return Cluster(folder, self.processes.enter_context(launch.dev(self.broker, folder, self.folder / f"{name}.log", options)))

    def primary(self) -> Cluster:
        return self.cluster("primary", f"--archive={self.url}", f"--interval-seconds={INTERVAL_S}", *self.options)

    def standby(self) -> Cluster:
        return self.cluster("standby", f"--standby-of={self.url}", *self.options)

    def run(self, *words: str) -> Done:
        """Runs a command of the broker."""
        began, peak, process = time.monotonic(), 0.0, self.start("command", [self.broker, *words])
        while process.poll() is None:
            if time.monotonic() > began + PATIENCE_S:
                raise RuntimeError(f"{' '.join(words[:2])} has not ended within {PATIENCE_S} s")
            peak = max(peak, memory_mib(process.pid, "VmHWM"))
            time.sleep(0.02)
        if process.returncode:
            raise RuntimeError(f"{' '.join(words)} has ended with code {process.returncode}")
        return Done((self.folder / "command.log").read_text(), time.monotonic() - began, peak)

    def restore(self, what: str, *words: str) -> Done:
        return self.run("restore", what, f"--archive={self.url}", *self.options, *words)
