"""stomp.py."""

import time

import stomp

from harness.brokers import until
from harness.dialects import Case


class Frames(Case):
    def test_each_version_sends_and_receives(self) -> None:
        for kind in stomp.Connection10, stomp.Connection11, stomp.Connection12:
            for to in f"/queue/{kind.__name__}", "/topic/a.b", "/exchange/amq.direct/k":
                reader = self.stomp(1, kind)
                reader.do("subscribe", to, "s")
                self.stomp(0, kind).do("send", to, "é\0x", own="a:b")
                got = reader.next()
                self.assertEqual(
                    (got.body, got.headers["destination"], got.headers["own"]),
                    ("é\0x", to, "a:b"),
                )

    def test_amqp_clients_get_the_properties(self) -> None:
        self.stomp().do(
            "send",
            "/queue/q",
            "x" * 300_000,
            "text/plain",
            persistent="true",
            correlation_id="c",
            own="1",
        )
        (got,) = self.cluster.take(self.host, "q", 1)
        self.assertEqual(
            (
                len(got.body),
                got.properties.delivery_mode,
                got.properties.correlation_id,
            ),
            (300_000, 2, "c"),
        )
        self.assertEqual(got.properties.headers["own"], "1")

    def test_acknowledgements_are_cumulative_or_individual(self) -> None:
        for mode, left in ("client", [b"2"]), ("client-individual", [b"0", b"2"]):
            client = self.stomp()
            client.do("subscribe", f"/queue/{mode}", "s", mode)
            self.cluster.publish(self.host, mode, "012")
            client.do("ack", [client.next() for _ in range(3)][1].headers["ack"])
            client.do("unsubscribe", "s")
            self.assertEqual(
                [it.body for it in self.cluster.take(self.host, mode, len(left))], left
            )

    def test_a_nack_returns_the_message(self) -> None:
        client = self.stomp()
        client.do("subscribe", "/queue/q", "s", "client", prefetch_count=1)
        client.do("send", "/queue/q", "x")
        client.do("nack", client.next().headers["ack"])
        self.assertEqual(client.next().headers["redelivered"], "true")

    def test_only_a_commit_publishes(self) -> None:
        client = self.stomp()
        client.do("subscribe", "/queue/q", "s")
        for end in "abort", "commit":
            client.do("begin", "t")
            client.do("send", "/queue/q", end, transaction="t")
            client.do(end, "t")
        self.assertEqual(client.next().body, "commit")

    def test_a_reply_reaches_a_temporary_queue(self) -> None:
        server, client = self.stomp(1), self.stomp()
        server.do("subscribe", "/queue/q", "s")
        client.do("send", "/queue/q", "?", reply_to="/temp-queue/t")
        server.do("send", server.next().headers["reply-to"], "!")
        self.assertEqual(client.next().headers["subscription"], "/temp-queue/t")

    def test_only_a_durable_subscription_outlasts_its_connection(self) -> None:
        first, second = self.stomp(), self.stomp(1)
        first.do("subscribe", "/topic/t", "s", durable="true", auto_delete="false")
        first.do("subscribe", "/topic/t", "passing")
        first.do("disconnect")
        second.do("send", "/topic/t", "x")
        second.do("subscribe", "/topic/t", "s", durable="true", auto_delete="false")
        self.assertEqual(second.next().body, "x")
        second.do("unsubscribe", "s", durable="true", auto_delete="false")
        until("both queues to go", lambda: not self.queues(), 20)

    def test_a_stream_is_read_from_an_offset(self) -> None:
        self.cluster.declare(self.host, "s", {"x-queue-type": "stream"})
        self.cluster.publish(self.host, "s", "012")
        client = self.stomp(2)
        client.do(
            "subscribe",
            "/amq/queue/s",
            "s",
            "client",
            prefetch_count=5,
            x_stream_offset="offset=1",
        )
        self.assertEqual(client.next().body, "1")

    def test_what_is_not_stored_gets_an_error(self) -> None:
        self.cluster.declare(
            self.host, "full", {"x-max-length": 1, "x-overflow": "reject-publish"}
        )
        self.cluster.publish(self.host, "full", "x")
        user = self.limited_user()
        errors = {
            "/x/y": "command_invalid",
            "/exchange/no/k": "not_found",
            "/topic/t": "access_refused",
            "/amq/queue/full": "precondition_failed",
        }
        for to, error in errors.items():
            headers = self.stomp(user=user).ask("send", to, "x").headers
            self.assertEqual(
                (headers.get("message"), headers["receipt-id"]), (error, "r")
            )

    def test_a_queue_that_is_gone_since_the_last_send_is_declared_again(self) -> None:
        client = self.stomp()
        client.do("send", "/queue/q", "expires", x_max_length=7)
        self.cluster.api("PUT", "policies", self.host, "p", body={"pattern": "q", "definition": {"expires": 300}})
        until("the queue to expire", lambda: not self.queues())
        self.cluster.api("DELETE", "policies", self.host, "p")
        client.do("send", "/queue/q", "alone")
        self.assertEqual(self.cluster.ready(self.host, "q"), 1)
        client.do("begin", "t")
        client.do("send", "/queue/q", "committed", transaction="t")
        self.cluster.api("DELETE", "queues", self.host, "q")
        client.do("commit", "t")
        self.assertEqual(self.cluster.take(self.host, "q", 1)[0].body, b"committed")
        self.assertEqual(self.cluster.api("GET", "queues", self.host, "q")["arguments"]["x-max-length"], 7)

    def test_an_unknown_subscription_can_be_ended(self) -> None:
        client = self.stomp()
        client.do("unsubscribe", "unknown")
        client.do("send", "/topic/t", "x")

    def test_the_repeats_of_activemq_are_rejected(self) -> None:
        for name in "AMQ_SCHEDULED_REPEAT", "AMQ_SCHEDULED_CRON":
            client = self.stomp()
            client.do("send", "/topic/t", "x", None, {name: "0"})
            self.assertRegex(client.ask("send", "/queue/new", "x", None, {name: "5000"}).body, f"{name}.* not supported")
        self.assertIsNone(self.cluster.ready(self.host, "new"))

    def test_heartbeats_keep_an_idle_connection(self) -> None:
        client = self.stomp(heartbeats=(4000, 4000), heart_beat_receive_scale=3)
        time.sleep(20)
        client.do("send", "/topic/t", "x")
        self.assertEqual(
            [
                it["protocol"]
                for it in self.cluster.api("GET", "vhosts", self.host, "connections")
            ],
            ["STOMP 1.2"],
        )
