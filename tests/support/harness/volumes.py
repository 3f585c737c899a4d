"""Members in three zones, each on a `tmpfs` that only it sees. It needs root."""

import contextlib
import json
import os
import shutil
import ssl
import subprocess
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

import launch
import servers
from harness.brokers import PATIENCE, Broker, certificates, until

# This process keeps the volume while its member is down.
MOUNT = 'mount -t tmpfs -o "size=$1m" tmpfs "$2" && touch "$2.mounted" && exec sleep infinity'
# Seconds for a rebalancing, which pauses between its moves.
MOVES = 600


class SmallVolumes:
    """Member `m0` shares its zone with `m3`, and so on."""

    def __init__(self, program: str, folder: Path, volume_mib: int, ending: contextlib.ExitStack) -> None:
        self.program, self.folder, self.volume_mib, self.ending = program, folder, volume_mib, ending
        self.tls = {"ca": f"{certificates()}/ca.crt", "cert": f"{certificates()}/server.crt", "key": f"{certificates()}/server.key"}
        self.context = ssl.create_default_context(cafile=self.tls["ca"])
        self.context.load_cert_chain(self.tls["cert"], self.tls["key"])
        self.addresses: list[dict[str, str]] = []
        # Of the processes that keep the volumes.
        self.pids: list[int] = []
        self.processes: dict[int, launch.Process] = {}
        # Sections of the configuration for members that start from now on.
        self.more_settings: dict[str, Any] = {}

    def start_member(self) -> None:
        at = len(self.pids)
        addresses = {name: f"127.0.0.1:{servers.free_port()}" for name in ("amqp", "peer", "admin", "management", "http", "kafka")}
        volume, config = self.folder / f"m{at}", self.folder / f"m{at}.yaml"
        volume.mkdir()
        settings = {
            "member": {"name": f"m{at}", "zone": f"zone-{at % 3}"},
            "dataDir": f"{volume}/data",
            "listeners": {"amqps": "off"} | {name: addresses[name] for name in ("amqp", "peer", "admin", "http")},
            "clients": {"anonymousUser": "guest", "listeners": {"kafka": {"listen": addresses["kafka"], "anonymousUser": "guest"}}},
            "management": {"listen": addresses["management"]},
            "advertise": {"peer": addresses["peer"]},
            "avoidSlowMembers": False,
            "tls": self.tls,
            "limits": {"journalSegmentMib": max(1, self.volume_mib // 64)},
        }
        config.write_text(json.dumps(settings | self.more_settings))
        mount = ["unshare", "--mount", "sh", "-c", MOUNT, "sh", self.volume_mib, volume]
        self.pids.append(self.ending.enter_context(launch.process(mount, self.folder / "log")).pid)
        until(f"the volume of m{at}", volume.with_suffix(".mounted").exists)
        self.addresses.append(addresses)
        self.run(at)

    def run(self, at: int) -> None:
        wrapper = ["nsenter", f"--target={self.pids[at]}", "--mount"]
        member = launch.member(Path(self.program).resolve(), self.folder / f"m{at}.yaml", self.folder / "log", wrapper=wrapper)
        self.processes[at] = self.ending.enter_context(member)
        until(f"m{at} to listen", lambda: self.health(at))

    def kill(self, at: int) -> None:
        self.processes[at].kill()
        self.processes[at].wait()

    def admin(self, method: str, path: str, body: Any = None, at: int = 0) -> tuple[int, Any]:
        url, content = f"https://{self.addresses[at]['admin']}/v1/{path}", body and json.dumps(body).encode()
        request = urllib.request.Request(url, content, {"content-type": "application/json"}, method=method)
        try:
            with urllib.request.urlopen(request, timeout=PATIENCE, context=self.context) as response:
                return response.status, json.load(response)
        except urllib.error.HTTPError as error:
            with error:
                return error.code, json.load(error)

    def health(self, at: int = 0) -> Any:
        with contextlib.suppress(OSError):
            return self.admin("GET", "health", at=at)[1]
        return None

    def grow_to(self, count: int) -> Broker:
        is_new = not self.pids
        while len(self.pids) < count:
            self.start_member()
        members = [{"name": f"m{at}", "address": it["peer"], "zone": f"zone-{at % 3}"} for at, it in enumerate(self.addresses)]
        bootstrap = {"clusterId": "volumes", "members": members, "user": {"name": "guest", "password": "guest"}}
        request = ("POST", "bootstrap", bootstrap) if is_new else ("PUT", "members", {"members": members})
        until("the members to be accepted", lambda: self.admin(*request)[0] == 200)
        until("all to be ready", lambda: [it["ready"] for it in self.health()["members"]] == [True] * count)
        return self.broker(0)

    def broker(self, at: int) -> Broker:
        addresses = self.addresses[at]
        return Broker("volumes", [int(addresses["amqp"].split(":")[1])], [addresses["management"]], self.folder / "log")

    def volume(self, at: int) -> Path:
        return Path(f"/proc/{self.pids[at]}/root{self.folder}/m{at}")

    def used_mib(self) -> list[int]:
        return [shutil.disk_usage(self.volume(at)).used >> 20 for at in range(len(self.pids))]

    def take_space(self, at: int, left_bytes: int) -> None:
        """Fills a volume with a file that is not Holdfast's."""
        with (self.volume(at) / "filler").open("ab") as filler:
            if (more := shutil.disk_usage(self.volume(at)).free - left_bytes) > 0:
                os.posix_fallocate(filler.fileno(), filler.tell(), more)

    def exited(self) -> dict[int, int]:
        """The exit codes of the members that no longer run."""
        return {at: code for at, process in self.processes.items() if (code := process.poll()) is not None}

    def data_mib(self) -> list[int]:
        return [it["replicaBytes"] >> 20 for it in sorted(self.health().get("data", []), key=lambda it: it["member"])]

    def full_members(self) -> set[str]:
        return {it["member"] for it in self.health()["alarms"] if it["disk"]}

    def resize(self, at: int, mib: int) -> None:
        remount = ["mount", "-o", f"remount,size={mib}m", f"{self.folder}/m{at}"]
        subprocess.run(["nsenter", f"--target={self.pids[at]}", "--mount", *remount], check=True)
