"""A cluster with an archive, and the commands that read it."""

import json
import os
import subprocess
import tempfile
from typing import Any, ClassVar

from confluent_kafka.admin import AdminClient

from cases.kafka.case import Case as KafkaCase
from harness import brokers
from harness.brokers import PATIENCE


class Case(KafkaCase):
    """`name` is that of the original, and `copy` that of its replay."""

    archive: ClassVar[str]
    archived: ClassVar[brokers.Holdfast]

    @classmethod
    def setUpClass(cls) -> None:
        cls.archive = f"{cls.enterClassContext(tempfile.TemporaryDirectory())}/archive"
        cls.archived = cls.enterClassContext(brokers.new_holdfast("history", 3, ["--archive", cls.archive]))

    def setUp(self) -> None:
        self.cluster, self.address = self.archived, self.archived.members()[0]["kafka"]
        self.name = self._testMethodName.replace("_", "-")
        self.admin, self.copy = AdminClient(self.settings()), f"{self.name}.replay"
        self.addCleanup(delattr, self, "admin")

    def begin(self, *words: str) -> "subprocess.Popen[str]":
        environment = os.environ | {"HOLDFAST_CONFIG": self.cluster.members()[0]["config"]}
        command = subprocess.Popen([brokers.RUN.program, *words], env=environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.enterContext(command)
        self.addCleanup(command.kill)
        return command

    def finish(self, command: "subprocess.Popen[str]", code: int = 0) -> str:
        output, errors = command.communicate(timeout=PATIENCE)
        self.assertEqual(command.returncode, code, output + errors)
        return errors if code else output

    def history(self, *options: str) -> Any:
        return json.loads(self.finish(self.begin("history", f"--queue={self.name}", "--bodies", "--output=json", *options)))

    def fates(self, *options: str) -> list[tuple[str, str]]:
        return [(it["body"], it["fate"]) for it in self.history(*options)["messages"]]

    def begin_replay(self, *options: str, new_name: str = "") -> "subprocess.Popen[str]":
        return self.begin("restore", "replay", f"--queue={self.name}", f"--new-name={new_name or self.copy}", "--since=1h", *options)

    def replay(self, *options: str, new_name: str = "", code: int = 0) -> str:
        return self.finish(self.begin_replay(*options, new_name=new_name), code)
