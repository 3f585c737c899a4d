"""Finding, parking, moving and deleting messages by a selector, with `rabbitmqctl` and the API."""

from typing import Any

import pytest

from cases.promises.protocols import Amqp, Amqp1, Http, Mqtt, OpenWire, Stomp
from cases.promises.tenant import PASSWORD
from cases.queues.case import Case
from harness.brokers import until

pytestmark = pytest.mark.ci


class Jobs(Case):
    def setUp(self) -> None:
        super().setUp()
        self.tenant.declare("q")

    def ctl(self, *words: str, status: int = 0) -> str:
        run = self.cluster.rabbitmqctl("-p", self.tenant.vhost, *words)
        self.assertEqual(run.returncode, status, run)
        return run.stdout + run.stderr

    def found(self, queue: str = "q", **body: Any) -> list[Any]:
        return list(self.cluster.api("POST", "holdfast", "queues", self.tenant.vhost, queue, "find", body=body)["messages"])

    def bodies(self, queue: str = "q", **body: Any) -> list[str]:
        return [it["payload"] for it in self.found(queue, **body)]

    def test_a_selector_sees_what_the_queue_knows(self) -> None:
        self.tenant.bind("q", "amq.topic", "#")
        self.publish("a", "b")
        self.cluster.publish(self.tenant.vhost, "eu.paid", ["c"], "amq.topic", message_id="m-7", headers={"holdfast_routing_key": "q"})
        worker = self.consumer(prefetch=1)
        worker.expect("a")
        worker.requeue("a")
        worker.expect("a")
        for selector, expected in {
            "order = 'b'": "b",
            "holdfast_message_id = 'm-7' AND holdfast_exchange = 'amq.topic'": "c",
            "holdfast_routing_key = 'q'": "ab",
            "holdfast_delivery_count > 0": "a",
            "holdfast_age_seconds < 3600": "abc",
            "holdfast_age_seconds > 3600 OR holdfast_death_reason IS NOT NULL": "",
            f"holdfast_position = '{self.found()[1]['position']}'": "b",
        }.items():
            self.assertEqual(self.bodies(selector=selector), list(expected), selector)
        self.assertEqual([it["unacknowledged"] for it in self.found()], [True, False, False])

    def test_messages_of_every_protocol_are_parked_and_return_unchanged(self) -> None:
        self.tenant.bind("q", "amq.topic", "#")
        for protocol in Amqp, Amqp1, Mqtt, Stomp, OpenWire, Http:
            with protocol(self.tenant.login()) as client:
                client.publish()
        self.cluster.publish(self.tenant.vhost, "q", ["mortal"], expiration="600000")

        def contents() -> list[Any]:
            return [{name: it[name] for name in ("payload", "properties", "exchange", "routing_key")} for it in self.found()]

        before = contents()
        self.assertIn("7 messages parked in q.parked", self.ctl("park_messages", "q"))
        self.assertNotIn("expiration", self.found("q.parked")[-1]["properties"])
        self.assertIn("7 messages moved to q", self.ctl("unpark_messages", "q"))
        self.assertEqual(contents(), before)

    def test_a_deletion_shows_its_matches_first(self) -> None:
        self.publish("ann@example.org", "bob@example.org")
        shown = self.ctl("delete_messages", "q", "--body-contains", "ann@")
        self.assertRegex(shown, r"1 of 2 messages match\.\nNothing was deleted")
        self.assertNotIn("example.org", shown)
        self.assertEqual(self.tenant.ready("q"), 2)
        self.assertIn("1 message deleted", self.ctl("delete_messages", "q", "--body-contains", "ann@", "--execute"))
        self.assertEqual(self.bodies(), ["bob@example.org"])
        self.assertIn("is done", self.ctl("list_jobs", "q"))
        self.assertNotIn("ann@", str(self.tenant.audited(object=f"/api/holdfast/queues/{self.tenant.vhost}/q/jobs", outcome="success")))

    def test_dead_letters_return_to_their_queues_by_their_reason(self) -> None:
        letters = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q"}
        for name, arguments, count in ("brief", {"x-message-ttl": 0}, 2), ("short", {"x-max-length": 1}, 3):
            self.tenant.declare(name, letters | arguments)
            self.cluster.publish(self.tenant.vhost, name, [f"{name} 1", f"{name} 2"])
            until("the dead letters", lambda: self.tenant.ready("q") == count)  # noqa: B023
        self.publish("alive")
        self.cluster.take(self.tenant.vhost, "short", 1)
        self.assertIn("1 message sent back, 1 kept", self.ctl("retry_messages", "q", "--selector", "holdfast_death_reason = 'maxlen' OR order = 'a'"))
        self.assertEqual([self.bodies("short"), self.bodies()], [["short 1"], ["brief 1", "brief 2", "alive"]])
        self.assertIn("may now drop messages", self.ctl("retry_messages", "q", status=70))
        self.assertIn("is cancelled", self.ctl("cancel_job", "q"))
        self.assertEqual(self.bodies(), ["brief 1", "brief 2", "alive"])

    def test_a_user_moves_no_message_of_another_and_closes_no_consumer(self) -> None:
        self.tenant.declare("other")
        self.cluster.publish(self.tenant.vhost, "q", ["signed"], user_id="guest")
        self.publish("plain")
        path, login = ("holdfast", "queues", self.tenant.vhost, "q", "jobs"), f"{self.tenant.user().user}:{PASSWORD}"
        move = {"action": "move", "to_queue": "other"}
        self.assertEqual(self.cluster.ask("POST", *path, body=move | {"close_consumers": True}, login=login)[0], 400)
        self.assertEqual(self.cluster.ask("POST", *path, body=move, login=login)[0], 200)
        until("the job's end", lambda: self.listed("jobs")[0]["state"] == "done")
        self.assertEqual([self.bodies(), self.bodies("other")], [["signed"], ["plain"]])

    def test_a_rate_shows_like_a_pause_and_warns_of_a_ttl(self) -> None:
        self.cluster.publish(self.tenant.vhost, "q", ["m"] * 200, expiration="150000")
        self.assertIn("messages begin to expire", self.ctl("resume_queue", "q", "--rate", "1"))
        until("the rate", lambda: self.tenant.get("queues")[0]["delivery_rate_limit"] == 1)
        self.ctl("resume_queue", "q")
        self.cluster.take(self.tenant.vhost, "q", 200)

    def test_wrong_requests(self) -> None:
        self.tenant.declare("log", {"x-queue-type": "stream"})
        self.publish("a")
        for queue, route, body, status, text in [
            ("missing", "find", {}, 404, ""),
            ("log", "jobs", {"action": "park"}, 400, "stream"),
            ("q", "find", {"selector": "a = "}, 400, "position"),
            ("q", "find", {"selector": "holdfast_age > 1"}, 400, "holdfast_age_seconds"),
            ("q", "find", {"body_contains": "x" * 5000}, 400, "4096"),
            ("q", "jobs", {"action": "delete", "execute": True, "selector": ""}, 400, "empty"),
            ("q", "jobs", {"action": "delete", "execute": True, "selector": None}, 400, ""),
            ("q", "jobs", {"action": "delete", "execute": True, "selektor": "a = 1"}, 400, "selektor"),
            ("q", "jobs", {"action": "move", "to_queue": "q"}, 400, "already"),
            ("q", "jobs", {"action": "move", "to_queue": "missing"}, 404, ""),
            ("q", "jobs", {"action": "park", "rate": 0}, 400, "rate"),
            ("q", "resume-at-rate", {"rate": 0}, 400, "rate"),
        ]:
            with self.subTest(route, queue=queue, body=str(body)[:80]):
                found, content = self.cluster.ask("POST", "holdfast", "queues", self.tenant.vhost, queue, route, body=body)
                self.assertTrue(found == status and text in content["reason"], (found, content))
        self.assertEqual([self.tenant.ready(it) for it in ("q", "q.parked")], [1, None])
