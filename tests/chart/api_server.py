"""A real Kubernetes API server on loopback, without nodes or controllers."""

import json
import os
import secrets
import socket
import ssl
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
BIN = Path(os.environ.get("HOLDFAST_CACHE", Path.home() / ".cache/holdfast")) / "bin"
Object = dict[str, Any]


class Rejected(Exception):
    pass


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def eventually(what: str, holds: Callable[[], object]) -> None:
    end, last = time.monotonic() + 180, None
    while time.monotonic() < end:
        try:
            if holds():
                return
        except (OSError, Rejected) as error:
            last = error
        time.sleep(0.3)
    raise TimeoutError(what) from last


@contextmanager
def running(log: Path, *command: str | Path, env: dict[str, str] | None = None) -> Iterator[None]:
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output, env=env) as process:
        try:
            yield
        except Exception:
            print(log.read_text()[-3000:])
            raise
        finally:
            process.kill()


class Server:
    def __init__(self, stack: ExitStack) -> None:
        self.folder = folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        port, etcd, key = free_port(), f"http://127.0.0.1:{free_port()}", folder / "accounts.key"
        self.url, self.token, self.ca = f"https://127.0.0.1:{port}", secrets.token_hex(), str(folder / "apiserver.crt")
        (folder / "tokens").write_text(f"{self.token},admin,admin,system:masters\n")
        subprocess.run(["openssl", "ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", key], check=True)
        stack.enter_context(running(
            folder / "etcd.log", BIN / "etcd", f"--data-dir={folder}/etcd", "--unsafe-no-fsync",
            f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}", "--listen-peer-urls=http://127.0.0.1:0",
        ))
        stack.enter_context(running(
            folder / "api.log", os.environ.get("API_SERVER") or BIN / "kube-apiserver", f"--etcd-servers={etcd}",
            "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", f"--secure-port={port}",
            f"--cert-dir={folder}", f"--token-auth-file={folder}/tokens", "--authorization-mode=RBAC",
            f"--service-account-issuer={self.url}", f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}",
        ))
        eventually("the API server starts", lambda: self.request("GET", "/api/v1/namespaces/default"))

    def request(self, method: str, path: str, body: Object | None = None) -> Any:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        request = urllib.request.Request(self.url + path, json.dumps(body).encode() if body else None, headers, method=method)
        tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.ca))
        try:
            with urllib.request.build_opener(tls, urllib.request.ProxyHandler({})).open(request, timeout=120) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            with error:
                raise Rejected(error.read().decode()) from None

    def environment(self, token: str) -> dict[str, str]:
        """For a program that talks to this server, with an empty cache of its discovery."""
        home = Path(tempfile.mkdtemp(dir=self.folder))
        (home / "config").write_text(json.dumps({
            "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "clusters": [{"name": "test", "cluster": {"server": self.url, "certificate-authority": self.ca}}],
            "users": [{"name": "test", "user": {"token": token}}],
        }))
        return {"KUBECONFIG": str(home / "config"), "HOME": str(home)}

    def run(self, line: str, given: Object | None = None) -> str:
        """Runs kubectl, helm, or the binary at an absolute path."""
        program, *words = line.split()
        done = subprocess.run(
            [BIN / program, *words], cwd=ROOT, env=self.environment(self.token), input=json.dumps(given), capture_output=True, text=True, check=False
        )
        if done.returncode:
            raise Rejected(done.stderr)
        return done.stdout
