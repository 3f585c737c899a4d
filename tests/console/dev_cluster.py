"""A cluster of three members on this machine, with the queues of a shop, for the tests of the console."""

import json
import os
import signal
import subprocess
import tempfile
import time
import urllib.request
from base64 import b64encode
from pathlib import Path
from typing import Any

import pika
from pika.adapters.blocking_connection import BlockingChannel

# A name that runs a script if a page treats it as markup.
MARKUP = '<img src=x onerror="document.title=1"> & "co"'
START_WITHIN_S = 120


class DevCluster:
    """Runs `holdfast-broker dev`. With `respawn`, members start again after their processes have ended."""

    def __init__(self, broker: Path, *, respawn: bool = True, archive: bool = False, avoids_slow_members: bool = False) -> None:
        self.folder = tempfile.TemporaryDirectory(prefix="holdfast-console-")
        data = Path(self.folder.name) / "data"
        self.log = Path(self.folder.name) / "log"
        command = [str(broker), "dev", "--members", "3", "--port", "0", "--data-dir", str(data)]
        command += ["--respawn"] if respawn else []
        command += ["--archive", str(Path(self.folder.name) / "archive")] if archive else []
        # A test that stops a member would otherwise move leaders during later tests.
        environment = os.environ | {"HOLDFAST_AVOID_SLOW_MEMBERS": str(avoids_slow_members).lower()}
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=subprocess.STDOUT, env=environment)
        try:
            self.settings = self._wait(data / "dev.json")
        except BaseException:
            self.stop()
            raise

    def _wait(self, settings: Path) -> dict[str, Any]:
        until = time.monotonic() + START_WITHIN_S
        while time.monotonic() < until and self.process.poll() is None:
            if " is ready:" in self.log.read_text():
                return json.loads(settings.read_text())  # type: ignore[no-any-return]
            time.sleep(0.1)
        raise RuntimeError(f"the cluster did not start:\n{self.log.read_text()[-2000:]}")

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(30)
        self.folder.cleanup()

    def console(self, member: int = 0) -> str:
        return f"http://{self.settings['members'][member]['management']}/"

    def members(self) -> list[dict[str, Any]]:
        """The members as they run now. A member that has started again has another process."""
        settings = json.loads((Path(self.folder.name) / "data" / "dev.json").read_text())
        return settings["members"]  # type: ignore[no-any-return]

    def kill(self, member: int) -> None:
        os.kill(int(self.members()[member]["pid"]), signal.SIGKILL)

    def api(self, path: str, member: int = 0, method: str = "GET", **fields: Any) -> Any:
        """Calls the management API, and returns the answer's JSON. The body of a `PUT` is an object with these fields."""
        headers = {"authorization": f"Basic {b64encode(b'guest:guest').decode()}", "content-type": "application/json"}
        body = json.dumps(fields).encode() if method == "PUT" else None
        request = urllib.request.Request(f"{self.console(member)}api/{path}", body, headers, method=method)
        with urllib.request.urlopen(request, timeout=20) as answer:
            return json.loads(answer.read() or b"null")

    def connect(self, name: str, member: int = 0) -> pika.BlockingConnection:
        host, port = self.settings["members"][member]["amqp"].rsplit(":", 1)
        return pika.BlockingConnection(pika.ConnectionParameters(host, int(port), client_properties={"connection_name": name}))

    def fill(self) -> None:
        """Declares the shop's queues, and publishes messages to them."""
        connection = self.connect("set-up")
        channel = connection.channel()
        channel.confirm_delivery()
        channel.exchange_declare("shop", "topic", durable=True)
        channel.exchange_declare("dead", "fanout", durable=True)
        declare(channel, "orders", {"x-queue-type": "quorum", "x-dead-letter-exchange": "dead"})
        declare(channel, "invoices", {"x-dead-letter-exchange": "dead"})
        declare(channel, "failed", {})
        declare(channel, "thumbnails", {"x-max-length": 50, "x-overflow": "reject-publish"})
        declare(channel, MARKUP, {})
        channel.queue_bind("failed", "dead")
        channel.queue_bind("orders", "shop", "order.#")
        channel.queue_bind("invoices", "shop", "order.paid")
        channel.queue_bind("thumbnails", "shop", "image.*")
        for number in range(40):
            properties = pika.BasicProperties(delivery_mode=2, headers={"customer": MARKUP, "number": number})
            body = json.dumps({"order": number, "note": MARKUP}).encode()
            channel.basic_publish("shop", "order.paid" if number % 4 == 0 else "order.new", body, properties)
        for _ in range(50):
            channel.basic_publish("shop", "image.new", b"\x89PNG\xff")
        for method, _, _ in channel.consume("invoices"):
            channel.basic_reject(method.delivery_tag, requeue=False)
            if method.delivery_tag == 4:
                break
        channel.cancel()
        connection.close()


def declare(channel: BlockingChannel, name: str, arguments: dict[str, Any]) -> None:
    channel.queue_declare(name, durable=True, arguments=arguments)
