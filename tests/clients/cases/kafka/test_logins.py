"""SASL, TLS, virtual hosts and permissions."""

import base64
import json
import socket
import struct
import subprocess
import time
from typing import Any

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

import launch
import servers
from cases.kafka.case import Case, done
from harness import brokers

pytestmark = pytest.mark.ci


def plain(user: str, password: str) -> dict[str, Any]:
    return {"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "PLAIN", "sasl_username": user, "sasl_password": password}


def encoded(content: bytes) -> str:
    return base64.urlsafe_b64encode(content).decode().rstrip("=")


def string(value: str) -> bytes:
    return struct.pack(">h", len(value)) + value.encode()


def one(*fields: bytes) -> bytes:
    """An array with one element."""
    return struct.pack(">i", 1) + b"".join(fields)


def call(client: socket.socket, key: int, version: int, body: bytes) -> None:
    """Libraries do not send a request after Metadata has denied its topic. Returns at the response, or the connection's end."""
    client.sendall(struct.pack(">ihhih", 10 + len(body), key, version, 1, 0) + body)
    with client.makefile("rb") as response:
        response.read(int.from_bytes(response.read(4)))


class Logins(Case):
    def user(self, vhost: str, **permissions: str) -> None:
        self.cluster.api("PUT", "users", self.name, body={"password": "secret", "tags": ""})
        self.cluster.api("PUT", "permissions", vhost, self.name, body={"configure": "", "write": "", "read": "", **permissions})

    def rejected(self, text: str, **more: Any) -> None:
        errors: list[Any] = []
        producer = Producer(self.settings(**more) | {"error_cb": errors.append})
        producer.produce(self.name, "x")
        brokers.until(text, lambda: producer.poll(0) and text in str(errors), 20)

    def test_a_wrong_password_and_scram_are_rejected(self) -> None:
        self.rejected("invalid credentials", **plain("guest", "wrong"))
        self.rejected("Unsupported SASL mechanism", **plain("guest", "guest") | {"sasl_mechanism": "SCRAM-SHA-256"})
        self.audited("login", "denied", "mechanism is not supported")

    def test_a_malformed_sasl_message_is_audited(self) -> None:
        handshake = struct.pack(">hhihh5s", 17, 0, 1, 0, 5, b"PLAIN")
        with socket.create_connection(("127.0.0.1", int(self.address.partition(":")[2]))) as client:
            client.sendall(b"".join(struct.pack(">i", len(frame)) + frame for frame in (handshake, b"no separators")))
            self.audited("login", "denied", "malformed", '"source":"none"')

    def after_handshake(self) -> socket.socket:
        client = self.enterContext(socket.create_connection(("127.0.0.1", int(self.address.partition(":")[2])), brokers.PATIENCE))
        call(client, 17, 1, string("PLAIN"))
        return client

    def test_a_malformed_sasl_request_is_audited(self) -> None:
        call(self.after_handshake(), 36, 0, struct.pack(">i", 99))
        self.audited("login", "denied", "request is malformed")

    def test_each_refusal_and_each_deletion_of_offsets_has_one_audit_record(self) -> None:
        self.create()
        self.user("/", read=f"^{self.name}$")
        client, login = self.after_handshake(), f"\0{self.name}\0secret".encode()
        call(client, 36, 0, struct.pack(">i", len(login)) + login)
        own, secret, none = string(self.name), string("secret"), b"\xff" * 4
        committer = none + string("") + none * 2
        call(client, 8, 2, own + committer + one(own, one(bytes(14))))
        requests = [
            (2, 1, none + one(secret, one(bytes(12))), "topic.describe secret denied"),
            (32, 1, one(b"\2", secret, none) + b"\0", "topic.describe secret denied"),
            (33, 0, one(b"\2", secret, bytes(4)) + b"\1", "topic.configure secret denied"),
            (8, 2, own + committer + one(secret, one(bytes(14))), "offset.commit secret denied"),
            (8, 2, secret + committer + one(secret, one(bytes(14))), "group.access secret denied"),
            (9, 1, own + one(secret, one(bytes(4))), "offset.fetch secret denied"),
            (10, 0, secret, "group.access secret denied"),
            (42, 0, one(secret), "group.delete secret denied"),
            (47, 0, secret + one(own, one(bytes(4))), "group.access secret denied"),
            (47, 0, own + one(secret, one(bytes(4))), f"offset.delete {self.name} denied"),
            (47, 0, own + one(own, one(bytes(4))), f"offset.delete {self.name} success"),
        ]
        for key, version, body, _ in requests:
            call(client, key, version, body)
        self.audited(self.name, "offset.delete", "success")
        records = [json.loads(line[line.index("{") :]) for line in self.audit_lines(f'"user":"{self.name}"')]
        self.assertEqual([f"{it['action']} {it['object']} {it['outcome']}" for it in records], [it[-1] for it in requests])

    def test_deleting_a_group_needs_configure_or_read_on_all_its_topics(self) -> None:
        topics = [self.name, f"{self.name}-other"]
        for name in topics:
            self.create(name=name)
        for enough in {"read": f"^{self.name}"}, {"configure": f"^{self.name}$"}:
            self.consumer().commit(offsets=[TopicPartition(name, 0, 3) for name in topics], asynchronous=False)
            self.user("/", read=f"^{self.name}$")
            admin = AdminClient(self.settings(**plain(self.name, "secret")))
            with self.fails("GROUP_AUTHORIZATION_FAILED"):
                done(admin.delete_consumer_groups([self.name]))
            self.assertEqual(self.committed(), 3)
            self.user("/", **enough)
            admin = AdminClient(self.settings(**plain(self.name, "secret")))
            done(admin.delete_consumer_groups([self.name]))
            self.assertEqual(self.committed(), 0)

    def test_the_queue_of_groups_does_not_count_towards_max_queues(self) -> None:
        self.cluster.api("PUT", "vhosts", self.name, body={})
        self.user(self.name, configure=".*", write=".*", read=".*")
        login = plain(f"{self.name}:{self.name}", "secret")
        self.admin = AdminClient(self.settings(**login))
        for most in 1, 2:
            self.cluster.api("PUT", "vhost-limits", self.name, "max-queues", body={"value": most})
            self.create(name=f"t{most}")
            self.consumer(**login).commit(offsets=[TopicPartition("t1", 0, 0)], asynchronous=False)
        with self.fails("limit of 2 queues"):
            self.create()

    def test_the_user_name_selects_the_virtual_host(self) -> None:
        self.cluster.api("PUT", "vhosts", "shop", body={})
        self.user("shop", configure=".*", write=".*", read=".*")
        login = plain(f"shop:{self.name}", "secret")
        self.produce([{"value": "x"}], **login)
        self.assertEqual(len(self.read(**login)), 1)
        self.assertNotIn(self.name, self.admin.list_topics(timeout=brokers.PATIENCE).topics)
        brokers.until("the connection", lambda: any(it["user"] == self.name and "Kafka" in it["protocol"] for it in self.cluster.api("GET", "connections")), 20)

    def test_permissions_apply_to_topics_and_groups(self) -> None:
        self.create()
        login = plain(self.name, "secret")
        self.user("/", read=f"^{self.name}$")
        self.assertEqual(self.read(**login), [])
        self.produce([{"value": "x"}], enable_idempotence=False, acks=0, **login)
        self.audited(self.name, "publish", "denied")
        with self.fails("TOPIC_AUTHORIZATION_FAILED"):
            self.produce([{"value": "x"}], **login)
        stranger = self.consumer(group_id="other", **login)
        stranger.subscribe([self.name])
        self.assertEqual(stranger.poll(brokers.PATIENCE).error().name(), "GROUP_AUTHORIZATION_FAILED")
        self.audited(self.name, "group.access", "other", "denied")
        self.user("/", write=".*", read="^other$")
        self.produce([{"value": "x"}], **login)
        with self.fails("TOPIC_AUTHORIZATION_FAILED"):
            self.read(offset=0, group_id="other", **login)

    def test_tls_without_an_anonymous_user(self) -> None:
        self.address = f"127.0.0.1:{servers.free_port()}"
        with brokers.new_holdfast("tls", environment={"HOLDFAST_LISTENERS": json.dumps({"kafkaTLS": {"listen": self.address}})}):
            login: dict[str, Any] = plain("guest", "guest") | {"security_protocol": "SASL_SSL", "enable_ssl_certificate_verification": False}
            self.produce([{"value": "x"}], **login)
            with self.fails("TIMED_OUT"):
                self.produce([{"value": "y"}], security_protocol="SSL", enable_ssl_certificate_verification=False, message_timeout_ms=2000)
            self.assertEqual([it.value() for it in self.read(**login)], [b"x"])

    def test_a_client_certificate_names_the_user(self) -> None:
        self.address, files = f"127.0.0.1:{servers.free_port()}", brokers.certificates()
        for name, source in ("ca.crt", "ca.crt"), ("tls.crt", "server.crt"), ("tls.key", "server.key"):
            (self.folder / name).symlink_to(files / source)
        environment = {"HOLDFAST_LISTENERS": json.dumps({"kafkaTLS": {"listen": self.address}}), "HOLDFAST_CLIENT_TLS": str(self.folder)}
        with brokers.new_holdfast("certificates", environment=environment | {"HOLDFAST_CERTIFICATE_LOGIN": "Optional", "HOLDFAST_DEFAULT_USER": "admin"}):
            own = {"ssl_certificate_location": str(files / "client.crt"), "ssl_key_location": str(files / "client.key")}
            self.produce([{"value": "x"}], security_protocol="SSL", ssl_ca_location=str(files / "ca.crt"), message_timeout_ms=30_000, **own)

    def test_a_single_member_needs_no_credentials(self) -> None:
        ports = {name: servers.free_port() for name in ("port", "management-port", "metrics-port", "admin-port", "kafka-port")}
        self.enterContext(launch.single(brokers.RUN.program, self.folder / "log", ports))
        self.address = f"127.0.0.1:{ports['kafka-port']}"
        self.produce([{"value": "x"}], enable_idempotence=False, acks=0)
        brokers.until("the record", self.read, 20)

    def test_a_connection_limit_applies(self) -> None:
        self.cluster.api("PUT", "vhosts", self.name, body={})
        self.user(self.name, configure=".*", write=".*")
        self.cluster.api("PUT", "vhost-limits", self.name, "max-connections", body={"value": 0})
        login = plain(f"{self.name}:{self.name}", "secret")
        with self.fails("TIMED_OUT"):
            self.produce([{"value": "x"}], message_timeout_ms=3000, **login)
        self.cluster.api("DELETE", "vhost-limits", self.name, "max-connections")
        self.produce([{"value": "x"}], **login)

    def test_a_token_is_renewed_on_its_connection(self) -> None:
        def openssl(arguments: str) -> bytes:
            return subprocess.check_output(["openssl", *arguments.split()], cwd=self.folder)

        def token(_: str) -> tuple[str, float]:
            expiry = int(time.time()) + 10
            claims = {"iss": issuer["url"], "aud": "mq", "sub": "app", "exp": expiry, "scope": "mq.write:*/* mq.configure:*/*"}
            text = ".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "EdDSA", "kid": "a"}, claims))
            (self.folder / "text").write_text(text)
            return f"{text}.{encoded(openssl('pkeyutl -sign -rawin -inkey key -in text'))}", expiry

        openssl("genpkey -algorithm ed25519 -out key")
        key = {"kty": "OKP", "crv": "Ed25519", "kid": "a", "x": encoded(openssl("pkey -in key -pubout -outform DER")[-32:])}
        (self.folder / "keys").write_text(json.dumps({"keys": [key]}))
        issuer = {"url": "https://127.0.0.1", "audience": "mq", "keysFile": str(self.folder / "keys")}
        with brokers.new_holdfast("tokens", environment={"HOLDFAST_AUTHENTICATION": json.dumps({"issuers": [issuer]})}) as cluster:
            self.address = cluster.members()[0]["kafka"]
            producer = Producer(self.settings(security_protocol="SASL_PLAINTEXT", sasl_mechanism="OAUTHBEARER") | {"oauth_cb": token})
            end, sent = time.monotonic() + 13, 0
            while time.monotonic() < end:
                producer.produce(self.name, "x")
                sent += 1
                self.assertEqual(producer.flush(brokers.PATIENCE), 0)
                producer.poll(0.2)
            self.assertEqual(len(self.read()), sent)
            self.assertNotIn("has expired", cluster.log.read_text())
