"""The management API's routes for topics and groups, checked against what librdkafka writes and reads."""

import json
from typing import Any

import pytest
from confluent_kafka import Producer, TopicPartition

from cases.kafka.case import Case, done
from cases.promises.tenant import HASH
from harness.brokers import PATIENCE, until

pytestmark = pytest.mark.ci

# A time in 2033, so that retention leaves the records alone.
T0 = 2_000_000_000_000


class Routes(Case):
    """The topic and the group have the same name."""

    def ask(self, method: str, kind: str, *path: str, login: str = "guest:guest", **body: Any) -> tuple[int, Any]:
        return self.cluster.ask(method, "holdfast", kind, "/", self.name, *path, body=body or None, login=login)

    def api(self, method: str, kind: str, *path: str, **body: Any) -> Any:
        status, content = self.ask(method, kind, *path, **body)
        self.assertLess(status, 300, content)
        return content

    def rows(self, kind: str, login: str = "guest:guest") -> list[Any]:
        return [it for it in self.cluster.ask("GET", "holdfast", kind, login=login)[1] if it["name"] == self.name]

    def pages(self, **search: Any) -> list[Any]:
        pages = [self.api("POST", "topics", "search", **search)]
        while pages[-1]["remaining_offsets"]:
            pages.append(self.api("POST", "topics", "search", **search | {"cursor": pages[-1]["cursor"]}))
        return pages

    def values(self, **search: Any) -> list[str]:
        return [it["value"]["data"] for page in self.pages(**search) for it in page["records"]]

    def fill(self) -> None:
        """Three partitions with ten records each."""
        self.create(3)
        records = ({"partition": n % 3, "key": f"k{n % 11}", "value": f"Ä{n}", "timestamp": T0 + n, "headers": {"trace": f"<{n}>"}} for n in range(30))
        self.produce(records, compression_type="zstd")

    def user(self, tags: str = "management", **patterns: str) -> str:
        self.cluster.api("PUT", "users", self.name, body={"password_hash": HASH, "tags": tags})
        if patterns:
            self.cluster.api("PUT", "permissions", "/", self.name, body={"configure": "", "write": "", "read": ""} | patterns)
        return f"{self.name}:guest"


class Topics(Routes):
    def test_a_topic_is_listed_configured_and_deleted(self) -> None:
        self.fill()
        self.assertEqual([(it["partitions"], it["messages"], it["offline_partitions"]) for it in self.rows("topics")], [(3, 30, 0)])
        self.api("POST", "topics", "config", **{"retention.ms": 60_000, "segment.ms": "5"})
        self.api("POST", "topics", "config", **{"segment.ms": None})
        self.assertEqual({it["name"]: it["value"] for it in self.api("GET", "topics", "config") if it["source"] == "topic"}, {"retention.ms": "60000"})
        self.api("DELETE", "topics")
        self.assertEqual([self.ask(method, "topics")[0] for method in ("GET", "DELETE")], [404, 404])

    def test_a_record_goes_where_the_java_partitioner_puts_it(self) -> None:
        self.create(7)
        for report in self.produce(({"key": f"key-{n}", "value": "v"} for n in range(8)), partitioner="murmur2"):
            self.assertEqual(self.api("POST", "topics", "records", key=report.key().decode(), value="v")["partition"], report.partition())
        self.api("POST", "topics", "records", partition=0, key="AP8=", key_encoding="base64", value=None, headers={"a": "b"}, timestamp_ms=T0)
        last = self.read()[-1]
        self.assertEqual((last.key(), last.value(), last.headers(), last.timestamp()[1]), (b"\0\xff", None, [("a", b"b")], T0))
        (found,) = self.api("POST", "topics", "search", key="AP8=", key_encoding="base64")["records"]
        self.assertEqual((found["key"]["data"], found["key"]["encoding"], found["value"]), ("AP8=", "base64", None))

    def test_clients_have_their_ids(self) -> None:
        # It has more partitions than a connection counts separately.
        self.create(34)
        producer = Producer(self.settings(client_id="checkout"))
        for partition in [*range(34), 33]:
            producer.produce(self.name, "v", partition=partition)
            self.assertEqual(producer.flush(PATIENCE), 0)
        self.read(client_id="billing")
        topic = self.api("GET", "topics")
        for shown, kind, count, expected in (
            (topic, "publishers", "publish", ("checkout", 35)),
            (topic, "deliveries", "deliver_get", ("billing", 1)),
            (self.cluster.api("GET", "queues", "/", f"{self.name}#33"), "publishers", "publish", ("checkout", 2)),
        ):
            self.assertEqual([(it["channel_details"]["user_provided_name"], it["stats"][count]) for it in shown[kind]], [expected])
        connection = self.cluster.api("GET", "connections", topic["publishers"][0]["channel_details"]["connection_name"])
        self.assertEqual((connection["user_provided_name"], connection["produces"][0]["topic"]), ("checkout", self.name))

    def test_bad_requests_say_what_is_wrong(self) -> None:
        self.create(cleanup_policy="compact")
        for kind, action, body, status, reason in (
            ("topics", "records", {"key": "k"}, 400, "missing field `value`"),
            ("topics", "records", {"value": "v"}, 400, "without a key"),
            ("topics", "records", {"key": "k", "value": "v" * 1_100_000}, 400, "max.message.bytes"),
            ("topics", "records", {"key": "k", "value": "v", "partition": -1}, 404, "no partition -1"),
            ("topics", "config", {"retention.ms": "soon"}, 400, "Invalid value soon"),
            ("topics", "search", {"count": 0}, 400, "from 1 to 200"),
            ("topics", "search", {"from": -1}, 400, "`earliest`"),
            ("topics", "search", {"from_ms": -2}, 400, "-2"),
            ("topics", "search", {"partitions": [1]}, 404, "no partition 1"),
            ("groups", "reset-offsets", {"to": 0, "dryrun": True}, 400, "unknown field `dryrun`"),
            ("groups", "reset-offsets", {"to": 0, "shift_by": 1}, 400, "give one of"),
            ("groups", "reset-offsets", {"to": 0}, 404, "no group"),
        ):
            with self.subTest(reason):
                got, content = self.ask("POST", kind, action, **body)
                self.assertEqual(got, status, content)
                self.assertIn(reason, content["reason"])


class Search(Routes):
    def test_filters_and_starts(self) -> None:
        self.fill()
        for search, numbers in (
            ({"count": 7}, range(30)),
            ({"key": "k1"}, [1, 12, 23]),
            ({"text": "ä2"}, [2, *range(20, 30)]),
            ({"text": "<7>"}, [7]),
            ({"from": 8, "partitions": [1]}, [25, 28]),
            ({"from_ms": T0 + 10, "to_ms": T0 + 13}, range(10, 14)),
            ({"from_ms": T0 + 29}, [29]),
            ({"last": 9}, range(21, 30)),
            ({"from": 2**64 - 1}, []),
        ):
            with self.subTest(str(search)):
                # A slow machine may end a request before each partition has responded, which changes the order.
                self.assertCountEqual(self.values(**search), [f"Ä{n}" for n in numbers])
        self.assertEqual(sum(it["scanned_records"] for it in self.pages(key="k1", count=1)), 30)
        self.assertEqual(self.api("GET", "topics")["message_stats"]["deliver_get"], 0)

    def test_a_request_is_bounded_by_decompressed_bytes(self) -> None:
        self.create()
        # The text lies across two of the pieces in which a value is searched.
        self.produce([{"value": "x" * 900_000}] * 20 + [{"value": "x" * 65_533 + "needle"}], compression_type="zstd")
        pages = self.pages(text="needle")
        self.assertLess(max(it["scanned_bytes"] for it in pages), 17 << 20)
        self.assertEqual(pages[0]["records"], [])
        self.assertEqual([(it["offset"], it["value"]["truncated"]) for it in pages[-1]["records"]], [(20, True)])

    def test_only_following_sees_new_records_and_partitions(self) -> None:
        self.fill()
        cursor = self.pages(**{"from": "latest"})[0]["cursor"]
        self.api("PUT", "topics", partitions=4)
        self.produce({"partition": n, "value": f"new{n}"} for n in (0, 3))
        self.assertEqual(self.values(cursor=cursor), [])
        self.assertCountEqual(self.values(cursor=cursor, follow=True), ["new0", "new3"])

    def test_aborted_open_and_deleted_records_are_not_found(self) -> None:
        self.create()
        producer = Producer(self.settings(transactional_id=self.name))
        producer.init_transactions(PATIENCE)
        commit, abort = producer.commit_transaction, producer.abort_transaction
        for value, end in ("deleted", commit), ("kept", commit), ("aborted", abort), ("open", producer.flush):
            producer.begin_transaction()
            producer.produce(self.name, value)
            producer.flush(PATIENCE)
            end(PATIENCE)
        done(self.admin.delete_records([TopicPartition(self.name, 0, 1)]))
        self.assertEqual(self.values(cursor=[{"partition": 0, "start": 0, "end": 99}]), ["kept"])
        abort(PATIENCE)


class Groups(Routes):
    def reset(self, **body: Any) -> list[int]:
        return [it["new_offset"] for it in self.api("POST", "groups", "reset-offsets", **body)["partitions"]]

    def test_previews_and_resets(self) -> None:
        self.fill()
        self.reset(topic=self.name, to=4)
        for body, offsets in (
            ({"to": "earliest"}, [0, 0, 0]),
            ({"to": "latest"}, [10, 10, 10]),
            ({"to": 99, "topic": self.name, "partitions": [2]}, [10]),
            ({"to_ms": T0 + 28}, [10, 9, 9]),
            ({"shift_by": -3}, [1, 1, 1]),
            ({"shift_by": -(2**63)}, [0, 0, 0]),
        ):
            self.assertEqual(self.reset(dry_run=True, **body), offsets, body)
        self.assertEqual(self.ask("POST", "groups", "reset-offsets", offsets={self.name: {0: 0, 3: 0}})[0], 404)
        self.assertEqual(self.committed(3), 12)
        self.reset(offsets={self.name: {1: 9}})
        self.assertEqual((self.committed(3), self.api("GET", "groups")["lag"]), (17, 13))
        self.audited("reset-offsets", f"{self.name}:1 4 -> 9", "success")
        until("the lag in both lists", lambda: (self.rows("groups")[0].get("lag"), self.rows("topics")[0].get("max_lag")) == (13, 13))
        self.api("DELETE", "groups")
        self.assertEqual((self.ask("GET", "groups")[0], self.committed(3)), (404, 0))

    def check_members(self, protocol: str) -> None:
        self.fill()
        consumer = self.consumer(group_protocol=protocol, client_id="billing")
        consumer.subscribe([self.name])
        consumer.commit(consumer.poll(PATIENCE), asynchronous=False)
        group = self.api("GET", "groups")
        self.assertEqual((group["state"], group["protocol"], group["lag"]), ("Stable", protocol, 9))
        self.assertEqual([(it["partition"], it["client_id"]) for it in group["partition_details"]], [(n, "billing") for n in range(3)])
        self.assertEqual(self.rows("groups")[0]["members"], 1)
        self.assertEqual([self.ask("POST", "groups", "reset-offsets", to="latest")[0], self.ask("DELETE", "groups")[0]], [409, 409])
        self.assertEqual(self.committed(3), 1)

    def test_a_classic_group_with_members(self) -> None:
        self.check_members("classic")

    def test_a_group_of_the_consumer_protocol_with_members(self) -> None:
        self.check_members("consumer")

    def test_the_certificate_of_the_kubectl_plugin_is_enough(self) -> None:
        self.fill()
        body = {"topic": self.name, "partitions": None, "to": "latest", "to_ms": None, "shift_by": None, "dry_run": False}
        self.assertEqual(self.cluster.ask_admin("POST", f"/api/holdfast/groups/%2F/{self.name}/reset-offsets", body)[0], 200)
        self.assertEqual(self.committed(3), 30)
        for kind in "topics", "groups":
            self.assertIn(self.name, [it["name"] for it in json.loads(self.cluster.ask_admin("GET", f"/api/holdfast/{kind}/")[1])])


class Permissions(Routes):
    """What the table of guards does not tell apart."""

    def setUp(self) -> None:
        super().setUp()
        self.create()
        self.api("POST", "groups", "reset-offsets", topic=self.name, to=0)

    def assert_reaches_no_data(self, login: str) -> None:
        for method, path, body in (
            ("POST", ("topics", "search"), {}),
            ("POST", ("topics", "records"), {"value": "v"}),
            ("POST", ("groups", "reset-offsets"), {"to": 0}),
            ("DELETE", ("groups",), {}),
            ("DELETE", ("topics",), {}),
        ):
            self.assertEqual(self.ask(method, *path, login=login, **body)[0], 401, path)

    def test_a_monitor_only_sees(self) -> None:
        for patterns in {}, {"read": "^other$"}:
            login = self.user("monitoring", **patterns)
            self.assertEqual([self.ask("GET", *path, login=login)[0] for path in (["groups"], ["topics", "config"])], [200, 200])
            self.assert_reaches_no_data(login)

    def test_a_reset_needs_both_the_group_and_the_topic(self) -> None:
        login = self.user(read="^own$", write=".*")
        self.assertEqual((self.rows("groups", login), self.ask("GET", "groups", login=login)[0]), ([], 401))
        body = {"topic": self.name, "to": 0, "dry_run": True}
        self.assertEqual(self.cluster.ask("POST", "holdfast", "groups", "/", "own", "reset-offsets", body=body, login=login)[0], 401)

    def test_acls_grant_nothing_over_http(self) -> None:
        login = self.user(read="^other$")
        acls = [{"resource_type": kind, "name": self.name, "operation": "All"} for kind in ("topic", "group")]
        self.assertEqual(self.ask("PUT", "acls", acls=acls)[0], 201)
        self.assert_reaches_no_data(login)


class HiddenGroups(Routes):
    def test_no_list_has_a_group_that_the_user_may_not_see(self) -> None:
        def seen(login: str) -> list[list[str]]:
            lists = ("stream-consumers",), ("stream-consumers", "/"), ("streams", "/", f"{self.name}#0", "consumers")
            rows = [self.cluster.ask("GET", "holdfast", *path, login=login)[1] for path in lists]
            rows.append(self.ask("GET", "topics", login=login)[1]["group_details"])
            return [sorted({it["name"].removeprefix("kafka:") for it in one if self.name in it["name"]}) for one in rows]

        self.fill()
        own, hidden = f"{self.name}-own", f"{self.name}-secret"
        for group in own, hidden:
            consumer = self.consumer(group_id=group)
            consumer.committed([TopicPartition(self.name, 0)], PATIENCE)
            consumer.commit(offsets=[TopicPartition(self.name, 0, 3)], asynchronous=False)
        until("the lags", lambda: seen("guest:guest") == [[own, hidden]] * 4)
        login = self.user(read="")
        self.cluster.api("PUT", "holdfast", "acls", "/", self.name, body={"acls": [{"resource_type": "group", "name": own, "operation": "Describe"}]})
        self.assertEqual(seen(login), [[own]] * 4)
        self.assertEqual(seen(self.user(read="-secret$")), [[own, hidden]] * 4)
