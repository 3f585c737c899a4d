"""Where a topic continues in a cluster that takes the place of another."""

import json
import shutil
import subprocess

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

import servers
from cases.kafka.case import Case, done
from harness import brokers
from harness.brokers import PATIENCE, until


def run(*arguments: str, code: int = 0) -> str:
    ended = subprocess.run([brokers.RUN.program, *arguments], check=False, timeout=PATIENCE, capture_output=True, text=True)
    assert ended.returncode == code, ended.stderr
    return ended.stdout + ended.stderr


class OffsetGaps(Case):
    """The backup has three records, and a group has committed an offset beyond them."""

    def setUp(self) -> None:
        super().setUp()
        self.archive, self.address = str(self.folder / "archive"), f"127.0.0.1:{servers.free_port()}"
        self.environment = {"HOLDFAST_LISTENERS": json.dumps({"kafka": {"listen": self.address}})}
        self.admin = AdminClient(self.settings())
        self.producer = Producer(self.settings(enable_idempotence=True, reconnect_backoff_max_ms=200))

    def send(self, value: str) -> int:
        offsets: list[int] = []
        self.producer.produce(self.name, value, on_delivery=lambda _, message: offsets.append(message.offset()))
        self.assertEqual(self.producer.flush(PATIENCE), 0)
        return offsets[0]

    def end(self) -> int:
        return int(self.consumer().get_watermark_offsets(TopicPartition(self.name, 0), PATIENCE)[1])

    def serve_primary(self, *, hands_over: bool = False) -> None:
        with brokers.new_holdfast("primary", 1, ["--archive", self.archive], self.environment) as primary:
            options = brokers.printed_options("hand-over", primary.log)
            self.create()
            self.assertEqual([self.send("kept") for _ in range(3)], [0, 1, 2])
            self.consumer().commit(offsets=[TopicPartition(self.name, 0, 5)], asynchronous=False)
            run("archive", "backup", "first", *options)
            self.assertEqual([self.send("later") for _ in range(2)], [3, 4])
            run("archive", *(["hand-over"] if hands_over else ["backup", "last"]), *options)

    def promote(self, *options: str) -> servers.Server:
        standby = self.enterContext(servers.holdfast(brokers.RUN.program, 1, ["--standby-of", self.archive], self.environment))
        run("standby", "promote", "--offset-gap=0", *brokers.printed_options("promote", standby.log), code=2)
        self.printed = run("standby", "promote", *options, *brokers.printed_options("promote", standby.log))
        until("the promoted cluster", lambda: len(self.read()) == 5)
        return standby

    def restore_in_place(self, cluster: servers.Server) -> None:
        assert cluster.described
        done(self.admin.delete_topics([self.name]))
        names = f"--topic={self.name}", f"--new-name={self.name}"
        run("restore", "topic", f"--archive={self.archive}", "--backup=first", *names, *brokers.admin_options(cluster.described))
        self.assertEqual(self.end(), 3)

    @pytest.mark.ci
    def test_a_switchover_changes_no_offset_and_the_former_primary_s_backups_need_no_jump(self) -> None:
        self.serve_primary(hands_over=True)
        standby = self.promote()
        self.assertEqual(self.send("new"), 5)
        self.restore_in_place(standby)
        self.assertEqual(self.send("new"), 6)

    @pytest.mark.slow
    def test_after_a_failover_offsets_jump_with_the_first_record(self) -> None:
        self.serve_primary()
        standby = self.promote("--failover")
        self.assertEqual(self.end(), 5)
        jumped = self.send("new")
        self.assertGreater(jumped, 1 << 32)
        self.restore_in_place(standby)
        self.assertGreater(self.send("new"), jumped)

    @pytest.mark.slow
    def test_the_gap_of_a_failover_can_be_chosen(self) -> None:
        self.serve_primary()
        self.promote("--failover", "--offset-gap=1000")
        self.assertIn("reset checkpoints", self.printed)
        self.assertEqual((self.end(), self.send("new")), (5, 1005))

    @pytest.mark.slow
    def test_without_a_gap_commits_are_lowered_and_a_producer_continues(self) -> None:
        self.serve_primary()
        data = self.folder / "data"
        member = "--cluster-id=restored", "--name=dev-0", "--address=127.0.0.1:1", f"--data-dir={data}/dev-0"
        self.assertIn("reset checkpoints", run("restore", "build", f"--archive={self.archive}", "--backup=first", "--offset-gap=0", *member))
        # With these two files, `dev` takes the directory for its own.
        shutil.copy(data / "dev-0/HOLDFAST", data)
        (data / "cluster-id").write_text("restored")
        self.enterContext(servers.holdfast(brokers.RUN.program, 1, [], self.environment, data))
        self.assertEqual([self.send("new"), self.send("new"), self.committed()], [3, 4, 3])
        self.assertEqual([it.value() for it in self.read()], [b"kept"] * 3 + [b"new"] * 2)
