"""`holdfast-broker migrate` from a real RabbitMQ."""

import json
import os
import pty
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from cases.links import bulk
from harness import brokers
from harness.brokers import RUN, until
from harness.relay import Relay

pytestmark = [pytest.mark.slow, pytest.mark.needs("micromamba")]

ALL = {"configure": ".*", "write": ".*", "read": ".*"}
QUORUM = {"x-queue-type": "quorum"}
OURS = "holdfast-migrate."


class Command:
    """A run of `migrate`."""

    def __init__(self, case: "Migration", *options: str, environment: dict[str, str] | None = None, terminal: int | None = None) -> None:
        self.log = Path(case.enterContext(tempfile.TemporaryDirectory())) / "log"
        defaults = {"--from": f"http://{case.old.management}", "--to": f"http://{case.new.management}", "--vhost": case.host}
        command = [RUN.program, "migrate", *options, *(f"{name}={value}" for name, value in defaults.items() if value and name not in options)]
        with open(self.log, "wb") as log:
            output = terminal or log.fileno()
            variables = {**os.environ, "TERM": "xterm", **(environment or {})}
            self.process = subprocess.Popen(command, env=variables, stdin=terminal or subprocess.DEVNULL, stdout=output, stderr=output)
        case.addCleanup(self.process.wait)
        case.addCleanup(self.process.kill)

    def output(self) -> str:
        return self.log.read_text()

    def until_it_says(self, text: str) -> None:
        until(repr(text), lambda: text in self.output() or self.process.poll() is not None)
        assert text in self.output(), self.output()

    def ends_with(self, code: int) -> str:
        ended = self.process.wait(3 * brokers.PATIENCE + RUN.messages / 500)
        if os.environ.get("SHOW_OUTPUT"):
            print(self.output(), file=sys.stderr)
        assert ended == code, f"exit code {ended}:\n{self.output()}"
        return self.output()


def section(output: str, title: str) -> str:
    """The text below a title, in one line."""
    return " ".join(output.partition(f"\n{title}\n")[2].partition("\n\n")[0].split())


def counts(output: str, queue: str) -> list[str]:
    """The numbers in a queue's line of the last table."""
    return next(line for line in output.partition("RabbitMQ before")[2].splitlines() if line.startswith(f"{queue} ")).split()[-4:]


class Migration(brokers.Case):
    def setUp(self) -> None:
        self.old = brokers.rabbitmq("old", ["rabbitmq_recent_history_exchange", "rabbitmq_auth_backend_cache"])
        self.new = brokers.holdfast("new")
        self.host = self.vhost(self.old)
        self.addCleanup(self.new.ask, "DELETE", "vhosts", self.host)

    def fill(self, queue: str, count: int, arguments: dict[str, Any] | None = None) -> None:
        self.old.declare(self.host, queue, arguments)
        bulk.fill(self.old, self.host, queue, count)
        until(f"the count of {queue}", lambda: self.counted(queue) == count)

    def counted(self, queue: str) -> int:
        return int(self.old.api("GET", "queues", self.host, queue, query="disable_stats=true&enable_queue_totals=true").get("messages") or 0)

    def user(self, broker: brokers.Broker, name: str, password: str, tags: str = "") -> None:
        broker.api("PUT", "users", name, body={"password": password, "tags": tags})
        for each in self.old, self.new:
            self.addCleanup(each.ask, "DELETE", "users", name)

    def leftovers(self) -> list[str]:
        found = self.new.api("GET", "parameters", "shovel") + self.new.api("GET", "exchanges")
        return [it["name"] for it in found if it["name"].startswith(OURS)]


class Report(Migration):
    def test_names_everything_and_changes_nothing(self) -> None:
        old, host = self.old, self.host
        self.fill("plain", 3)
        self.fill("retry", 1, {"x-message-ttl": 600_000, "x-dead-letter-exchange": ""})
        old.declare(host, "log", {"x-queue-type": "stream"})
        old.api("PUT", "exchanges", host, "history", body={"type": "x-recent-history"})
        old.set_parameter("federation-upstream", host, "far", {"uri": old.uri(host, "far:hidden")})
        channel = self.enterContext(old.channel(host))
        channel.queue_declare("mine", exclusive=True)
        channel.queue_declare("fleeting", durable=True, auto_delete=True)
        channel.queue_declare("read", durable=True)
        channel.basic_consume("read", lambda *_: None)
        until("the consumer's statistics", lambda: old.api("GET", "consumers", host))
        before = self.new.api("GET", "definitions")

        output = Command(self).ends_with(0)
        expected = {
            "Migrated unchanged": [f"queues in {host}: plain"],
            "Differs": ["retry (600 s)", "read (1 consumer)", f"upstreams in {host}: far", "users: guest", "rabbitmq_auth_backend_cache"],
            "Not supported": [f"exchanges in {host}: history", "rabbitmq_recent_history_exchange"],
            "Cannot be drained": ["Streams are created empty", "log (", "mine (0 messages)", "fleeting (0 messages)"],
        }
        for title, texts in expected.items():
            for text in texts:
                self.assertIn(text, section(output, title), output)
        self.assertIn("Nothing was changed. Add --yes to import the definitions and move 4 messages of 3 queues.", output)
        self.assertNotIn("hidden", output)
        self.assertEqual(self.new.api("GET", "definitions"), before)

    def test_a_terminal_is_asked_and_shown_the_progress(self) -> None:
        self.fill("q", 50)
        for answer, left in (b"\n", 50), (b"y\n", 0):
            ours, theirs = pty.openpty()
            command = Command(self, terminal=theirs)
            os.close(theirs)
            os.write(ours, answer)
            shown = b""
            with open(ours, "rb", buffering=0) as screen, self.assertRaises(OSError):
                while True:
                    shown += screen.read(4096)
            command.ends_with(0)
            self.assertIn(b"move 50 messages of 1 queue? [y/N]", shown)
            self.assertEqual(b"[####################] 50 moved, 0 left" in shown, not left, shown)
            self.assertEqual(self.old.ready(self.host, "q"), left)

    def test_mistakes_are_explained_before_anything_changes(self) -> None:
        old, new = self.old.management, self.new.management
        self.user(self.old, "watcher", "hidden", "monitoring")
        cases = [
            (["--from", f"http://guest:hidden@{old}"], 78, "refuses the login"),
            (["--from", f"http://watcher:hidden@{old}"], 78, "name an administrator in --from"),
            (["--from", f"http://{new}", "--to", f"http://{old}"], 78, "is not Holdfast"),
            (["--from", f"http://{new}"], 78, "the same cluster"),
            (["--from", f"http://guest:hidden@127.0.0.1:{self.old.port}"], 69, "it is the management API's address"),
            (["--from", f"https://localhost:{self.old.https}"], 69, "--from-ca"),
            (["--from", f"http://127.0.0.1:{self.enterContext(Relay(int(old.partition(':')[2]))).port}"], 78, "--from-amqp"),
            (["--from-amqp", f"amqps://guest:hidden@127.0.0.1:{self.old.amqps}?cacertfile=no/such"], 78, "Holdfast refuses a shovel"),
            (["--vhost", "missing"], 78, "has no virtual host missing"),
        ]
        for options, code, text in cases:
            with self.subTest(text):
                output = Command(self, "--yes", *options).ends_with(code)
                self.assertIn(text, output)
                self.assertNotIn("hidden", output)
                self.assertEqual(self.new.ask("GET", "vhosts", self.host)[0], 404)


class Moving(Migration):
    def test_a_whole_cluster(self) -> None:
        old, odd = self.old, self.vhost(self.old, name="a/b %2F?#ü")
        self.new = new = self.enterContext(brokers.new_holdfast("whole"))
        host, self.host = self.host, ""
        password = "s3/@ %41:cret"
        self.user(old, "admin", password, "administrator")
        self.user(new, "admin", "another", "administrator")
        self.user(old, "app", "app")
        for vhost, user in (host, "admin"), (odd, "admin"), (host, "app"):
            old.api("PUT", "permissions", vhost, user, body={**ALL, "write": "" if user == "admin" else ".*"})
        names = ["a b/c?d#e%2F", "größe", "..", "line\tbreak", "q" * 255]
        for name in names:
            old.declare(odd, name)
            old.publish(odd, name, [name])
        old.api("PUT", "policies", host, "long", body={"pattern": "^orders$", "definition": {"max-length": 100}})
        old.set_parameter("shovel", host, "out", {"src-uri": old.uri(host), "src-queue": "a", "dest-uri": old.uri(host), "dest-queue": "b"})
        with old.channel(host) as channel:
            channel.exchange_declare("events", "topic", durable=True)
            channel.queue_declare("orders", durable=True, arguments={"x-max-priority": 5})
            channel.queue_bind("orders", "events", "order.#")
            channel.queue_declare("fleeting", durable=True, auto_delete=True)
            channel.queue_declare("transient")
        properties: dict[str, Any] = {"headers": {"n": 1}, "message_id": "m", "user_id": "guest", "expiration": "3600000", "priority": 1}
        old.publish(host, "order.new", ["low"], "events", **properties)
        old.publish(host, "order.paid", ["high"], "events", priority=5)
        for queue in "fleeting", "transient":
            old.publish(host, queue, ["x"])
        until("RabbitMQ's shovel", lambda: old.ready(host, "b") is not None)
        before = old.api("GET", "definitions")

        file = Path(self.enterContext(tempfile.TemporaryDirectory())) / "password"
        file.write_text(f"{password}\n")
        options = ["--from", f"https://admin@localhost:{old.https}", "--from-ca", str(brokers.certificates() / "ca.crt")]
        options += ["--from-password-file", str(file), "--from-amqp", f"amqp://localhost:{old.port}", "--to", f"http://admin@{new.management}"]
        output = Command(self, "--yes", *options, environment={"HOLDFAST_TO_PASSWORD": "another"}).ends_with(0)

        self.assertEqual(counts(output, "orders"), ["2", "2", "0", "2"], output)
        self.assertEqual(counts(output, "fleeting"), ["1", "0", "1", "-"], output)
        self.assertNotRegex(output + new.log.read_text(), r"cret|\x1b")
        self.assertEqual(old.api("GET", "definitions"), before)
        high, low = new.take(host, "orders", 2)
        self.assertEqual([(it.body, it.routing_key) for it in (high, low)], [(b"high", "order.paid"), (b"low", "order.new")])
        self.assertEqual({name: getattr(low.properties, name) for name in properties}, properties)
        self.assertEqual([new.take(odd, name, 1)[0].body.decode() for name in names], names)
        self.assertEqual(new.ready(host, "transient"), 1)
        with new.channel(host, "app:app") as channel:
            channel.queue_declare("orders", passive=True)
        self.assertEqual(new.ask("GET", "whoami", login="admin:another")[0], 200)
        self.assertEqual(new.api("GET", "cluster-name")["name"], "holdfast-whole")
        self.assertEqual(new.api("GET", "queues", host, "orders")["policy"], "long")
        self.assertEqual([(link["name"], link["state"]) for link in new.api("GET", "links")], [("out", "paused")])
        self.assertEqual(self.leftovers(), [])

    def test_a_retry_queue_still_leads_back(self) -> None:
        """Its dead letters are routed by the key with which they were published."""
        with self.old.channel(self.host) as channel:
            for name in "work", "retry":
                channel.exchange_declare(name, "direct", durable=True)
                channel.queue_declare(name, durable=True, arguments={"x-dead-letter-exchange": "work"} if name == "retry" else {})
                channel.queue_bind(name, name, "invoice")
        self.old.publish(self.host, "invoice", ["again"], "retry")
        Command(self, "--yes").ends_with(0)
        self.new.api("PUT", "policies", self.host, "due", body={"pattern": "^retry$", "definition": {"message-ttl": 0}})
        with self.new.channel(self.host) as channel:
            if method := channel.basic_get("retry")[0]:
                channel.basic_reject(method.delivery_tag, requeue=False)
        self.assertEqual(self.new.take(self.host, "work", 1)[0].body, b"again")

    def test_what_cannot_move_is_named_and_moves_in_the_next_run(self) -> None:
        old, new, host = self.old, self.new, self.host
        for queue in "free", "ring", "held", "taken", "secret":
            self.fill(queue, 5)
        old.api("PUT", "policies", host, "short", body={"pattern": "^ring$", "definition": {"max-length": 5}})
        self.user(old, "mover", "mover")
        old.api("PUT", "permissions", host, "mover", body={**ALL, "read": "^(?!secret)"})
        Command(self, "--yes", "--definitions-only").ends_with(0)
        self.assertEqual((old.ready(host, "free"), new.ready(host, "free")), (5, 0))
        new.publish(host, "ring", ["newer"])

        options = ["--yes", "--from-amqp", f"amqp://mover:mover@127.0.0.1:{old.port}", "--patience", "15"]
        with old.channel(host) as channel:
            channel.basic_get("held")
            channel.basic_qos(prefetch_count=1)
            channel.basic_consume("taken", lambda *_: None, exclusive=True)
            output = Command(self, *options).ends_with(1)
        causes = {"ring": "full: its max-length", "held": "not acknowledged", "taken": "exclusive", "secret": "may not read"}
        for queue, cause in causes.items():
            self.assertRegex(output, f"  - {queue} in {host}\n .*{cause}")
        self.assertEqual(counts(output, "free"), ["5", "5", "0", "5"])
        self.assertEqual(counts(output, "ring"), ["5", "0", "5", "1"])

        new.api("PUT", "policies", host, "short", body={"pattern": "^ring$", "definition": {"max-length": 6}})
        output = Command(self, "--yes").ends_with(0)
        self.assertIn(f"policies in {host}: short", section(output, "Differs"))
        self.assertEqual([new.ready(host, queue) for queue in causes], [6, 5, 5, 5])

    def test_a_queue_that_refuses_blocks_and_loses_nothing(self) -> None:
        self.fill("q", 20)
        Command(self, "--yes", "--definitions-only").ends_with(0)
        self.new.api("PUT", "policies", self.host, "short", body={"pattern": "^q$", "definition": {"max-length": 5, "overflow": "reject-publish"}})
        with self.new.channel(self.host) as channel:
            channel.basic_qos(prefetch_count=1)
            channel.basic_consume("q", lambda *_: None)
            output = Command(self, "--yes", "--patience", "15").ends_with(1)
        self.assertIn("its shovel is blocked", section(output, "Left in RabbitMQ"))
        numbers = bulk.empty(self.new, self.host, "q") + bulk.empty(self.old, self.host, "q")
        self.assertEqual(sorted(numbers.elements()), list(range(20)))

    def test_a_vhost_that_the_user_cannot_enter_is_imported_and_not_drained(self) -> None:
        self.fill("q", 5)
        self.old.api("DELETE", "permissions", self.host, "guest")
        output = Command(self, "--yes").ends_with(1)
        self.assertRegex(section(output, "Cannot be drained"), r"may not read .* q \(5 messages\)")
        self.assertEqual(counts(output, "q"), ["5", "0", "5", "0"])

    def test_with_tls_all_the_way_and_back(self) -> None:
        self.fill("q", 5)
        folder = brokers.certificates()
        secrets = json.dumps({"secretsPath": str(folder.parent), "secretNames": [folder.name]})
        self.new = self.enterContext(brokers.new_holdfast("tls", environment={"HOLDFAST_SHOVELS": secrets}))
        address = f"localhost:{self.old.amqps}/{{}}?cacertfile={folder.name}/ca.crt"
        options = ["--from", f"https://localhost:{self.old.https}", "--from-ca", str(folder / "ca.crt")]
        output = Command(self, "--yes", *options, "--from-amqp", f"amqps://{address.format('')}").ends_with(0)
        self.assertEqual(counts(output, "q"), ["5", "5", "0", "5"])
        # The way back, as docs/migrate.md has it.
        back = {"src-uri": f"amqp:///{self.host}", "src-queue": "q", "src-delete-after": "queue-length", "dest-queue": "q", "dest-predeclared": True}
        self.new.set_parameter("shovel", self.host, "back", {**back, "dest-uri": f"amqps://guest:guest@{address.format(self.host)}"})
        until("the messages to be back", lambda: self.old.ready(self.host, "q") == 5 and not self.new.api("GET", "links"))

    def test_an_address_that_leads_to_holdfast_is_noticed(self) -> None:
        self.fill("q", 5)
        output = Command(self, "--yes", "--from-amqp", f"amqp://127.0.0.1:{self.new.port}").ends_with(78)
        self.assertIn("is Holdfast, not RabbitMQ", output)
        self.assertEqual((self.old.ready(self.host, "q"), self.leftovers()), (5, []))

    def test_follow_drains_what_publishers_still_write(self) -> None:
        queues = ["a", "b", "c"]
        for queue in queues:
            self.old.declare(self.host, queue)
        command = Command(self, "--yes", "--follow", "--shovels", "2")
        command.until_it_says("Draining until Ctrl-C")
        for body in b"first", b"second":
            for queue in queues:
                self.old.publish(self.host, queue, [body])
            self.assertEqual([self.new.take(self.host, queue, 1)[0].body for queue in queues], [body] * 3)
            self.assertLessEqual(len(self.new.api("GET", "parameters", "shovel", self.host)), 2)
        self.fill("late", 1)
        command.until_it_says(f"late in {self.host}: It is newer than the report")
        self.old.api("DELETE", "queues", self.host, "late")
        command.process.send_signal(signal.SIGINT)
        self.assertIn("Done: RabbitMQ's queues are empty.", command.ends_with(0))
        self.assertEqual(self.leftovers(), [])


class Guards(Migration):
    def test_without_statistics_what_could_be_lost_stays_until_that_is_accepted(self) -> None:
        self.old = brokers.rabbitmq("plain", more_settings="management_agent.disable_metrics_collector = true\n")
        self.vhost(self.old, name=self.host)
        # RabbitMQ skips this policy for a classic queue.
        self.old.api("PUT", "policies", self.host, "p", body={"pattern": "^timed$", "definition": {"message-ttl": 900_000, "delivery-limit": 3}})
        limit = {"x-max-length-bytes": 1_000_000}
        queues = {"used": limit, "timed": {}, "expiring": {"x-expires": 900_000}, "unused": limit}
        for queue, arguments in queues.items():
            self.fill(queue, 5, arguments)
        Command(self, "--yes", "--definitions-only").ends_with(0)
        self.new.publish(self.host, "used", ["newer"])
        options = ["--yes", "--from-amqp", f"amqp://127.0.0.1:{self.old.port}"]
        output = Command(self, *options, "--patience", "15").ends_with(1)
        for queue, cause in {"used": "does not report its size", "timed": "could drop", "expiring": "would expire"}.items():
            self.assertRegex(output, f"  - {queue} in {self.host}\n .*{cause}.*--accept-loss")
        self.assertEqual([self.old.ready(self.host, queue) for queue in queues], [5, 5, 5, 0])
        Command(self, *options, "--accept-loss").ends_with(0)
        self.assertEqual([self.new.ready(self.host, queue) for queue in queues], [6, 5, 5, 5])

    def test_counts_are_right_and_max_queues_is_named(self) -> None:
        old, host = self.old, self.host
        old.declare(host, "log", {"x-queue-type": "stream"})
        old.publish(host, "log", "abc")
        queues = [f"q{number}" for number in range(10)]
        for queue in queues:
            self.fill(queue, 50, {**QUORUM, "x-max-length-bytes": 1_000_000} if queue == "q9" else {})
        until("the stream's statistics", lambda: old.api("GET", "queues", host, "log").get("messages") == 3)
        old.api("PUT", "vhost-limits", host, "max-queues", body={"value": 1})
        undrained = section(Command(self).ends_with(0), "Cannot be drained")
        self.assertIn("max-queues allows. Raise that limit first", undrained)
        self.assertIn("log (3 messages)", undrained)
        old.api("DELETE", "vhost-limits", host, "max-queues")
        output = Command(self, "--yes").ends_with(0)
        self.assertEqual(output.count(": 50 messages moved"), len(queues), output)
        self.assertEqual(counts(output, "log"), ["3", "0", "3", "0"])


class Interrupted(Migration):
    """`run --queues 100 --messages 1000000 migration.Interrupted` gives these their full size."""

    def interrupted(self, interrupt: Callable[[Command], str]) -> None:
        """`interrupt` gets the run when a third is done, and returns the output of the run that has finished."""
        queues, each = [f"q{number:03}" for number in range(RUN.queues)], RUN.messages // RUN.queues
        self.new = self.enterContext(brokers.new_holdfast("three", members=3))
        began = time.monotonic()
        for number, queue in enumerate(queues):
            self.old.declare(self.host, queue, QUORUM if number % 4 == 0 else {})
            if number % 2:
                self.old.api("POST", "bindings", self.host, "e", "amq.topic", "q", queue, body={"routing_key": "#"})
            bulk.fill(self.old, self.host, queue, each)
        filled = time.monotonic()

        first = Command(self, "--yes", "--shovels", str(min(8, max(1, RUN.queues // 4))))

        def is_in_the_middle() -> bool:
            assert first.process.poll() is None, first.output()
            has_third = first.output().count("messages moved\n") >= RUN.queues // 3
            return has_third and bool(self.new.api("GET", "parameters", "shovel", self.host))

        until("a third of the queues", is_in_the_middle, 3 * brokers.PATIENCE + RUN.messages / 500)
        output = interrupt(first)
        moved = time.monotonic()

        doubled = 0
        for queue in queues:
            numbers = bulk.empty(self.new, self.host, queue)
            self.assertEqual(len(set(range(each)) - numbers.keys()), 0, f"missing in {queue}")
            self.assertEqual(self.old.ready(self.host, queue), 0)
            doubled += numbers.total() - each
        # A shovel that changes its member repeats what it held, and members of a busy machine do that by themselves.
        self.assertLess(doubled, RUN.messages / 2)
        self.assertEqual(counts(output, "total")[2:], ["0", f"{each * len(queues) + doubled:,}"])
        self.assertEqual(self.leftovers(), [])
        times = f"filled in {filled - began:.0f} s, moved in {moved - filled:.0f} s"
        print(f"{each * len(queues):,} messages of {len(queues)} queues: {times}, none missing, {doubled} twice ... ", end="", file=sys.stderr)

    def test_by_ctrl_c(self) -> None:
        def interrupt(first: Command) -> str:
            first.process.send_signal(signal.SIGINT)
            self.assertIn("the command was stopped", first.ends_with(1))
            self.assertEqual(self.leftovers(), [])
            return Command(self, "--yes").ends_with(0)

        self.interrupted(interrupt)

    def test_by_a_kill(self) -> None:
        def interrupt(first: Command) -> str:
            first.process.kill()
            self.assertNotIn("RabbitMQ now", first.ends_with(-signal.SIGKILL))
            return Command(self, "--yes").ends_with(0)

        self.interrupted(interrupt)

    def test_by_the_loss_of_the_member_that_it_asks(self) -> None:
        def interrupt(first: Command) -> str:
            self.new.kill("dev-0")
            first.until_it_says("trying again")
            return first.ends_with(0)

        self.interrupted(interrupt)
