"""Backups that are copies of the members' disks."""

import json
import shutil
import ssl
import subprocess
import tempfile
import unittest
import urllib.request
from pathlib import Path

import pytest

from cases.promises.states import AmqpInTransit
from cases.promises.tenant import Tenant
from harness import brokers
from harness.brokers import PATIENCE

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
