"""More members hold more: six members in three zones, each on a `tmpfs` that only it sees."""

import contextlib
import json
import os
import shutil
import ssl
import subprocess
import tempfile
import unittest
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

import servers
from harness.brokers import PATIENCE, RUN, Broker, certificates, until

VOLUME_MIB = 256
PARTITIONS = 12
BODY = os.urandom(1 << 18)
MOUNT = f'mount -t tmpfs -o size={VOLUME_MIB}m tmpfs "$1" && shift && exec "$@"'
# Seconds for a rebalancing, which pauses between its moves.
MOVES = 600


class Volumes(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.tls = {"ca": f"{certificates()}/ca.crt", "cert": f"{certificates()}/server.crt", "key": f"{certificates()}/server.key"}
        self.context = ssl.create_default_context(cafile=self.tls["ca"])
        self.context.load_cert_chain(self.tls["cert"], self.tls["key"])
        self.addresses: list[dict[str, str]] = []
        self.pids: list[int] = []

    def start_member(self) -> None:
        at = len(self.pids)
        addresses = {name: f"127.0.0.1:{servers.free_port()}" for name in ("amqp", "peer", "admin", "management")}
        volume, config = self.folder / f"m{at}", self.folder / f"m{at}.yaml"
        volume.mkdir()
        settings = {
            "member": {"name": f"m{at}", "zone": f"zone-{at % 3}"},
            "dataDir": f"{volume}/data",
            "listeners": {"amqps": "off", "http": "off"} | {name: addresses[name] for name in ("amqp", "peer", "admin")},
            "management": {"listen": addresses["management"]},
            "advertise": {"peer": addresses["peer"]},
            "avoidSlowMembers": False,
            "tls": self.tls,
            "limits": {"journalSegmentMib": 4},
        }
        config.write_text(json.dumps(settings))
        command = ["unshare", "--mount", "sh", "-c", MOUNT, "sh", str(volume), RUN.program, "run", "--config", str(config)]
        with (self.folder / "log").open("a") as log:
            process = self.enterContext(subprocess.Popen(command, stdout=log, stderr=log))
        self.addCleanup(process.kill)
        self.addresses.append(addresses)
        self.pids.append(process.pid)
        until(f"m{at} to listen", lambda: self.health(at))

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
        first = self.addresses[0]
        return Broker("volumes", [int(first["amqp"].split(":")[1])], [first["management"]], self.folder / "log")

    def used_mib(self) -> list[int]:
        return [shutil.disk_usage(f"/proc/{pid}/root{self.folder}/m{at}").used >> 20 for at, pid in enumerate(self.pids)]

    def data_mib(self) -> list[int]:
        return [it["replicaBytes"] >> 20 for it in sorted(self.health().get("data", []), key=lambda it: it["member"])]

    def show(self, when: str) -> None:
        print(f"\n{when}: data {self.data_mib()}, disks {self.used_mib()} of {VOLUME_MIB} MiB", flush=True)

    def fill_topic(self, broker: Broker, mib: int) -> None:
        for partition in range(PARTITIONS):
            broker.publish("/", f"topic-{partition}", [BODY] * ((mib << 20) // len(BODY) // PARTITIONS))

    def test_six_members_hold_twice_as_much_as_three(self) -> None:
        broker = self.grow_to(3)
        for number in range(40):
            broker.declare("/", f"empty-{number}")
        broker.api("PUT", "stream", "super-streams", "/", "topic", body={"partitions": PARTITIONS})
        self.fill_topic(broker, 150)
        self.show("three members")
        self.grow_to(6)
        until("the moves to be announced", lambda: broker.api("GET", "holdfast", "cluster").get("bytes_to_move"))
        until("equal bytes", lambda: self.data_mib() == [75] * 6, MOVES)
        self.show("six members")
        self.fill_topic(broker, 252)
        until("the reports", lambda: self.data_mib() == [201] * 6)
        until("no alarm", lambda: not self.health()["alarms"])
        self.show("with 402 MiB")

    def test_new_queues_avoid_full_members(self) -> None:
        broker = self.grow_to(6)
        broker.declare("/", "large", {"x-queue-type": "stream"})
        broker.publish("/", "large", [BODY] * 4 * 208)
        full = {f"m{at}" for at, mib in enumerate(self.used_mib()) if mib > 200}
        self.assertEqual(len(full), 3)

        def avoids_them(queue: str) -> bool:
            broker.declare("/", queue)
            return not full & set(until("its members", lambda: broker.api("GET", "queues", "/", queue).get("members")))

        until("the reports", lambda: broker.ask("DELETE", "queues", "/", "probe") and avoids_them("probe"))
        self.assertEqual([avoids_them(f"new-{number}") for number in range(10)], [True] * 10)
        self.show("one large stream")

    def test_a_member_leaves_only_if_its_replicas_fit(self) -> None:
        broker = self.grow_to(6)
        broker.api("PUT", "stream", "super-streams", "/", "topic", body={"partitions": PARTITIONS})
        self.fill_topic(broker, 264)
        until("the reports", lambda: self.data_mib() in ([], [132] * 6))
        status, response = self.admin("DELETE", "members/m5")
        self.show(str(response))
        self.assertEqual(status, 409)
        self.assertRegex(response["error"], r"'m2' lacks \d+ MiB")
        subprocess.run(["nsenter", f"--target={self.pids[2]}", "--mount", "mount", "-o", "remount,size=320m", f"{self.folder}/m2"], check=True)
        until("the removal to be accepted", lambda: self.admin("DELETE", "members/m5")[0] == 200)
        until("m5 to leave", lambda: len(self.health()["members"]) == 5, MOVES)
        until("the reports", lambda: self.data_mib()[:3] == [132, 132, 264])
        self.assertNotIn("the disk is nearly full", broker.log.read_text())
