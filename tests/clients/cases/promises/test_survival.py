"""The table of survival. Each class here is a column: something that happens to a cluster. Each state is a row."""

import functools
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import ClassVar

import pytest

import servers
from cases.promises.protocols.kafka import Kafka, done
from cases.promises.states import ALL, State
from cases.promises.tenant import LISTENERS, SCRAM, Tenant
from harness import brokers
from harness.brokers import PATIENCE, until
from harness.table import column

pytestmark = pytest.mark.ci


def command(*words: str, to: Path | None = None) -> None:
    """Runs `holdfast-broker`, with the options that reach the cluster of the file `dev.json`."""
    if to:
        words += tuple(brokers.admin_options(to))
    result = subprocess.run([brokers.RUN.program, *words], check=False, timeout=PATIENCE, capture_output=True, text=True)
    assert result.returncode == 0, result


def kill_each_member(cluster: brokers.Holdfast) -> None:
    """Each member dies in turn, and so every leader."""

    def has_returned(pid: int) -> bool:
        if any(it["pid"] in (pid, None) for it in cluster.members()) or not all(map(servers.answers, cluster.ports)):
            return False
        return cluster.ask("GET", "health", "checks", "node-is-quorum-critical")[0] == 200

    for member in cluster.members():
        cluster.kill(member["name"])
        until("the member's return", functools.partial(has_returned, member["pid"]))


class Event(unittest.TestCase):
    """Fills a new cluster with all states, each in its own virtual host."""

    members = 1
    folder: ClassVar[Path]
    archive: ClassVar[str]
    cluster: ClassVar[brokers.Holdfast]
    tenants: ClassVar[dict[type[State], Tenant]]

    @classmethod
    def setUpClass(cls) -> None:
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.archive = str(cls.folder / "archive")
        cls.cluster = cls.enterClassContext(brokers.new_holdfast("original", cls.members, ["--archive", cls.archive, *LISTENERS], SCRAM))
        cls.tenants = {state: Tenant.create(cls.cluster) for state in ALL if cls.__name__ not in state.lacks}
        for state, tenant in cls.tenants.items():
            state(tenant).prepare()
            state(tenant).fill()
        cls.happen()

    @classmethod
    def happen(cls) -> None:
        """What happens once, to all states."""

    def cell(self, state: type[State]) -> None:
        state(self.tenants[state]).check()


@column(ALL)
@pytest.mark.slow
class LeaderDeath(Event):
    members = 3

    @classmethod
    def happen(cls) -> None:
        kill_each_member(cls.cluster)


class FromBackup(Event):
    @classmethod
    def happen(cls) -> None:
        command("archive", "backup", "last", to=cls.cluster.described)

    def restore(self, kind: str, tenant: Tenant, *options: str) -> None:
        command("restore", kind, f"--archive={self.archive}", "--backup=last", f"--vhost={tenant.vhost}", *options, to=self.cluster.described)


class NewCluster(FromBackup):
    @classmethod
    def start(cls, *options: str, data: Path | None = None) -> servers.Server:
        return cls.enterClassContext(servers.holdfast(brokers.RUN.program, 1, [*options, *LISTENERS], SCRAM, data))

    @classmethod
    def go_on_with(cls, server: servers.Server) -> None:
        cls.cluster = brokers.Holdfast.of("copy", server)

    def cell(self, state: type[State]) -> None:
        state(Tenant(self.cluster, self.tenants[state].vhost), is_recovered=True).check()


@column(ALL)
@pytest.mark.slow
class Restore(NewCluster):
    @classmethod
    def happen(cls) -> None:
        super().happen()
        data = cls.folder / "data"
        member = "--name=dev-0", "--address=127.0.0.1:1", f"--data-dir={data}/dev-0"
        command("restore", "build", f"--archive={cls.archive}", "--cluster-id=restored", *member)
        # With these two files, `dev` takes the directory for its own. It corrects the address.
        shutil.copy(data / "dev-0/HOLDFAST", data)
        (data / "cluster-id").write_text("restored")
        cls.go_on_with(cls.start(data=data))


@column(ALL)
@pytest.mark.slow
class Failover(NewCluster):
    @classmethod
    def happen(cls) -> None:
        super().happen()
        standby = cls.start("--standby-of", cls.archive)
        command("standby", "promote", "--failover", *brokers.printed_options("promote", standby.log))
        cls.go_on_with(standby)


@pytest.mark.slow
class ClusterSettings(unittest.TestCase):
    """They belong to no virtual host, so they are no row of the table."""

    def test_a_promoted_standby_keeps_rabbitmq_compatibility_unless_it_has_its_own(self) -> None:
        for options, wanted in ([], "4.3"), (["--rabbitmq-compatibility=3.13"], "3.13"):
            archive = str(Path(self.enterContext(tempfile.TemporaryDirectory())) / "archive")
            with brokers.new_holdfast("original", 1, ["--archive", archive, "--rabbitmq-compatibility=4.3"]) as original:
                command("archive", "backup", "last", to=original.described)
            with servers.holdfast(brokers.RUN.program, 1, ["--standby-of", archive, *options]) as standby:
                command("standby", "promote", "--failover", *brokers.printed_options("promote", standby.log))
                self.assertEqual(brokers.Holdfast.of("copy", standby).api("GET", "overview")["rabbitmq_compatibility"], wanted)


@pytest.mark.slow
class RestoredOffsets(unittest.TestCase):
    """Only a restore shows or creates them, so they are no row of the table. `kafka/test_offset_gaps.py` has the standby."""

    def setUp(self) -> None:
        """The backup has two records. The topic is deleted with five."""
        self.archive = str(Path(self.enterContext(tempfile.TemporaryDirectory())) / "archive")
        self.cluster = self.enterContext(brokers.new_holdfast("original", 3, ["--archive", self.archive, *LISTENERS], SCRAM))
        self.tenant = Tenant.create(self.cluster)
        self.login = self.tenant.login()
        with Kafka(self.login) as client:
            client.create_topic("log", {})
            for count in range(5):
                if count == 2:
                    command("archive", "backup", "early", to=self.cluster.described)
                client.publish()
            done(client.admin().delete_topics(["log"]))

    def restore(self, *options: str) -> None:
        source = f"--archive={self.archive}", "--backup=early", f"--vhost={self.tenant.vhost}", "--topic=log"
        command("restore", "topic", *source, "--new-name=log", *options, to=self.cluster.described)

    def offsets_with_a_new_record(self) -> list[int]:
        with Kafka(self.login) as client:
            client.publish()
            return [it.offset() for it in client.records()]

    def test_the_end_of_a_deleted_topic_survives_the_death_of_each_leader(self) -> None:
        kill_each_member(self.cluster)
        self.restore()
        self.assertEqual(self.offsets_with_a_new_record(), [0, 1, 5])

    def test_a_chosen_gap_stays_pending_through_the_death_of_each_leader(self) -> None:
        self.restore("--offset-gap=1000")
        kill_each_member(self.cluster)
        self.assertEqual(self.offsets_with_a_new_record(), [0, 1, 1002])


@column(ALL)
class RestoreVhost(FromBackup):
    def cell(self, state: type[State]) -> None:
        copy = Tenant(self.cluster, f"copy-of-{self.tenants[state].vhost}")
        self.restore("vhost", self.tenants[state], f"--new-name={copy.vhost}")
        state(copy, is_recovered=True).check()


@column(ALL)
class Move(FromBackup):
    def cell(self, state: type[State]) -> None:
        """The manual's steps after a purge by mistake."""
        tenant = self.tenants[state]
        self.cluster.api("DELETE", "queues", tenant.vhost, state.queue, "contents")
        self.restore("queue", tenant, f"--queue={state.queue}", "--new-name=back")
        self.cluster.api("POST", "holdfast", "queues", tenant.vhost, "back", "move", body={"to_queue": state.queue})
        super().cell(state)


@column(ALL)
class Shovel(Event):
    def cell(self, state: type[State]) -> None:
        source, target = self.tenants[state], Tenant.create(self.cluster)
        state(target).prepare()
        shovel = {"src-uri": f"amqp:///{source.vhost}", "src-queue": state.queue, "dest-uri": self.cluster.uri(target.vhost)}
        self.cluster.set_parameter("shovel", source.vhost, "s", shovel | (state.shovel or {"dest-queue": state.queue}))
        state(target).check()


@column(ALL)
class Policy(Event):
    def cell(self, state: type[State]) -> None:
        tenant, upstream = self.tenants[state], Tenant.create(self.cluster)
        self.cluster.set_parameter("federation-upstream", tenant.vhost, "u", {"uri": f"amqp:///{upstream.vhost}"})
        limit = 1 if state.ignores_limits else 3_600_000
        definition = {"federation-upstream-set": "all", "max-length": limit, "message-ttl": limit, "ha-mode": "all"}
        tenant.declare("ordinary")
        tenant.put("policies", "all", {"pattern": ".*", "apply-to": "queues", "definition": definition})

        def federated() -> list[str]:
            return [it["queue"] for it in tenant.get("federation-links")]

        until("the policy's effect", lambda: "ordinary" in federated())
        self.assertEqual([it for it in federated() if it.startswith(("amq.", "mqtt-"))], [])
        super().cell(state)
