"""MQTT.js in Node and Chromium; stomp.js in Chromium, directly and through Spring's broker relay."""

import json
import os
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import sync_playwright

import servers
from harness import HOST
from harness.brokers import until
from harness.dialects import Case

pytestmark = [pytest.mark.slow, pytest.mark.needs("dialects", "browser")]

INSTALLED = servers.CACHE / "dialects"
CLIENTS = Path(__file__).with_name("clients.js")
BROWSER = os.environ.get("HOLDFAST_BROWSER", "/usr/bin/chromium")


class Node(Case):
    def test_mqtt_js(self) -> None:
        for version in 4, 5:
            given = {"url": f"mqtt://{HOST}:{self.port('mqtt')}", "host": self.host, "protocolVersion": version}
            script = f"mqtt = require('mqtt'); mqttResume({json.dumps(given)}).then(console.log)"
            self.assertEqual(subprocess.check_output(["node", "-r", CLIENTS, "-e", script], cwd=INSTALLED, text=True), "é0,é1,é2\n")


class Browser(Case):
    def setUp(self) -> None:
        super().setUp()
        browser = self.enterContext(sync_playwright()).chromium.launch(executable_path=BROWSER, args=["--no-sandbox"])
        self.addCleanup(browser.close)
        self.page = browser.new_page(ignore_https_errors=True)
        # Only a page from this machine may connect to it.
        self.page.goto(f"http://{self.cluster.members()[0]['http']}/readyz")
        for script in "@stomp/stompjs/bundles/stomp.umd.js", "mqtt/dist/mqtt.min.js":
            self.page.add_script_tag(path=INSTALLED / "node_modules" / script)
        self.page.add_script_tag(path=CLIENTS)

    def echo(self, url: str, source: str, to: str, body: str | list[int]) -> Any:
        return self.page.evaluate("stompEcho", {"url": url, "host": self.host, "from": source, "to": to, "body": body})

    def test_mqtt_js(self) -> None:
        for version in 4, 5:
            given = {"url": f"wss://{HOST}:{self.port('webMqttTLS')}", "host": self.host, "protocolVersion": version}
            self.assertEqual(self.page.evaluate("mqttResume", given), "é0,é1,é2")

    def test_the_console_lists_protocol_and_client_id(self) -> None:
        self.mqtt("sensor-7", 1)
        self.page.goto(f"http://{self.cluster.management}/#/connections")
        for field in "username", "password":
            self.page.fill(f"input[autocomplete$={field}]", "guest")
        self.page.keyboard.press("Enter")
        self.assertIn("MQTT 5.0", self.page.locator("tr", has_text="sensor-7").inner_text())

    def test_stomp_js(self) -> None:
        for url in f"ws://{HOST}:{self.port('webStomp')}/ws", f"wss://{HOST}:{self.port('webStompTLS')}/ws":
            self.assertEqual(self.echo(url, "/topic/a.*", "/topic/a.b", "é" * 100_000), "é" * 100_000)
            self.assertEqual(self.echo(url, "/queue/q", "/queue/q", [0, 255, 10]), [0, 255, 10])

    def test_the_broker_relay_of_spring(self) -> None:
        port, log = servers.free_port(), self.enterContext(tempfile.NamedTemporaryFile())
        settings = {"port": self.port("stomp"), "vhost": self.host, "server.address": HOST, "server.port": port}
        command = ["java", "-XX:TieredStopAtLevel=1", "-cp", "classes:spring/*", *(f"-D{key}={it}" for key, it in settings.items()), "relay.Chat"]
        self.addCleanup(self.enterContext(subprocess.Popen(command, cwd=INSTALLED, stdout=log)).kill)
        output = Path(log.name).read_text
        until("Spring", lambda: "available: true" in output() and "Started Chat" in output())
        url = f"ws://{HOST}:{port}/ws"
        self.assertEqual(self.echo(url, "/topic/room", "/app/say", "é"), "all: é")
        self.assertEqual(self.echo(url, "/user/queue/replies", "/app/ask", "é"), "you: é")
        system = self.stomp(1)
        system.do("subscribe", "/topic/registry", "s")
        self.assertIn("userMap", json.loads(system.next().body))
        self.assertNotRegex(output(), "ERROR|available: false")
