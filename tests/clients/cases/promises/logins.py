"""More rows of the table of guards: clients that log in other than with a stored password."""

import base64
import dataclasses
import functools
import hashlib
import json
import re
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any, ClassVar

from cases.promises.protocols import ALL, Amqp, Client, Kafka, Mqtt
from cases.promises.tenant import HASH, PASSWORD, Login, Tenant
from harness import brokers, providers

OF_A_PROVIDER = {"Loopback": "loopback_users does not apply to the logins of an identity provider"}


@dataclasses.dataclass
class Account:
    """A user of the HTTP back end."""

    tags: str
    vhost: str = ""
    patterns: dict[str, str] = dataclasses.field(default_factory=dict)
    topics: str = ""


class Providers:
    def __init__(self) -> None:
        self.temporary = tempfile.TemporaryDirectory()
        self.folder = Path(self.temporary.name)
        self.accounts: dict[str, Account] = {}
        self.directory, self.cognito = providers.ActiveDirectory(), providers.Cognito(self.folder)
        # Nothing is cached, so that no cell passes on the decisions for an earlier request.
        http = providers.AuthService(self.decide).settings(cacheSeconds=0)
        settings = {"scram": {"enabled": True}, "http": http, "ldap": self.directory.settings, "issuers": [self.cognito.settings]}
        self.environment = providers.certificate_login(self.folder, "dns") | {"HOLDFAST_AUDIT": "Changes", "HOLDFAST_AUTHENTICATION": json.dumps(settings)}

    def decide(self, request: providers.Request) -> str:
        form = request.form
        if not (account := self.accounts.get(form["username"])):
            return "deny"
        if request.endpoint == "user":
            return f"allow {account.tags}" if form.get("password") == PASSWORD else "deny"
        pattern = account.topics if request.endpoint == "topic" else account.patterns.get(form.get("permission", ""), "")
        return "allow" if form["vhost"] == account.vhost and re.search(pattern, form.get("routing_key", form.get("name", ""))) else "deny"


running = functools.cache(Providers)


class WithProviders(Tenant):
    """Its users are stored with these fields, and with this tag."""

    fields: ClassVar[dict[str, str]] = {}
    tag = ""

    @staticmethod
    def guarded_cluster() -> brokers.Holdfast:
        return brokers.holdfast("providers", 3, ["--listeners", "mqtt,mqtts,stomp,openwire"], running().environment)

    def add(self, user: str, tags: str) -> None:
        self.cluster.api("PUT", "users", user, body={"password_hash": "", "tags": [tags, *self.tag.split()], **self.fields})


class OfScram(WithProviders):
    fields: ClassVar = {"password_hash": HASH, "scram_password": PASSWORD}


class OfMosquitto(WithProviders):
    """With the sizes of Mosquitto 2.1."""

    KEY = base64.b64encode(hashlib.pbkdf2_hmac("sha512", PASSWORD.encode(), bytes(64), 1000)).decode()
    fields: ClassVar = {"password_hash": f"$7$1000${base64.b64encode(bytes(64)).decode()}${KEY}"}
    tag = "mqtt-only"


class OfCognito(WithProviders):
    tag = f"auth:{providers.Cognito.URL}"

    def login(self, user: str = "guest") -> Login:
        return dataclasses.replace(super().login(user), password=running().cognito.token(user))


class OfDirectory(WithProviders):
    tag = "auth:ldap"

    def add(self, user: str, tags: str) -> None:
        super().add(user, tags)
        running().directory.passwords[user] = PASSWORD


class OfService(WithProviders):
    """The cluster knows nothing of its users."""

    def add(self, user: str, tags: str) -> None:
        running().accounts[user] = Account(tags)

    def remove(self, user: str) -> None:
        """The service still allows everything. A stored user of the same name must end that."""

    def expel(self, user: str) -> None:
        running().accounts[user].vhost = ""

    def connection_limits(self, user: str) -> list[tuple[str, ...]]:
        return super().connection_limits(user)[1:]

    def permit(self, user: str, **patterns: str) -> None:
        account = running().accounts[user]
        account.vhost, account.patterns = self.vhost, patterns

    def limit_topics(self, user: str, pattern: str) -> None:
        running().accounts[user].topics = pattern.replace("{username}", re.escape(user))


class OfAcls(WithProviders):
    """Its users have Kafka's ACLs, and no patterns."""

    fields: ClassVar = {"password_hash": HASH}
    OPERATIONS: ClassVar = {"read": ["Read"], "write": ["Write"], "configure": ["Create", "Delete", "Alter", "AlterConfigs"]}

    def expel(self, user: str) -> None:
        self.cluster.api("DELETE", "holdfast", "acls", self.vhost, user)

    def permit(self, user: str, **patterns: str) -> None:
        """A permission that is named allows nothing."""
        allowed = [it for permission, operations in self.OPERATIONS.items() if permission not in patterns for it in operations]
        acls = [{"resource_type": kind, "name": "*", "operation": it} for kind in ("topic", "group", "transactionalId") for it in allowed]
        acls.append({"resource_type": "cluster", "operation": "IdempotentWrite"})
        self.cluster.api("PUT", "holdfast", "acls", self.vhost, user, body={"acls": acls})


class KafkaByAcls(Kafka):
    tenant = OfAcls

    @classmethod
    def ways(cls, column: str) -> list[Callable[[Any], Any]]:
        """No ACL allows a reassignment, and nearly any allows fetching offsets."""
        return [it for it in super().ways(column) if it not in (Kafka.reassign, Kafka.committed)]


class OneWay(Client):
    """After its login, it is a stored user like any other."""

    @classmethod
    def ways(cls, column: str) -> list[Callable[[Any], Any]]:
        return super().ways(column)[:1]


class Scram(OneWay, Kafka):
    tenant = OfScram

    def settings(self) -> dict[str, Any]:
        return super().settings() | {"sasl.mechanism": "SCRAM-SHA-512"}


class MosquittoUser(OneWay, Mqtt):
    tenant = OfMosquitto


class AlternativeName(OneWay, Mqtt):
    tenant, listener = WithProviders, "mqtts"
    lacks: ClassVar = Mqtt.lacks | {"Password": "the certificate stands for it"}

    def set_credentials(self) -> None:
        self.paho.username_pw_set(f"{self.login.vhost}:")
        self.paho.tls_set_context(providers.client_context(running().folder, f"DNS:{self.login.user}"))


class CognitoToken(OneWay, Amqp):
    tenant, lacks = OfCognito, OF_A_PROVIDER


class ActiveDirectory(OneWay, Amqp):
    tenant, lacks = OfDirectory, OF_A_PROVIDER


# Each request must ask the service before it is handled, so these rows take every way.
BY_SERVICE = tuple(type(f"{it.__name__}ByService", (it,), {"tenant": OfService, "lacks": it.lacks | OF_A_PROVIDER}) for it in ALL)
LOGINS = (Scram, KafkaByAcls, MosquittoUser, AlternativeName, CognitoToken, ActiveDirectory, *BY_SERVICE)
