"""ACLs and SCRAM credentials, where Holdfast has rules of its own, and with Kafka's tools. See also test_authorizer.py."""

import dataclasses
import json
import socket
import struct
import subprocess
import tempfile
import unittest
from typing import Any

import pytest
from confluent_kafka import KafkaException, TopicCollection
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialDeletion,
    UserScramCredentialUpsertion,
)

from cases.kafka.case import INSTALLED, JAVA, done
from cases.kafka.test_logins import one, string
from cases.promises.logins import OfDirectory, OfService, Scram, WithProviders
from cases.promises.protocols import Amqp, Http, Kafka
from cases.promises.tenant import HASH, PASSWORD, Tenant
from harness import HOST, TIMEOUT, brokers, kafka_requests
from harness.brokers import PATIENCE, until

pytestmark = pytest.mark.ci

SHA_256, SHA_512 = ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512
EVERY_ACL = AclBindingFilter("ANY", None, "ANY", None, None, "ANY", "ANY")
DENIED = 29


def row(operation: str, name: str = "log", kind: str = "topic") -> dict[str, str]:
    return {"resource_type": kind, "name": name, "pattern_type": "literal", "operation": operation}


def fetch(topic: str = "log", partition: int = 0, wait_ms: int = 0) -> bytes:
    """Of version 4."""
    return struct.pack(">iiiib", -1, wait_ms, 1, 1000, 0) + one(string(topic), one(struct.pack(">iqi", partition, 0, 1000)))


def fetch_code(response: bytes, topic: str = "log") -> int:
    return int.from_bytes(response.partition(string(topic))[2][8:10])


class AclCase(unittest.TestCase):
    """A virtual host with the stream `log`, and a user without any permission."""

    def setUp(self) -> None:
        self.cluster = WithProviders.guarded_cluster()
        self.tenant = Tenant.create(self.cluster)
        self.addCleanup(self.tenant.delete)
        self.tenant.declare("log", {"x-queue-type": "stream"})
        self.vhost, self.user = self.tenant.vhost, f"u{self.tenant.vhost}"
        self.tenant.add(self.user, "management")
        self.login, self.plain = self.tenant.login(self.user), f"\0{self.vhost}:{self.user}\0{PASSWORD}".encode()
        self.path = "holdfast", "acls", self.vhost, self.user
        self.admin = self.enterContext(Kafka(self.tenant.login())).admin()

    def acl(self, **changes: str) -> Any:
        usual = {"restype": "TOPIC", "name": "log", "resource_pattern_type": "LITERAL", "host": "*", "operation": "READ", "permission_type": "ALLOW"}
        return AclBinding(**usual | {"principal": f"User:{self.user}"} | changes)

    def put(self, *acls: dict[str, str], **more: bool) -> None:
        self.cluster.api("PUT", *self.path, body={"acls": acls, **more})

    def stored(self) -> list[Any]:
        return [it for found in self.cluster.api("GET", "holdfast", "users", self.user, "acls") for it in found["acls"]]

    def fails(self, text: str) -> Any:
        return self.assertRaisesRegex(KafkaException, text)

    def logged(self, text: str) -> None:
        until(text, lambda: any(text in line and '"audit"' not in line for log in self.cluster.logs() for line in log.read_text().splitlines()))


class Acls(AclCase):
    def test_they_read_back_as_written_and_are_audited(self) -> None:
        acls = [self.acl(), self.acl(operation="ALL"), self.acl(restype="GROUP", name="a.(ü", resource_pattern_type="PREFIXED")]
        for acl in acls * 2:
            done(self.admin.create_acls([acl]))
        self.assertCountEqual(self.admin.describe_acls(EVERY_ACL).result(TIMEOUT), acls)
        self.assertCountEqual(done(self.admin.delete_acls([EVERY_ACL])), acls)
        self.assertEqual(self.cluster.ask("GET", *self.path)[0], 404)
        for action in "acl.create", "acl.delete":
            self.tenant.audited(action=action, user="guest", object=self.user, outcome="success", detail="Read on group prefix 'a.(ü'")

    def test_what_would_not_be_enforced_is_rejected(self) -> None:
        cluster = {"restype": "BROKER", "name": "kafka-cluster", "operation": "ALTER"}
        for change in {"permission_type": "DENY"}, {"host": HOST}, {"principal": "User:*"}, {"principal": "Group:a"}, {"name": "x" * 256}, cluster:
            with self.subTest(change), self.fails("INVALID_REQUEST"):
                done(self.admin.create_acls([self.acl(**change)]))
        with self.fails("could grant too much"):
            self.admin.create_acls([self.acl(name="*"), self.acl(permission_type="DENY")])[self.acl(name="*")].result(TIMEOUT)
        for change in {"type": "deny"}, {"host": HOST}, {"permission": "deny"}, {"operation": "Any"}, {"name": "a\n"}:
            self.assertEqual(self.cluster.ask("PUT", *self.path, body={"acls": [row("Read"), row("Write") | change]})[0], 400, change)
        self.assertEqual(self.stored(), [])

    def test_they_count_only_over_kafka_in_their_virtual_host(self) -> None:
        self.put(row("All", "*"))
        self.enterContext(Kafka(self.login)).publish()
        for client in Amqp(self.login), Kafka(dataclasses.replace(self.login, vhost="/")):
            self.assertRaises(client.refusals, self.enterContext, client)
        self.assertNotIn(self.user, str(self.cluster.api("GET", "users", "without-permissions")))
        self.tenant.permit(self.user, configure="", write="", read="")
        for client in Amqp(self.login, "log"), Http(self.login, "log"):
            with self.assertRaises(client.refusals), client:
                client.publish()
        _, refusal = self.cluster.ask("PUT", "holdfast", "topics", self.vhost, "new", body={}, login=f"{self.user}:{PASSWORD}")
        self.assertIn("configure access to 'new'", refusal["reason"])

    def test_a_providers_user_gets_them_only_through_a_stored_user(self) -> None:
        self.tenant.remove(self.user)
        done(self.admin.create_acls([self.acl(operation="WRITE")]))
        self.logged(f"the ACLs of '{self.user}' grant nothing")
        with Kafka(OfService(self.cluster, self.vhost).user(self.user, write="^$")) as client, self.fails("TOPIC_AUTHORIZATION_FAILED"):
            client.publish()
        OfDirectory(self.cluster, self.vhost).add(self.user, "management")
        self.enterContext(Kafka(self.login)).publish()

    def test_descriptions_report_what_patterns_allow(self) -> None:
        for tenant in self.tenant, OfService(self.cluster, self.vhost):
            with Kafka(tenant.user(write="^$", configure="^group$")) as client:
                client.commit()
                topic = done(client.admin().describe_topics(TopicCollection(["log"]), include_authorized_operations=True))
                group = done(client.admin().describe_consumer_groups(["group"], include_authorized_operations=True))
            self.assertCountEqual([it.name for it in topic.authorized_operations], ["READ", "DESCRIBE", "DESCRIBE_CONFIGS"])
            self.assertCountEqual([it.name for it in group.authorized_operations], ["READ", "DESCRIBE", "DELETE"])

    def test_they_cover_no_foreign_stream_that_is_bound_to_their_topic(self) -> None:
        self.tenant.put("exchanges", "own", {"type": "direct", "durable": True, "arguments": {"x-super-stream": True}})
        self.tenant.declare("own-0", {"x-queue-type": "stream"})
        self.put(row("Read", "own"))
        for index, stream, code in (0, "own-0", 0), (1, "log", DENIED):
            self.cluster.api("POST", "bindings", self.vhost, "e", "own", "q", stream, body={"routing_key": str(index), "arguments": {"x-stream-partition-order": index}})
            self.assertEqual(fetch_code(kafka_requests.ask(self.login.ports["kafka"], 1, 4, fetch("own", index), self.plain), "own"), code)

    def test_a_revocation_reaches_a_fetch_that_waits(self) -> None:
        self.put(row("Read"))
        requests = (17, 1, string("PLAIN")), (36, 0, len(self.plain).to_bytes(4) + self.plain), (1, 4, fetch()), (1, 4, fetch(wait_ms=20_000))
        with socket.create_connection((HOST, self.login.ports["kafka"]), PATIENCE) as link, link.makefile("rb") as responses:
            link.sendall(b"".join(struct.pack(">ihhih", 10 + len(body), key, version, 1, -1) + body for key, version, body in requests))
            *_, first = (responses.read(int.from_bytes(responses.read(4))) for _ in range(3))
            self.put()
            self.cluster.publish(self.vhost, "log", ["secret"])
            second = responses.read(int.from_bytes(responses.read(4)))
        self.assertEqual((fetch_code(first), fetch_code(second), b"secret" in second), (0, DENIED, False))

    def test_a_pattern_that_still_grants_gives_a_warning(self) -> None:
        self.tenant.permit(self.user, read="^log$", write="^other$")
        self.put(row("Read"), row("Write"), row("Delete"))
        self.put(row("Read"), row("Write"))
        done(self.admin.delete_acls([EVERY_ACL]))
        for permission in "configure", "read":
            self.logged(f"on topic 'log' is revoked, but the {permission} permission of user '{self.user}'")
        self.tenant.audited(action="acl.delete", object=self.user, detail="Write on topic 'log'")

    def test_the_default_exchange_still_grants_writing(self) -> None:
        self.tenant.permit(self.user, configure="", write="^amq.default$", read="")
        self.put(row("Write"))
        self.put()
        self.logged("the write permission on amq.default lets an AMQP client publish to every partition")

    def test_those_of_the_operator_cannot_be_changed(self) -> None:
        self.tenant.permit(self.user)
        self.put(row("Write"), managed_by_operator=True)
        with self.fails("POLICY_VIOLATION.*Permission"):
            done(self.admin.create_acls([self.acl()]))
        with self.fails("POLICY_VIOLATION.*Permission"):
            done(self.admin.delete_acls([EVERY_ACL]))
        self.assertEqual([it["managed_acls"] for it in self.cluster.api("GET", "permissions") if it["user"] == self.user], [[row("Write")]])
        self.assertEqual(self.cluster.ask("DELETE", *self.path, query="if-managed=true")[0], 204)
        done(self.admin.create_acls([self.acl()]))
        self.assertEqual(self.cluster.ask("DELETE", *self.path, query="if-managed=true")[0], 204)
        self.assertEqual(self.stored(), [row("Read")])
        self.cluster.api("DELETE", *self.path)
        self.assertEqual(self.stored(), [])

    def test_a_new_user_of_the_operator_does_not_get_those_that_wait(self) -> None:
        for expected in [row("Read")], []:
            self.put(row("Read"))
            self.cluster.api("PUT", "users", self.user, body={"tags": "", "managed_by_operator": True})
            self.assertEqual(self.stored(), expected)
            self.tenant.remove(self.user)

    def test_they_go_with_their_user_and_virtual_host(self) -> None:
        for path in ("users", self.user), ("vhosts", self.vhost):
            self.put(row("Read"))
            self.cluster.api("DELETE", *path)
            self.cluster.api("PUT", *path, body={"tags": ""})
            self.assertEqual(self.stored(), [])

    def test_the_largest_set_travels_with_definitions(self) -> None:
        acls = [row("Read", f"{number:05}") for number in range(20_000)]
        self.put(*acls)
        with self.fails("POLICY_VIOLATION.*may have 20000"):
            done(self.admin.create_acls([self.acl()]))
        entries = self.cluster.api("GET", "definitions")["kafka_acls"]
        self.put(row("Write"))
        self.assertEqual(self.cluster.api("POST", "holdfast", "definitions", "check", body={"kafka_acls": entries})["taken"], 1)
        for rejected in {"kafka_acls": [entries[0], entries[0] | {"acls": [row("Read") | {"type": "deny"}]}]}, {"users": [{"name": self.user}]}:
            self.assertEqual(self.cluster.ask("POST", "definitions", body={"kafka_acls": entries[:1], **rejected})[0], 400)
        self.assertEqual(self.stored(), [row("Write")])
        self.cluster.api("POST", "definitions", body={"kafka_acls": entries})
        self.assertEqual(self.stored(), acls)

    def test_an_anonymous_client_administers_nothing(self) -> None:
        listeners = {"HOLDFAST_LISTENERS": json.dumps({"kafka": {"anonymousUser": "root"}})}
        with brokers.new_holdfast("anonymous", environment=listeners) as cluster:
            port = Tenant(cluster, "/").user("root", "administrator").ports["kafka"]
            creation = one(b"\2", string("log"), b"\3", string("User:app"), string("*"), b"\3\3")
            codes = [int.from_bytes(kafka_requests.ask(port, 30, 1, creation, login)[8:10]) for login in (b"", b"\0root\0guest")]
        self.assertEqual(codes, [31, 0])


class Credentials(AclCase):
    def set(self, password: str, mechanism: Any = SHA_512, user: str = "") -> None:
        done(self.admin.alter_user_scram_credentials([UserScramCredentialUpsertion(user or self.user, ScramCredentialInfo(mechanism, 8192), password.encode())]))

    def accepts(self, password: str) -> list[bool]:
        """With SCRAM-SHA-512, and with PLAIN."""

        def logs_in(client: type[Kafka]) -> bool:
            try:
                with client(dataclasses.replace(self.login, password=password)):
                    return True
            except client.refusals:
                return False

        return [logs_in(Scram), logs_in(Kafka)]

    def test_a_user_is_created_exported_and_locked_out(self) -> None:
        self.tenant.remove(self.user)
        self.set("one", SHA_256)
        self.set("two")
        self.tenant.audited(action="credential.set", object=self.user, detail="SCRAM-SHA-512", outcome="success")
        users = [it for it in self.cluster.api("GET", "definitions")["users"] if it["name"] == self.user]
        self.tenant.remove(self.user)
        self.cluster.api("POST", "definitions", body={"users": users})
        self.put(row("Read"))
        infos = done(self.admin.describe_user_scram_credentials([self.user])).scram_credential_infos
        self.assertEqual([(it.mechanism, it.iterations) for it in infos], [(SHA_256, 8192), (SHA_512, 8192)])
        self.assertEqual(self.accepts("two"), [True, True])
        for mechanism, password in (SHA_512, "two"), (SHA_256, "one"):
            done(self.admin.alter_user_scram_credentials([UserScramCredentialDeletion(self.user, mechanism)]))
            self.assertEqual(self.accepts(password), [False, False])

    def test_a_credential_replaces_a_password_with_all_its_verifiers(self) -> None:
        self.cluster.api("PUT", "users", self.user, body={"password": "old", "tags": "management"})
        self.put(row("Read"))
        self.set("new", SHA_256)
        self.assertEqual(self.accepts("old"), [False, False])
        self.assertEqual(self.cluster.ask("GET", "whoami", login=f"{self.user}:new")[1]["tags"], ["management"])

    def test_some_users_cannot_be_changed(self) -> None:
        for mark in {"managed_by_operator": True}, {}:
            self.cluster.api("PUT", "users", self.user, body={"password_hash": HASH, "tags": "", **mark})
        self.assertTrue(self.cluster.api("GET", "users", self.user)["managed_by_operator"])
        for user, why in (self.user, "operator"), ("guest", "administrator"), ("system:serviceaccount:a:b", "provider"):
            with self.fails(f"POLICY_VIOLATION.*{why}"):
                self.set("new", user=user)
        self.cluster.api("PUT", "users", self.user, body={"tags": "", "managed_by_operator": False})
        self.set("new")


@pytest.mark.slow
class Tools(AclCase):
    def tool(self, name: str, arguments: str) -> str:
        with tempfile.NamedTemporaryFile("w") as file:
            login = f'org.apache.kafka.common.security.plain.PlainLoginModule required username="{self.vhost}:guest" password="guest";'
            print(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login}", file=file, flush=True)
            options = ["--bootstrap-server", f"{HOST}:{self.login.ports['kafka']}", "--command-config", file.name]
            return subprocess.check_output([*JAVA, name, *options, *arguments.split()], text=True, timeout=PATIENCE)

    @pytest.mark.needs("kafka-java")
    def test_kafka_acls_and_kafka_configs(self) -> None:
        acls, configs, user = "org.apache.kafka.tools.AclCommand", "kafka.admin.ConfigCommand", f"--entity-type users --entity-name {self.user}"
        self.tenant.remove(self.user)
        self.tool(configs, f"--alter {user} --add-config SCRAM-SHA-512=[password={PASSWORD}]")
        self.assertIn("SCRAM-SHA-512=iterations=4096", self.tool(configs, f"--describe {user}"))
        self.tool(acls, f"--add --allow-principal User:{self.user} --producer --consumer --idempotent --topic log --group group --transactional-id transaction")
        self.assertIn(f"User:{self.user}, host=*, operation=WRITE", self.tool(acls, "--list --topic log"))
        with Scram(self.login) as client:
            client.work(TIMEOUT)
            client.join_group()
            self.tool(acls, "--remove --force --topic log")
            with self.fails("TOPIC_AUTHORIZATION_FAILED"):
                client.publish()
        self.tool(configs, f"--alter {user} --delete-config SCRAM-SHA-512")
        self.assertNotIn(self.user, self.tool(configs, "--describe --entity-type users"))

    @pytest.mark.needs("kafka-java")
    def test_kafka_configs_sets_quotas(self) -> None:
        configs, user = "kafka.admin.ConfigCommand", f"--entity-type users --entity-name {self.user}"
        self.tool(configs, f"--alter {user} --add-config consumer_byte_rate=2000,producer_byte_rate=1000")
        self.assertIn("consumer_byte_rate=2000.0", self.tool(configs, f"--describe {user}"))
        self.tenant.audited(action="quota.set", object=self.user, outcome="success")
        self.assertRaises(subprocess.CalledProcessError, self.tool, configs, f"--alter {user} --add-config request_percentage=50")
        self.tool(configs, f"--alter {user} --delete-config producer_byte_rate")
        self.assertEqual(self.tenant.cluster.api("GET", "users", self.user)["limits"], {"max-read-bytes-per-second": 2000})

    @pytest.mark.needs("kafka-sarama")
    def test_the_calls_of_terraforms_provider(self) -> None:
        subprocess.run([INSTALLED / "sarama", f"{HOST}:{self.login.ports['kafka']}", f"{self.vhost}:guest", f"new{self.user}"], check=True, timeout=PATIENCE)
