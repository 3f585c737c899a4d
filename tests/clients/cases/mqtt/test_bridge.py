"""A real Mosquitto with a bridge to Holdfast."""

import socket
import subprocess
import tempfile

import pytest

import servers
from harness import HOST, TIMEOUT
from harness.brokers import until
from harness.dialects import Case

pytestmark = [pytest.mark.slow, pytest.mark.needs("mosquitto")]

MOSQUITTO = servers.CACHE / "mosquitto"


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


class Bridge(Case):
    def port(self, listener: str, at: int = 0) -> int:
        return self.edge_port if listener == "edge" else super().port(listener, at)

    def test_with_default_settings_messages_cross_once_and_stay_retained(self) -> None:
        self.edge_port: int = servers.free_port()
        centre = self.mqtt()
        centre.publish("t/ready", "ready", retain=True)
        settings = self.enterContext(tempfile.NamedTemporaryFile("w"))
        lines = [f"listener {self.edge_port} {HOST}", "allow_anonymous true", "log_type error", "connection edge", f"address {HOST}:{self.port('mqtt')}"]
        print(*lines, f"remote_username {self.host}:guest", "remote_password guest", "topic t/# both 1", sep="\n", file=settings, flush=True)
        libraries = ":".join(map(str, MOSQUITTO.glob("**/lib/*")))
        command = [str(MOSQUITTO / "usr/sbin/mosquitto"), "-c", settings.name]
        self.addCleanup(self.enterContext(subprocess.Popen(command, env={"LD_LIBRARY_PATH": libraries})).kill)
        until("Mosquitto", lambda: listens(self.edge_port), TIMEOUT)
        edge = self.mqtt(listener="edge")
        for client in edge, centre:
            client.subscribe("t/#")
            self.assertEqual(client.bodies(1), ["ready"])
        for sender, body in (edge, "up"), (centre, "down"), (edge, "last"):
            sender.publish(f"t/{body}", body, retain=True)
            self.assertEqual(edge.bodies(1) + centre.bodies(1), [body, body])
        for client, topic, body in (edge, "t/down", "down"), (centre, "t/up", "up"), (centre, "$SYS/broker/connection/+/state", "1"):
            client.subscribe(topic)
            self.assertEqual(client.bodies(1), [body])
