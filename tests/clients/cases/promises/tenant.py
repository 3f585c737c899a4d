"""A virtual host of a running cluster, and the logins to it."""

import base64
import dataclasses
import hashlib
import json
import uuid
from typing import Any, Self

from harness import TIMEOUT, brokers

LISTENERS = ["--listeners", "mqtt,stomp,openwire"]
SCRAM = {"HOLDFAST_AUTHENTICATION": json.dumps({"scram": {"enabled": True}})}
PASSWORD = "guest"
# RabbitMQ's format, which is quicker to check than argon2id.
HASH = base64.b64encode(b"salt" + hashlib.sha256(b"salt" + PASSWORD.encode()).digest()).decode()


@dataclasses.dataclass(frozen=True)
class Login:
    # By the name of the listener.
    ports: dict[str, int]
    vhost: str
    user: str
    password: str = PASSWORD


@dataclasses.dataclass
class Tenant:
    cluster: brokers.Holdfast
    vhost: str

    @staticmethod
    def guarded_cluster() -> brokers.Holdfast:
        """Where users of this kind can log in."""
        return audited_cluster()

    @classmethod
    def create(cls, cluster: brokers.Holdfast) -> Self:
        vhost = f"v{uuid.uuid4().hex[:8]}"
        cluster.api("PUT", "vhosts", vhost, body={})
        return cls(cluster, vhost)

    def delete(self) -> None:
        self.cluster.api("DELETE", "vhosts", self.vhost)

    def put(self, kind: str, name: str, body: dict[str, Any]) -> None:
        self.cluster.api("PUT", kind, self.vhost, name, body=body)

    def get(self, kind: str, *path: str) -> Any:
        return self.cluster.api("GET", kind, self.vhost, *path)

    def declare(self, queue: str, arguments: dict[str, Any] | None = None) -> None:
        self.cluster.declare(self.vhost, queue, arguments)

    def bind(self, queue: str, exchange: str, key: str) -> None:
        self.cluster.api("POST", "bindings", self.vhost, "e", exchange, "q", queue, body={"routing_key": key})

    def ready(self, queue: str) -> int | None:
        return self.cluster.ready(self.vhost, queue)

    def login(self, user: str = "guest") -> Login:
        """Clients use the last member, and the administrator the first."""
        return Login(self.cluster.listeners(-1), self.vhost, user)

    def user(self, name: str = "", tags: str = "management", **patterns: str) -> Login:
        """A new user. Permissions that are not named allow everything."""
        name = name or f"u{uuid.uuid4().hex[:8]}"
        self.add(name, tags)
        self.permit(name, **patterns)
        return self.login(name)

    def add(self, user: str, tags: str) -> None:
        self.cluster.api("PUT", "users", user, body={"password_hash": HASH, "tags": tags})

    def remove(self, user: str) -> None:
        self.cluster.api("DELETE", "users", user)

    def expel(self, user: str) -> None:
        self.cluster.api("DELETE", "permissions", self.vhost, user)

    def connection_limits(self, user: str) -> list[tuple[str, ...]]:
        return [("user-limits", user, "max-connections"), ("vhost-limits", self.vhost, "max-connections")]

    def permit(self, user: str, **patterns: str) -> None:
        self.put("permissions", user, {"configure": ".*", "write": ".*", "read": ".*"} | patterns)

    def limit_topics(self, user: str, pattern: str) -> None:
        self.put("topic-permissions", user, {"exchange": "amq.topic", "write": pattern, "read": pattern})

    def audited(self, **fields: str) -> list[dict[str, str]]:
        """Waits for audit records with these fields."""

        def found() -> list[dict[str, str]]:
            records = map(json.loads, self.cluster.audit_lines())
            return [it for it in records if fields.items() <= it.items()]

        return brokers.until(f"an audit record with {fields}", found, TIMEOUT)


def audited_cluster() -> brokers.Holdfast:
    return brokers.holdfast("guards", 3, LISTENERS, {"HOLDFAST_AUDIT": "Changes"})
