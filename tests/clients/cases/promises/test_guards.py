"""The table of guards. Each class here is a column, and each protocol a row. Other ways to log in are rows where the user matters.

A cell tries every way that its protocol has to the guard. It also tries each without the restriction, so that a refusal for
any other reason cannot pass.
"""

import base64
import contextlib
import dataclasses
import http.client
import re
import ssl
import unittest
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pika
import pytest

from cases.promises.logins import BY_SERVICE, LOGINS, KafkaByAcls
from cases.promises.protocols import ALL, Amqp, Amqp1, Client, Http, Kafka, Mqtt, OpenWire
from cases.promises.protocols.activemq import CONVENTIONS
from cases.promises.tenant import Login
from harness import TIMEOUT
from harness.brokers import until
from harness.relay import Relay
from harness.table import column

pytestmark = pytest.mark.ci

Way = Callable[[Any], Any]
# Istio's sidecar forwards other hosts' connections from this address, so it does not count as localhost.
REMOTE = "127.0.0.6"


class Guard(unittest.TestCase):
    # That of the running cell.
    row: type[Client] = ALL[0]

    def prepare(self) -> None:
        """Makes the virtual host that `Client` describes."""
        self.cluster = self.row.tenant.guarded_cluster()
        self.tenant = self.row.tenant.create(self.cluster)
        self.addCleanup(self.tenant.delete)
        with self.cluster.channel(self.tenant.vhost) as channel:
            channel.confirm_delivery()
            for name, kind in ("q", "quorum"), ("other", "quorum"), ("log", "stream"):
                channel.queue_declare(name, durable=True, arguments={"x-queue-type": kind})
                channel.basic_publish("", name, b"m")
            channel.queue_bind("q", "amq.topic", "#")

    def allowed(self, client: Client, way: Way = lambda _: None) -> None:
        with client:
            way(client)

    def refused(self, client: Client, way: Way = lambda _: None) -> None:
        """The client learns of the refusal, and no message is added or removed."""
        before = [self.tenant.ready(it) for it in (client.queue, "log")]
        with self.assertRaises(client.refusals):
            self.allowed(client, way)
        self.assertEqual([self.tenant.ready(it) for it in (client.queue, "log")], before)

    def denied(self, client: Client, way: Way = lambda _: None) -> None:
        """The same, with an audit record. The user must be a new one."""
        self.refused(client, way)
        self.tenant.audited(user=client.login.user, outcome="denied")

    def await_count(self) -> None:
        """Waits until the clients' member has counted the stored bytes."""
        gateway = dataclasses.replace(self.cluster, member=-1)
        until("the count", lambda: any(it["used"] for it in gateway.api("GET", "holdfast", "quotas") if it.get("vhost") == self.tenant.vhost))

    def from_another_host(self, login: Login) -> Login:
        return dataclasses.replace(login, ports={name: self.enterContext(Relay(port, source=REMOTE)).port for name, port in login.ports.items()})


class EachWay(Guard):
    def cell(self, protocol: type[Client]) -> None:
        for way in protocol.ways(type(self).__name__):
            with self.subTest(way.__name__):
                self.prepare()
                self.check(protocol, way)

    def check(self, protocol: type[Client], way: Way) -> None:
        raise NotImplementedError


@column(ALL + LOGINS)
class Password(Guard):
    def cell(self, protocol: type[Client]) -> None:
        self.prepare()
        login = self.tenant.user()
        self.denied(protocol(dataclasses.replace(login, password="wrong")))
        self.allowed(protocol(login))


@column(ALL + LOGINS)
class Loopback(Guard):
    def cell(self, protocol: type[Client]) -> None:
        self.prepare()
        login = self.tenant.user()
        self.allowed(protocol(self.from_another_host(login)))
        self.cluster.api("PUT", "global-parameters", "loopback_users", body={"value": [login.user]})
        self.denied(protocol(self.from_another_host(login)))
        self.allowed(protocol(login))


@column(ALL + LOGINS)
class Vhost(Guard):
    def cell(self, protocol: type[Client]) -> None:
        self.prepare()
        login = self.tenant.user()
        self.allowed(protocol(login))
        self.tenant.expel(login.user)
        self.denied(protocol(login))


class Permission(EachWay):
    def check(self, protocol: type[Client], way: Way) -> None:
        self.denied(protocol(self.tenant.user(**{type(self).__name__.lower(): "^$"})), way)
        self.allowed(protocol(self.tenant.user()), way)


@column(ALL + LOGINS + CONVENTIONS)
class Write(Permission):
    pass


@column(ALL + LOGINS + CONVENTIONS)
class Read(Permission):
    pass


@column(ALL + LOGINS + CONVENTIONS)
class Configure(Permission):
    pass


class TopicPermission(EachWay):
    def check(self, protocol: type[Client], way: Way) -> None:
        """The dot in the user's name is text."""
        login = self.tenant.user(f"ann.{uuid.uuid4().hex[:8]}")
        self.tenant.limit_topics(login.user, r"^(own|{username})\.")
        self.denied(protocol(login, topic=(login.user.replace(".", "y"), "a")), way)
        self.allowed(protocol(login, topic=(login.user, "a")), way)


@column(ALL + LOGINS + CONVENTIONS)
class TopicWrite(TopicPermission):
    pass


@column(ALL + LOGINS + CONVENTIONS)
class TopicRead(TopicPermission):
    pass


@column(ALL + BY_SERVICE + CONVENTIONS)
class InternalQueues(Guard):
    def cell(self, protocol: type[Client]) -> None:
        """The user may do everything with ordinary queues, but has only its own topics."""
        self.prepare()
        login = self.tenant.user()
        self.tenant.limit_topics(login.user, r"^own\.")
        self.allowed(Mqtt(login), Mqtt.retain)
        self.allowed(Kafka(login), Kafka.commit)
        self.tenant.put("exchanges", "later", {"type": "x-delayed-message", "durable": True, "arguments": {"x-delayed-type": "direct"}})
        for way in protocol.ways("InternalQueues"):
            for queue, allows in ("amq.mqtt.retained", []), ("amq.kafka.groups", []), ("amq.delayed.later", ["browse", "find", "purge"]):
                with self.subTest(way.__name__, queue=queue):
                    self.assertIsNotNone(self.tenant.ready(queue))
                    (self.allowed if way.__name__ in allows else self.refused)(protocol(login, queue), way)
            self.allowed(protocol(login), way)


@column([Amqp, Amqp1, OpenWire, Http])
class Partition(Guard):
    """The protocols that have a request to delete a queue."""

    def cell(self, protocol: type[Client]) -> None:
        self.prepare()
        self.cluster.api("PUT", "holdfast", "topics", self.tenant.vhost, "t", body={"partitions": 2})
        self.refused(protocol(self.tenant.user(), "t#0"), lambda it: it.delete())
        self.allowed(protocol(self.tenant.user(), "log"), lambda it: it.delete())


@column([Kafka, Http])
class GroupDeletion(Guard):
    """It needs `configure` on the group, or `read` on it and on its topics."""

    def cell(self, protocol: type[Client]) -> None:
        self.prepare()
        for patterns in {"configure": "^$"}, {"read": "^$"}:
            self.allowed(Http(self.tenant.user()), Http.reset_offsets)
            self.denied(protocol(self.tenant.user(configure="^$", read="^group$")), lambda it: it.delete_group())
            login = self.tenant.user(**patterns)
            self.allowed(protocol(login), lambda it: it.delete_group())
            self.tenant.audited(user=login.user, outcome="success")


class Revocation(Guard):
    """It reaches a connection that is open, on another member."""

    def cell(self, protocol: type[Client]) -> None:
        self.prepare()
        with protocol(self.tenant.user()) as client:
            client.publish()
            self.revoke(client.login.user)
            self.assertRaises(client.refusals, client.publish)

    def revoke(self, user: str) -> None:
        raise NotImplementedError


@column(ALL + LOGINS)
class Revoked(Revocation):
    def revoke(self, user: str) -> None:
        self.tenant.permit(user, write="^$")


@column(ALL + LOGINS)
class DeletedUser(Revocation):
    def revoke(self, user: str) -> None:
        """Somebody else gets the name."""
        self.tenant.remove(user)
        self.cluster.api("PUT", "users", user, body={"password": "another", "tags": "management"})
        self.tenant.permit(user)


@column(ALL)
class ChangedPassword(Revocation):
    """Only an administrator can change it."""

    def revoke(self, user: str) -> None:
        route, body = ("PUT", "holdfast", "users", user, "password"), {"password": "another", "close_connections": True}
        other = self.tenant.user(tags="policymaker,monitoring")
        self.assertEqual(self.cluster.ask(*route, body=body, login=f"{other.user}:{other.password}")[0], 401)
        self.assertEqual(self.cluster.ask(*route, body={"password": "another", "close": True})[0], 400)
        self.cluster.api(*route, body=body)
        self.tenant.audited(action="http.put", object=f"/api/holdfast/users/{user}/password", outcome="success")


@column(ALL + LOGINS)
class MaxConnections(Guard):
    def cell(self, protocol: type[Client]) -> None:
        self.prepare()
        login = self.tenant.user()
        for limit in self.tenant.connection_limits(login.user):
            self.cluster.api("PUT", *limit, body={"value": 0})
            self.assertRaises(protocol.refusals, self.allowed, protocol(login))
            self.cluster.api("PUT", *limit, body={"value": 10})
            self.allowed(protocol(login))


@column(ALL + CONVENTIONS)
class MaxQueues(EachWay):
    def check(self, protocol: type[Client], way: Way) -> None:
        self.tenant.put("vhost-limits", "max-queues", {"value": 3})
        self.refused(protocol(self.tenant.user()), way)
        self.assertEqual(len(self.tenant.get("queues")), 3)
        self.tenant.put("vhost-limits", "max-queues", {"value": 10})
        self.allowed(protocol(self.tenant.user()), way)


@column(ALL + CONVENTIONS)
class FullQueue(EachWay):
    def check(self, protocol: type[Client], way: Way) -> None:
        self.tenant.declare("full", {"x-max-length": 0, "x-overflow": "reject-publish"})
        self.tenant.bind("full", "amq.topic", "full")
        self.refused(protocol(self.tenant.user(), "full", ("full",)), way)
        self.allowed(protocol(self.tenant.user()), way)


class Quota(Guard):
    """A quota of 0 lets nothing in. What waits for it is stored once it is raised."""

    name: str
    is_of_user = False
    may_reject = False

    def cell(self, protocol: type[Client]) -> None:
        for way in protocol.ways("Quota"):
            with self.subTest(way.__name__):
                self.prepare()
                self.check(protocol, way)

    def await_effect(self) -> None:
        pass

    def stored(self) -> int:
        return sum(self.tenant.ready(it) or 0 for it in ("q", "log", "amq.mqtt.retained"))

    def check(self, protocol: type[Client], way: Way) -> None:
        login, before = self.tenant.user(), self.stored()
        kind, owner = ("user", login.user) if self.is_of_user else ("vhost", login.vhost)
        self.cluster.api("PUT", f"{kind}-limits", owner, self.name, body={"value": 0})
        self.await_effect()
        warning = re.compile(f"{kind} '{owner}' .* its quota {self.name}")
        with ThreadPoolExecutor() as pool:
            attempt = pool.submit(self.allowed, protocol(login), way)
            try:
                until("the warning", lambda: any(warning.search(log.read_text()) for log in self.cluster.logs()))
                self.assertEqual(self.stored(), before)
            finally:
                self.cluster.api("PUT", f"{kind}-limits", owner, self.name, body={"value": 1_000_000})
        if self.may_reject and isinstance(attempt.exception(), protocol.refusals):
            self.allowed(protocol(login), way)
        else:
            attempt.result()
        self.assertGreater(self.stored(), before)


@column(ALL)
class StorageQuota(Quota):
    name, may_reject = "max-stored-bytes", True

    def await_effect(self) -> None:
        """A transaction that begins before the first count is under way, and goes on."""
        self.await_count()


@column(ALL)
class VhostRate(Quota):
    name = "max-publish-messages-per-second"


@column(ALL)
class UserRate(Quota):
    name, is_of_user = "max-publish-bytes-per-second", True


@column(ALL)
class ReadQuota(EachWay):
    """A quota of 0 lets nothing out. The reader goes on once it is raised."""

    def check(self, protocol: type[Client], way: Way) -> None:
        login = self.tenant.user()
        limit = "PUT", "user-limits", login.user, "max-read-bytes-per-second"
        self.cluster.api(*limit, body={"value": 0})
        warning = f"user '{login.user}' is throttled by its quota {limit[-1]}"
        with ThreadPoolExecutor() as pool:
            attempt = pool.submit(self.allowed, protocol(login), way)
            try:
                until("the warning", lambda: any(warning in log.read_text() for log in self.cluster.logs()))
                self.assertFalse(attempt.done())
            finally:
                self.cluster.api(*limit, body={"value": 1_000_000})
        attempt.result()


class Worker(Guard):
    """A worker handles one job in a full virtual host, and leaves."""

    quota: int
    is_done: bool

    def fill(self) -> None:
        self.tenant.put("vhost-limits", "max-stored-bytes", {"value": self.quota})
        self.await_count()

    def cell(self, protocol: type[Client]) -> None:
        for way in protocol.ways("Work"):
            with self.subTest(way.__name__):
                self.prepare()
                self.check(protocol, way)

    def check(self, protocol: type[Client], way: Way) -> None:
        self.tenant.declare("jobs")
        self.tenant.bind("jobs", "amq.topic", "job")
        with protocol(self.tenant.user()) as client, self.cluster.channel(self.tenant.vhost) as channel:
            jobs = client.job_queue()
            channel.confirm_delivery()
            channel.basic_publish("amq.topic", "job", b"x" * 1000, pika.BasicProperties(delivery_mode=2))
            channel.queue_purge("q")
            self.fill()
            with contextlib.suppress(*protocol.refusals):
                way(client)

        def counts() -> list[int]:
            return [self.tenant.get("queues", name).get(count) for name in (jobs, "q") for count in ("messages_ready", "messages_unacknowledged")]

        until("the result, or else the job", lambda: counts() == ([0, 0, 1, 0] if self.is_done else [1, 0, 0, 0]), TIMEOUT)


@column(ALL)
class JobKept(Worker):
    """The result is not stored, so the acknowledgement after it has no effect."""

    quota, is_done = 0, False

    def cell(self, protocol: type[Client]) -> None:
        if protocol is not Kafka:
            super().cell(protocol)
            return
        self.prepare()
        self.fill()
        with Kafka(self.tenant.user()) as client:
            self.assertRaises(client.refusals, client.work, timeout=1)
            self.assertTrue(client.has_job())
            self.tenant.put("vhost-limits", "max-stored-bytes", {"value": 1_000_000})
            client.work(TIMEOUT)
            self.assertFalse(client.has_job())


@column(ALL)
class Headroom(Worker):
    """The result is no larger than the job."""

    quota, is_done = 1000, True


@column(ALL + LOGINS + CONVENTIONS)
class Audit(EachWay):
    """Changes are recorded. The other columns check the records of refusals."""

    def check(self, protocol: type[Client], way: Way) -> None:
        login = self.tenant.user()
        self.allowed(protocol(login), way)
        self.tenant.audited(user=login.user, vhost=login.vhost, outcome="success")


@column([KafkaByAcls])
class Administrator(EachWay):
    """All permissions together do not let a user manage ACLs, credentials or quotas."""

    def check(self, protocol: type[Client], way: Way) -> None:
        login = self.tenant.user(tags="policymaker")
        self.tenant.put("permissions", login.user, {"configure": ".*", "write": ".*", "read": ".*"})
        self.denied(protocol(login), way)
        self.allowed(protocol(self.tenant.user(tags="administrator")), way)


@column([Http])
class AclRoutes(Guard):
    def cell(self, _: type[Client]) -> None:
        self.prepare()
        login = self.tenant.user(tags="policymaker,monitoring")
        own = "acls", login.vhost, login.user
        for method, *path in ("PUT", *own), ("GET", *own), ("GET", "acls"), ("GET", "users", login.user, "acls"), ("DELETE", *own):
            body = {"acls": [{"resource_type": "topic", "name": "*", "operation": "All"}]} if method == "PUT" else None
            self.assertEqual(self.cluster.ask(method, "holdfast", *path, body=body, login=f"{login.user}:{login.password}")[0], 401)
            self.cluster.api(method, "holdfast", *path, body=body)
        self.tenant.audited(action="http.put", object=f"/api/holdfast/{'/'.join(own)}", outcome="success")


@column([Http])
class ProtectedVhost(Guard):
    def cell(self, protocol: type[Client]) -> None:
        self.prepare()
        vhost = "vhosts", self.tenant.vhost
        protection = *vhost, "deletion", "protection"
        self.cluster.api("POST", *protection)
        self.denied(protocol(self.tenant.user(tags="policymaker")), lambda it: it.ask("DELETE", "/".join(protection)))
        self.cluster.api("PUT", *vhost, body={"description": "this keeps the protection"})
        self.assertEqual(self.cluster.ask("DELETE", *vhost)[0], 412)
        exported = [it for it in self.cluster.api("GET", "definitions")["vhosts"] if it["name"] == self.tenant.vhost]
        self.cluster.api("DELETE", *protection)
        self.tenant.delete()
        self.assertEqual(self.cluster.ask("POST", *protection)[0], 404)
        self.cluster.api("POST", "definitions", body={"vhosts": exported})
        self.assertEqual(self.cluster.ask("DELETE", *vhost)[0], 412)
        self.cluster.api("PUT", *vhost, body={"protected_from_deletion": False})


@column([Http])
class Reload(Guard):
    """It needs the certificate of the admin API. An administrator's password is not enough."""

    def cell(self, _: type[Client]) -> None:
        self.prepare()
        for port in "management", "http":
            with contextlib.closing(http.client.HTTPConnection(self.cluster.members()[0][port], timeout=TIMEOUT)) as connection:
                connection.request("POST", "/v1/reload", headers={"authorization": f"Basic {base64.b64encode(b'guest:guest').decode()}"})
                self.assertIn(connection.getresponse().status, (404, 405))
        self.assertRaises((ssl.SSLError, ConnectionError), self.cluster.ask_admin, "POST", "/v1/reload", has_certificate=False)
        self.assertEqual(self.cluster.ask_admin("POST", "/v1/reload")[0], 200)
        self.tenant.audited(object="/v1/reload", outcome="success")


@column(ALL)
class LoginAttempts(Guard):
    """Monitors see the refused logins at another member."""

    def failed(self) -> dict[str, int]:
        rows = self.cluster.api("GET", "auth", "attempts", self.cluster.members()[-1]["name"])
        return {it["protocol"]: it["auth_attempts_failed"] for it in rows}

    def cell(self, protocol: type[Client]) -> None:
        self.prepare()
        login, before, name = self.tenant.user(), self.failed(), {Amqp: "amqp091", Amqp1: "amqp10"}.get(protocol, protocol.__name__.lower())
        self.refused(protocol(dataclasses.replace(login, password="wrong")))
        self.assertGreater(self.failed()[name], before[name])
        self.refused(Http(login), lambda it: it.ask("GET", f"auth/attempts/{self.cluster.members()[0]['name']}"))
        self.assertEqual(self.cluster.ask("GET", "auth", "attempts", "nobody")[0], 404)
