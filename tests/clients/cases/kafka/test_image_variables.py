"""A single member with the variables of Kafka's images."""

import contextlib
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka.admin import AclBinding, AdminClient, ConfigResource

import launch
import servers
from harness import HOST, TIMEOUT

pytestmark = pytest.mark.ci

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
AUTHORIZER = {"KAFKA_AUTHORIZER_CLASS_NAME": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
SASL = {"KAFKA_SASL_ENABLED_MECHANISMS": "PLAIN", "KAFKA_LISTENER_NAME_B_PLAIN_SASL_JAAS_CONFIG": f'{PLAIN} user_app="s3cret" user_ops="s3cret";'}


class Member:
    """It has the listeners A and B, and the controller's listener C. Its data outlasts a start."""

    def __init__(self, broker: Path, folder: Path) -> None:
        self.broker, self.folder, self.log = broker, folder, folder / "log"
        self.ports = {name: servers.free_port() for name in "ABC"}
        self.running = contextlib.ExitStack()

    def start(self, b: str = "PLAINTEXT", a: str = "PLAINTEXT", **variables: str) -> str:
        """Returns the log."""
        self.running.close()
        self.log.unlink(missing_ok=True)
        listeners = {
            "KAFKA_LISTENERS": ", ".join(f"{name}://:{port}" for name, port in self.ports.items()),
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": f"A:{a},b:{b},C:PLAINTEXT\r",
            "KAFKA_CONTROLLER_LISTENER_NAMES": "C",
        }
        ports = {f"{name}port": servers.free_port() for name in ("", "management-", "metrics-", "admin-")}
        self.running.enter_context(launch.single(self.broker, self.log, ports, listeners | variables))
        assert "s3cret" not in self.log.read_text()
        return self.log.read_text()

    def open_listeners(self) -> str:
        def is_open(name: str) -> bool:
            with socket.socket() as probe:
                return probe.connect_ex((HOST, self.ports[name])) == 0

        return "".join(filter(is_open, self.ports))

    def tool(self, command: str, listener: str = "A", login: str = "") -> subprocess.CompletedProcess[str]:
        user, _, password = login.rpartition(":")
        file = self.folder / "client.properties"
        file.write_text(login and f'security.protocol=SASL_PLAINTEXT\nsasl.jaas.config={PLAIN} \\\n username="{user}" password="{password}";')
        words = [*command.split(), f"--bootstrap-server={HOST}:{self.ports[listener]}", f"--command-config={file}"]
        return subprocess.run(words, executable=self.broker, capture_output=True, text=True, check=False)

    def admitted(self, listener: str, *logins: str) -> list[str]:
        return [login for login in logins if self.tool("kafka-topics --list", listener, login).returncode == 0]


@pytest.fixture
def member(broker: Path, tmp_path: Path) -> Iterator[Member]:
    member = Member(broker, tmp_path)
    with member.running:
        yield member


def test_listeners_limits_and_defaults_apply_and_the_rest_is_named(member: Member) -> None:
    variables = {
        "KAFKA_ADVERTISED_LISTENERS": "B://kafka.test:7",
        "KAFKA_CFG_NUM_PARTITIONS": "3",
        "KAFKA_LOG_RETENTION_HOURS": "2",
        "KAFKA_LOG_RETENTION_BYTES": "lots",
        "KAFKA_MESSAGE_MAX_BYTES": "2000000000",
        "KAFKA_AUTO_CREATE_TOPICS_ENABLE": "False",
        "KAFKA_CREATE_TOPICS": "prices:2:1:compact,wrong:x,a/b:1:1",
        "KAFKA_SSL_KEY_PASSWORD": "s3cret",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@a:1,2@b:1",
    }
    log = member.start(**variables)
    for text in "KAFKA_SSL_KEY_PASSWORD", "RETENTION_BYTES is ignored", "16777216 instead", "wrong:x", "a%2Fb", "several brokers":
        assert text in log
    assert "NUM_PARTITIONS" not in log
    assert member.open_listeners() == "AB"
    assert member.tool("kafka-broker-api-versions.sh", "B").stdout.startswith("kafka.test:7 ")
    assert member.tool("kafka-cluster.sh cluster-id").stdout.startswith("Cluster ID: ")
    create = "kafka-topics --create --topic orders"
    assert [member.tool(it).returncode for it in (create, create, f"{create} --if-not-exists")] == [0, 1, 0]
    admin = AdminClient({"bootstrap.servers": f"{HOST}:{member.ports['A']}"})
    assert admin.list_topics("missing", TIMEOUT).topics["missing"].error
    assert member.tool("kafka-topics --describe").stdout == "Topic: orders\tPartitionCount: 3\nTopic: prices\tPartitionCount: 2\n"
    orders, prices = (it.result() for it in admin.describe_configs([ConfigResource("topic", name) for name in ("orders", "prices")]).values())
    assert [orders["retention.ms"].value, orders["max.message.bytes"].value, prices["cleanup.policy"].value] == ["7200000", "16777216", "compact"]


def test_a_protected_listener_admits_only_its_present_users(member: Member) -> None:
    assert "but AMQP and the console do" in member.start("SASL_PLAINTEXT", **SASL)
    assert member.admitted("A", "") == [""]
    assert member.admitted("B", "", "guest:guest", "/:guest:guest", "app:wrong", "app:s3cret") == ["app:s3cret"]
    jaas = f"""\ufeffKafkaClient {{ {PLAIN} user_client="x"; }};\r
        KafkaServer {{ {PLAIN} /* user_ops="s3cret" */ user_app="a;b//c" // user_ops="s3cret"\r
            user_guest="guest"; }};
        a.KafkaServer {{ {PLAIN} user_inner = x; }};"""
    (member.folder / "jaas").write_text(jaas)
    member.start("SASL_PLAINTEXT", "SASL_PLAINTEXT", KAFKA_SASL_ENABLED_MECHANISMS="plain", KAFKA_OPTS="-Djava.security.auth.login.config=jaas")
    assert member.admitted("B", "guest:guest", "client:x", "inner:x", "ops:s3cret", "app:s3cret", "app:a;b//c") == ["app:a;b//c"]
    assert member.admitted("A", "inner:x") == ["inner:x"]


def test_only_the_enabled_mechanisms_are_offered(member: Member) -> None:
    member.start("SASL_PLAINTEXT", KAFKA_CFG_SASL_ENABLED_MECHANISMS="SCRAM-SHA-512", KAFKA_CLIENT_USERS="app", KAFKA_CLIENT_PASSWORDS="s3cret")
    assert not member.admitted("B", "app:s3cret")
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "app", "sasl.password": "s3cret"}
    assert AdminClient({"bootstrap.servers": f"{HOST}:{member.ports['B']}", **login}).list_topics(timeout=TIMEOUT).brokers


def test_an_authorizer_leaves_permissions_only_to_super_users(member: Member) -> None:
    member.start("SASL_PLAINTEXT", **SASL)
    assert member.tool("kafka-topics --create --topic orders", "B", "app:s3cret").returncode == 0
    assert "listener A stays closed" in member.start("SASL_PLAINTEXT", **SASL, **AUTHORIZER, KAFKA_SUPER_USERS="User:ops")
    assert member.open_listeners() == "B"
    assert [member.tool("kafka-topics --list", "B", f"{user}:s3cret").stdout for user in ("app", "ops")] == ["", "orders\n"]


def test_a_start_with_a_closed_listener_locks_its_users_out_and_keeps_their_acls(member: Member) -> None:
    protected = SASL | AUTHORIZER | {"KAFKA_SUPER_USERS": "User:ops;User:boss"}
    assert 'no effect on "boss"' in member.start("SASL_PLAINTEXT", **protected)
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "ops", "sasl.password": "s3cret"}
    admin = AdminClient({"bootstrap.servers": f"{HOST}:{member.ports['B']}", **login})
    acl = AclBinding("topic", "orders", "literal", "User:app", "*", "all", "allow")
    admin.create_acls([acl])[acl].result(TIMEOUT)
    member.start("SASL_PLAINTEXT", KAFKA_SASL_ENABLED_MECHANISMS="PLAIN", KAFKA_OPTS="-Djava.security.auth.login.config=none")
    assert not member.admitted("A", "app:s3cret", "ops:s3cret")
    member.start("SASL_PLAINTEXT", **protected)
    assert [member.tool(f"kafka-topics --create --topic {it}", "B", "app:s3cret").returncode == 0 for it in ("orders", "other")] == [True, False]


def test_no_login_requirement_is_weakened(member: Member) -> None:
    member.start("SASL_PLAINTEXT", **SASL, RABBITMQ_DEFAULT_USER="ops", RABBITMQ_DEFAULT_PASS="own")
    for listener in "AB":
        assert member.admitted(listener, "", "ops:s3cret", "ops:own") == ["ops:own"]


def test_holdfasts_own_variables_are_no_way_around_a_login(member: Member) -> None:
    own_port = str(member.ports["C"])
    member.start(HOLDFAST_KAFKA_PORT=own_port, HOLDFAST_LISTENERS='{"kafka": {"anonymousUser": null}}')
    assert [member.admitted(listener, "", "guest:guest") for listener in "ABC"] == [["guest:guest"]] * 3
    member.start("SASL_PLAINTEXT", **SASL, HOLDFAST_KAFKA_PORT=own_port)
    assert member.admitted("C", "", "guest:guest", "app:s3cret") == ["app:s3cret"]
    member.start(HOLDFAST_KAFKA_PORT="0")
    assert not member.open_listeners()


@pytest.mark.parametrize(
    ("protocol", "variables", "still_open", "cause"),
    [
        ("SASL_SSL", SASL, "A", "needs TLS"),
        ("PLAINTXT", {}, "A", "protocol is unknown"),
        ("SASL_PLAINTEXT", {}, "A", "GSSAPI"),
        ("SASL_PLAINTEXT", SASL | {"KAFKA_LISTENER_NAME_B_PLAIN_SASL_SERVER_CALLBACK_HANDLER_CLASS": "Own"}, "A", "callback handler"),
        ("SASL_PLAINTEXT", {"KAFKA_SASL_ENABLED_MECHANISMS": "PLAIN", "KAFKA_OPTS": "-Djava.security.auth.login.config=none"}, "A", "cannot read"),
        ("SASL_PLAINTEXT", SASL | AUTHORIZER | {"KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND": "true"}, "", "NO_ACL_FOUND"),
        ("SASL_PLAINTEXT", SASL | {"KAFKA_AUTHORIZER_CLASS_NAME": "Own"}, "", "cannot run here"),
        ("PLAINTEXT", {"KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "A:SSL"}, "", "contradicts"),
        ("PLAINTEXT", {"KAFKA_ADVERTISED_LISTENERS": "kafka:9092"}, "", "NAME://HOST:PORT"),
    ],
)
def test_what_cannot_be_enforced_stays_closed(member: Member, protocol: str, variables: dict[str, str], still_open: str, cause: str) -> None:
    [error] = [line for line in member.start(protocol, **variables).splitlines() if " closed: " in line]
    assert "ERROR" in error and cause in error
    assert member.open_listeners() == still_open
