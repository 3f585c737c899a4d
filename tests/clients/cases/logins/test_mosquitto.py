"""`convert-mosquitto`, compared with a real Mosquitto that reads the same files.

The variable ACL_FILES names a folder with more files to compare.
"""

import gc
import itertools
import json
import os
import platform
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest

import servers
from cases.logins.case import Case
from cases.mqtt.test_bridge import MOSQUITTO, listens
from cases.promises.logins import OfMosquitto
from cases.promises.protocols import Amqp, Amqp1, Kafka, Stomp
from cases.promises.tenant import Login, Tenant
from harness import HOST, TIMEOUT, brokers, dialects

pytestmark = pytest.mark.ci

FILES = [Path(__file__).with_name("corners.acl"), MOSQUITTO / "usr/share/doc/mosquitto/examples/aclfile.example"]
LIBRARIES = {"LD_LIBRARY_PATH": ":".join(f"{MOSQUITTO}/{it}/{platform.machine()}-linux-gnu" for it in ("lib", "usr/lib"))}
# The comparison needs a user who may publish everything, and a topic that everybody gets.
ADDED = "\npattern read the-end\nuser sender\ntopic write #\n"
FAILURE = 128


def client_id(user: str | None) -> str:
    return f"id-{user}"


def filters_of(acl: str, user: str | None) -> set[str]:
    filters = re.findall(r"^(?:topic|pattern) +(?:(?:read|write|readwrite|deny) +)?(.*\S)", acl, re.MULTILINE)
    return {it.replace("%u", str(user)).replace("%c", client_id(user)) for it in filters}


def topics_around(filters: set[str]) -> list[str]:
    """Topics that match, and some that just miss."""
    matching = {it.replace("+", "x").replace("#", "y/z") for it in filters} | {it.replace("+", "x").removesuffix("/#") for it in filters - {"#"}}
    near = {topic for it in matching for topic in (it, f"{it}/more", f"{it}s", it.rpartition("/")[0], it.replace(".", "/"))}
    return sorted(near - {""})


class WithFiles(Case):
    def convert(self, passwords: str, acl: str, *options: str) -> "subprocess.CompletedProcess[str]":
        (self.folder / "passwords").write_text(passwords)
        (self.folder / "acl").write_text(acl)
        command = [brokers.RUN.program, "convert-mosquitto", "--password-file=passwords", "--acl-file=acl", *options]
        return subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False, timeout=brokers.PATIENCE)

    def import_users(self, names: list[str], acl: str) -> tuple[int, Any]:
        done = self.convert("".join(f"{it}:{OfMosquitto.fields['password_hash']}\n" for it in names), acl)
        return self.cluster.ask("POST", "definitions", body=json.loads(done.stdout))

    def bytes_per_user(self, count: int) -> int:
        """The growth of the member's resident memory, without mapped files."""

        def resident() -> int:
            status = Path(f"/proc/{self.cluster.members()[0]['pid']}/status").read_text()
            return int(status.partition("RssAnon:")[2].split()[0]) << 10

        self.start()
        before, acl = resident(), "pattern devices/%u/#\npattern read commands/%c/+\npattern deny devices/%u/firmware\n"
        for first in range(0, count, 1000):
            self.assertEqual(self.import_users([f"device-{it}" for it in range(first, first + 1000)], acl)[0], 204)
        device = self.mqtt("device-7", "guest")
        self.assertEqual([device.subscribe(f"devices/{it}") for it in ("device-7/a", "device-7/firmware", "device-8/a")], [1, 135, 135])
        return (resident() - before) // count


@pytest.mark.slow
class Fleet(WithFiles):
    def test_each_of_50000_users_takes_at_most_2_kib(self) -> None:
        each = self.bytes_per_user(50_000)
        print(f"{each} bytes for each user")
        self.assertLessEqual(each, 2048)


class Conversion(WithFiles):
    ANN = f"ann:{OfMosquitto.fields['password_hash']}\r\n"

    def test_each_line_that_is_not_converted_exactly_is_named(self) -> None:
        done = self.convert(f"{self.ANN}bob:plain-secret\n", "topic a\nuser ann\ntopic b/#\ntopic deny b/c\nuser eve\ntopic c\n")
        self.assertEqual((done.returncode, re.findall(r"^\w+:\d+", done.stderr, re.MULTILINE)), (1, ["passwords:2", "acl:1", "acl:4", "acl:6"]))
        self.assertNotIn("plain-secret", done.stdout + done.stderr)
        self.assertEqual([it["name"] for it in json.loads(done.stdout)["users"]], ["ann"])

    def test_a_malformed_rule_converts_nothing(self) -> None:
        for rule in "topic dney a", "topic a/#/b", "deny a", "user", "topic deny\ta":
            done = self.convert(self.ANN, f"user ann\n{rule}\n")
            self.assertEqual((done.returncode, done.stdout, "acl:2:" in done.stderr), (65, "", True))
        self.assertIn("CR alone", self.convert(self.ANN, "# rules\ruser ann\r").stderr)

    def test_a_rule_by_which_mosquitto_filters_is_named(self) -> None:
        done = self.convert(self.ANN, "pattern write state/%c\npattern owntracks/%u/#\n")
        self.assertEqual((done.returncode, re.findall(r"^acl:\d+", done.stderr, re.MULTILINE)), (1, ["acl:2"]))
        self.assertIn("owntracks/+/# is rejected", done.stderr)

    def test_no_administrator_is_replaced_and_other_users_are_named(self) -> None:
        self.start()
        Tenant(self.cluster, "/").user("app")
        status, content = self.import_users(["guest", "app", "ann"], "pattern own/%u\n")
        self.assertEqual(status, 400)
        self.assertIn("'guest' is an administrator", content["reason"])
        self.assertEqual([it["name"] for it in content["warnings"]], ["app"])
        self.assertEqual(self.cluster.api("GET", "permissions", "/", "guest")["configure"], ".*")
        self.assertEqual([self.mqtt("guest", "guest").subscribe("#"), self.mqtt("ann", "guest").subscribe("own/ann")], [1, 1])

    def test_a_client_id_or_name_is_one_level(self) -> None:
        self.start()
        self.import_users(["ann", "ann/b"], "pattern ids/%c/#\npattern users/%u/#\npattern all/#\npattern deny all/%c\n")
        self.assertEqual(self.mqtt("ann", "guest", "a.b").subscribe("ids/a.b/c"), 1)
        client = self.mqtt("ann/b", "guest", "a/b")
        self.assertEqual([client.subscribe(it) for it in ("ids/a/b/c", "users/ann/b/c", "all/a/b", "all/c")], [135, 135, 135, 1])

    def test_users_have_no_compiled_patterns(self) -> None:
        """With so few, the buffers of the import count most. `Fleet` has the real figure."""
        self.assertLess(self.bytes_per_user(1000), 20 << 10)

    def test_a_converted_user_has_only_mqtt(self) -> None:
        self.start()
        done = self.convert(self.ANN, "user ann\ntopic a/#\n")
        self.assertEqual(done.returncode, 0)
        self.cluster.api("POST", "definitions", body=json.loads(done.stdout))
        self.cluster.api("POST", "definitions", body=self.cluster.api("GET", "definitions"))
        self.assertEqual([self.mqtt("ann", "guest").subscribe(it) for it in ("a/+", "$share/g/a/b", "#")], [1, 1, 135])
        for protocol in Amqp, Amqp1, Stomp, Kafka:
            self.assertRaises(protocol.refusals, protocol(Login(self.cluster.listeners(), "/", "ann")).__enter__)
        self.explained("can connect only over MQTT")


@pytest.mark.slow
@pytest.mark.needs("mosquitto")
class Comparison(WithFiles):
    maxDiff = None

    def hashed(self, users: list[str]) -> str:
        """In both formats of Mosquitto. Each password is the user's name."""
        file = self.folder / "hashed"
        file.write_text("")
        for user, kind in zip(users, itertools.cycle(["sha512-pbkdf2", "sha512"])):
            subprocess.run([MOSQUITTO / "usr/bin/mosquitto_passwd", "-H", kind, "-b", file, user, user], env=LIBRARIES, check=True)
        return file.read_text()

    def start_mosquitto(self) -> int:
        port = servers.free_port()
        lines = [f"listener {port} {HOST}", "allow_anonymous true", "password_file passwords", "acl_file acl", "log_type error"]
        (self.folder / "settings").write_text("\n".join([*lines, "set_tcp_nodelay true", "max_queued_messages 0", ""]))
        # If root starts it, it becomes another user.
        self.folder.chmod(0o755)
        self.addCleanup(self.enterContext(subprocess.Popen([MOSQUITTO / "usr/sbin/mosquitto", "-c", "settings"], cwd=self.folder, env=LIBRARIES)).kill)
        brokers.until("Mosquitto", lambda: listens(port), TIMEOUT)
        return port

    def client(self, port: int, user: str | None) -> dialects.Mqtt:
        client = self.mqtt(user, user, client_id(user), port=port)
        self.assertEqual(client.code, 0, user)
        return client

    def writable(self, port: int, user: str | None, topics: list[str]) -> set[str]:
        allowed, remaining = set(), topics[::-1]
        # Holdfast closes the connection at a forbidden topic.
        while remaining:
            client = self.client(port, user)
            client.paho.user_data_set(client.responses)
            client.paho.on_publish = client.paho.on_disconnect = lambda _c, responses, _id, code, _p: responses.put(code.value)
            while remaining:
                client.paho.publish(topic := remaining.pop(), "m", 1)
                if client.responses.get(timeout=TIMEOUT) >= FAILURE:
                    break
                allowed.add(topic)
            client.leave()
        gc.collect()
        return allowed

    def received(self, port: int, user: str | None, filters: list[str], topics: list[str]) -> set[str]:
        """Mosquitto accepts each subscription and filters its messages, so only deliveries can be compared."""
        client = self.client(port, user)
        client.paho.subscribe([(it, 0) for it in (*filters, "the-end")])
        client.responses.get(timeout=TIMEOUT)
        self.writable(port, "sender", [*topics, "the-end"])
        found = set(iter(lambda: str(client.next().topic), "the-end"))
        client.leave()
        # Each broker has its own figures.
        return {it for it in found if it in topics or it == "$SYS/broker/version" or not it.startswith("$SYS/")}

    def compare(self, acl: str) -> None:
        users = [*dict.fromkeys(re.findall(r"^user +(.*\S)", acl, re.MULTILINE)), "unlisted"]
        done = self.convert(self.hashed([*users, "sender"]), acl + ADDED, "--anonymous-user=anybody")
        self.start({"HOLDFAST_LISTENERS": json.dumps({"mqtt": {"anonymousUser": "anybody"}})})
        self.cluster.api("POST", "definitions", body=json.loads(done.stdout))
        ports = self.start_mosquitto(), self.cluster.listeners()["mqtt"]
        self.assertNotIn(0, [self.mqtt(user, "wrong", port=port).code for port in ports for user in users[:2]])
        for user in (*users, None):
            filters = filters_of(acl, user) | filters_of(acl, "another")
            topics = topics_around(filters)
            with self.subTest(user=user):
                self.assertEqual(*(self.writable(port, user, topics) for port in ports))
                self.assertEqual(*(self.received(port, user, [*topics, *filters, "#", "+/#", "+/+"], topics) for port in ports))
                if " deny " not in acl:
                    self.assertEqual(*(self.received(port, user, list(filters), topics) for port in ports))

    def test_the_same_clients_may_publish_and_receive_the_same_topics(self) -> None:
        for file in FILES + (sorted(Path(os.environ["ACL_FILES"]).iterdir()) if "ACL_FILES" in os.environ else []):
            with self.subTest(file.name):
                self.compare(file.read_text())
