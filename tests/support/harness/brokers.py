"""The brokers of a run. Each starts when a case first asks for it, and serves the later cases of its file."""

import base64
import contextlib
import dataclasses
import fcntl
import http.client
import json
import os
import re
import shlex
import shutil
import signal
import ssl
import subprocess
import tempfile
import time
import unittest
import urllib.error
import urllib.parse
import urllib.request
import uuid
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any, TypeVar

import pika

import servers

T = TypeVar("T")
# Seconds after which a case gives up waiting. Only a case that fails waits that long.
PATIENCE = 90.0
PLUGINS = (
    "rabbitmq_shovel",
    "rabbitmq_shovel_management",
    "rabbitmq_federation",
    "rabbitmq_federation_management",
    "rabbitmq_auth_mechanism_ssl",
)
SETTINGS = """
cluster_name = {name}
auth_mechanisms.1 = PLAIN
auth_mechanisms.2 = AMQPLAIN
auth_mechanisms.3 = EXTERNAL
ssl_cert_login_from = common_name
listeners.ssl.1 = 127.0.0.1:{amqps}
ssl_options.cacertfile = {tls}/ca.crt
ssl_options.certfile = {tls}/server.crt
ssl_options.keyfile = {tls}/server.key
ssl_options.verify = verify_peer
ssl_options.fail_if_no_peer_cert = false
management.ssl.ip = 127.0.0.1
management.ssl.port = {https}
management.ssl.cacertfile = {tls}/ca.crt
management.ssl.certfile = {tls}/server.crt
management.ssl.keyfile = {tls}/server.key
"""
# Kept servers belong to one checkout, so that runs in others do not disturb them.
KEPT = servers.CACHE / f"links-{servers.ROOT.stat().st_ino}"


@dataclasses.dataclass
class Run:
    """The options of pytest."""

    program: str = "holdfast-broker"
    # The folder of the other binaries.
    binaries: Path = servers.ROOT / "target/debug"
    version: str = "4.2"
    keeps: bool = False
    queues: int = 12
    messages: int = 12_000


RUN = Run()


def quoted(name: str) -> str:
    return urllib.parse.quote(name, safe="")


def until(what: str, probe: Callable[[], T | None], seconds: float = PATIENCE) -> T:
    """Returns the first true result of `probe`."""
    end = time.monotonic() + seconds
    while not (found := probe()):
        if time.monotonic() > end:
            raise AssertionError(f"waited {seconds:.0f} s in vain for {what}")
        time.sleep(0.25)
    return found


def admin_options(described: Path) -> list[str]:
    """The options with which a command reaches the members in this `dev.json`."""
    cluster = json.loads(described.read_text())
    return [*(f"--to=https://{it['admin']}" for it in cluster["members"]), *(f"--{name}={path}" for name, path in cluster["tls"].items())]


def printed_options(command: str, log: Path) -> list[str]:
    """`dev` prints the commands for its archive."""
    return shlex.split(until(command, lambda: re.search(f" {command} (--.*)", log.read_text().replace("\\\n", "")))[1])


@dataclasses.dataclass(frozen=True)
class Message:
    body: bytes
    properties: Any
    exchange: str
    routing_key: str


@dataclasses.dataclass
class Broker:
    """RabbitMQ or Holdfast, with the administrator guest:guest."""

    name: str
    # The AMQP port and the address of the management API of each member.
    ports: list[int]
    managements: list[str]
    log: Path
    # The member that `ask`, `uri` and `channel` use.
    member: int = 0

    @property
    def port(self) -> int:
        return self.ports[self.member]

    @property
    def management(self) -> str:
        return self.managements[self.member]

    def ask(self, method: str, *path: str, body: Any = None, login: str = "guest:guest", query: str = "") -> tuple[int, Any]:
        """Returns the status and the content of an answer of the management API. Each part of `path` is quoted."""
        headers = {"authorization": f"Basic {base64.b64encode(login.encode()).decode()}", "content-type": "application/json"}
        url = f"http://{self.management}/api/{'/'.join(map(quoted, path))}{query and '?'}{query}"
        request = urllib.request.Request(url, None if body is None else json.dumps(body).encode(), headers, method=method)
        try:
            with urllib.request.urlopen(request, timeout=PATIENCE) as answer:
                status, content = answer.status, answer.read()
        except urllib.error.HTTPError as error:
            with error:
                status, content = error.code, error.read()
        try:
            return status, json.loads(content or b"null")
        except ValueError:
            return status, content.decode(errors="replace")

    def api(self, method: str, *path: str, body: Any = None, query: str = "") -> Any:
        """The same, for a request that must succeed."""
        status, content = self.ask(method, *path, body=body, query=query)
        assert status < 300, f"{self.name}: {method} {'/'.join(path)}: {status} {content}"
        return content

    def set_parameter(self, component: str, vhost: str, name: str, value: Any) -> None:
        self.api("PUT", "parameters", component, vhost, name, body={"value": value})

    def uri(self, vhost: str = "/", login: str = "guest:guest", port: int | None = None) -> str:
        return f"amqp://{login}@127.0.0.1:{port or self.port}/{quoted(vhost)}"

    @contextlib.contextmanager
    def channel(self, vhost: str = "/", login: str = "guest:guest") -> Iterator[Any]:
        """A blocking channel of pika, on a connection of its own."""
        with pika.BlockingConnection(pika.URLParameters(f"{self.uri(vhost, login)}?heartbeat=0&stack_timeout=60")) as connection:
            yield connection.channel()

    def declare(self, vhost: str, queue: str, arguments: dict[str, Any] | None = None) -> None:
        with self.channel(vhost) as channel:
            channel.queue_declare(queue, durable=True, arguments=arguments)

    def publish(self, vhost: str, key: str, bodies: Iterable[bytes | str], exchange: str = "", **properties: Any) -> None:
        """Publishes persistent messages, and waits for the confirm of each."""
        with self.channel(vhost) as channel:
            channel.confirm_delivery()
            for body in bodies:
                channel.basic_publish(exchange, key, body, pika.BasicProperties(**{"delivery_mode": 2, **properties}))

    def ready(self, vhost: str, queue: str) -> int | None:
        """The ready messages of a queue, or `None` if it does not exist. The management API's counts may be seconds old."""
        with self.channel(vhost) as channel, contextlib.suppress(pika.exceptions.ChannelClosedByBroker):
            return int(channel.queue_declare(queue, passive=True).method.message_count)
        return None

    def take(self, vhost: str, queue: str, count: int) -> list[Message]:
        """Waits for `count` messages, and acknowledges just these."""
        taken: list[Message] = []
        with self.channel(vhost) as channel:
            for method, properties, body in channel.consume(queue, inactivity_timeout=PATIENCE):
                assert method, f"{self.name}: {queue} gave {len(taken)} of {count} messages"
                taken.append(Message(body, properties, method.exchange, method.routing_key))
                if len(taken) == count:
                    channel.basic_ack(method.delivery_tag, multiple=True)
                    break
        return taken


@dataclasses.dataclass
class RabbitMQ(Broker):
    # The ports with TLS. `certificates()` has their authority.
    amqps: int = 0
    https: int = 0


@dataclasses.dataclass
class Holdfast(Broker):
    # `dev.json`, which describes the members.
    described: Path = Path()

    @staticmethod
    def of(name: str, server: servers.Server) -> "Holdfast":
        """Waits until the members of `server` accept clients."""
        ports = server.ready()
        assert server.described
        managements = [member["management"] for member in json.loads(server.described.read_text())["members"]]
        return Holdfast(name, ports, managements, server.log, described=server.described)

    def members(self) -> list[dict[str, Any]]:
        """Each has `name`, `pid`, `http` (metrics), `admin` and `config`."""
        return list(json.loads(self.described.read_text())["members"])

    def listeners(self, at: int = 0) -> dict[str, int]:
        """The ports of a member, by the name of the listener."""
        member = self.members()[at]
        addresses = {name: member[name] for name in ("amqp", "kafka", "management")} | member.get("listeners", {})
        return {name: int(address.rpartition(":")[2]) for name, address in addresses.items()}

    def rabbitmqctl(self, *words: str) -> "subprocess.CompletedProcess[str]":
        """Runs it on the first member."""
        environment = os.environ | {"HOLDFAST_CONFIG": self.members()[0]["config"]}
        command = ["rabbitmqctl", *words]
        return subprocess.run(command, executable=RUN.program, env=environment, capture_output=True, text=True, timeout=PATIENCE, check=False)

    def ask_admin(self, method: str, path: str, body: Any = None, *, has_certificate: bool = True) -> tuple[int, str]:
        """Returns the status and the text of a response of the admin API."""
        files = json.loads(self.described.read_text())["tls"]
        tls = ssl.create_default_context(cafile=files["ca"])
        if has_certificate:
            tls.load_cert_chain(files["cert"], files["key"])
        with contextlib.closing(http.client.HTTPSConnection(self.members()[self.member]["admin"], timeout=PATIENCE, context=tls)) as connection:
            connection.request(method, path, None if body is None else json.dumps(body))
            response = connection.getresponse()
            return response.status, response.read().decode()

    def logs(self) -> list[Path]:
        return [self.log, *self.described.parent.glob("*/*.log")]

    def audit_lines(self) -> list[str]:
        """The audit records of all members as JSON, without a line that is still being written."""
        lines = (line for log in self.logs() for line in log.read_text().split("\n")[:-1])
        return [line[at:] for line in lines if (at := line.find('{"log":"audit"')) >= 0]

    def kill(self, name: str) -> None:
        """Kills a member. `dev` starts it again."""
        os.kill(next(member["pid"] for member in self.members() if member["name"] == name), signal.SIGKILL)


def certificates() -> Path:
    """A folder with ca.crt, server.crt and .key (localhost, 127.0.0.1), and client.crt and .key (guest)."""
    folder = servers.CACHE / "links-certificates"
    if not folder.exists():
        if not shutil.which("openssl"):
            raise unittest.SkipTest("needs openssl")
        servers.CACHE.mkdir(parents=True, exist_ok=True)
        fresh = Path(tempfile.mkdtemp(dir=servers.CACHE))
        signed = "-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE"
        server = f"{signed} -addext subjectAltName=DNS:localhost,IP:127.0.0.1"
        for name, subject, more in ("ca", "links", ""), ("server", "localhost", server), ("client", "guest", signed):
            command = f"openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN={subject} -keyout {name}.key -out {name}.crt {more}"
            subprocess.run(command.split(), cwd=fresh, check=True, capture_output=True)
        try:
            fresh.rename(folder)
        except OSError:  # Another run was faster.
            shutil.rmtree(fresh)
    return folder


_ending = contextlib.ExitStack()
_rabbits: dict[str, RabbitMQ] = {}
_holdfasts: dict[str, Holdfast] = {}


@contextlib.contextmanager
def started() -> Iterator[None]:
    """Ends the brokers that were started within it."""
    with _ending:
        yield
    _rabbits.clear()
    _holdfasts.clear()


def at_end(callback: Callable[[], object]) -> None:
    """Calls this when the shared brokers end."""
    _ending.callback(callback)


def _end(folder: Path) -> None:
    with contextlib.suppress(FileNotFoundError):
        pids = json.loads((folder / "kept.json").read_text())["pids"]
        # After a restart of the machine, other processes have these ids.
        servers.end([pid for pid in pids if Path(f"/proc/{pid}/cwd").resolve() == folder.resolve()])
    shutil.rmtree(folder, ignore_errors=True)


def rabbitmq(name: str = "a", plugins: Sequence[str] = (), more_settings: str = "") -> RabbitMQ:
    """The RabbitMQ with the cluster name `rabbit-NAME`. It has the plugins for shovels and federation, and `plugins`."""
    if name in _rabbits:
        return _rabbits[name]
    folder = KEPT / f"{RUN.version}-{name}"
    KEPT.mkdir(parents=True, exist_ok=True)
    # Another run in this checkout waits here. Unlike flock, this lets the same run try again after a failed start.
    fcntl.lockf(_ending.enter_context(open(f"{folder}.lock", "w")), fcntl.LOCK_EX)  # noqa: SIM115
    if not RUN.keeps:
        _ending.callback(_end, folder)
    described, made_of = folder / "kept.json", repr((SETTINGS, PLUGINS, plugins, more_settings))
    kept = json.loads(described.read_text()) if described.exists() else {}
    if kept.get("made_of") != made_of or not servers.answers(kept["port"]):
        _end(folder)
        folder.mkdir()
        kept = {"made_of": made_of, "amqps": servers.free_port(), "https": servers.free_port()}
        settings = SETTINGS.format(name=f"rabbit-{name}", tls=certificates(), **kept) + more_settings
        server, pids = servers.start_rabbitmq(RUN.version, folder, [*PLUGINS, *plugins], settings)
        kept |= {"pids": pids, "port": server.ports()[0], "management": server.management()}
        described.write_text(json.dumps(kept))
        server.ready()
    _rabbits[name] = RabbitMQ(f"rabbit-{name}", [kept["port"]], [kept["management"]], folder / "log", amqps=kept["amqps"], https=kept["https"])
    return _rabbits[name]


@contextlib.contextmanager
def new_holdfast(name: str, members: int = 1, options: Sequence[str] = (), environment: dict[str, str] | None = None) -> Iterator[Holdfast]:
    """A cluster of `holdfast-broker dev` with the cluster name `holdfast-NAME`, for one case."""
    with servers.holdfast(RUN.program, members, ["--respawn", *options], environment) as server:
        cluster = Holdfast.of(f"holdfast-{name}", server)
        cluster.api("PUT", "cluster-name", body={"name": cluster.name})
        yield cluster


def holdfast(name: str = "a", members: int = 1, options: Sequence[str] = (), environment: dict[str, str] | None = None) -> Holdfast:
    """The same for all cases that ask for this name. The first of them decides the rest."""
    if name not in _holdfasts:
        _holdfasts[name] = _ending.enter_context(new_holdfast(name, members, options, environment))
    return _holdfasts[name]


@contextlib.contextmanager
def client_program(command: Sequence[str | Path], installed: Path, **options: Any) -> Iterator[subprocess.Popen[str]]:
    """Runs a program that finds the Node packages in `installed`. Kills it at the end."""
    paths = {"NODE_PATH": str(installed / "node_modules")}
    with subprocess.Popen(command, text=True, env=os.environ | paths, **options) as program:
        try:
            yield program
        finally:
            program.kill()


class Case(unittest.TestCase):
    def vhost(self, *brokers: Broker, name: str = "") -> str:
        """Makes a virtual host of one name in all `brokers`, which is deleted after the case."""
        name = name or f"case-{uuid.uuid4().hex[:8]}"
        for broker in brokers:
            broker.api("PUT", "vhosts", name, body={})
            self.addCleanup(broker.ask, "DELETE", "vhosts", name)
            broker.api("PUT", "permissions", name, "guest", body={"configure": ".*", "write": ".*", "read": ".*"})
        return name
