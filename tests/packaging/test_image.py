"""Tries the broker's image as Compose and Testcontainers use it: without arguments.

It starts a containerd of its own, the program that the local cluster uses, in private namespaces for mounts, network
and processes. So nothing of it is visible on the machine, and everything ends with it.
"""

import http.client
import json
import os
import shlex
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Self

import pika
import pytest

pytestmark = [pytest.mark.slow, pytest.mark.needs("root", "cluster")]

VOLUME = "/var/lib/holdfast"
RABBITMQ_VOLUME = "/var/lib/rabbitmq"
READY = "Server startup complete"
PATIENCE_SECONDS = 120
# `docker stop` kills a container after this time.
STOP_SECONDS = 10
MEMORY_BYTES = 256 << 20


@pytest.mark.parametrize("name", ["broker", "broker-shell", "broker-compose"])
def test_the_image(name: str, pytestconfig: pytest.Config) -> None:
    archive = pytestconfig.rootpath / f"target/images/{name}.tar"
    if not archive.exists():
        pytest.skip("needs the images: run make test-packaging")
    try_in_namespaces(archive)


def try_in_namespaces(archive: Path) -> None:
    private = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
    with tempfile.TemporaryDirectory(prefix="holdfast-image-") as folder:
        subprocess.run([*private, sys.executable, __file__, archive, folder], check=True)


def run(*words: str | Path) -> str:
    done = subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    assert done.returncode == 0, f"{words} ended with {done.returncode}: {done.stdout}{done.stderr}"
    return done.stdout


def wait_for(what: str, has_happened: Callable[[], bool]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not has_happened():
        assert time.monotonic() < deadline, f"waited {PATIENCE_SECONDS} s for {what}"
        time.sleep(0.05)


class Image:
    """The image, in a containerd whose files are in `folder`."""

    def __init__(self, archive: Path, folder: Path) -> None:
        self.folder = folder
        self.containers = 0
        with tarfile.open(archive) as tar:
            tar.extractall(folder / "archive")
        manifest = json.loads((folder / "archive/manifest.json").read_text())[0]
        self.config = json.loads((folder / "archive" / manifest["Config"]).read_text())["config"]
        self.files: dict[str, tarfile.TarInfo] = {}
        for name in manifest["Layers"]:
            with tarfile.open(folder / "archive" / name) as layer:
                self.files |= {f"/{file.name}": file for file in layer}
        # containerd, its shims and runc have fixed paths there.
        run("mount", "-t", "tmpfs", "tmpfs", "/run")
        settings = folder / "containerd.toml"
        unused = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
        settings.write_text(f'version = 2\nroot = "{folder}/containerd"\ndisabled_plugins = {json.dumps(unused)}\n')
        log = folder / "containerd.log"
        with log.open("w") as file:
            server = subprocess.Popen(["containerd", "--config", settings], stdout=file, stderr=file)
        wait_for("containerd", lambda: Path("/run/containerd/containerd.sock").exists() or server.poll() is not None)
        assert server.poll() is None, log.read_text()
        # This snapshotter works on any file system.
        os.environ["CONTAINERD_SNAPSHOTTER"] = "native"
        run("ctr", "images", "import", archive)
        self.name = run("ctr", "images", "list", "--quiet").split()[0]

    def new_volume(self, at: str = VOLUME) -> Path:
        """A named volume as Docker makes it, with the owner and mode of the image's folder."""
        volume = Path(tempfile.mkdtemp(dir=self.folder))
        os.chown(volume, self.files[at].uid, self.files[at].gid)
        volume.chmod(self.files[at].mode)
        return volume


class Container:
    """A container with a host name and an address that no other one has had."""

    def __init__(self, image: Image, volume: Path | None, mounts: dict[str, Path] | None = None, arguments: Sequence[str] = (), /, **variables: str) -> None:
        image.containers += 1
        self.name = name = f"host-{image.containers}"
        network = f"198.18.{image.containers}"
        self.address = f"{network}.2"
        run("ip", "netns", "add", name)
        run("ip", "link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", name)
        run("ip", "address", "add", f"{network}.1/24", "dev", name)
        run("ip", "link", "set", name, "up")
        run("ip", "-n", name, "address", "add", f"{self.address}/24", "dev", "eth0")
        for device in ("lo", "eth0"):
            run("ip", "-n", name, "link", "set", device, "up")
        Path(f"/run/{name}").touch()
        run("unshare", f"--uts=/run/{name}", "hostname", name)
        options = ["--with-ns", f"network:/run/netns/{name}", "--with-ns", f"uts:/run/{name}"]
        options += ["--cgroup", f"{image.folder.name}-{name}", "--memory-limit", str(MEMORY_BYTES)]
        options += [f"--env={key}={value}" for key, value in variables.items()]
        if volume:
            options += ["--read-only", "--mount", f"type=bind,src={volume},dst={VOLUME},options=rbind:rw"]
        options += [f"--mount=type=bind,src={source},dst={at},options=rbind:rw" for at, source in (mounts or {}).items()]
        self.output, self.log = image.folder / f"{name}.out", image.folder / f"{name}.log"
        with self.output.open("w") as output, self.log.open("w") as log:
            command = ["ctr", "run", "--rm", *options, image.name, name, *(arguments and [*image.config["Entrypoint"], *arguments])]
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=log)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        if failure:
            print(self.output.read_text(), self.log.read_text(), file=sys.stderr)
        if self.process.poll() is None:
            self.stop("KILL")

    def wait_until_ready(self) -> None:
        wait_for(READY, lambda: READY in self.output.read_text() or self.process.poll() is not None)
        assert self.process.poll() is None, "the container has ended"

    def execute(self, line: str) -> str:
        return run("ctr", "tasks", "exec", "--exec-id", str(time.monotonic_ns()), self.name, *shlex.split(line))

    def connect(self, login: str, vhost: str = "%2f") -> pika.BlockingConnection:
        return pika.BlockingConnection(pika.URLParameters(f"amqp://{login}@{self.address}/{vhost}"))

    def stop(self, signal: str) -> int:
        run("ctr", "tasks", "kill", "--signal", f"SIG{signal}", self.name)
        return self.process.wait(STOP_SECONDS)


def try_image(archive: Path, folder: Path) -> None:
    run("ip", "link", "set", "lo", "up")
    image = Image(archive, folder)
    variables = [variable.partition("=")[0] for variable in image.config["Env"]]
    expected = ("0:0", ["PATH", "HOLDFAST_RUN_AS"]) if image.name.endswith("-compose") else ("65532:65532", ["PATH"])
    assert (image.config["User"], variables) == expected, image.config
    assert {"5672/tcp", "15672/tcp"} <= set(image.config["ExposedPorts"]) and VOLUME in image.config["Volumes"]
    has_shell = image.name.endswith(("-shell", "-compose"))
    assert ("/bin/sh" in image.files) == has_shell
    cases = [start_script] if has_shell else [data_outlives_host_name_and_address, refused_volumes, mounts_for_rabbitmq]
    for case in (without_anything, *cases):
        case(image)
        print(f"passed: {case.__name__}", flush=True)


def without_anything(image: Image) -> None:
    with Container(image, None) as container:
        container.wait_until_ready()
        container.connect("guest:guest").close()
        console = http.client.HTTPConnection(container.address, 15672, timeout=PATIENCE_SECONDS)
        console.request("GET", "/")
        assert b"Holdfast" in console.getresponse().read()
        for check in ("ping", "-q ping", "check_running", "check_port_connectivity"):
            container.execute(f"rabbitmq-diagnostics {check}")
        container.execute(shlex.join(image.config["Healthcheck"]["Test"][1:]))
        assert container.stop("INT") == 0


def data_outlives_host_name_and_address(image: Image) -> None:
    volume = image.new_volume()
    variables = {"RABBITMQ_DEFAULT_USER": "app", "RABBITMQ_DEFAULT_PASS": "secret", "RABBITMQ_DEFAULT_VHOST": "shop"}
    with Container(image, volume, **variables) as container:
        container.wait_until_ready()
        channel = container.connect("app:secret", "shop").channel()
        channel.queue_declare("orders", durable=True)
        channel.confirm_delivery()
        channel.basic_publish("", "orders", b"kept", pika.BasicProperties(delivery_mode=2))
        assert "guest" not in container.execute("rabbitmqctl list_users")
        assert container.stop("TERM") == 0
    with Container(image, volume, **variables) as container:
        container.wait_until_ready()
        assert "orders" in container.execute("rabbitmqctl list_queues -p shop")
        assert container.connect("app:secret", "shop").channel().basic_get("orders", auto_ack=True)[2] == b"kept"
        assert container.stop("TERM") == 0


def mounts_for_rabbitmq(image: Image) -> None:
    etc, data, of_rabbitmq = image.new_volume(), image.new_volume(RABBITMQ_VOLUME), image.new_volume(RABBITMQ_VOLUME)
    (etc / "rabbitmq.conf").write_text("default_vhost = shop\n")
    (etc / "definitions.json").write_text(json.dumps({"users": [{"name": "app", "password": "secret", "tags": []}]}))
    (of_rabbitmq / "mnesia/rabbit@host").mkdir(parents=True)
    for volume, vhosts in ((data, ["shop"]), (data, ["added", "shop"]), (of_rabbitmq, ["shop"])):
        with Container(image, image.new_volume(), {"/etc/rabbitmq": etc, RABBITMQ_VOLUME: volume}, ["rabbitmq-server"]) as container:
            container.wait_until_ready()
            assert container.execute("rabbitmqctl -s list_users") == "app\t[]\n"
            assert container.execute("rabbitmqctl -s list_vhosts").split() == vhosts
            container.execute("rabbitmqctl add_vhost added")
            assert ("it holds `mnesia`" in container.log.read_text()) == (volume == of_rabbitmq)
    assert os.listdir(of_rabbitmq) == ["mnesia"]


def start_script(image: Image) -> None:
    script = "(rabbitmqctl wait /pid && rabbitmqctl add_vhost v) & rabbitmq-plugins enable rabbitmq_shovel && exec rabbitmq-server"
    with Container(image, None, None, ["sh", "-c", script]) as container:
        container.wait_until_ready()
        wait_for("the script", lambda: "add_vhost: done" in container.output.read_text())
        container.execute("/bin/sh -c 'rabbitmq-diagnostics -q ping && wget -q --spider http://127.0.0.1:15672'")
        assert container.stop("TERM") == 0


def refused_volumes(image: Image) -> None:
    # Docker creates the missing folder of a bind mount like this.
    of_root = image.folder / "of-root"
    of_root.mkdir(0o755)
    of_member = image.new_volume()
    (of_member / "data/journal").mkdir(parents=True)
    for volume, code, words in ((of_root, 74, "chown 65532"), (of_member, 65, "of a cluster")):
        before = sorted(volume.rglob("*"))
        with Container(image, volume) as container:
            assert container.process.wait(PATIENCE_SECONDS) == code
            assert words in container.log.read_text() and sorted(volume.rglob("*")) == before


# Inside the namespaces.
if __name__ == "__main__":
    try_image(Path(sys.argv[1]), Path(sys.argv[2]))
