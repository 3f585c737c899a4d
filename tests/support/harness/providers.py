"""Small identity providers on loopback, and certificates for clients. `tests/authentication` has real providers."""

import base64
import contextlib
import dataclasses
import http.server
import io
import json
import socketserver
import ssl
import subprocess
import threading
import time
import urllib.parse
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness import HOST, brokers

ENDPOINTS = "user", "vhost", "resource", "topic"


def openssl(folder: Path, *arguments: str) -> bytes:
    return subprocess.run(["openssl", *arguments], cwd=folder, check=True, capture_output=True).stdout


def certificate_login(folder: Path, login_from: str) -> dict[str, str]:
    """The variables with which members accept the certificates of `client_context`."""
    for name, source in ("ca.crt", "ca.crt"), ("tls.crt", "server.crt"), ("tls.key", "server.key"):
        (folder / name).write_bytes((brokers.certificates() / source).read_bytes())
    variables = {"CLIENT_TLS": str(folder), "CERTIFICATE_LOGIN": "Optional", "CERTIFICATE_LOGIN_FROM": login_from, "DEFAULT_USER": "admin"}
    return {f"HOLDFAST_{name}": value for name, value in variables.items()}


def client_context(folder: Path, alternative_names: str, common_name: str = "device") -> ssl.SSLContext:
    """With a new certificate. Its names are written as for OpenSSL: `DNS:a,email:b`."""
    ca, file = brokers.certificates(), str(folder / uuid.uuid4().hex)
    request = f"req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN={common_name} -addext basicConstraints=CA:FALSE"
    files = "-CA", f"{ca}/ca.crt", "-CAkey", f"{ca}/ca.key", "-keyout", f"{file}.key", "-out", file
    openssl(folder, *request.split(), *files, "-addext", f"subjectAltName={alternative_names}")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(ca / "ca.crt")
    context.load_cert_chain(file, f"{file}.key")
    return context


class Server(socketserver.ThreadingTCPServer):
    daemon_threads, allow_reuse_address, request_queue_size = True, True, 256

    def __init__(self, handler: type[socketserver.BaseRequestHandler], tls: ssl.SSLContext | None = None) -> None:
        super().__init__((HOST, 0), handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.address = f"{HOST}:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


@dataclasses.dataclass(frozen=True)
class Request:
    method: str
    endpoint: str
    form: dict[str, str]
    headers: dict[str, str]


class AuthService(Server):
    """A service for RabbitMQ's HTTP back end. `decide` returns the text of the response, or a status."""

    def __init__(self, decide: Callable[[Request], str | int], tls: ssl.SSLContext | None = None) -> None:
        self.decide, self.requests = decide, list[Request]()
        super().__init__(AuthHandler, tls)
        self.url = f"{'https' if tls else 'http'}://{self.address}"

    def settings(self, **more: Any) -> dict[str, Any]:
        return {f"{name}Url": f"{self.url}/{name}" for name in ENDPOINTS} | more


class AuthHandler(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True
    server: AuthService

    def do_GET(self) -> None:
        path, _, query = self.path.partition("?")
        form = urllib.parse.parse_qsl(query + self.rfile.read(int(self.headers["content-length"] or 0)).decode(), keep_blank_values=True)
        request = Request(self.command, path[1:], dict(form), {name.lower(): value for name, value in self.headers.items()})
        self.server.requests.append(request)
        decision = self.server.decide(request)
        status, body = (decision, b"allow") if isinstance(decision, int) else (200, decision.encode())
        self.wfile.write(f"HTTP/1.1 {status} -\r\ncontent-length: {len(body)}\r\n\r\n".encode() + body)

    def do_POST(self) -> None:
        self.do_GET()

    def handle(self) -> None:
        with contextlib.suppress(OSError):
            super().handle()


class Cognito:
    """Signs access tokens that have a `client_id` and no audience."""

    URL = f"https://{HOST}/pool"

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        openssl(folder, "genpkey", "-algorithm", "ed25519", "-out", "signing")
        public = self.encoded(openssl(folder, "pkey", "-in", "signing", "-pubout", "-outform", "DER")[-32:])
        (folder / "keys").write_text(json.dumps({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": public}]}))
        self.settings = {"url": self.URL, "audience": "app", "audienceClaim": "client_id", "keysFile": str(folder / "keys"), "rights": "Stored"}

    @staticmethod
    def encoded(content: bytes) -> str:
        return base64.urlsafe_b64encode(content).decode().rstrip("=")

    def token(self, user: str, lifetime_s: int = 3600) -> str:
        claims = {"iss": self.URL, "client_id": "app", "token_use": "access", "sub": user, "exp": int(time.time()) + lifetime_s}
        text = ".".join(self.encoded(json.dumps(part).encode()) for part in ({"alg": "EdDSA"}, claims))
        (self.folder / "text").write_text(text)
        return f"{text}.{self.encoded(openssl(self.folder, 'pkeyutl', '-sign', '-rawin', '-inkey', 'signing', '-in', 'text'))}"


class ActiveDirectory(Server):
    """Accepts a bind as NAME@test or cn=NAME. Each search finds the entry of the user who has bound."""

    def __init__(self) -> None:
        self.passwords: dict[str, str] = {}
        super().__init__(LdapHandler)
        search = {"base": "dc=test", "attribute": "sAMAccountName"}
        self.settings = {"urls": [f"ldap://{self.address}"], "insecure": True, "userBindPattern": "${username}@test", "userSearch": search}


class LdapHandler(socketserver.StreamRequestHandler):
    INTEGER, TEXT, ENUMERATED, SEQUENCE, SET = 0x02, 0x04, 0x0A, 0x30, 0x31
    BIND, BOUND, SEARCH, ENTRY, SEARCHED = 0x60, 0x61, 0x63, 0x64, 0x65
    INVALID_CREDENTIALS = 49
    disable_nagle_algorithm = True
    server: ActiveDirectory

    @staticmethod
    def read(source: io.BufferedIOBase) -> tuple[int, io.BytesIO]:
        tag, length = source.read(2)
        return tag, io.BytesIO(source.read(length if length < 0x80 else int.from_bytes(source.read(length - 0x80))))

    @staticmethod
    def element(tag: int, content: bytes) -> bytes:
        return bytes([tag, 0x81, len(content)]) + content

    def text(self, value: str) -> bytes:
        return self.element(self.TEXT, value.encode())

    def result(self, tag: int, code: int = 0) -> bytes:
        return self.element(tag, self.element(self.ENUMERATED, bytes([code])) + self.text("") * 2)

    def entry(self, user: str) -> bytes:
        name = self.element(self.SEQUENCE, self.text("sAMAccountName") + self.element(self.SET, self.text(user)))
        return self.element(self.ENTRY, self.text(f"cn={user}") + self.element(self.SEQUENCE, name))

    def handle(self) -> None:
        user = ""
        with contextlib.suppress(OSError, ValueError):
            while message := self.read(self.rfile)[1]:
                (_, number), (operation, fields) = self.read(message), self.read(message)
                responses = [self.entry(user), self.result(self.SEARCHED)] if operation == self.SEARCH else []
                if operation == self.BIND:
                    _, name, password = (self.read(fields)[1].read().decode() for _ in range(3))
                    user = name.removesuffix("@test").removeprefix("cn=")
                    responses = [self.result(self.BOUND, 0 if self.server.passwords.get(user) == password else self.INVALID_CREDENTIALS)]
                for response in responses:
                    self.wfile.write(self.element(self.SEQUENCE, self.element(self.INTEGER, number.getvalue()) + response))
