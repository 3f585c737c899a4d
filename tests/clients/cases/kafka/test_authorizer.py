"""Holdfast and Kafka's StandardAuthorizer get the same ACLs and requests, and must decide alike.

HOLDFAST_ACL_SEEDS sets the number of random sets.
"""

import dataclasses
import functools
import itertools
import json
import os
import random
import subprocess
import tempfile
import unittest
from collections.abc import Iterator
from pathlib import Path
from typing import Any, ClassVar

import pytest
from confluent_kafka import Producer

import servers
from cases.kafka.case import INSTALLED, JAVA
from cases.promises.tenant import HASH, SCRAM
from harness import HOST, brokers
from harness.brokers import PATIENCE, until

pytestmark = [pytest.mark.slow, pytest.mark.needs("kafka-java")]

Fields = dict[str, Any]
TOPIC, GROUP, CLUSTER, TRANSACTION = 2, 3, 4, 5
ANY, MATCH, LITERAL, PREFIXED = 1, 2, 3, 4
ALL, READ, WRITE, OPERATIONS, ON_CLUSTER = 2, 3, 4, range(2, 13), (5, 8, 10, 12)
DENIALS = {29, 30, 31, 53}
# Topics, groups and transactional ids have the same names, so that an ACL that leaks to another type shows.
NAMES = "a", "ab", "b"
DOOMED = "ab-doomed"
DEFAULTS = {"timeout_ms": 30_000, "replica_id": -1, "current_leader_epoch": -1, "acks": -1, "transaction_timeout_ms": 60_000}


@dataclasses.dataclass
class Request:
    api: str
    version: int
    values: Fields
    # The fields of the response that must be equal too.
    shows: tuple[str, ...] = ()
    has_same_code: bool = True


def acl(kind: int, name: str, pattern: int, operation: int) -> Fields:
    return {"resource_type": kind, "resource_name": name, "resource_pattern_type": pattern, "operation": operation, "host": "*", "permission_type": 3}


def acl_filter(**values: Any) -> Fields:
    return {"resource_type_filter": ANY, "pattern_type_filter": ANY, "operation": ANY, "permission_type": ANY} | values


def random_acls(seed: int) -> list[Fields]:
    draw = random.Random(seed)
    choices = (TOPIC, TOPIC, GROUP, TRANSACTION), (*NAMES, "abc", "*"), (LITERAL, PREFIXED), (*OPERATIONS, ALL, READ, READ, WRITE)
    acls = [acl(*(draw.choice(list[Any](it)) for it in choices)) for _ in range(draw.randint(2, 25))]
    return acls + [acl(CLUSTER, "kafka-cluster", LITERAL, it) for it in ON_CLUSTER if draw.random() < 0.15]


SINGLE = {f"single-{kind}-{it}": [acl(kind, "a", PREFIXED, it)] for kind in (TOPIC, GROUP, TRANSACTION) for it in OPERATIONS}
SINGLE |= {f"cluster-{it}": [acl(CLUSTER, "kafka-cluster", LITERAL, it)] for it in ON_CLUSTER}
RANDOM = {f"seed-{seed}": random_acls(seed) for seed in range(int(os.environ.get("HOLDFAST_ACL_SEEDS", "100")))}


def requests(topic: str, group: str, transaction: str) -> Iterator[Request]:
    """Where a request would affect later ones, it is wrong in a way that is found after its authorization."""
    named, config = {"name": topic}, {"resource_type": TOPIC, "resource_name": topic, "validate_only": True, "configs": []}
    member = {"group_id": group, "member_id": "unknown", "generation_id": 99, "member_epoch": 99}
    producer = {"transactional_id": transaction, "producer_id": 999_999}
    operations = {f"include{it}_authorized_operations": True for it in ("", "_topic", "_cluster")}
    yield Request("PRODUCE", 9, named)
    # Kafka checks the transactional id first, and Holdfast the topic.
    yield Request("PRODUCE", 9, {"name": topic[:2]} | producer, has_same_code=False)
    yield Request("FETCH", 11, {"topic": topic, "session_epoch": -1, "forgotten_topics_data": []})
    yield Request("LIST_OFFSETS", 7, named | {"timestamp": -1})
    yield Request("METADATA", 10, named | operations, ("topic_authorized_operations", "cluster_authorized_operations"))
    yield Request("METADATA", 12, {"topics": None}, ("name",))
    yield Request("DESCRIBE_CLUSTER", 0, operations, ("cluster_authorized_operations",))
    yield Request("CREATE_TOPICS", 7, config | named | {"num_partitions": 1, "replication_factor": 1, "assignments": []})
    yield Request("CREATE_PARTITIONS", 3, named | {"count": 2, "assignments": None, "validate_only": True})
    yield Request("DELETE_TOPICS", 5, {"topic_names": "abc"})
    yield Request("DELETE_RECORDS", 2, named)
    yield Request("DESCRIBE_CONFIGS", 4, config | {"configuration_keys": "retention.ms"})
    yield Request("DESCRIBE_CONFIGS", 4, {"resource_type": 4, "resource_name": "0", "configuration_keys": "num.partitions"})
    yield Request("ALTER_CONFIGS", 2, config)
    yield Request("INCREMENTAL_ALTER_CONFIGS", 1, config)
    yield Request("DESCRIBE_LOG_DIRS", 4, {"topic": topic})
    yield Request("DESCRIBE_PRODUCERS", 0, named)
    # Kafka blames the cluster, and Holdfast the topic.
    yield Request("ALTER_PARTITION_REASSIGNMENTS", 0, named, has_same_code=False)
    yield Request("LIST_PARTITION_REASSIGNMENTS", 0, {"topics": None})
    yield Request("FIND_COORDINATOR", 4, {"coordinator_keys": group})
    yield Request("FIND_COORDINATOR", 4, {"coordinator_keys": transaction, "key_type": 1})
    yield Request("JOIN_GROUP", 9, member)
    yield Request("SYNC_GROUP", 4, member)
    yield Request("HEARTBEAT", 4, member)
    yield Request("LEAVE_GROUP", 5, member)
    yield Request("CONSUMER_GROUP_HEARTBEAT", 0, member | {"subscribed_topic_names": topic, "rebalance_timeout_ms": -1, "topic_partitions": None})
    yield Request("OFFSET_COMMIT", 8, named | {"group_id": group, "generation_id_or_member_epoch": -1})
    yield Request("OFFSET_FETCH", 8, member | named)
    yield Request("OFFSET_FETCH", 8, member | {"topics": None}, ("name",))
    yield Request("OFFSET_DELETE", 0, member | named | {"partition_index": 7})
    yield Request("DESCRIBE_GROUPS", 5, operations | {"groups": group}, ("authorized_operations",))
    yield Request("CONSUMER_GROUP_DESCRIBE", 0, operations | {"group_ids": group})
    yield Request("LIST_GROUPS", 3, {}, ("group_id",))
    yield Request("DELETE_GROUPS", 2, {"groups_names": "abc"})
    yield Request("INIT_PRODUCER_ID", 2, {})
    yield Request("INIT_PRODUCER_ID", 2, producer)
    yield Request("ADD_PARTITIONS_TO_TXN", 3, named | {"v3_and_below_transactional_id": transaction, "v3_and_below_producer_id": 999_999})
    yield Request("ADD_OFFSETS_TO_TXN", 3, producer | member)
    yield Request("TXN_OFFSET_COMMIT", 3, producer | member | named)
    yield Request("END_TXN", 3, producer)
    yield Request("WRITE_TXN_MARKERS", 1, producer | named)
    yield Request("DESCRIBE_TRANSACTIONS", 0, {"transactional_ids": transaction})
    yield Request("LIST_TRANSACTIONS", 0, {"state_filters": [], "producer_id_filters": []}, ("transactional_id",))
    yield Request("DESCRIBE_ACLS", 3, acl_filter(principal_filter="User:seed-0"), ("resource_name",))
    yield Request("CREATE_ACLS", 3, acl(TOPIC, "*", LITERAL, ALL) | {"principal": "User:other"})
    yield Request("DELETE_ACLS", 3, acl_filter())
    yield Request("DESCRIBE_CLIENT_QUOTAS", 1, {"components": []})
    yield Request("ALTER_USER_SCRAM_CREDENTIALS", 0, {"name": "other", "mechanism": 1, "upsertions": []})


def found(value: Any, *names: str) -> list[Any]:
    """The values of the fields with these names, at any depth."""
    if isinstance(value, dict):
        return [value[it] for it in names if it in value] + found(list(value.values()), *names)
    return [it for part in value for it in found(part, *names)] if isinstance(value, list) else []


def codes(response: Any) -> set[int]:
    return set(found(response, "error_code", "partition_error_code")) - {0}


def decision(request: Request, response: Any) -> object:
    if denials := codes(response) & DENIALS:
        return denials if request.has_same_code else "denied"
    return [sorted(it for it in found(response, name) if not str(it).startswith("__")) for name in request.shows]


def listed(response: Any) -> list[tuple[Any, ...]]:
    rows = [resource | it for resource in response.get("resources", []) for it in resource["acls"]]
    rows += itertools.chain(*found(response, "matching_acls"))
    return sorted(tuple(it[name] for name in ("resource_type", "resource_name", "pattern_type", "principal", "host", "operation", "permission_type")) for it in rows)


class Authorizer(unittest.TestCase):
    # Holdfast's, and Kafka's.
    ports: ClassVar[tuple[int, int]]
    sender: ClassVar["subprocess.Popen[str]"]

    @classmethod
    def start_kafka(cls) -> int:
        folder, port, controller = Path(cls.enterClassContext(tempfile.TemporaryDirectory())), servers.free_port(), f"{HOST}:{servers.free_port()}"
        inside, users = f"{HOST}:{servers.free_port()}", " ".join(f'user_{it}="guest"' for it in ("guest", *SINGLE, *RANDOM))
        settings = f"""process.roles=broker,controller node.id=0 controller.quorum.voters=0@{controller} log.dirs=data
            listeners=PLAINTEXT://{inside},SASL_PLAINTEXT://{HOST}:{port},CONTROLLER://{controller} controller.listener.names=CONTROLLER
            listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT sasl.enabled.mechanisms=PLAIN
            authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer super.users=User:guest;User:ANONYMOUS
            offsets.topic.replication.factor=1 offsets.topic.num.partitions=1
            transaction.state.log.replication.factor=1 transaction.state.log.min.isr=1 transaction.state.log.num.partitions=1"""
        logins = f"listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required {users};"
        (folder / "server").write_text("\n".join([*settings.split(), logins]))
        subprocess.run([*JAVA, "kafka.tools.StorageTool", "format", "-t", "MkU3OEVBNTcwNTJENDM2Qk", "-c", "server"], cwd=folder, check=True)
        cls.enterClassContext(brokers.client_program([*JAVA, "kafka.Kafka", "server"], INSTALLED, cwd=folder))
        login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "guest", "sasl.password": "guest"}
        Producer({"bootstrap.servers": f"{HOST}:{port}", "log_level": 0, **login}).list_topics(timeout=3 * PATIENCE)
        return port

    @classmethod
    def setUpClass(cls) -> None:
        cluster = cls.enterClassContext(brokers.new_holdfast("authorizer", environment=SCRAM))
        cluster.api("POST", "definitions", body={"users": [{"name": it, "password_hash": HASH, "tags": ""} for it in SINGLE | RANDOM]})
        cls.ports = cluster.listeners()["kafka"], cls.start_kafka()
        cls.sender = cls.enterClassContext(brokers.client_program([*JAVA, "Requests"], INSTALLED, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        cls.prepare(Request("CREATE_ACLS", 3, {"creations": [it | {"principal": f"User:{user}"} for user, acls in (SINGLE | RANDOM).items() for it in acls]}))
        for name in *NAMES, DOOMED:
            cls.create(name)
        for kind in 0, 1:
            cls.prepare(Request("FIND_COORDINATOR", 4, {"coordinator_keys": "a", "key_type": kind}))
        for name, topic in itertools.product(NAMES, NAMES):
            cls.prepare(Request("OFFSET_COMMIT", 8, {"group_id": name, "name": topic, "generation_id_or_member_epoch": -1}))
            cls.prepare(Request("INIT_PRODUCER_ID", 2, {"transactional_id": name}))

    @classmethod
    def ask(cls, request: Request, user: str = "guest") -> list[Any]:
        """The response of each broker."""
        assert cls.sender.stdin
        assert cls.sender.stdout
        responses = []
        for port in cls.ports:
            call = {"port": port, "user": user, "api": request.api, "version": request.version, "values": DEFAULTS | request.values}
            print(json.dumps(call), file=cls.sender.stdin, flush=True)
            line = cls.sender.stdout.readline()
            assert line, f"no response to {call}"
            responses.append(json.loads(line))
        return responses

    @classmethod
    def prepare(cls, request: Request) -> None:
        until(str(request), lambda: not codes(cls.ask(request)))

    @classmethod
    def create(cls, name: str) -> None:
        cls.prepare(Request("METADATA", 12, {"name": name, "allow_auto_topic_creation": True}))

    def is_gone(self, name: str) -> bool:
        return all(map(codes, self.ask(Request("METADATA", 12, {"name": name}))))

    def compare(self, names_of_users: dict[str, list[tuple[str, str, str]]]) -> None:
        differences, denied, count = dict[str, str](), 0, 0
        for user, names in names_of_users.items():
            for request in *(it for three in names for it in requests(*three)), Request("DELETE_TOPICS", 5, {"topic_names": DOOMED}):
                responses = self.ask(request, user)
                ours, theirs = (decision(request, it) for it in responses)
                denied, count = denied + (not isinstance(theirs, list)), count + 1
                if ours != theirs:
                    differences.setdefault(f"{request.api}: {ours}, Kafka {theirs}", f"{user} {request.values} {codes(responses[0])}")
            if not codes(responses):
                until("the deletion", functools.partial(self.is_gone, DOOMED))
            self.create(DOOMED)
        print(f"{count} requests of {len(names_of_users)} users, of which Kafka denied {denied}")
        self.assertFalse(differences, json.dumps(differences, indent=1))
        self.assertTrue(0 < denied < count)

    def test_each_request_with_each_single_acl(self) -> None:
        self.compare({user: [("ab", "ab", "ab"), ("abc", "b", "b")] for user in SINGLE})

    def test_each_request_with_random_acls(self) -> None:
        names = list(itertools.product((*NAMES, "abc"), NAMES, NAMES))
        self.compare({user: random.Random(user).sample(names, 2) for user in RANDOM})

    def test_filters_match_alike_in_each_version(self) -> None:
        draw, matches = random.Random(0), 0
        choices: dict[str, list[Any]] = {
            "resource_type_filter": [ANY, ANY, TOPIC, GROUP, CLUSTER],
            "resource_name_filter": [None, "a", "abc", "*", "kafka-cluster"],
            "pattern_type_filter": [ANY, MATCH, LITERAL, PREFIXED],
            "host_filter": [None, None, "*", HOST],
            "operation": [ANY, ANY, ALL, READ],
            "permission_type": [ANY, ANY, 2, 3],
        }
        for number in range(300):
            values, version, user = {name: draw.choice(it) for name, it in choices.items()}, 1 + number % 3, f"User:filter-{number}"
            # Kafka's broker learns of changes a little later than its controller, so this describes what does not change.
            described = self.ask(Request("DESCRIBE_ACLS", version, values | {"principal_filter": draw.choice([None, "User:seed-0", "User:*"])}))
            ours, theirs = ([it for it in listed(one) if "filter" not in it[3]] for one in described)
            self.assertEqual(ours, theirs, values)
            self.prepare(Request("CREATE_ACLS", version, {"creations": [it | {"principal": user} for it in random_acls(number)]}))
            for deleted in values, acl_filter():
                ours, theirs = map(listed, self.ask(Request("DELETE_ACLS", version, deleted | {"principal_filter": user})))
                self.assertEqual(ours, theirs, values)
                matches += len(ours) * (deleted is values)
        self.assertGreater(matches, 0)

    def test_credentials_are_rejected_alike(self) -> None:
        good = {"name": "new", "mechanism": 1, "iterations": 4096, "salt": "s" * 16, "salted_password": "p" * 32}
        wrong: list[Fields] = [{"name": ""}, {"mechanism": 0}, {"iterations": 4095}, {"iterations": 16_385}]
        for change in *({"upsertions": [good | it]} for it in wrong), {"deletions": [good]}, {"upsertions": [good, good]}:
            ours, theirs = map(codes, self.ask(Request("ALTER_USER_SCRAM_CREDENTIALS", 0, {"deletions": [], "upsertions": []} | change)))
            self.assertEqual(ours, theirs, change)
        for users in [good], [good, good]:
            ours, theirs = map(codes, self.ask(Request("DESCRIBE_USER_SCRAM_CREDENTIALS", 0, {"users": users})))
            self.assertEqual(ours, theirs, users)
