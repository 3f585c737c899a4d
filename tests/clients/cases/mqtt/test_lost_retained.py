"""Retained messages that a failover has lost."""

import json
import subprocess
import tempfile

import pytest

import servers
from cases.mqtt.test_backups import LISTENERS, run
from harness import brokers
from harness.brokers import until
from harness.dialects import Case

pytestmark = pytest.mark.ci


class LostRetained(Case):
    def setUp(self) -> None:
        self.host, self.archive = "/", self.enterContext(tempfile.TemporaryDirectory())

    def retain(self, **bodies: str) -> None:
        device = self.mqtt()
        for topic, body in bodies.items():
            device.publish(f"t/{topic}", body, retain=True)

    def retained(self, count: int) -> list[str]:
        reader = self.mqtt()
        reader.subscribe("t/+")
        return reader.bodies(count)

    def test_they_are_left_out_unless_their_queue_is_named(self) -> None:
        self.cluster = self.enterContext(brokers.new_holdfast("primary", 1, ["--archive", self.archive, "--interval-seconds", "15", *LISTENERS]))
        self.retain(a="old", b="old")
        run("archive", "backup", "first", *brokers.printed_options("hand-over", self.cluster.log))
        self.retain(a="lost a", b="lost b")
        standby = self.enterContext(servers.holdfast(brokers.RUN.program, 1, ["--standby-of", self.archive, *LISTENERS], None))
        run("standby", "promote", "--failover", *brokers.printed_options("promote", standby.log))
        self.cluster = brokers.Holdfast.of("successor", standby)
        self.retain(a="", b="new")
        append = ["restore", "lost-messages", "--archive", self.archive, *brokers.printed_options("standby status", standby.log)]
        result = until("the primary's last point", lambda: subprocess.run([brokers.RUN.program, *append, "--output=json"], capture_output=True, check=False).stdout)
        self.assertEqual(self.retained(1), ["new"])
        self.assertIn("amq.mqtt.retained", json.loads(result)["streamsLeftOut"])
        run(*append, "--queue", "amq.mqtt.retained")
        self.assertEqual(self.retained(2), ["lost a", "lost b"])
