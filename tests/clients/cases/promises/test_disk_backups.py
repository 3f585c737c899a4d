"""Backups that are copies of the members' disks."""

import json
import re
import shutil
import ssl
import subprocess
import tempfile
import unittest
import urllib.request
from pathlib import Path

import pytest

import servers
from cases.promises.states import AmqpInTransit
from cases.promises.tenant import Tenant
from harness import brokers
from harness.brokers import PATIENCE, until

pytestmark = pytest.mark.ci


class DiskBackups(unittest.TestCase):
    cluster: brokers.Holdfast

    def back_up(self, name: str) -> list[Path]:
        """Returns a copy of each member's held files."""
        tls, members = json.loads(self.cluster.described.read_text())["tls"], self.cluster.members()
        context = ssl.create_default_context(cafile=tls["ca"])
        context.load_cert_chain(tls["cert"], tls["key"])
        body = json.dumps({"id": name, "holdSeconds": 600}).encode()
        urllib.request.urlopen(f"https://{members[0]['admin']}/v1/backup/barriers", body, PATIENCE, context=context).close()
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        return [shutil.copytree(Path(it["dataDir"], "journal/holds", name), folder / it["name"]) for it in members]

    def restore_vhost(self, vhost: str, new_name: str, copies: list[Path]) -> None:
        """Each copy is read by a command of its own."""
        command = [brokers.RUN.program, "restore", "vhost", f"--vhost={vhost}", f"--new-name={new_name}", *brokers.admin_options(self.cluster.described)]
        command += [f"--manifest={copies[0]}/manifest.json", *(f"--copies={it.name}" for it in copies)]
        loaders = [self.enterContext(subprocess.Popen([*command, f"--from={it}"])) for it in copies]
        self.assertEqual([it.wait(PATIENCE) for it in loaders], [0] * len(copies))

    def test_messages_in_transit_between_two_disks_are_restored_once(self) -> None:
        self.cluster = self.enterContext(brokers.new_holdfast("apart", 3))
        tenant = Tenant.create(self.cluster)
        for name, pattern, member in ("sources", "^retry$", "dev-1"), ("targets", "^q$", "dev-2"):
            tenant.put("policies", name, {"pattern": pattern, "definition": {"ha-mode": "nodes", "ha-params": [member]}})
        AmqpInTransit(tenant).prepare()
        AmqpInTransit(tenant).fill()
        self.restore_vhost(tenant.vhost, "copy", self.back_up("b"))
        AmqpInTransit(Tenant(self.cluster, "copy")).check()

    def restart(self) -> None:
        member = self.cluster.members()[0]
        self.cluster.kill(member["name"])
        until("another process", lambda: self.cluster.members()[0]["pid"] not in (member["pid"], None))
        until("its return", lambda: servers.answers(self.cluster.port))

    def test_backups_restore_after_the_scrub_has_found_a_consumed_message_damaged(self) -> None:
        self.cluster = self.enterContext(brokers.new_holdfast("rot"))
        config = Path(self.cluster.members()[0]["config"])
        config.write_text(re.sub(r"(journalSegmentMib|scrubIntervalSeconds): \d+", r"\1: 1", config.read_text()))
        self.restart()
        self.cluster.declare("/", "stream", {"x-queue-type": "stream"})
        for queue in "kept", "gone":
            self.cluster.declare("/", queue)
        self.cluster.publish("/", "gone", [b"." * 10_000 + b"ROTTEN"])
        self.cluster.publish("/", "kept", [b"." * 100_000] * 35)
        self.cluster.api("DELETE", "queues", "/", "gone")
        self.back_up("before")
        segment = next(it for it in Path(self.cluster.members()[0]["dataDir"]).glob("journal/segment-*") if b"ROTTEN" in it.read_bytes())
        with segment.open("r+b") as file:
            file.seek(file.read().index(b"ROTTEN"))
            file.write(b"S")
        until("the scrub", lambda: any("its contents have changed" in it.read_text() for it in self.cluster.logs()))
        self.restore_vhost("/", "copy", self.back_up("after"))
        self.assertEqual(self.cluster.ready("copy", "kept"), 35)
