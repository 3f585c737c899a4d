"""Starts the servers: Holdfast, and pinned versions of RabbitMQ, which are installed at the first use."""

import argparse
import contextlib
import dataclasses
import fcntl
import hashlib
import itertools
import json
import os
import random
import select
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import IO

from pika import spec

import launch
from management import ask
from wire import PATIENCE, Login, Wire

ROOT = Path(__file__).resolve().parents[2]
CACHE = Path(os.environ.get("HOLDFAST_CACHE") or Path.home() / ".cache/holdfast")
# The exact versions of RabbitMQ and Erlang, since other versions could answer differently.
PACKAGES = {
    "3.13": ("rabbitmq-server=3.13.7", "erlang=26.2.5"),
    "4.2": ("rabbitmq-server=4.2.5", "erlang=27.3.4"),
}
STARTS_WITHIN = 120.0
# Above the ports of `dev --port 0`, and below those that the system gives to other sockets.
PORTS = range(32_000, 32_768)
_next_ports = itertools.cycle(random.SystemRandom().sample(PORTS, len(PORTS)))

# Users and virtual hosts that both servers have.
DEFINITIONS = {
    "users": [{"name": "guest", "password": "guest", "tags": ["administrator"]}, {"name": "limited", "password": "limited", "tags": []}],
    "vhosts": [{"name": "/"}, {"name": "closed"}],
    "permissions": [
        {"user": "guest", "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"},
        {
            "user": "limited",
            "vhost": "/",
            "configure": "^(mine|make|amq.gen)",
            "write": "^(mine|write|amq.gen|amq.default$)",
            "read": "^(mine|read|amq.gen)",
        },
    ],
}

CONFIGURATION = """
load_definitions = {folder}/definitions.json
log.console = true
log.file = false
management.tcp.ip = 127.0.0.1
management.tcp.port = {port}
"""
# Consumer timeouts are checked at each tick. By default, ticks are a minute apart.
ADVANCED = "[{rabbit, [{channel_tick_interval, 500}]}]."


def say(text: str) -> None:
    print(f"compat: {text}", file=sys.stderr, flush=True)


def executable(path: str) -> str:
    """Checks for argparse that `path` is a program that can be started."""
    if shutil.which(path) is None:
        raise argparse.ArgumentTypeError(f"{path} is not a program: check the path, or build it first")
    return path


def install(version: str) -> Path:
    """Returns the folder of this RabbitMQ. The first call downloads about 100 MB, which takes a minute."""
    packages = PACKAGES[version]
    folder = CACHE / f"rabbitmq-{version}-{hashlib.sha256(repr(packages).encode()).hexdigest()[:12]}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / f".rabbitmq-{version}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if (folder / "complete").exists():
            return folder
        if not shutil.which("micromamba"):
            sys.exit("compat: micromamba is missing, which installs RabbitMQ from conda-forge: https://mamba.readthedocs.io")
        say(f"installing RabbitMQ {version} from conda-forge")
        shutil.rmtree(folder, ignore_errors=True)
        command: list[str | Path] = ["micromamba", "create", "--yes", "--quiet", "--root-prefix", folder / ".root", "--prefix", folder]
        command += ["--override-channels", "--channel", "conda-forge", *packages]
        done = subprocess.run(
            command, check=False, env={**os.environ, "CONDA_PKGS_DIRS": str(folder / ".packages")}, timeout=900, capture_output=True
        )
        if done.returncode:
            sys.exit(f"compat: RabbitMQ {version} could not be installed: {done.stderr.decode()[-2000:]}")
        shutil.rmtree(folder / ".packages")
        shutil.rmtree(folder / ".root", ignore_errors=True)
        (folder / "complete").touch()
    return folder


def free_port() -> int:
    """Ports are handed out in turn. The system would offer one again until its server listens."""
    for port in itertools.islice(_next_ports, len(PORTS)):
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            return port
    raise RuntimeError(f"no port from {PORTS[0]} to {PORTS[-1]} is free: end the servers of earlier runs")


def answers(port: int) -> bool:
    """Whether guest can log in."""
    with contextlib.suppress(OSError):
        logged_in(port, PATIENCE).close()
        return True
    return False


def logged_in(port: int, seconds: float, vhost: str = "/") -> socket.socket:
    """An open AMQP connection of guest, for a client that reads and writes its frames itself."""
    wire, login = Wire(port), Login(vhost=vhost, capabilities=())
    wire.send(b"AMQP\0\0\x09\x01")
    for event in wire.events(seconds):
        match event.method:
            case spec.Connection.Start():
                wire.send_method(0, login.start_ok())
            case spec.Connection.Tune():
                wire.send_method(0, spec.Connection.TuneOk(login.channel_max, login.frame_max, 0))
                wire.send_method(0, spec.Connection.Open(vhost))
            case spec.Connection.OpenOk():
                wire.socket.settimeout(seconds)
                return wire.socket
            case spec.Connection.Close():
                break
    wire.close()
    raise ConnectionError(f"guest cannot log in to the virtual host {vhost} on port {port}")


def end(pids: list[int]) -> None:
    """Kills processes. They may be children of an earlier run, and have no data that are needed again."""
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            ended = os.pidfd_open(pid)
            os.kill(pid, signal.SIGKILL)
            select.select([ended], [], [], 10)
            os.close(ended)


@dataclasses.dataclass
class Server:
    """A server that was started, and may not be ready yet."""

    name: str
    process: subprocess.Popen[bytes] | None
    log: Path
    ports: Callable[[], list[int]]
    # Returns the address of the management API. Called once all ports serve.
    management: Callable[[], str]
    # Prepares the server for the cases. Called once all ports serve.
    prepare: Callable[[], None] = lambda: None
    # Holdfast's `dev.json`, which describes the members.
    described: Path | None = None
    # Returns the environment variables for programs that use the management API or `rabbitmqctl`.
    tools: Callable[[], dict[str, str]] = dict

    def ready(self) -> list[int]:
        """Waits until all ports serve, and returns them."""
        until = time.monotonic() + STARTS_WITHIN
        while True:
            ports = self.ports()
            if ports and all(answers(port) for port in ports):
                self.prepare()
                return ports
            if (self.process and self.process.poll() is not None) or time.monotonic() > until:
                raise RuntimeError(f"{self.name} did not start:\n{self.log.read_text(errors='replace')[-3000:]}")
            time.sleep(0.1)


def tools(folder: Path, management: list[str], node: str) -> dict[str, str]:
    """Returns environment variables for programs that manage a server. `folder` contains `rabbitmqctl`."""
    urls = {"MANAGEMENT_URL": f"http://{management[0]}", "MANAGEMENT_URL_2": f"http://{management[-1]}"}
    return {**urls, "RABBITMQ_NODE": node, "PATH": f"{folder}:{os.environ['PATH']}"}


def start_rabbitmq(version: str, folder: Path, plugins: Sequence[str] = (), settings: str = "") -> tuple[Server, list[int]]:
    """Returns the server and its process ids. It writes only to `folder`, and listens only on loopback.

    It has `plugins` besides the management plugin, and `settings` at the end of its rabbitmq.conf.
    """
    home = install(version)
    port, distribution, mapper, management = (free_port() for _ in range(4))
    (folder / "definitions.json").write_text(json.dumps(DEFINITIONS))
    (folder / "rabbitmq.conf").write_text(CONFIGURATION.format(folder=folder, port=management) + settings)
    (folder / "advanced.config").write_text(ADVANCED)
    (folder / "plugins").write_text(f"[{','.join(['rabbitmq_management', *plugins])}].")
    environment = {
        "PATH": f"{home}/bin:{os.environ['PATH']}",
        "HOME": str(folder),
        "LANG": "C.UTF-8",
        "ERL_EPMD_PORT": str(mapper),
        "ERL_EPMD_ADDRESS": "127.0.0.1",
        "RABBITMQ_NODENAME": f"compat-{port}@localhost",
        "RABBITMQ_NODE_IP_ADDRESS": "127.0.0.1",
        "RABBITMQ_NODE_PORT": str(port),
        "RABBITMQ_DIST_PORT": str(distribution),
        "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "-kernel inet_dist_use_interface {127,0,0,1}",
        "RABBITMQ_MNESIA_BASE": str(folder),
        "RABBITMQ_LOG_BASE": str(folder),
        "RABBITMQ_CONFIG_FILE": str(folder / "rabbitmq.conf"),
        "RABBITMQ_ADVANCED_CONFIG_FILE": str(folder / "advanced.config"),
        "RABBITMQ_ENABLED_PLUGINS_FILE": str(folder / "plugins"),
        # With this variable, the start script is replaced by the server instead of waiting for it.
        "RUNNING_UNDER_SYSTEMD": "true",
    }
    log = folder / "log"

    def start(program: str) -> subprocess.Popen[bytes]:
        with open(log, "ab") as output:
            return subprocess.Popen(
                [home / program], env=environment, cwd=folder, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True
            )

    def ctl() -> dict[str, str]:
        (folder / "tools").mkdir()
        program = folder / "tools/rabbitmqctl"
        exports = "".join(f"export {name}={shlex.quote(value)}\n" for name, value in environment.items())
        program.write_text(f'#!/bin/sh\n{exports}exec {home}/lib/rabbitmq/sbin/rabbitmqctl "$@"\n')
        program.chmod(0o755)
        return tools(program.parent, [f"127.0.0.1:{management}"], environment["RABBITMQ_NODENAME"])

    names, server = start("bin/epmd"), start("lib/rabbitmq/sbin/rabbitmq-server")
    return Server(f"RabbitMQ {version}", server, log, lambda: [port], lambda: f"127.0.0.1:{management}", tools=ctl), [server.pid, names.pid]


def kept_rabbitmq(version: str, lock: IO[str]) -> Server:
    """Returns the server that an earlier run has left running, or starts one. The file `lock` describes it."""
    settings = repr((DEFINITIONS, CONFIGURATION, ADVANCED))
    with contextlib.suppress(ValueError, KeyError):
        kept = json.loads(lock.read())
        if kept.get("settings") == settings and answers(kept["port"]):
            return Server(f"RabbitMQ {version}", None, Path(kept["folder"]) / "log", lambda: [kept["port"]], lambda: str(kept["management"]))
        end(kept["pids"])
        shutil.rmtree(kept["folder"], ignore_errors=True)
    folder = tempfile.mkdtemp(prefix="holdfast-compat-kept-")
    server, pids = start_rabbitmq(version, Path(folder))
    lock.seek(0)
    lock.truncate()
    kept = {"port": server.ports()[0], "management": server.management(), "pids": pids, "folder": folder, "settings": settings}
    lock.write(json.dumps(kept))
    lock.flush()
    return server


@contextlib.contextmanager
def rabbitmq(version: str, *, keep: bool, new: bool = False) -> Iterator[Server]:
    """Yields a RabbitMQ server. With `keep`, the server keeps running for later runs, until one without `keep`.

    Only one run at a time uses the kept server. Other runs start their own, and so does a run with `new`.
    """
    install(version)
    with open(CACHE / f".rabbitmq-{version}.kept", "a+") as lock, tempfile.TemporaryDirectory(prefix="holdfast-compat-") as folder:
        lock.seek(0)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            kept = not new and (keep or bool(lock.read()))
            lock.seek(0)
        except BlockingIOError:
            kept = False
        if kept:
            yield kept_rabbitmq(version, lock)
            if not keep:
                lock.seek(0)
                told = json.loads(lock.read())
                end(told["pids"])
                shutil.rmtree(told["folder"], ignore_errors=True)
                lock.truncate(0)
            return
        server, pids = start_rabbitmq(version, Path(folder))
        try:
            yield server
        finally:
            end(pids)


@contextlib.contextmanager
def holdfast(
    broker: str, members: int = 1, options: Sequence[str] = (), environment: dict[str, str] | None = None, data: Path | None = None
) -> Iterator[Server]:
    """A cluster that `holdfast-broker dev` starts, with more `options` and variables. It is new unless there is `data`."""
    with tempfile.TemporaryDirectory(prefix="holdfast-compat-") as name:
        folder = Path(name)
        data = data or folder / "data"
        log, described = folder / "log", data / "dev.json"

        def ports() -> list[int]:
            if not described.exists():
                return []
            return [int(member["amqp"].rpartition(":")[2]) for member in json.loads(described.read_text())["members"]]

        def management() -> str:
            return str(json.loads(described.read_text())["members"][0]["management"])

        def prepare() -> None:
            status, _ = ask(management(), "definitions", "POST", DEFINITIONS)
            if status >= 400:
                raise RuntimeError(f"the definitions were refused with {status}")

        def ctl() -> dict[str, str]:
            members = json.loads(described.read_text())["members"]
            (folder / "tools").mkdir()
            (folder / "tools/rabbitmqctl").symlink_to(Path(broker).resolve())
            found = tools(folder / "tools", [member["management"] for member in members], members[0]["name"])
            return {**found, "HOLDFAST_CONFIG": members[0]["config"]}

        with launch.dev(broker, data, log, [f"--members={members}", *options], environment) as process:
            yield Server("Holdfast", process, log, ports, management, prepare, described, ctl)
