"""Three members, and the programs of the clients."""

import subprocess
from pathlib import Path
from typing import Any

from proton.utils import BlockingConnection

import servers
from harness import TIMEOUT, brokers

HERE = Path(__file__).resolve().parent
CLIENTS = servers.CACHE / "amqp1"
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{CLIENTS}/lib/*:{CLIENTS}/classes:{HERE}/java"]


class Case(brokers.Case):
    def setUp(self) -> None:
        self.cluster = brokers.holdfast("amqp1", 3, ["--listeners", "mqtt"], {"HOLDFAST_AUDIT": "Changes"})
        self.host = self.vhost(self.cluster)

    def connect(self, user: str = "guest", password: str = "guest", **more: Any) -> Any:
        more = {"virtual_host": f"vhost:{self.host}", "allowed_mechs": "PLAIN", "timeout": TIMEOUT, **more}
        connection = BlockingConnection(f"127.0.0.1:{self.cluster.port}", user=user, password=password, **more)
        self.addCleanup(connection.close)
        return connection

    def start(self, *command: str | Path, at: int = 0) -> subprocess.Popen[str]:
        """The program gets the virtual host, and the ports of all members from the one `at` on."""
        ports = map(str, self.cluster.ports[at:] + self.cluster.ports[:at])
        return self.enterContext(brokers.client_program([*command, self.host, *ports], CLIENTS))
