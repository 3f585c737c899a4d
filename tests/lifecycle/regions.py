"""Clusters that run from configuration files, and the load balancer in front of them."""

import json
import re
import ssl
import subprocess
import urllib.request
from contextlib import suppress
from pathlib import Path
from typing import Any

import launch
from identity import ADMIN, INSTALLED, PATIENCE_S, Logged, Process, Site, http, until

HOST = "127.0.0.1"
OPTIONAL = ["kafka", "kafkaTLS", "mqtt", "mqtts", "webMqtt", "webMqttTLS", "stomp", "stomps", "webStomp", "webStompTLS"]
LISTENERS = ["amqp", "amqps", "management", *OPTIONAL]


def issue_certificate(site: Site) -> dict[str, str]:
    request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=member -keyout member.key -out member.crt"
    signed = f"-CA tls.crt -CAkey tls.key -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:localhost,IP:{HOST}"
    subprocess.run(f"{request} {signed}".split(), cwd=site.folder, check=True, capture_output=True)
    return {"ca": str(site.ca), "cert": f"{site.folder}/member.crt", "key": f"{site.folder}/member.key"}


def findings_that_alert(metrics: str) -> list[str]:
    """As the alert HoldfastFinding selects them."""
    series = re.findall(r'^holdfast_finding\{(kind="([^"]+)",severity="(?!notice).*)\} 1$', metrics, re.MULTILINE)
    return [labels for labels, kind in series if kind not in ("quorum-lost", "publishers-blocked")]


class Member:
    def __init__(self, site: Site, name: str, binary: Path, shared: dict[str, Any]) -> None:
        self.site, self.name, self.binary = site, name, binary
        self.addresses = {listener: f"{HOST}:{site.port()}" for listener in ["peer", "admin", "http", *LISTENERS]}
        self.config: dict[str, Any] = shared | {
            "member": {"name": name, "zone": name},
            "dataDir": str(site.folder / name),
            "listeners": {listener: self.addresses[listener] for listener in ["amqp", "amqps", "peer", "admin", "http"]},
            "management": {"listen": self.addresses["management"]},
            "advertise": {"peer": self.addresses["peer"]},
            "limits": {"journalSegmentMib": 16},
        }
        tls = ssl.create_default_context(cafile=site.ca)
        tls.load_cert_chain(shared["tls"]["cert"], shared["tls"]["key"])
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
        self.runs: list[Logged] = []

    def start(self) -> None:
        config = self.site.file(f"{self.name}.yaml", json.dumps(self.config))
        self.runs.append(Logged(self.site, lambda log: launch.member(self.binary, config, log)))
        until(self.health, lambda: f"{self.name} does not respond")

    def kill(self) -> None:
        assert self.health()
        self.runs[-1].stop()

    def stop(self) -> None:
        self.runs[-1].child.terminate()
        self.exits_with(0)

    def restart(self) -> None:
        self.stop()
        self.start()

    def exits_with(self, expected: int) -> None:
        code = self.runs[-1].child.wait(PATIENCE_S)
        assert code == expected, f"{self.name} has exited with {code}"

    def admin(self, path: str, body: object = None, method: str | None = None) -> Any:
        url, data = f"https://{self.addresses['admin']}/v1/{path}", json.dumps(body).encode() if body else None
        with self.opener.open(urllib.request.Request(url, data, {"content-type": "application/json"}, method=method), timeout=PATIENCE_S) as response:
            return json.loads(response.read() or "null")

    def health(self) -> Any:
        assert self.runs[-1].child.poll() is None, f"{self.name} has ended:\n{self.log()[-2000:]}"
        with suppress(OSError):
            return self.admin("health")
        return None

    def metrics(self) -> str:
        with self.opener.open(f"http://{self.addresses['http']}/metrics", timeout=PATIENCE_S) as response:
            return response.read().decode()

    def has_caught_up(self) -> bool:
        health = self.health()
        return bool(health and health["ready"] and not any(health["groups"][it] for it in ["withoutLeader", "lagging", "underReplicated"]))

    def log(self) -> str:
        return "".join(run.log() for run in self.runs)


class Region:
    """Three members with an archive."""

    def __init__(self, site: Site, name: str, binary: Path, tls: dict[str, str]) -> None:
        self.name, self.tls = name, tls
        self.store = {"url": f"{site.folder}/{name}-archive"}
        shared = {"tls": tls, "archive": {"store": self.store, "intervalSeconds": 1}}
        self.members = [Member(site, f"{name}-{number}", binary, shared) for number in range(3)]
        self.first = self.members[0]

    def bootstrap(self) -> None:
        for member in self.members:
            member.start()
        members = [{"name": it.name, "address": it.addresses["peer"], "zone": it.name} for it in self.members]
        self.first.admin("bootstrap", {"clusterId": self.name, "members": members, "user": {"name": "admin", "password": "secret"}})
        self.catch_up()

    def follow(self, primary: "Region") -> None:
        for member in self.members:
            member.config["source"] = {"store": primary.store, "standby": member is self.first}
            member.start()
        until(lambda: self.first.admin("source")["point"], lambda: f"the standby has no point: {self.first.admin('source')}")

    def catch_up(self) -> None:
        until(lambda: all(it.has_caught_up() for it in self.members), lambda: f"replicas are behind: {[it.health() for it in self.members]}")

    def command(self, members: list[Member], *words: str) -> None:
        options = [f"--to=https://{it.addresses['admin']}" for it in members] + [f"--{name}={path}" for name, path in self.tls.items()]
        subprocess.run([self.first.binary, *words, *options], check=True, timeout=PATIENCE_S)

    def take_over(self, primary: "Region") -> None:
        primary.command(primary.members, "archive", "hand-over")
        members = [f"--member={it.name}={it.addresses['peer']},{it.name}" for it in self.members]
        self.command([self.first], "standby", "promote", f"--cluster-id={self.name}", *members)
        self.first.exits_with(75)
        del self.first.config["source"]["standby"]
        self.first.start()
        self.catch_up()

    def api(self, method: str, path: str, **body: Any) -> Any:
        status, text = http(method, f"http://{self.first.addresses['management']}/api/{path}", json.dumps(body).encode(), ADMIN)
        assert status < 300, f"{method} {path}: {status} {text}"
        return json.loads(text or "null")


def balance(site: Site, members: list[Member]) -> dict[str, int]:
    """Starts HAProxy, which follows a switchover by the check that the manual names. Returns the port of each listener."""
    ports = {listener: site.port() for listener in LISTENERS}
    lines = ["global", "maxconn 500", "defaults", "balance roundrobin", "timeout connect 5s", "timeout client 10m", "timeout server 10m"]
    for listener, port in ports.items():
        lines += [f"listen {listener}", f"bind {HOST}:{port}", "option redispatch 1"]
        if listener == "management":
            request = f'meth GET uri /api/health/checks/ready-to-serve-clients hdr authorization "{ADMIN}"'
            lines += ["option httpchk", f"http-check send {request}", "timeout check 10s"]
        for member in members:
            check = "check inter 500 rise 1" if listener == "management" else f"track management/{member.name}"
            lines.append(f"server {member.name} {member.addresses[listener]} {check}")
    folder, config = INSTALLED.parent / "haproxy/usr", site.file("haproxy.cfg", "\n".join(lines) + "\n")
    Process(site, folder / "sbin/haproxy", "-f", config, LD_LIBRARY_PATH=":".join(map(str, folder.glob("lib/*")))).logs("is DOWN")
    return ports
