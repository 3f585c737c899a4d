"""A history across the promotion of a standby."""

import json
import tempfile

import pytest

import servers
from cases.history.case import Case
from harness import brokers
from harness.brokers import until

pytestmark = pytest.mark.ci


class Failover(Case):
    def test_each_message_comes_once_from_both_archives(self) -> None:
        later = f"{self.enterContext(tempfile.TemporaryDirectory())}/archive"
        self.cluster.declare("/", self.name)
        self.cluster.publish("/", self.name, "abc")
        self.cluster.take("/", self.name, 1)
        self.assertEqual(self.fates(), [("a", "acknowledged"), ("b", "waiting"), ("c", "waiting")])
        with servers.holdfast(brokers.RUN.program, 1, ["--standby-of", self.archive, "--archive", later]) as standby:
            self.finish(self.begin("standby", "promote", "--failover", *brokers.printed_options("promote", standby.log)))
            self.cluster = brokers.Holdfast.of("successor", standby)
            until("its archive", lambda: json.loads(self.cluster.ask_admin("GET", "/v1/health")[1]).get("archive", {}).get("lastExactPoint"))
            self.cluster.publish("/", self.name, "de")
            self.cluster.take("/", self.name, 3)
            self.assertIn("the archive begins later", self.replay(code=65))
            self.replay(f"--archive={later}", f"--archive={self.archive}", "--allow-partial")
            self.assertEqual(self.cluster.ready("/", self.copy), 4)
            self.assertEqual([it.body for it in self.cluster.take("/", self.copy, 4)], [b"a", b"b", b"c", b"d"])
