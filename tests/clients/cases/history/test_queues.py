"""The history of a queue's messages, and their replay."""

import hashlib
import os
import shutil
import socket
import tempfile
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pika
import pytest

from cases.history.case import Case
from harness import brokers
from harness.brokers import PATIENCE, until

pytestmark = pytest.mark.ci


class Queues(Case):
    def publish(self, *bodies: str, **properties: Any) -> None:
        for body in bodies:
            self.cluster.publish("/", self.name, [body], message_id=body, **properties)

    def take(self, count: int, queue: str = "") -> list[brokers.Message]:
        return self.cluster.take("/", queue or self.name, count)

    def drain(self, queue: str = "") -> list[str]:
        count = self.cluster.ready("/", queue or self.copy)
        return [it.body.decode() for it in self.take(count, queue or self.copy)] if count else []

    def await_ready(self, count: int, queue: str = "") -> None:
        until(f"{count} messages", lambda: self.cluster.ready("/", queue or self.name) == count)

    def run_job(self, queue: str, **body: Any) -> None:
        self.cluster.api("POST", "holdfast", "queues", "/", queue, "jobs", body=body)
        until("the job's end", lambda: self.cluster.api("GET", "holdfast", "queues", "/", queue, "jobs")[0]["state"] == "done")

    def set_policy(self, kind: str, definition: dict[str, Any]) -> None:
        self.cluster.api("PUT", kind, "/", self.name, body={"pattern": f"^{self.name}", "definition": definition})

    def consume_one(self, body: str, settle: Any, **options: Any) -> None:
        """Returns once the queue has stored what `settle` does."""
        self.publish(body)
        with self.cluster.channel() as channel:
            for method, _, _ in channel.consume(self.name, inactivity_timeout=1, **options):
                if not method or not settle(channel, method):
                    break
            channel.queue_declare(self.name, passive=True)

    def test_each_fate(self) -> None:
        other = f"other-{self.name}"
        self.cluster.declare("/", other)
        self.cluster.declare("/", self.name, {"x-max-length": 3, "x-delivery-limit": 1})
        self.consume_one("acknowledged", lambda channel, it: channel.basic_ack(it.delivery_tag))
        self.consume_one("sent", lambda *_: None, auto_ack=True)
        self.consume_one("rejected", lambda channel, it: channel.basic_reject(it.delivery_tag, requeue=False))
        self.consume_one("delivery-limit", lambda channel, it: channel.basic_reject(it.delivery_tag) or not it.redelivered)
        self.publish("expired", expiration="1")
        self.await_ready(0)
        self.publish("length-limit", "moved-or-deleted", "moved", "deleted")
        first = self.cluster.api("GET", "holdfast", "queues", "/", self.name, "messages")[0]["id"]
        self.cluster.api("POST", "holdfast", "queues", "/", self.name, "delete-messages", body={"messages": [first]})
        self.run_job(self.name, action="move", to_queue=other, body_contains="moved")
        self.run_job(self.name, action="delete", execute=True)
        self.publish("purged")
        self.cluster.api("DELETE", "queues", "/", self.name, "contents")
        self.set_policy("policies", {"dead-letter-exchange": "", "dead-letter-routing-key": other})
        self.consume_one("dead-lettered", lambda channel, it: channel.basic_reject(it.delivery_tag, requeue=False))
        self.await_ready(2, other)
        self.publish("waiting")

        history = self.history()
        told = {it["body"]: it for it in history["messages"]}
        self.assertEqual((len(told), history["summary"]["messages"], history["holes"]), (12, 12, []))
        self.assertEqual([it["fate"] for it in told.values()], list(told))
        delivered = {"acknowledged": 1, "sent": 1, "rejected": 1, "delivery-limit": 2, "dead-lettered": 1}
        self.assertEqual({body: it["deliveries"] for body, it in told.items() if it["deliveries"]}, delivered)
        self.assertEqual([body for body, it in told.items() if not it["ended"]], ["waiting"])
        for options, expected in {
            ("--selector=holdfast_message_id LIKE 'de%'", "--fate=deleted,DEAD-LETTERED"): ["deleted", "dead-lettered"],
            ("--selector=holdfast_delivery_count > 1",): ["delivery-limit"],
            (f"--since={told['purged']['arrived']}", "--body-contains=ed"): ["purged", "dead-lettered"],
            ("--by=end", f"--since={told['moved']['ended']}", f"--until={told['deleted']['ended']}"): ["moved", "deleted"],
        }.items():
            self.assertEqual([body for body, _ in self.fates(*options)], expected, options)

        self.assertIn("left out by their fate: 1 waiting, 1 dead-lettered, 1 moved, 1 deleted, 1 moved-or-deleted", self.replay())
        self.assertEqual(self.drain(), ["acknowledged", "sent", "rejected", "delivery-limit", "expired", "length-limit", "purged"])
        self.assertEqual(self.drain(self.name), ["waiting"])

    def test_text_has_bodies_only_on_request(self) -> None:
        self.cluster.declare("/", self.name)
        self.cluster.publish("/", self.name, ["secret\x1b[2J\n"], message_id="a\rb")
        plain, whole = (self.finish(self.begin("history", f"--queue={self.name}", *options)) for options in ([], ["--bodies"]))
        self.assertRegex(plain, r'waiting +- +0 +11 +\w{20} +id="a\\rb"\n\n1 message: 1 waiting\n')
        self.assertIn("unroutable", plain)
        self.assertIn(r'body="secret\u{1b}[2J\n"', whole)
        self.assertIn(f"{self.name}:\n", self.finish(self.begin("history")))

    def test_no_policy_drops_replayed_messages(self) -> None:
        self.cluster.declare("/", self.name)
        self.publish(*"abcde", expiration="600000", headers={"kind": "bill"}, priority=3)
        self.take(5)
        self.set_policy("policies", {"message-ttl": 0, "expires": 600_000, "max-length": 1})
        self.set_policy("operator-policies", {"message-ttl": 0, "max-length": 2})
        interrupted = self.begin_replay()
        self.assertTrue(any("waiting at the length limit" in line for line in interrupted.stderr or []))
        interrupted.kill()
        self.assertEqual(self.cluster.ready("/", self.copy), 2)
        self.cluster.kill(self.cluster.members()[1]["name"])

        target, replay = f"other-{self.name}", self.begin_replay(f"--archive={self.archive}", *brokers.admin_options(self.cluster.described))
        self.cluster.declare("/", target)
        for count in 2, 2, 1:
            self.await_ready(count, self.copy)
            self.run_job(self.copy, action="move", to_queue=target)
        self.assertIn("an earlier run had added", self.finish(replay))
        self.assertIn("an earlier run had added 5 of them", self.replay())
        self.assertEqual([self.cluster.ready("/", it) for it in (self.name, self.copy, target)], [0, 0, 5])
        found = [(it.body, it.properties.expiration, it.properties.priority, it.properties.headers) for it in self.take(5, target)]
        self.assertEqual(found, [(body.encode(), "600000", 3, {"kind": "bill", "x-replayed-from": self.name}) for body in "abcde"])

    def test_a_client_cannot_mark_its_queue_as_a_replay(self) -> None:
        self.set_policy("operator-policies", {"message-ttl": 0})
        self.cluster.declare("/", self.name, {"x-holdfast-replay-of": "q"})
        self.publish("a")
        self.await_ready(0)

    def test_a_queue_that_was_deleted_and_declared_again(self) -> None:
        self.cluster.declare("/", self.name)
        self.publish("a", "b")
        self.take(1)
        self.assertEqual(self.fates(), [("a", "acknowledged"), ("b", "waiting")])
        self.cluster.api("DELETE", "queues", "/", self.name)
        self.cluster.declare("/", self.name)
        self.publish("c", "d")
        self.take(1)
        history = self.history()
        self.assertEqual([it["fate"] for it in history["messages"]], ["acknowledged", "queue-deleted", "acknowledged", "waiting"])
        # Rarely, a point falls between the queue's last entry and the end of its group.
        if history["holes"]:
            self.assertIn("it was deleted before they were archived; 1 known message left then", self.replay(code=65))
            self.assertIsNone(self.cluster.ready("/", self.copy))
        self.replay("--allow-partial")
        self.assertEqual(self.drain(), ["a", "b", "c"])

    def test_wrong_requests_change_nothing(self) -> None:
        self.cluster.declare("/", self.name)
        self.cluster.declare("/", taken := f"other-{self.name}")
        self.publish("a")
        self.take(1)
        self.assertIn("never writes to the original", self.replay(new_name=self.name, code=78))
        self.assertIn("exists already", self.replay(new_name=taken, code=78))
        for option, code, said in [
            ("--selector=a ==", 78, "selector"),
            ("--fate=aborted", 78, "never replayed"),
            ("--until=2h", 78, "later than --until"),
            (f"--until={datetime.now(UTC).year + 1}-01-01T00:00:00Z", 78, "in the future"),
            ("--vhost=nowhere", 65, "had no durable queue"),
            ("--new-vhost=nowhere", 78, "nowhere"),
        ]:
            self.assertIn(said, self.replay(option, code=code))
        self.assertEqual([self.cluster.ready("/", it) for it in (self.copy, taken)], [None, 0])
        self.replay()
        self.assertIn("not of a replay with these options", self.replay("--fate=waiting", code=78))
        with self.cluster.channel() as channel:
            exclusive = channel.queue_declare("", exclusive=True).method.queue
            channel.basic_publish("", exclusive, b"a", pika.BasicProperties(delivery_mode=2))
            self.assertIn("exclusive or not durable", self.finish(self.begin("history", f"--queue={exclusive}"), 65))

    def test_a_small_queue_needs_no_part_that_has_only_a_large_one(self) -> None:
        large, megabyte = f"large-{self.name}", 1 << 20
        self.cluster.declare("/", self.name)
        self.cluster.declare("/", large)
        self.publish("before")
        self.history()
        self.cluster.publish("/", large, [os.urandom(megabyte) for _ in range(4)])
        self.finish(self.begin("history", f"--queue={large}"))
        self.publish("after")
        self.history()
        copy = Path(self.enterContext(tempfile.TemporaryDirectory())) / "archive"
        for folder in "profiles", "pages", "parts":
            shutil.copytree(Path(self.archive) / folder, copy / folder, ignore=shutil.ignore_patterns("*#*"))
        removed = [part.unlink() for part in (copy / "parts").iterdir() if part.stat().st_size > megabyte // 4]
        self.assertTrue(removed)
        self.assertEqual(self.fates(f"--archive={copy}"), [("before", "waiting"), ("after", "waiting")])
        self.assertIn("parts/", self.finish(self.begin("history", f"--queue={large}", f"--archive={copy}"), 65))

    def test_a_job_sends_its_history_only_to_the_holder_of_the_token(self) -> None:
        self.cluster.declare("/", self.name)
        self.publish("secret")
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        job = self.begin("history", f"--queue={self.name}", "--bodies", f"--serve-port={port}", f"--token-sha256={hashlib.sha256(b'right').hexdigest()}")
        self.assertEqual(next(iter(job.stderr or [])), "waiting for a client\n")
        for token in b"wrong\n", b"right\n":
            with socket.create_connection(("127.0.0.1", port), PATIENCE) as client, client.makefile() as lines:
                client.sendall(token)
                got = [next(lines, "")]
                while got[-1] and not got[-1].startswith("exit"):
                    got.append(next(lines))
            self.assertEqual((got[0], got[-1]), ("ready\n", "exit 0\n") if token == b"right\n" else ("", ""))
        self.assertIn('body="secret"', "".join(line for line in got if line.startswith("out ")))
        self.assertNotIn("secret", "".join(job.communicate(timeout=PATIENCE)))
        self.assertEqual(job.returncode, 0)
