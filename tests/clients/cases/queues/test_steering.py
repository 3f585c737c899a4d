"""Pausing a queue, and finding the consumer that holds it up."""

import urllib.request

from pika.exceptions import ConnectionClosedByBroker

from cases.promises.tenant import PASSWORD
from cases.queues.case import Case
from harness import TIMEOUT
from harness.brokers import until


class Steering(Case):
    def setUp(self) -> None:
        super().setUp()
        self.tenant.declare("q")

    def is_paused_in_metrics(self) -> bool:
        lines: list[str] = []
        for member in self.cluster.members():
            with urllib.request.urlopen(f"http://{member['http']}/metrics/per-object", timeout=TIMEOUT) as response:
                lines += response.read().decode().splitlines()
        return any(it.startswith("rabbitmq_queue_paused_seconds") and self.tenant.vhost in it and float(it.split()[-1]) > 0 for it in lines)

    def test_a_paused_queue_accepts_messages_and_acks(self) -> None:
        self.publish("a")
        worker = self.consumer()
        worker.expect("a")
        definitions = self.tenant.get("definitions")
        self.act("pause")
        self.publish("b", "c", "d")
        worker.ack("a")
        shown = {"paused": True, "messages_ready": 3, "messages_unacknowledged": 0, "consumers": 1}
        until("the list", lambda: shown.items() <= self.tenant.get("queues")[0].items())
        until("the metric", self.is_paused_in_metrics)
        # The operator compares these with a `Queue`, and declares it again.
        self.assertEqual(self.tenant.get("definitions"), definitions)
        self.tenant.declare("q")
        self.delete_first()
        self.act("resume")
        worker.expect("c", "d")
        until("the metric's end", lambda: not self.is_paused_in_metrics())

    def test_the_oldest_delivery_leads_to_its_connection(self) -> None:
        self.publish("a", "bb", "ccc")
        user = self.tenant.user().user
        stuck = self.consumer("stuck", prefetch=2)
        stuck.expect("a", "bb")
        worker = self.consumer(user=user)
        worker.expect("ccc")
        first = until("the deliveries", lambda: (it := self.listed("unacked", "count=2"))["total"] == 3 and it)
        second = self.listed("unacked", f"count=2&after={first['next']}")
        rows = [(it["payload_bytes"], it["consumer_tag"], it["connection"]["user"]) for it in first["messages"] + second["messages"]]
        self.assertEqual((rows, second["next"]), ([(1, "stuck", "guest"), (2, "stuck", "guest"), (3, "worker", user)], None))

        _, own = self.cluster.ask("GET", "holdfast", "queues", self.tenant.vhost, "q", "unacked", login=f"{user}:{PASSWORD}")
        self.assertEqual([bool(it["connection"]) for it in own["messages"]], [False, False, True])

        self.cluster.api("DELETE", "connections", first["messages"][0]["connection"]["name"])
        self.assertRaises(ConnectionClosedByBroker, stuck.client.connection.sleep, TIMEOUT)
        worker.expect("a", "bb")
        until("the counts", lambda: [it["delivery_count"] for it in self.listed("unacked")["messages"]] == [0, 1, 1])

    def test_wrong_requests(self) -> None:
        self.tenant.declare("log", {"x-queue-type": "stream"})
        for method, queue, action, query, status in [
            ("POST", "missing", "pause", "", 404),
            ("GET", "missing", "unacked", "", 404),
            ("POST", "log", "pause", "", 400),
            ("GET", "log", "unacked", "", 400),
            ("GET", "q", "unacked", "count=501", 400),
            ("GET", "q", "unacked", "after=x", 400),
            ("GET", "q", "groups", "count=0", 400),
        ]:
            with self.subTest(action, queue=queue, query=query):
                self.assertEqual(self.cluster.ask(method, "holdfast", "queues", self.tenant.vhost, queue, action, query=query)[0], status)
