"""A cluster of three members on this machine, with the queues of a shop, for the tests of the console and of dashboards."""

import json
import os
import signal
import tempfile
import urllib.request
from base64 import b64encode
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pika
from pika.adapters.blocking_connection import BlockingChannel

import launch

# A name that runs a script if a page treats it as markup.
MARKUP = '<img src=x onerror="document.title=1"> & "co"'


class DevCluster:
    """Runs `holdfast-broker dev`. With `respawn`, members start again after their processes have ended."""

    def __init__(self, broker: Path, *, respawn: bool = True, archive: bool = False, avoids_slow_members: bool = False) -> None:
        # A test that stops a member would otherwise move leaders during later tests.
        environment = {"HOLDFAST_AVOID_SLOW_MEMBERS": str(avoids_slow_members).lower()}
        with ExitStack() as stack:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-console-")))
            log, self.described = folder / "log", folder / "data/dev.json"
            options = ["--respawn"] * respawn + [f"--archive={folder}/archive"] * archive
            process = stack.enter_context(launch.dev(broker, self.described.parent, log, options, environment))
            launch.wait_until(lambda: " is ready:" in log.read_text(), process, log)
            self.settings = json.loads(self.described.read_text())
            self.stop = stack.pop_all().close

    def console(self, member: int = 0) -> str:
        return f"http://{self.settings['members'][member]['management']}/"

    def members(self) -> list[dict[str, Any]]:
        """The members as they run now. A member that has started again has another process."""
        settings = json.loads(self.described.read_text())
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
