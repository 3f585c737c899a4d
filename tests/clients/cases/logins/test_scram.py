"""SCRAM for Kafka clients, and the life of its verifiers."""

import base64
import os
import socket
import struct
import subprocess
from typing import Any

import pytest

from cases.kafka.case import CLIENTS, INSTALLED
from cases.kafka.test_logins import call, string
from cases.logins.case import Case
from cases.promises.logins import Scram
from cases.promises.protocols import Kafka, RefusedError
from cases.promises.tenant import HASH, Login, Tenant
from harness import HOST, TIMEOUT, brokers

pytestmark = pytest.mark.ci

MECHANISMS = "SCRAM-SHA-256", "SCRAM-SHA-512"


class WithScram(Case):
    def setUp(self) -> None:
        super().setUp()
        self.start(scram={"enabled": True})

    def put(self, user: str = "ann", **fields: Any) -> None:
        self.cluster.api("PUT", "users", user, body={"tags": "", **fields})
        Tenant(self.cluster, "/").permit(user)


class Verifiers(WithScram):
    def accepts(self, password: str, user: str = "ann", protocol: type[Kafka] = Scram) -> bool:
        try:
            with protocol(Login(self.cluster.listeners(), "/", user, password)):
                return True
        except RefusedError:
            return False

    def test_an_existing_user_gets_them_with_its_password_and_they_follow_it(self) -> None:
        self.put(password_hash=HASH)
        self.assertEqual([self.accepts("guest"), self.accepts("guest", protocol=Kafka)], [False, True])
        self.explained("the user has no verifier: set the password again")
        self.put(password="first")
        self.assertTrue(self.accepts("first"))
        self.put(password="second")
        self.assertEqual([self.accepts("first"), self.accepts("second")], [False, True])
        self.explained("the password is wrong")
        self.put(password_hash=self.cluster.api("GET", "users", "ann")["password_hash"], tags="management")
        self.assertTrue(self.accepts("second"))
        self.put(password_hash=HASH)
        self.assertFalse(self.accepts("second"))

    def test_definitions_carry_them_but_only_with_their_own_hash(self) -> None:
        self.put(password="secret")
        definitions = self.cluster.api("GET", "definitions")
        self.start(scram={"enabled": True})
        self.cluster.api("POST", "definitions", body=definitions)
        self.assertTrue(self.accepts("secret"))
        (ann,) = (it for it in definitions["users"] if it["name"] == "ann")
        self.put(password_hash=HASH, scram_verifiers=ann["scram_verifiers"])
        self.assertFalse(self.accepts("secret"))
        for field, value in ("scram_verifiers", ["SCRAM-SHA-1$1:a$b:c"]), ("scram_password", "another"):
            status, content = self.cluster.ask("PUT", "users", "ann", body={"tags": "", "password_hash": HASH, field: value})
            self.assertEqual((status, field in content["reason"]), (400, True))

    def test_an_empty_list_removes_them(self) -> None:
        fields: dict[str, Any] = {"name": "ann", "tags": "", "password_hash": HASH, "scram_verifiers": []}
        for request, body in (("PUT", "users", "ann"), fields), (("POST", "definitions"), {"users": [fields]}):
            self.put(password_hash=HASH, scram_password="guest")
            self.assertTrue(self.accepts("guest"))
            self.cluster.api(*request, body=body)
            self.assertEqual([self.accepts("guest"), self.accepts("guest", protocol=Kafka)], [False, True])

    def test_none_are_made_unless_scram_is_on(self) -> None:
        self.start()
        self.put(password="secret")
        self.assertNotIn("SCRAM", str(self.cluster.api("GET", "definitions")))

    def exchange(self, user: str) -> tuple[dict[str, str], bytes]:
        """The challenge, and the response to a wrong proof."""

        def send(message: str) -> bytes:
            client.sendall(struct.pack(">ihhihi", 14 + len(message), 36, 0, 1, 0, len(message)) + message.encode())
            with client.makefile("rb") as response:
                return response.read(int.from_bytes(response.read(4)))

        with socket.create_connection((HOST, self.cluster.listeners()["kafka"]), TIMEOUT) as client:
            call(client, 17, 1, string(MECHANISMS[0]))
            challenge = {it[0]: it[2:] for it in send(f"n,,n={user},r=nonce")[12:].decode().split(",")}
            return challenge, send(f"c=biws,r={challenge['r']},p={base64.b64encode(bytes(32)).decode()}")

    def test_an_unknown_user_looks_like_a_wrong_password(self) -> None:
        self.put(password="secret")
        self.put("bob", password_hash=HASH)
        challenges, refusals = zip(*map(self.exchange, ["ann", "bob", "eve"] * 2), strict=True)
        self.assertEqual({(len(it["r"]), len(it["s"]), it["i"]) for it in challenges}, {(37, 24, "4096")})
        self.assertEqual([len({it[field] for it in challenges}) for field in "rs"], [6, 3])
        self.assertEqual(len(set(refusals)), 1)
        self.assertIn(b"invalid credentials", refusals[0])
        self.explained("there is no stored user of this name")


@pytest.mark.slow
@pytest.mark.needs("kafka")
class Libraries(WithScram):
    def assert_echoes(self, client: str) -> None:
        """SCRAM escapes `,` and `=` in a name. The topic exists only in the user's virtual host."""
        self.put("a,b=c", password="pass,word")
        self.tenant.permit("a,b=c")
        for mechanism in MECHANISMS:
            self.cluster.api("PUT", "holdfast", "topics", self.tenant.vhost, mechanism, body={"partitions": 1})
            command = ["env", f"SCRAM={mechanism} {self.tenant.vhost}:a,b=c pass,word", *CLIENTS[client], self.cluster.members()[0]["kafka"], mechanism]
            with brokers.client_program(command, INSTALLED, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as program:
                assert program.stdout
                print("m", file=program.stdin, flush=True)
                os.set_blocking(program.stdout.fileno(), False)
                self.assertEqual(brokers.until("the record", program.stdout.readline).strip(), "m")
                connections = self.cluster.api("GET", "vhosts", self.tenant.vhost, "connections")
                self.assertEqual({it["user"] for it in connections}, {"a,b=c"})

    def test_librdkafka(self) -> None:
        self.assert_echoes("confluent-kafka")

    def test_java(self) -> None:
        self.assert_echoes("java")

    def test_franz_go(self) -> None:
        self.assert_echoes("franz-go")

    def test_kafkajs(self) -> None:
        self.assert_echoes("kafkajs")
