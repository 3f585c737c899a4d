"""Runs Docker and Podman in private namespaces for mounts, network and processes.

They reach no registry and no engine of the machine, and all their processes end with the namespaces.
"""

import contextlib
import json
import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from servers import CACHE
from test_image import wait_for

TIMEOUT_S = 300
# Bash is the first process, since it reaps orphans. With the machine's /run, Docker would adopt another containerd.
INIT = "mount -t tmpfs tmpfs /run && mount -t tmpfs tmpfs /dev/shm && ip link set lo up && echo ready && read"


class Engine:
    def __init__(self, folder: Path, owner: int) -> None:
        """`owner` is the process that has created the namespaces."""
        self.folder = folder
        self.enter = ["nsenter", f"--target={owner}", "--mount", "--net", f"--pid=/proc/{owner}/ns/pid_for_children"]
        self.variables = {"PATH": os.environ["PATH"], "HOME": str(folder)}
        self.client: list[str] = []
        self.run_options = ["--pull=never"]

    def attempt(self, *words: object, **variables: str) -> subprocess.CompletedProcess[str]:
        """Runs any command in the namespaces."""
        command = [*self.enter, *map(str, words)]
        return subprocess.run(command, env=self.variables | variables, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)

    def output(self, *words: object, **variables: str) -> str:
        done = self.attempt(*words, **variables)
        assert done.returncode == 0, f"{words} ended with {done.returncode}: {done.stdout}{done.stderr}"
        return done.stdout.strip()

    def __call__(self, *words: object) -> str:
        return self.output(*self.client, *words)

    def remove_containers(self) -> None:
        """Their anonymous volumes go with them."""
        for container in self("ps", "--all", "--quiet").split():
            self.attempt(*self.client, "kill", container)
            self("rm", "--force", "--volumes", container)


@contextlib.contextmanager
def namespaces() -> Iterator[Engine]:
    command = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c", INIT]
    with tempfile.TemporaryDirectory(prefix="holdfast-engine-") as folder:
        try:
            with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as owner:
                assert owner.stdout.readline() == b"ready\n"
                yield Engine(Path(folder), owner.pid)
        finally:
            # The engines leave the parent of their containers' cgroups, which is named after the folder.
            subprocess.run(["find", "/sys/fs/cgroup", "-type", "d", "-path", f"*/{Path(folder).name}*", "-delete"], check=False)


@contextlib.contextmanager
def docker() -> Iterator[Engine]:
    with namespaces() as engine:
        folder, programs = engine.folder, CACHE / "docker/usr"
        engine.client = ["docker"]
        engine.variables |= {"PATH": f"{programs}/bin:{programs}/sbin:{os.environ['PATH']}", "DOCKER_HOST": f"unix://{folder}/socket"}
        (folder / ".docker/cli-plugins").mkdir(parents=True)
        (folder / ".docker/cli-plugins/docker-compose").symlink_to(next((CACHE / "compose").rglob("docker-compose")))
        settings = {
            "hosts": [engine.variables["DOCKER_HOST"]],
            "data-root": f"{folder}/data",
            "deprecated-key-path": f"{folder}/key.json",
            "exec-opts": ["native.cgroupdriver=cgroupfs"],
            "cgroup-parent": folder.name,
            "dns": ["127.0.0.1"],
        }
        (folder / "daemon.json").write_text(json.dumps(settings))
        with (folder / "log").open("w") as log:
            daemon = subprocess.Popen([*engine.enter, "dockerd", f"--config-file={folder}/daemon.json"], env=engine.variables, stdout=log, stderr=log)
        wait_for("Docker", lambda: daemon.poll() is not None or engine.attempt("docker", "version").returncode == 0)
        assert daemon.poll() is None, (folder / "log").read_text()
        yield engine
    daemon.wait()


@contextlib.contextmanager
def podman() -> Iterator[Engine]:
    with namespaces() as engine:
        folder = engine.folder
        # Podman's default limits are higher than some machines allow.
        settings = '[containers]\ndefault_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]\n[network]\nnetwork_backend = "netavark"\n'
        (folder / "containers.conf").write_text(settings)
        engine.variables["CONTAINERS_CONF"] = f"{folder}/containers.conf"
        engine.client = ["podman", f"--root={folder}/data", f"--runroot={folder}/run", f"--network-config-dir={folder}/networks"]
        engine.client += ["--runtime=runc", "--cgroup-manager=cgroupfs", "--events-backend=none"]
        engine.run_options += [f"--cgroup-parent={folder.name}", "--dns=127.0.0.1"]
        yield engine
