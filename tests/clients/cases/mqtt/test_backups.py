"""Sessions, durable subscriptions and retained messages in another cluster."""

import socket
import subprocess
import tempfile

import pytest

import servers
from harness import HOST, brokers
from harness.brokers import PATIENCE
from harness.dialects import Case

pytestmark = pytest.mark.ci

LISTENERS = ["--listeners", "mqtt,stomp"]


def run(*arguments: str) -> None:
    subprocess.run([brokers.RUN.program, *arguments], check=True, timeout=PATIENCE, stdout=subprocess.DEVNULL)


def target_of(server: servers.Server) -> list[str]:
    assert server.described
    return brokers.admin_options(server.described)


class Archived(Case):
    def setUp(self) -> None:
        self.host, self.archive = "/", self.enterContext(tempfile.TemporaryDirectory())
        with brokers.new_holdfast("primary", 1, ["--archive", self.archive, *LISTENERS]) as self.cluster:
            device = self.mqtt("c", expiry=999, will={"topic": "t/will"}, manual_ack=True)
            device.subscribe("t/#")
            self.stomp().do("subscribe", "/topic/t.a", "s", "client", durable="true", auto_delete="false")
            for topic, body in ("t/a", "old"), ("t/a", "new"), ("t/b", "other"):
                device.publish(topic, body, retain=True)
            self.leave_an_exchange_open()
            watcher = self.mqtt("w", expiry=999)
            watcher.subscribe("id", 2)
            watcher.publish("id", "x", 2)
            self.delivery_id = watcher.next().mid
            run("archive", "backup", "last", *brokers.printed_options("hand-over", self.cluster.log))
            if "switchover" in self.id():
                run("archive", "hand-over", *brokers.printed_options("hand-over", self.cluster.log))

    def start(self, *options: str) -> servers.Server:
        return self.enterContext(servers.holdfast(brokers.RUN.program, 1, [*options, *LISTENERS], None))

    def use(self, server: servers.Server) -> None:
        self.cluster = brokers.Holdfast.of("copy", server)

    def leave_an_exchange_open(self) -> None:
        """Always the same packet, with DUP, so only a recovery tells that it may be a new message. Paho would release it."""
        with socket.create_connection((HOST, self.port("mqtt")), PATIENCE) as raw, raw.makefile("rb") as responses:
            raw.sendall(b"\x10\x0d\0\x04MQTT\x04\0\0\0\0\x01p" + b"\x3c\x06\0\x01o\0\x09x")
            self.assertEqual(responses.read(8)[3:], b"\0\x50\x02\0\x09")

    def check_exchanges(self) -> None:
        watcher = self.mqtt("w", expiry=999)
        watcher.subscribe("o", 2)
        self.leave_an_exchange_open()
        watcher.publish("o", "end")
        got = [watcher.next(), watcher.next()]
        self.assertCountEqual([it.payload for it in got], [b"x", b"end"])
        self.assertGreater(abs(got[0].mid - self.delivery_id), 128, "the client may still await the PUBREL of old ids")

    def check(self, server: servers.Server) -> None:
        self.use(server)
        device, reader, page = self.mqtt("c", expiry=999), self.mqtt(), self.stomp()
        reader.publish("t/b", "replaced", retain=True)
        self.assertEqual((device.is_resumed, device.bodies(4)), (True, ["old", "new", "other", "replaced"]))
        reader.subscribe("t/+")
        self.assertEqual(reader.bodies(2), ["new", "replaced"])
        page.do("subscribe", "/topic/t.a", "s", durable="true", auto_delete="false")
        self.assertEqual([page.next().body, page.next().body], ["old", "new"])

    def test_a_promoted_standby_has_them(self) -> None:
        standby = self.start("--standby-of", self.archive)
        run("standby", "promote", "--failover", *brokers.printed_options("promote", standby.log))
        self.check(standby)
        self.check_exchanges()

    def test_a_switchover_keeps_open_exchanges(self) -> None:
        standby = self.start("--standby-of", self.archive)
        run("standby", "promote", *brokers.printed_options("promote", standby.log))
        self.use(standby)
        watcher = self.mqtt()
        watcher.subscribe("o")
        self.leave_an_exchange_open()
        watcher.publish("o", "end")
        self.assertEqual(watcher.bodies(1), ["end"])

    def test_restored_queues_can_be_moved_back(self) -> None:
        server = self.start()
        self.use(server)
        device, reader = self.mqtt("c", expiry=999), self.mqtt()
        device.subscribe("t/#")
        for queue, count in ("mqtt-subscription-cqos1", 3), ("amq.mqtt.retained", 2):
            run("restore", "queue", "--archive", self.archive, "--backup=last", f"--queue={queue}", f"--new-name=back-{count}", *target_of(server))
            self.assertEqual(self.cluster.api("POST", "holdfast", "queues", "/", f"back-{count}", "move", body={"to_queue": queue})["moved"], count)
        reader.subscribe("t/+")
        got = [(it.topic, it.payload, it.retain) for it in [*(device.next() for _ in range(3)), reader.next(), reader.next()]]
        self.assertEqual(got, [("t/a", b"old", False), ("t/a", b"new", False), ("t/b", b"other", False), ("t/a", b"new", True), ("t/b", b"other", True)])

    def test_a_restored_virtual_host_has_them(self) -> None:
        server, self.host = self.start(), "copy"
        server.ready()
        run("restore", "vhost", "--archive", self.archive, "--backup=last", "--vhost=/", "--new-name=copy", *target_of(server))
        self.check(server)
