"""No path deletes a single partition by accident, and a topic that has lost parts can be repaired."""

import pytest
from confluent_kafka.admin import NewPartitions

from cases.kafka.case import Case, done
from cases.promises.tenant import Tenant
from harness.brokers import quoted

pytestmark = pytest.mark.ci


class Partitions(Case):
    def force_delete(self, number: int) -> None:
        self.assertEqual(self.cluster.ask_admin("DELETE", f"/v1/queues/%2F/{self.name}%23{number}?force=true")[0], 200)

    def put(self, **body: int) -> tuple[int, object]:
        return self.cluster.ask("PUT", "holdfast", "topics", "/", self.name, body=body)

    def fill(self, value: str) -> None:
        self.produce({"partition": number, "value": value} for number in range(3))

    def values(self) -> list[bytes]:
        """What each partition holds."""
        records = self.read(3)
        return [b"".join(it.value() for it in records if it.partition() == number) for number in range(3)]

    def tenant_with_topic(self) -> Tenant:
        tenant = Tenant.create(self.cluster)
        self.addCleanup(tenant.delete)
        self.cluster.api("PUT", "holdfast", "topics", tenant.vhost, "t", body={"partitions": 2})
        return tenant

    def test_neither_the_admin_api_nor_an_unbind_takes_one_partition(self) -> None:
        self.create(3)
        stream = f"{self.name}#1"
        for query in "", "?if-empty=true", "?if-unused=true":
            status, text = self.cluster.ask_admin("DELETE", f"/v1/queues/%2F/{quoted(stream)}{query}")
            self.assertRegex(f"{status} {text}", f"409 .*delete_super_stream.*{self.name}")
        path = "bindings", "/", "e", self.name, "q", stream
        (binding,) = self.cluster.api("GET", *path)
        self.assertRegex(str(self.cluster.ask("DELETE", *path, binding["properties_key"])), "400.*cannot be unbound")
        self.fill("a")

    def test_a_partition_gets_no_second_number(self) -> None:
        self.create(3)
        body = {"routing_key": "1", "arguments": {"x-stream-partition-order": 1}}
        self.assertRegex(str(self.cluster.ask("POST", "bindings", "/", "e", self.name, "q", f"{self.name}#0", body=body)), "400.*second number")
        self.fill("a")
        self.assertEqual(self.values(), [b"a"] * 3)

    def test_freeing_a_user_spares_the_partitions_that_it_has_added(self) -> None:
        tenant = self.tenant_with_topic()
        other = tenant.user()
        self.cluster.ask("PUT", "holdfast", "topics", tenant.vhost, "t", body={"partitions": 3}, login=f"{other.user}:{other.password}")
        self.cluster.api("DELETE", "holdfast", "holdings", tenant.vhost, "topology", other.user)
        self.assertEqual(len(tenant.get("queues")), 3)

    def test_the_operator_deletes_a_topic_by_its_exchange_first(self) -> None:
        tenant = self.tenant_with_topic()
        self.cluster.api("DELETE", "exchanges", tenant.vhost, "t")
        self.cluster.api("DELETE", "queues", tenant.vhost, "t#0")

    def test_the_operator_empties_a_closed_virtual_host_unless_it_is_protected(self) -> None:
        vhost = self.tenant_with_topic().vhost
        self.cluster.ask_admin("PUT", f"/v1/closed-queues/{vhost}", {"all": True})
        for method, status in ("POST", 409), ("DELETE", 200):
            self.cluster.api(method, "vhosts", vhost, "deletion", "protection")
            self.assertEqual(self.cluster.ask_admin("DELETE", f"/v1/queues/{vhost}/t%230?if-empty=true")[0], status)

    def test_lost_partitions_return_empty_with_the_settings_of_the_topic(self) -> None:
        self.create(3, retention_ms="123456789")
        self.fill("a")
        self.force_delete(0)
        self.force_delete(2)
        done(self.admin.create_partitions([NewPartitions(self.name, 3)]))
        self.fill("b")
        self.assertEqual(self.values(), [b"b", b"ab", b"b"])
        self.assertEqual(self.cluster.api("GET", "queues", "/", f"{self.name}#0")["max_age_ms"], 123456789)
        self.assertEqual(len(self.cluster.api("GET", "exchanges", "/", f"{self.name}.by-key", "bindings", "source")), 3)

    def test_a_lost_exchange_returns_with_all_records(self) -> None:
        self.create(3)
        self.fill("a")
        self.cluster.api("DELETE", "exchanges", "/", self.name)
        with self.fails("repair it with"):
            self.create(3)
        self.assertEqual([self.put(partitions=2)[0], self.put()[0]], [400, 204])
        self.assertEqual(self.values(), [b"a"] * 3)

    def test_a_topic_without_partitions_can_be_created_again(self) -> None:
        self.create()
        self.force_delete(0)
        self.create(3)
        self.fill("a")

    def test_a_repair_adopts_no_other_stream(self) -> None:
        self.create(3)
        self.force_delete(1)
        self.cluster.declare("/", f"{self.name}#1", {"x-queue-type": "stream"})
        self.assertRegex(str(self.put()), "400.*is not one of its partitions")

    def test_the_partition_of_a_super_stream_is_deleted_as_in_rabbitmq_and_returns(self) -> None:
        self.cluster.api("PUT", "stream", "super-streams", "/", self.name, body={"partitions": 3})
        self.cluster.api("DELETE", "queues", "/", f"{self.name}-0")
        self.assertEqual(self.put()[0], 204)
        self.fill("a")
