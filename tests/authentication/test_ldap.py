"""Logins with a real OpenLDAP server, which accepts an empty password as Active Directory does."""

import contextlib
import signal
import socketserver
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pika
import pytest

from identity import INSTALLED, Process, WithBroker, until

pytestmark = [pytest.mark.slow, pytest.mark.needs("slapd")]

SLAPD = INSTALLED / "slapd"
CONFIGURATION = f"""
include {SLAPD}/etc/ldap/schema/core.schema
include {SLAPD}/etc/ldap/schema/cosine.schema
include {SLAPD}/etc/ldap/schema/nis.schema
modulepath {SLAPD}/usr/lib/ldap
moduleload back_mdb
moduleload memberof
TLSCertificateFile tls.crt
TLSCertificateKeyFile tls.key
allow bind_anon_dn
database mdb
suffix dc=test
directory .
access to * by users read by anonymous auth
"""
SHOP = "cn=shop,dc=test"
SPECIAL = "o'neil, (jr)*"


def person(dn: str, uid: str, group: str = SHOP) -> str:
    return f"dn: {dn}\nobjectClass: account\nobjectClass: simpleSecurityObject\nuid: {uid}\nuserPassword: right\nmemberOf: {group}"


ENTRIES = [
    "dn: dc=test\nobjectClass: domain\ndc: test",
    "dn: ou=other,dc=test\nobjectClass: organizationalUnit\nou: other",
    f"dn: {SHOP}\nobjectClass: groupOfNames\ncn: shop\nmember: uid=bob,dc=test",
    # Two groups above it, which also contain each other.
    f"dn: cn=sales,dc=test\nobjectClass: groupOfNames\ncn: sales\nmember: {SHOP}\nmember: cn=staff,dc=test",
    "dn: cn=staff,dc=test\nobjectClass: groupOfNames\ncn: staff\nmember: cn=sales,dc=test",
    "dn: cn=unix,dc=test\nobjectClass: posixGroup\ncn: unix\ngidNumber: 1\nmemberUid: bob",
    *(person(f"uid={name},dc=test", name) for name in ["Ann", "admin", "twin", "reader"]),
    *(person(f"uid={name},ou=other,dc=test", name) for name in ["twin", "boss"]),
    person("uid=bob,dc=test", "bob", "cn=guests,dc=test"),
    person(r"uid=o'neil\, (jr)*,dc=test", SPECIAL),
]
PATTERN = {"userSearch": None, "userDnPattern": "uid=${username},dc=test", "bindUsernameFile": None, "bindPasswordFile": None}


class Directory(WithBroker):
    slapd: Process
    ldap: str
    ldaps: str

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        site, program = cls.site, str(SLAPD / "usr/sbin/slapd")
        cls.ldap, cls.ldaps = (f"{scheme}://127.0.0.1:{site.port()}" for scheme in ["ldap", "ldaps"])
        libraries = {"LD_LIBRARY_PATH": ":".join(map(str, SLAPD.glob("usr/lib/*-linux-gnu")))}
        options = ["-f", site.file("slapd.conf", CONFIGURATION)]
        subprocess.run([program, "-T", "add", *options], input="\n\n".join(ENTRIES) + "\n", text=True, cwd=site.folder, env=libraries, check=True)
        cls.slapd = Process(site, program, *options, "-h", f"{cls.ldap} {cls.ldaps}", "-d", "stats", **libraries)
        cls.slapd.logs("slapd starting")

    def start(self, **changes: Any) -> None:
        usual = {
            "urls": [self.ldaps],
            "caFile": str(self.site.ca),
            "bindUsernameFile": self.site.file("username", "\ufeffuid=reader,dc=test\r\n"),
            "bindPasswordFile": self.site.file("password", "right\n"),
            "userSearch": {"base": "dc=test", "attribute": "UID"},
            "groups": {"CN=Shop, DC=test": ["tag:management", "configure:%2F/{username}", "write:*/*"], "cn=unix,dc=test": ["read:*/*"]},
        }
        self.broker.start(ldap=usual | changes)

    def binds(self, name: str) -> int:
        return self.slapd.log().count(f'BIND dn="uid={name},dc=test" method=')

    def assert_unavailable(self, reason: str, user: str = "ann") -> None:
        """The client is told to try again, and the administrator the reason."""
        self.assertRaisesRegex(pika.exceptions.AMQPConnectionError, "320.*try again", self.connect, "right", user)
        self.assertIn(reason, self.broker.authenticate_user("right", user))

    def test_a_wrong_password_of_the_reader_is_not_blamed_on_the_user(self) -> None:
        self.start(bindPasswordFile=self.site.file("outdated", "wrong"))
        self.assert_unavailable('rejects the credentials of "uid=reader')

    def test_search_and_bind(self) -> None:
        self.start()
        self.assert_publishes(self.connect("right", " aNN"), "Ann")
        self.assertIn('user: Ann\nsource: ldap\ntags: ["management"]', self.broker.authenticate_user("right", "ann"))
        self.assert_publishes(self.connect("right", SPECIAL), SPECIAL)
        for user, password, reason in [
            ("ann", "", "the password is empty"),
            ("ann", "wrong", "rejects the credentials"),
            ("an*", "right", "0 entries"),
            ("ann)(uid=*", "right", "0 entries"),
            (r"\61nn", "right", "0 entries"),
            ("twin", "right", "2 entries"),
            ("bob", "right", 'its groups are ["cn=guests,dc=test"]'),
            ("admin", "right", "the password is wrong"),
            ("ADMIN", "right", "has the name of a stored user"),
        ]:
            with self.subTest(user):
                self.assert_refused(password, reason, user)

    def test_a_pattern_with_start_tls_and_stored_permissions(self) -> None:
        self.start(urls=[self.ldap], groups={}, **PATTERN)
        self.broker.store_user("twin", "auth:ldap")
        self.addCleanup(self.broker.api, "DELETE", "users/twin")
        self.assert_publishes(self.connect("right", "Twin"))
        self.assert_refused("", "the password is empty", "twin")
        self.assert_refused("right", "rejects the credentials", "twin,ou=other")
        self.assert_refused("right", "with the tag auth:ldap", "ann")

    def test_groups_by_search(self) -> None:
        for attribute, scope in [("member", "write:*/*"), ("memberUid", "read:*/*")]:
            self.start(groupSearch={"base": "dc=test", "attribute": attribute})
            self.assertIn(scope, self.broker.authenticate_user("right", "bob"))
            self.assert_refused("right", "its groups are []", "ann")

    def test_nested_groups_count_up_to_the_depth(self) -> None:
        settings = {"groupSearch": {"base": "dc=test", "attribute": "member"}, "groups": {"cn=staff,dc=test": ["read:*/*"]}}
        self.start(nestedGroupDepth=1, **settings)
        self.assert_refused("right", f'its groups are ["{SHOP}","cn=sales,dc=test"]', "bob")
        for depth in 2, 10:
            self.start(nestedGroupDepth=depth, **settings)
            self.connect("right", "bob")

    def test_no_password_goes_to_an_untrusted_server(self) -> None:
        self.start(urls=[self.ldap, self.ldaps], caFile=None, **PATTERN)
        self.assert_unavailable("invalid peer certificate", "boss")
        self.assertEqual(self.binds("boss"), 0)
        self.start(urls=[self.ldap], caFile=None, insecure=True)
        self.connect("right", "ann")

    def test_failover_repeats_no_password_and_a_success_is_remembered(self) -> None:
        self.start(urls=[f"ldaps://127.0.0.1:{self.site.port()}", self.ldaps, self.ldap])
        before = self.binds("Ann")
        for _ in range(3):
            self.connect("right", "ann")
        self.assertRaises(pika.exceptions.ProbableAuthenticationError, self.connect, "wrong", "ann")
        self.assertEqual(self.binds("Ann"), before + 2)

    def test_a_frozen_directory_delays_nobody_else(self) -> None:
        self.slapd.child.send_signal(signal.SIGSTOP)
        self.addCleanup(self.slapd.child.send_signal, signal.SIGCONT)
        self.start()
        with ThreadPoolExecutor(12) as pool:
            waiting = [pool.submit(self.connect, "right", f"user{it}") for it in range(12)]
            until(lambda: "rabbitmq_connections_opened_total 12" in self.broker.monitoring("metrics")[1], self.broker.process.log)
            self.assert_serves_stored_users()
            self.assertFalse(all(it.done() for it in waiting))
        self.broker.process.logs("no response within 5 s")
        self.broker.reports("ldap", 0)
        self.slapd.child.send_signal(signal.SIGCONT)
        self.connect("right", "ann")

    def test_garbage_is_a_failure_of_that_server(self) -> None:
        def serve(response: bytes) -> str:
            class Garbage(socketserver.BaseRequestHandler):
                def handle(self) -> None:
                    self.request.recv(1000)
                    self.request.sendall(response)

            server = self.enterContext(socketserver.TCPServer(("127.0.0.1", 0), Garbage))
            threading.Thread(target=server.serve_forever).start()
            self.addCleanup(server.shutdown)
            return f"ldap://127.0.0.1:{server.server_address[1]}"

        # Another protocol, an empty message, and a response to the bind without a result.
        urls = list(map(serve, [b"HTTP/1.1 400 Bad Request\r\n\r\n", bytes.fromhex("3000"), bytes.fromhex("30050201016100")]))
        self.start(urls=urls, insecure=True)
        self.assert_unavailable("does not speak LDAP")
        self.broker.reports("ldap", 0)
        self.assert_serves_stored_users()
        self.start(urls=[*urls, self.ldap], insecure=True)
        self.connect("right", "ann")

    def test_an_endless_response_is_cut_off(self) -> None:
        class Endless(socketserver.BaseRequestHandler):
            def handle(self) -> None:
                self.request.recv(1000)
                with contextlib.suppress(OSError):
                    # A message of 1 GiB begins.
                    self.request.sendall(bytes.fromhex("308440000000") + bytes(20 << 20))
                    self.request.recv(1)

        server = self.enterContext(socketserver.TCPServer(("127.0.0.1", 0), Endless))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        self.start(urls=[f"ldap://127.0.0.1:{server.server_address[1]}"], insecure=True)
        self.assert_unavailable("has sent more than 2 MiB")
        self.assert_recorded("has sent more than 2 MiB")
        self.assert_serves_stored_users()
