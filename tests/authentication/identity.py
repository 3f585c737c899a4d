"""A broker and an OpenID provider on loopback, and the base class of the tests."""

import json
import os
import shutil
import socket
import ssl
import subprocess
import tempfile
import time
import unittest
import urllib.request
from base64 import b64encode
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack, suppress
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

import pika
import pytest

import launch
from harness.brokers import RUN
from servers import CACHE

BROKER = Path(RUN.program)
INSTALLED = CACHE / "authentication"
PATIENCE_S = 90
ALGORITHMS = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"]
EVERYTHING = "rabbitmq.read:*/* rabbitmq.write:*/* rabbitmq.configure:*/*"
REFUSAL = "(403) 'ACCESS_REFUSED - Login was refused using authentication mechanism PLAIN. For details see the broker logfile.'"
ADMIN = f"Basic {b64encode(b'admin:secret').decode()}"


def until(condition: Callable[[], object], explain: Callable[[], str]) -> None:
    end = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < end, explain()
        time.sleep(0.05)


def http(method: str, url: str, body: bytes | None = None, authorization: str = "", ca: Path | None = None) -> tuple[int, str]:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if ca:
        tls.load_verify_locations(ca)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
    request = urllib.request.Request(url, body, {"authorization": authorization} if authorization else {}, method=method)
    try:
        with opener.open(request, timeout=PATIENCE_S) as response:
            return response.status, response.read().decode()
    except HTTPError as error:
        with error:
            return error.code, error.read().decode()


class Site(ExitStack):
    """A folder with a self-signed certificate. Closing it ends the processes that run there."""

    def __init__(self) -> None:
        super().__init__()
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-authentication-")))
        self.ca = self.folder / "tls.crt"
        (self.folder / "node_modules").symlink_to(INSTALLED / "node_modules")
        request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=test -addext subjectAltName=IP:127.0.0.1"
        subprocess.run([*request.split(), "-keyout", "tls.key", "-out", self.ca], cwd=self.folder, check=True, capture_output=True)

    def port(self) -> int:
        """The port stays bound, so that the system gives it to nobody else."""
        held = self.enter_context(socket.socket())
        held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        held.bind(("127.0.0.1", 0))
        return int(held.getsockname()[1])

    def file(self, name: str, text: str) -> str:
        (self.folder / name).write_text(text)
        return str(self.folder / name)


class Logged:
    """A process of `launch` with a new log."""

    def __init__(self, site: Site, start: Callable[[Path], AbstractContextManager[launch.Process]]) -> None:
        with tempfile.NamedTemporaryFile(dir=site.folder, delete=False) as log:
            self.log = Path(log.name).read_text
            self.child = site.enter_context(start(Path(log.name)))

    def stop(self) -> None:
        self.child.kill()
        self.child.wait()

    def logs(self, words: str, after: int = 0) -> None:
        until(lambda: words in self.log()[after:] or self.child.poll() is not None, lambda: f"no {words!r} in:\n{self.log()[-3000:]}")
        assert self.child.poll() is None, self.log()[-3000:]


class Process(Logged):
    def __init__(self, site: Site, *command: object, **variables: str) -> None:
        super().__init__(site, lambda log: launch.process(command, log, variables, site.folder))


class Broker:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.ports = {name: site.port() for name in ["port", "management-port", "metrics-port", "admin-port"]}
        self.console = f"http://127.0.0.1:{self.ports['management-port']}/"
        self.process: Logged

    def start(self, **authentication: Any) -> None:
        """Kills the process that runs, and keeps its data."""
        if hasattr(self, "process"):
            self.process.stop()
        user = {"RABBITMQ_DEFAULT_USER": "admin", "RABBITMQ_DEFAULT_PASS": "secret"}
        variables = user | {"HOLDFAST_AUTHENTICATION": json.dumps(authentication), "HOLDFAST_AUDIT": "Changes"}
        self.process = Logged(self.site, lambda log: launch.single(BROKER, log, self.ports, variables))

    def api(self, method: str, path: str, token: str = "", **body: Any) -> tuple[int, Any]:
        status, text = http(method, f"{self.console}api/{path}", json.dumps(body).encode() if body else None, f"Bearer {token}" if token else ADMIN)
        return status, json.loads(text or "null")

    def store_user(self, name: str, *tags: str) -> None:
        assert self.api("PUT", f"users/{name}", tags=tags, permissions={"/": {"configure": ".*", "write": ".*", "read": ".*"}})[0] < 300

    def connect(self, password: str, user: str = "", vhost: str = "/") -> pika.BlockingConnection:
        credentials = pika.PlainCredentials(user, password)
        parameters = pika.ConnectionParameters("127.0.0.1", self.ports["port"], vhost, credentials, stack_timeout=PATIENCE_S)
        return pika.BlockingConnection(parameters)

    def authenticate_user(self, password: str, user: str = "token") -> str:
        command = ["rabbitmqctl", "authenticate_user", user, password]
        variables = os.environ | {"HOLDFAST_CONFIG": f"{self.site.folder}/data/run/config.yaml"}
        done = subprocess.run(command, executable=BROKER, env=variables, capture_output=True, text=True, check=False)
        return done.stdout + done.stderr

    def monitoring(self, path: str) -> tuple[int, str]:
        return http("GET", f"http://127.0.0.1:{self.ports['metrics-port']}/{path}")

    def reports(self, provider: str, up: int) -> None:
        until(lambda: f'holdfast_identity_provider_up{{provider="{provider}"}} {up}' in self.monitoring("metrics")[1], self.process.log)


class Provider:
    def __init__(self, site: Site, console: str) -> None:
        port, self.ca = site.port(), site.ca
        self.url = f"https://127.0.0.1:{port}"
        self.manual = f"{self.url}/manual"
        self.process = Process(site, "node", shutil.copy(Path(__file__).with_name("provider.mjs"), site.folder), port, console)
        self.process.logs("listening")
        self.call("control", {"keys": ALGORITHMS})

    def call(self, path: str, body: object = None) -> Any:
        return json.loads(http("POST", f"{self.url}/{path}", json.dumps(body or {}).encode(), ca=self.ca)[1])

    def settings(self, url: str, **more: Any) -> dict[str, Any]:
        return {"url": url, "audience": "rabbitmq", "caFile": str(self.ca)} | more

    def claims(self, **changes: Any) -> dict[str, Any]:
        return {"iss": self.manual, "aud": "rabbitmq", "sub": "ann", "exp": int(time.time()) + 3600, "scope": EVERYTHING} | changes

    def token(self, signing: dict[str, str] | None = None, **claims: Any) -> str:
        return str(self.call("sign", [{"key": "RS256", "claims": self.claims(**claims)} | (signing or {})])[0])


class WithBroker(unittest.TestCase):
    site: Site
    broker: Broker

    @classmethod
    def setUpClass(cls) -> None:
        cls.site = cls.enterClassContext(Site())
        cls.broker = Broker(cls.site)

    def connect(self, password: str, user: str = "", vhost: str = "/") -> pika.BlockingConnection:
        connection = self.broker.connect(password, user, vhost)

        def close() -> None:
            with suppress(pika.exceptions.AMQPError):
                connection.close()

        self.addCleanup(close)
        return connection

    def assert_publishes(self, connection: pika.BlockingConnection, queue: str = "orders") -> None:
        with connection.channel() as channel:
            channel.confirm_delivery()
            channel.queue_declare(queue, durable=True)
            channel.basic_publish("", queue, b"order", mandatory=True)

    def assert_refused(self, password: str, reason: str, user: str = "token") -> None:
        """The client learns nothing, and the administrator the reason."""
        began = time.monotonic()
        with self.assertRaises(pika.exceptions.ProbableAuthenticationError) as refusal:
            self.connect(password, user)
        self.assertGreaterEqual(time.monotonic() - began, 0.5)
        self.assertIn(REFUSAL, str(refusal.exception))
        self.assertIn(reason, self.broker.authenticate_user(password, user))

    def assert_recorded(self, reason: str) -> None:
        """In the log, and in an audit record."""
        log = self.broker.process.log
        until(lambda: {'"log":"audit"' in line for line in log().splitlines() if reason in line} == {True, False}, log)

    def assert_closed(self, connection: pika.BlockingConnection, words: str) -> None:
        with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, words):
            connection.sleep(PATIENCE_S)

    def assert_serves_stored_users(self) -> None:
        self.assert_publishes(self.connect("secret", "admin"))
        self.assertEqual(self.broker.monitoring("readyz")[0], 200)


@pytest.mark.needs("provider")
class WithProvider(WithBroker):
    provider: Provider

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.provider = Provider(cls.site, cls.broker.console)
