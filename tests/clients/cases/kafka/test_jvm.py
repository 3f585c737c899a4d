"""Apache Kafka's own programs: its tools, Streams, Connect, and MirrorMaker 2 from a real broker."""

import contextlib
import json
import os
import subprocess
import urllib.request
from typing import Any

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

import servers
from cases.kafka import small_transactions
from cases.kafka.case import HERE, JAVA, Case, done
from cases.kafka.test_promotion import run
from harness import brokers
from harness.brokers import PATIENCE, until

pytestmark = [pytest.mark.slow, pytest.mark.needs("kafka")]

# Seconds, for a server on a busy machine.
STARTS_WITHIN = 240


class Programs(Case):
    def tool(self, name: str, arguments: str) -> str:
        ended = subprocess.run([*JAVA, name, "--bootstrap-server", self.address, *arguments.split()], capture_output=True, text=True, timeout=PATIENCE, check=False)
        self.assertEqual(ended.returncode, 0, ended.stdout + ended.stderr)
        return " ".join(ended.stdout.split())

    def properties(self, name: str, settings: str) -> str:
        (self.folder / name).write_text("\n".join(settings.split()))
        return name

    def has(self, topic: str) -> bool:
        return topic in self.admin.list_topics(timeout=PATIENCE).topics

    def test_tools(self) -> None:
        topics, groups = "org.apache.kafka.tools.TopicCommand", "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"
        topic = f"--topic {self.name}"
        self.tool(topics, f"--create {topic} --partitions 2 --replication-factor 3")
        self.tool("kafka.admin.ConfigCommand", f"--alter {topic} --add-config retention.ms=60000")
        self.assertRegex(self.tool(topics, f"--describe {topic}"), "PartitionCount: 2 .*retention.ms=60000")
        self.produce([{"value": "x", "partition": 0}] * 5)
        self.tool(groups, f"--group {self.name} --reset-offsets {topic}:0 --to-offset 2 --execute")
        self.assertIn(f"{self.name} 0 2 5 3", self.tool(groups, f"--group {self.name} --describe"))

    def test_tools_for_replicas_and_sizes(self) -> None:
        topics, reassign = "org.apache.kafka.tools.TopicCommand", "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"
        topic, plan = f"--topic {self.name}", self.folder / "plan.json"
        self.tool(topics, f"--create {topic} --replication-factor 1 --config min.insync.replicas=2")
        self.assertEqual(self.tool(topics, f"--describe {topic} --under-min-isr-partitions --under-replicated-partitions --unavailable-partitions"), "")
        plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": self.name, "partition": 0, "replicas": [0, 1, 2]}]}))
        self.tool(reassign, f"--execute --reassignment-json-file {plan}")
        self.assertIn("is completed", self.tool(reassign, f"--verify --reassignment-json-file {plan}"))
        self.assertRegex(self.tool(topics, f"--describe {topic}"), "ReplicationFactor: 3 .*Isr: 0,0,0")
        self.produce([{"value": "x" * 5000}])
        self.assertRegex(self.tool("org.apache.kafka.tools.LogDirsCommand", f"--describe --topic-list {self.name}"), r'"size":5\d\d\d')

    def test_streams_restores_its_state(self) -> None:
        self.create(2)
        self.create(name=f"{self.name}.counts")
        self.count(1)
        self.kill_each_member()
        self.count(2)

    def count(self, turn: int) -> None:
        self.produce({"value": word} for word in "aab")
        application = self.start(*JAVA, "Count", self.address, self.name, f"state-{turn}", stdin=subprocess.PIPE)
        until("the counts", lambda: {it.key(): int(it.value()) for it in self.read(name=f"{self.name}.counts")} == {b"a": 2 * turn, b"b": turn})
        application.communicate(timeout=PATIENCE)

    def start_worker(self, url: str) -> "subprocess.Popen[str]":
        converter = "org.apache.kafka.connect.converters.ByteArrayConverter"
        settings = f"""bootstrap.servers={self.address} group.id={self.name} listeners={url} plugin.discovery=service_load
            key.converter={converter} value.converter={converter} offset.storage.partitions=2 status.storage.partitions=2
            config.storage.topic=configs offset.storage.topic=offsets status.storage.topic=status scheduled.rebalance.max.delay.ms=0"""
        return self.start(*JAVA, "org.apache.kafka.connect.cli.ConnectDistributed", self.properties("worker", settings))

    def start_connector(self, url: str) -> None:
        connector = {
            "connector.class": "org.apache.kafka.connect.mirror.MirrorHeartbeatConnector",
            "source.cluster.alias": "a",
            "target.cluster.bootstrap.servers": self.address,
        }

        def put() -> Any:
            request = urllib.request.Request(f"{url}/connectors/beat/config", json.dumps(connector).encode(), {"content-type": "application/json"}, method="PUT")
            with contextlib.suppress(OSError), urllib.request.urlopen(request, timeout=PATIENCE) as response:
                return response.status

        until("the connector", put, STARTS_WITHIN)
        until("its records", lambda: self.has("heartbeats") and self.read(name="heartbeats"))

    def test_connect_runs_distributed(self) -> None:
        url = f"http://127.0.0.1:{servers.free_port()}"
        self.start_worker(url)
        self.start_connector(url)

    def test_connect_goes_on_at_a_promoted_standby(self) -> None:
        """A worker starts only once it has read its topics up to their ends. Its next records lie behind a gap."""
        archive, url = str(self.folder / "archive"), f"http://127.0.0.1:{servers.free_port()}"
        self.address = f"127.0.0.1:{servers.free_port()}"
        environment = {"HOLDFAST_LISTENERS": json.dumps({"kafka": {"listen": self.address}})}
        with brokers.new_holdfast("connect", 1, ["--archive", archive], environment) as primary:
            self.admin, worker = AdminClient(self.settings()), self.start_worker(url)
            self.start_connector(url)
            worker.kill()
            run("archive", "backup", "last", *brokers.printed_options("hand-over", primary.log))
        standby = self.enterContext(servers.holdfast(brokers.RUN.program, 1, ["--standby-of", archive], environment))
        run("standby", "promote", "--failover", *brokers.printed_options("promote", standby.log))
        self.start_worker(url)
        consumer = self.consumer(group_id="reader")
        consumer.subscribe(["heartbeats"])
        until("a new record", lambda: any(not it.error() and it.offset() > 1 << 32 for it in consumer.consume(100, 1)), STARTS_WITHIN)

    def real_kafka(self) -> str:
        address, controller = (f"127.0.0.1:{servers.free_port()}" for _ in range(2))
        settings = f"""process.roles=broker,controller node.id=1 controller.quorum.voters=1@{controller} log.dirs=data
            listeners=PLAINTEXT://{address},CONTROLLER://{controller} controller.listener.names=CONTROLLER
            offsets.topic.replication.factor=1 offsets.topic.num.partitions=1
            transaction.state.log.replication.factor=1 transaction.state.log.min.isr=1 transaction.state.log.num.partitions=1"""
        file = self.properties("server", settings)
        self.start(*JAVA, "kafka.tools.StorageTool", "format", "-t", "MkU3OEVBNTcwNTJENDM2Qk", "-c", file, stdout=subprocess.DEVNULL).wait(PATIENCE)
        self.start(*JAVA, "kafka.Kafka", file)
        # A producer gives up on a topic that does not exist 30 s after its first record.
        Producer(self.settings(bootstrap_servers=address)).list_topics(timeout=STARTS_WITHIN)
        return address

    def test_kafka_responds_to_small_transactions_as_recorded(self) -> None:
        found = small_transactions.responses(self.real_kafka())
        if os.environ.get("RECORD"):
            small_transactions.RECORDED.write_text(found)
        self.maxDiff = None
        self.assertEqual(found, small_transactions.RECORDED.read_text())

    def test_the_tool_for_transactions(self) -> None:
        tool, partition = "org.apache.kafka.tools.TransactionsCommand", f"--topic {self.name} --partition 0"
        self.create()
        for name in self.name, f"{self.name}.other":
            producer = Producer(self.settings(transactional_id=name, transaction_timeout_ms=900_000))
            producer.init_transactions(PATIENCE)
            producer.begin_transaction()
            producer.produce(self.name, "open")
            producer.flush(PATIENCE)
        self.produce([{"value": "plain"}])
        self.assertRegex(self.tool(tool, f"list --duration-filter 0 --transactional-id-pattern {self.name}[.].*"), rf"State {self.name}.other 0 \d+ Ongoing$")
        self.assertRegex(self.tool(tool, f"describe --transactional-id {self.name}"), f"Ongoing 900000 .* {self.name}-0$")
        self.assertRegex(self.tool(tool, f"describe-producers {partition}"), r"Offset( \d+ 0 0 0 \d+ (0|1|None)){3}$")
        self.assertNotIn(self.name, self.tool(tool, f"find-hanging {partition} --max-transaction-timeout 0"))
        self.tool(tool, f"abort {partition} --start-offset 0")
        self.tool(tool, f"forceTerminateTransaction --transactionalId {self.name}.other")
        until("the aborts", lambda: [it.value() for it in self.read()] == [b"plain"])
        self.audited("transaction.abort", self.name)

    def test_every_version_responds_as_kafka_does(self) -> None:
        """The known differences are requests with two errors, of which each broker reports another. Reassignments name broker 0, which only Holdfast has."""
        addresses = self.address, self.real_kafka()
        for address in addresses:
            self.produce([{"value": "x"}], bootstrap_servers=address)
            Producer(self.settings(bootstrap_servers=address, transactional_id=self.name)).init_transactions(PATIENCE)
            self.consumer(bootstrap_servers=address).commit(offsets=[TopicPartition(self.name, 0, 1)], asynchronous=False)
        found = subprocess.check_output([*JAVA, "Versions", *(it.partition(":")[2] for it in addresses), self.name], text=True, timeout=PATIENCE)
        self.maxDiff = None
        self.assertEqual(found, (HERE / "known-differences.txt").read_text())

    def test_mirror_maker_copies_records_and_offsets(self) -> None:
        source = self.real_kafka()
        admin, aborting = AdminClient(self.settings(bootstrap_servers=source)), Producer(self.settings(bootstrap_servers=source, transactional_id="t"))
        aborting.init_transactions(PATIENCE)
        aborting.begin_transaction()
        aborting.produce(self.name, "-1")
        aborting.flush(PATIENCE)
        aborting.abort_transaction(PATIENCE)
        end = self.produce(({"value": str(number)} for number in range(20)), bootstrap_servers=source)[-1].offset() + 1
        self.consumer(bootstrap_servers=source).commit(offsets=[TopicPartition(self.name, 0, end)], asynchronous=False)
        settings = f"""clusters=old,new old.bootstrap.servers={source} new.bootstrap.servers={self.address} old->new.enabled=true
            replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy sync.group.offsets.enabled=true
            sync.topic.acls.enabled=false offset-syncs.topic.location=target offset.lag.max=0 emit.heartbeats.enabled=false
            old.consumer.isolation.level=read_committed sync.topic.configs.interval.seconds=1
            sync.group.offsets.interval.seconds=1 emit.checkpoints.interval.seconds=1 offset.flush.interval.ms=1000
            new.offset.flush.interval.ms=1000 new.offset.storage.partitions=2 new.status.storage.partitions=2 new.plugin.discovery=service_load"""
        self.start(*JAVA, "org.apache.kafka.connect.mirror.MirrorMaker", self.properties("mirror", settings), "--clusters", "new")
        until("the topic", lambda: self.has(self.name), STARTS_WITHIN)
        until("the records", lambda: [int(it.value()) for it in self.read()] == list(range(20)))
        until("the group's offset", lambda: self.committed() == 20)
        entry = ConfigEntry("retention.ms", "123456789", incremental_operation=AlterConfigOpType.SET)
        done(admin.incremental_alter_configs([ConfigResource("topic", self.name, incremental_configs=[entry])]))
        until("the setting", lambda: self.cluster.api("GET", "queues", "/", f"{self.name}#0")["max_age_ms"] == 123456789)
        everything = done(admin.describe_configs([ConfigResource("topic", self.name)]))
        self.create(1, f"{self.name}.all", **{it.name: it.value for it in everything.values()})
