"""Sessions, durable subscriptions and retained messages in another cluster."""

import json
import re
import shlex
import subprocess
import tempfile
from pathlib import Path

import brokers
import servers
from brokers import PATIENCE, until
from harness import Case

LISTENERS = ["--listeners", "mqtt,stomp"]


def options_of(command: str, log: Path) -> list[str]:
    """`dev` prints the commands for its archive."""
    return shlex.split(until(command, lambda: re.search(f" {command} (--.*)", log.read_text().replace("\\\n", "")))[1])


def run(*arguments: str) -> None:
    subprocess.run([brokers.RUN.program, *arguments], check=True, timeout=PATIENCE, stdout=subprocess.DEVNULL)


class Archived(Case):
    def setUp(self) -> None:
        self.host, self.archive = "/", self.enterContext(tempfile.TemporaryDirectory())
        with brokers.new_holdfast("primary", 1, ["--archive", self.archive, *LISTENERS]) as self.cluster:
            device = self.mqtt("c", expiry=999, will={"topic": "t/will"}, manual_ack=True)
            device.subscribe("t/#")
            self.stomp().do("subscribe", "/topic/t.a", "s", "client", durable="true", auto_delete="false")
            for topic, body in ("t/a", "old"), ("t/a", "new"), ("t/b", "other"):
                device.publish(topic, body, retain=True)
            run("archive", "backup", "last", *options_of("hand-over", self.cluster.log))

    def start(self, *options: str) -> servers.Server:
        return self.enterContext(servers.holdfast(brokers.RUN.program, 1, [*options, *LISTENERS], None))

    def check(self, server: servers.Server) -> None:
        assert server.described
        self.cluster = brokers.Holdfast("copy", server.ready(), [], server.log, described=server.described)
        device, reader, page = self.mqtt("c", expiry=999), self.mqtt(), self.stomp()
        reader.publish("t/b", "replaced", retain=True)
        self.assertEqual((device.is_resumed, device.bodies(4)), (True, ["old", "new", "other", "replaced"]))
        reader.subscribe("t/+")
        self.assertEqual(reader.bodies(2), ["new", "replaced"])
        page.do("subscribe", "/topic/t.a", "s", durable="true", auto_delete="false")
        self.assertEqual([page.next().body, page.next().body], ["old", "new"])

    def test_a_promoted_standby_has_them(self) -> None:
        standby = self.start("--standby-of", self.archive)
        run("standby", "promote", "--failover", *options_of("promote", standby.log))
        self.check(standby)

    def test_a_restored_virtual_host_has_them(self) -> None:
        server, self.host = self.start(), "copy"
        server.ready()
        assert server.described
        described = json.loads(server.described.read_text())
        target = [f"--to=https://{described['members'][0]['admin']}", *(f"--{name}={path}" for name, path in described["tls"].items())]
        run("restore", "vhost", "--archive", self.archive, "--backup=last", "--vhost=/", "--new-name=copy", *target)
        self.check(server)
