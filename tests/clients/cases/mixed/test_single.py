"""A single member with RabbitMQ's configuration files."""

import tempfile
from pathlib import Path

import launch
import servers
from cases.mixed.test_transports import CONNECT, exchange
from harness import brokers
from harness.dialects import Case

SETTINGS = """
default_vhost = iot
mqtt.listeners.tcp.default = {mqtt}
mqtt.vhost = iot
mqtt.exchange = amq.topic
web_mqtt.tcp.port = {webMqtt}
web_mqtt.ws_path = /
stomp.listeners.tcp.1 = 127.0.0.1:{stomp}
"""


class Configured(Case):
    def setUp(self) -> None:
        self.host = "iot"
        self.ports = {name: servers.free_port() for name in ("mqtt", "webMqtt", "stomp")}

    def port(self, listener: str, at: int = 0) -> int:
        return self.ports[listener]

    def start(self, *lines: str) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "rabbitmq.conf").write_text(SETTINGS.format(**self.ports) + "\n".join(lines))
        (folder / "plugins").write_text("[rabbitmq_web_mqtt,rabbitmq_stomp].")
        files = {"RABBITMQ_CONFIG_FILE": "rabbitmq.conf", "RABBITMQ_ENABLED_PLUGINS_FILE": "plugins", "HOLDFAST_KAFKA_PORT": "0"}
        ports = {f"{name}port": servers.free_port() for name in ("", "management-", "metrics-", "admin-")}
        log = folder / "log"
        self.enterContext(launch.single(brokers.RUN.program, log, ports, files))
        self.assertNotIn("no effect", log.read_text())

    def test_anonymous_clients_can_be_rejected(self) -> None:
        self.start("mqtt.allow_anonymous = false", "mqtt.max_session_expiry_interval_seconds = 0")
        self.assertEqual([self.mqtt(user="").code, self.mqtt("c", expiry=99, listener="webMqtt").code], [0x86, 0])
        self.assertFalse(self.mqtt("c", expiry=99).is_resumed)
        self.assertRegex(exchange(self.port("stomp"), CONNECT.encode()), b"^CONNECTED")

    def test_anonymous_clients_can_have_another_user(self) -> None:
        self.start("default_user = u", "default_pass = p", "mqtt.default_user = u", "mqtt.default_pass = p")
        self.assertEqual(self.mqtt(user="").code, 0)
        self.assertRegex(exchange(self.port("stomp"), CONNECT.encode()), b"^ERROR")

    def test_offline_sessions_can_be_limited(self) -> None:
        self.start("mqtt.max_offline_messages = 2", "mqtt.max_offline_bytes = 1000", "mqtt.keep_offline_qos0 = false")
        sender = self.mqtt()
        for topic, bodies, kept in ("few", ["a", "b", "c"], 2), ("large", ["a" * 600, "b" * 600], 1):
            device = self.mqtt(topic, expiry=99, will={"topic": "gone", "payload": topic})
            device.subscribe(topic)
            sender.subscribe("gone")
            device.vanish()
            self.assertEqual(sender.bodies(1), [topic])
            for body in bodies:
                sender.publish(topic, "skipped", qos=0)
                sender.publish(topic, body)
            self.assertEqual(self.mqtt(topic, expiry=99).bodies(kept), bodies[-kept:])
