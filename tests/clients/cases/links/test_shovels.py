"""Shovels between Holdfast and RabbitMQ, run by either. What an option does, RabbitMQ's own shovel decides."""

import json
import time
from collections.abc import Callable
from typing import Any

import pytest

from harness import brokers
from harness.brokers import Broker, until
from harness.relay import Relay

PASSWORD = "never-to-be-shown"
# More than a frame, and a header of each common type.
LARGE = bytes(range(256)) * 1200
PROPERTIES: dict[str, Any] = {
    "content_type": "text/plain",
    "correlation_id": "c",
    "message_id": "m",
    "priority": 3,
    "timestamp": 1700000000,
    "headers": {"text": "é", "number": 7, "flag": True, "list": [1, "two"], "table": {"in": "side"}},
}


def holdfast() -> brokers.Holdfast:
    """A cluster whose links may name the files of `certificates()`."""
    folder = brokers.certificates()
    files = {"secretsPath": str(folder.parent), "secretNames": [folder.name]}
    return brokers.holdfast("shovels", environment={"HOLDFAST_SHOVELS": json.dumps(files)})


def numbers(count: int) -> list[bytes]:
    return [b"%d" % number for number in range(count)]


def fill(broker: Broker, vhost: str, queue: str, bodies: list[bytes]) -> None:
    broker.declare(vhost, queue)
    with broker.channel(vhost) as channel:
        for body in bodies:
            channel.basic_publish("", queue, body)
    until(f"the messages in {queue}", lambda: broker.ready(vhost, queue) == len(bodies))


def bodies_of(broker: Broker, vhost: str, queue: str, count: int) -> list[bytes]:
    until(f"the queue {queue}", lambda: broker.ready(vhost, queue) is not None)
    return [message.body for message in broker.take(vhost, queue, count)]


def shows(vhost: str, state: str, words: str = "") -> dict[str, Any]:
    """Waits until our only link in `vhost` has this state, and these words in its error."""
    last: list[Any] = []

    def probe() -> dict[str, Any] | None:
        last[:] = holdfast().api("GET", "links", vhost)
        return next((link for link in last if link["state"] == state and words in (link["error"] or "")), None)

    try:
        return until(f"a link that is {state}: {words}", probe)
    except AssertionError as error:
        raise AssertionError(f"{error}; there is {last}") from None


def is_gone(runner: Broker, vhost: str) -> bool:
    return not runner.api("GET", "parameters", "shovel", vhost)


@pytest.mark.slow
@pytest.mark.needs("micromamba")
class Case(brokers.Case):
    def setUp(self) -> None:
        self.rabbit, self.ours = brokers.rabbitmq(), holdfast()
        self.v = self.vhost(self.rabbit, self.ours)

    def shovel(self, runner: Broker, source: Broker, destination: Broker, options: dict[str, Any] | None = None) -> None:
        """From the queue `a` to the queue `b`. `options` replace parts of that, or remove them with `None`."""
        from_uri, to_uri = (f"amqp:///{self.v}" if end is runner else end.uri(self.v) for end in (source, destination))
        value = {"src-uri": from_uri, "src-queue": "a", "dest-uri": to_uri, "dest-queue": "b", "reconnect-delay": 1, **(options or {})}
        runner.set_parameter("shovel", self.v, "s", {key: item for key, item in value.items() if item is not None})

    def user(self, tags: str = "", write: str = ".*") -> str:
        """A user of RabbitMQ, as a URI names it."""
        self.rabbit.api("PUT", "users", self.v, body={"password": PASSWORD, "tags": tags})
        self.addCleanup(self.rabbit.ask, "DELETE", "users", self.v)
        self.rabbit.api("PUT", "permissions", self.v, self.v, body={"configure": ".*", "write": write, "read": ".*"})
        return f"{self.v}:{PASSWORD}"


class BothWays(Case):
    def moves(self, runner: Broker, source: Broker, destination: Broker) -> None:
        for mode in "on-confirm", "on-publish", "no-ack":
            with self.subTest(mode):
                self.v = self.vhost(self.rabbit, self.ours)
                fill(source, self.v, "a", numbers(1500))
                source.publish(self.v, "a", [b"", LARGE], **PROPERTIES)
                destination.declare(self.v, "b")
                self.shovel(runner, source, destination, {"ack-mode": mode})
                taken = destination.take(self.v, "b", 1502)
                self.assertEqual([message.body for message in taken], [*numbers(1500), b"", LARGE])
                self.assertEqual({name: getattr(taken[-1].properties, name) for name in PROPERTIES}, PROPERTIES)
                until("the acknowledgements", lambda: source.api("GET", "queues", self.v, "a").get("messages") == 0)
                self.assertEqual(destination.ready(self.v, "b"), 0)

    def test_ours_pulls(self) -> None:
        self.moves(self.ours, self.rabbit, self.ours)

    def test_ours_pushes(self) -> None:
        self.moves(self.ours, self.ours, self.rabbit)

    def test_rabbitmqs_pulls(self) -> None:
        self.moves(self.rabbit, self.ours, self.rabbit)

    def test_rabbitmqs_pushes(self) -> None:
        self.moves(self.rabbit, self.rabbit, self.ours)

    def test_exchanges_at_both_ends(self) -> None:
        ends = {"src-queue": None, "src-exchange": "amq.topic", "src-exchange-key": "k.*", "dest-queue": None, "dest-exchange": "amq.direct"}
        for runner in self.ours, self.rabbit:
            for source, destination in (self.rabbit, self.ours), (self.ours, self.rabbit):
                with self.subTest(runner=runner.name, source=source.name):
                    self.v = self.vhost(self.rabbit, self.ours)
                    destination.declare(self.v, "b")
                    with destination.channel(self.v) as channel:
                        channel.queue_bind("b", "amq.direct", "k.1")
                    self.shovel(runner, source, destination, ends)
                    self.wait_for_binding(source)
                    source.publish(self.v, "k.1", ["x"], exchange="amq.topic")
                    [message] = destination.take(self.v, "b", 1)
                    self.assertEqual((message.body, message.exchange, message.routing_key), (b"x", "amq.direct", "k.1"))

    def wait_for_binding(self, source: Broker) -> None:
        until("the shovel's binding", lambda: source.api("GET", "exchanges", self.v, "amq.topic", "bindings", "source"))

    def test_tls_with_a_password_and_with_a_certificate(self) -> None:
        files = brokers.certificates().name
        place = f"127.0.0.1:{self.rabbit.amqps}/{self.v}?cacertfile={files}/ca.crt"
        certificate = f"&certfile={files}/client.crt&keyfile={files}/client.key&auth_mechanism=external"
        fill(self.rabbit, self.v, "a", [*numbers(100), LARGE])
        uris = {"src-uri": f"amqps://guest:guest@{place}", "dest-uri": f"amqps://{place}{certificate}"}
        self.shovel(self.ours, self.rabbit, self.rabbit, uris)
        self.assertEqual(bodies_of(self.rabbit, self.v, "b", 101), [*numbers(100), LARGE])


class AsRabbitMQ(Case):
    """Each case runs one definition in both brokers, between two places in RabbitMQ, and compares what comes of it."""

    maxDiff = None

    def same(self, observe: Callable[[Broker], Any]) -> Any:
        seen = []
        for runner in self.rabbit, self.ours:
            self.v = self.vhost(self.rabbit, self.ours)
            text = json.dumps(observe(runner), default=repr, sort_keys=True, indent=1)
            seen.append(text.replace(self.v, "VHOST").replace(runner.name, "CLUSTER"))
        self.assertEqual(seen[0], seen[1])
        return json.loads(seen[0])

    def between_queues(self, runner: Broker, options: dict[str, Any]) -> None:
        uri = self.rabbit.uri(self.v)
        self.shovel(runner, self.rabbit, self.rabbit, {"src-uri": uri, "dest-uri": f"{uri}?heartbeat=20", **options})

    def message(self, options: dict[str, Any], **properties: Any) -> Any:
        """What becomes of a message that is published to the exchange `from` with the key `old`."""

        def observe(runner: Broker) -> Any:
            with self.rabbit.channel(self.v) as channel:
                for queue, exchange in ("a", "from"), ("b", "to"):
                    channel.queue_declare(queue, durable=True)
                    channel.exchange_declare(exchange, "topic")
                channel.queue_bind("a", "from", "old")
                channel.queue_bind("b", "from", "new")
                channel.queue_bind("b", "to", "#")
            self.between_queues(runner, options)
            if "src-exchange" in options:
                until("the shovel's binding", lambda: len(self.rabbit.api("GET", "exchanges", self.v, "from", "bindings", "source")) == 3)
            self.rabbit.publish(self.v, "old", ["x"], exchange="from", **properties)
            [message] = self.rabbit.take(self.v, "b", 1)
            headers = message.properties.headers or {}
            if "x-shovelled-timestamp" in headers:
                headers["x-shovelled-timestamp"] = 1.7e9 < headers["x-shovelled-timestamp"] < 1e10
            return {"exchange": message.exchange, "key": message.routing_key, **vars(message.properties)}

        return self.same(observe)

    def test_no_options(self) -> None:
        self.assertEqual(self.message({}, **PROPERTIES)["headers"], PROPERTIES["headers"])

    def test_forward_headers_of_queues(self) -> None:
        options = {"dest-add-forward-headers": True, "dest-add-timestamp-header": True}
        headers = self.message(options, headers={"x-shovelled": [{"shovel-name": "earlier"}]})["headers"]
        self.assertEqual(([item["shovel-name"] for item in headers["x-shovelled"]], headers["x-shovelled-timestamp"]), (["s", "earlier"], True))

    def test_forward_headers_of_exchanges(self) -> None:
        source = {"src-queue": None, "src-exchange": "from", "src-exchange-key": "old"}
        self.message({**source, "dest-queue": None, "dest-exchange": "to", "dest-exchange-key": "k", "add-forward-headers": True})

    def test_a_forward_header_that_is_no_list(self) -> None:
        self.message({"dest-add-forward-headers": True}, headers={"x-shovelled": "text"})

    def test_only_an_exchange_or_only_a_key(self) -> None:
        self.assertEqual(self.message({"dest-queue": None, "dest-exchange": "to", "dest-add-forward-headers": True})["key"], "old")
        self.assertEqual(self.message({"dest-queue": None, "dest-exchange-key": "new", "dest-add-forward-headers": True})["exchange"], "from")

    def test_publish_properties(self) -> None:
        texts = {name: name for name in ("content_type", "content_encoding", "correlation_id", "reply_to", "message_id", "type", "app_id", "cluster_id")}
        replaced = {**texts, "delivery_mode": 1, "priority": 9, "timestamp": 5, "expiration": "600000", "user_id": "guest"}
        seen = self.message({"dest-publish-properties": replaced}, **PROPERTIES)
        self.assertEqual({name: seen[name] for name in replaced}, replaced)

    def test_declared_queues_and_the_consumer(self) -> None:
        def observe(runner: Broker) -> Any:
            options = {"src-queue-args": {"x-max-length": 9}, "dest-queue-args": {"x-queue-type": "quorum"}}
            self.between_queues(runner, {**options, "src-prefetch-count": 17, "src-consumer-args": {"x-priority": 4}})
            [consumer] = until("the consumer", lambda: self.rabbit.api("GET", "consumers", self.v))
            # Only Holdfast's shovels ask for a longer time.
            consumer["arguments"] = {key: value for key, value in dict(consumer["arguments"]).items() if key != "x-consumer-timeout"}
            queues = [self.rabbit.api("GET", "queues", self.v, name) for name in "ab"]
            return [
                *({key: queue[key] for key in ("durable", "auto_delete", "exclusive", "arguments")} for queue in queues),
                {key: consumer[key] for key in ("prefetch_count", "ack_required", "exclusive", "arguments")},
            ]

        self.same(observe)

    def test_a_queue_that_exists_keeps_its_arguments(self) -> None:
        self.message({"src-queue-args": {"x-max-length": 9}, "dest-queue-args": {"x-queue-type": "quorum"}})

    def moved_until_deleted(self, after: int | str, there: int) -> Any:
        def observe(runner: Broker) -> Any:
            fill(self.rabbit, self.v, "a", numbers(there))
            self.rabbit.declare(self.v, "b")
            self.between_queues(runner, {"src-delete-after": after, "src-prefetch-count": 4})
            until("the shovel's end", lambda: is_gone(runner, self.v))
            until("all messages", lambda: sum(self.rabbit.ready(self.v, name) or 0 for name in "ab") == there)
            return [self.rabbit.ready(self.v, name) for name in "ab"]

        return self.same(observe)

    def test_delete_after(self) -> None:
        self.assertEqual(self.moved_until_deleted(7, 20), [13, 7])
        self.assertEqual(self.moved_until_deleted("queue-length", 20), [0, 20])
        self.assertEqual(self.moved_until_deleted("queue-length", 0), [0, 0])


class Troubles(Case):
    def test_a_full_queue_blocks_without_using_up_the_delivery_limit(self) -> None:
        self.rabbit.declare(self.v, "a", {"x-queue-type": "quorum", "x-delivery-limit": 0})
        self.rabbit.publish(self.v, "a", numbers(30))
        self.rabbit.declare(self.v, "b", {"x-max-length": 5, "x-overflow": "reject-publish"})
        self.shovel(self.ours, self.rabbit, self.rabbit)
        shows(self.v, "blocked", "has refused a message for queue 'b'")
        self.assertCountEqual(bodies_of(self.rabbit, self.v, "b", 30), numbers(30))
        shows(self.v, "running")

    def test_a_long_block_with_more_than_fits_into_memory_loses_nothing(self) -> None:
        # RabbitMQ would close a connection that is not read after 30 s.
        self.assertCountEqual(self.blocked_for(65, {}, [number.ljust(1 << 20) for number in numbers(60)], 60), numbers(60))

    def test_consumer_timeouts_of_a_blocked_shovel_lose_nothing(self) -> None:
        self.assertEqual(set(self.blocked_for(20, {"x-consumer-timeout": 2000}, numbers(5), 6)), set(numbers(5)))

    def blocked_for(self, seconds: int, arguments: dict[str, Any], bodies: list[bytes], arriving: int) -> list[bytes]:
        """What arrives after a block. RabbitMQ drops a message that comes back for the second time."""
        self.rabbit.declare(self.v, "a", {"x-queue-type": "quorum", "x-delivery-limit": 1, **arguments})
        self.rabbit.publish(self.v, "a", bodies)
        self.shovel(self.ours, self.rabbit, self.ours, {"dest-queue": None, "dest-exchange": "amq.direct"})
        shows(self.v, "blocked", "cannot route")
        time.sleep(seconds)
        self.ours.declare(self.v, "b")
        with self.ours.channel(self.v) as channel:
            channel.queue_bind("b", "amq.direct", "a")
        return [body.strip() for body in bodies_of(self.ours, self.v, "b", arriving)]

    def test_an_unroutable_message_waits_for_its_binding(self) -> None:
        for destination in self.rabbit, self.ours:
            with self.subTest(destination.name):
                self.v = self.vhost(self.rabbit, self.ours)
                fill(self.ours, self.v, "a", numbers(20))
                # Brokers take this header off, also from a message that they return.
                self.ours.publish(self.v, "a", ["last"], headers={"BCC": ["nobody"]})
                self.shovel(self.ours, self.ours, destination, {"dest-queue": None, "dest-exchange": "amq.direct"})
                shows(self.v, "blocked", "cannot route")
                destination.declare(self.v, "b")
                with destination.channel(self.v) as channel:
                    channel.queue_bind("b", "amq.direct", "a")
                self.assertEqual(bodies_of(destination, self.v, "b", 21), [*numbers(20), b"last"])

    def test_a_refused_publish_goes_on_once_it_is_allowed(self) -> None:
        fill(self.ours, self.v, "a", numbers(20))
        self.shovel(self.ours, self.ours, self.rabbit, {"dest-uri": self.rabbit.uri(self.v, self.user(write="^$"))})
        link = shows(self.v, "blocked", "403")
        self.user()
        self.assertEqual(bodies_of(self.rabbit, self.v, "b", 20), numbers(20))
        self.assertNotIn(PASSWORD, json.dumps(link) + self.ours.log.read_text())

    def test_what_is_wrong_with_a_uri_is_named(self) -> None:
        management = int(self.rabbit.management.rsplit(":", 1)[1])
        for uri, words in (
            (self.rabbit.uri(self.v, f"guest:{PASSWORD}"), "403"),
            (self.rabbit.uri("missing"), "530"),
            (self.rabbit.uri(self.v, port=management), f":{management}"),
            (self.rabbit.uri(self.v, port=self.rabbit.amqps), "does not speak AMQP"),
        ):
            with self.subTest(words):
                self.shovel(self.ours, self.rabbit, self.ours, {"src-uri": uri})
                self.assertTrue(shows(self.v, "down", words)["advice"])
        self.assertNotIn(PASSWORD, self.ours.log.read_text())

    def test_the_uri_that_works_is_found(self) -> None:
        fill(self.rabbit, self.v, "a", numbers(3))
        uris = [self.rabbit.uri("missing"), self.rabbit.uri(self.v), self.rabbit.uri(self.v, "guest:wrong")]
        self.shovel(self.ours, self.rabbit, self.ours, {"src-uri": uris})
        self.assertEqual(bodies_of(self.ours, self.v, "b", 3), numbers(3))

    def test_a_predeclared_queue_is_waited_for_and_a_deleted_one_declared_again(self) -> None:
        self.shovel(self.ours, self.rabbit, self.ours, {"src-predeclared": True})
        shows(self.v, "down", "404")
        self.assertIsNone(self.rabbit.ready(self.v, "a"))
        self.shovel(self.ours, self.rabbit, self.ours)
        shows(self.v, "running")
        self.rabbit.api("DELETE", "queues", self.v, "a")
        until("the new queue", lambda: self.rabbit.ready(self.v, "a") == 0)
        self.rabbit.publish(self.v, "a", ["x"])
        self.assertEqual(bodies_of(self.ours, self.v, "b", 1), [b"x"])

    def test_nothing_is_lost_when_the_way_is_cut(self) -> None:
        for key, source, destination in ("src-uri", self.rabbit, self.ours), ("dest-uri", self.ours, self.rabbit):
            with self.subTest(key), Relay(self.rabbit.port) as relay:
                self.v = self.vhost(self.rabbit, self.ours)
                self.cut_while_moving(relay, key, source, destination)

    def cut_while_moving(self, relay: Relay, key: str, source: Broker, destination: Broker) -> None:
        fill(source, self.v, "a", numbers(3000))
        self.shovel(self.ours, source, destination, {key: self.rabbit.uri(self.v, port=relay.port), "src-prefetch-count": 5})
        until("the first messages", lambda: destination.ready(self.v, "b"))
        relay.cut()
        shows(self.v, "down")
        relay.heal()
        until("an empty source", lambda: source.ready(self.v, "a") == 0 and shows(self.v, "running")["pending"] == 0)
        count = destination.ready(self.v, "b") or 0
        self.assertEqual(set(bodies_of(destination, self.v, "b", count)), set(numbers(3000)))
        self.assertLessEqual(count, 3010)

    def test_a_shovel_that_is_deleted_repeats_nothing(self) -> None:
        fill(self.rabbit, self.v, "a", numbers(3000))
        self.shovel(self.ours, self.rabbit, self.ours, {"src-prefetch-count": 5})
        until("the first messages", lambda: self.ours.ready(self.v, "b"))
        self.ours.api("DELETE", "parameters", "shovel", self.v, "s")
        until("the shovel's end", lambda: not any(each["vhost"] == self.v and "Shovel" in str(each) for each in self.rabbit.api("GET", "connections")))
        self.shovel(self.ours, self.rabbit, self.ours)
        self.assertCountEqual(bodies_of(self.ours, self.v, "b", 3000), numbers(3000))


@pytest.mark.ci
class Backlog(brokers.Case):
    """The queue of a shovel from a local exchange. These cases need no RabbitMQ."""

    def setUp(self) -> None:
        self.ours = holdfast()
        self.v = self.vhost(self.ours)
        self.login = f"{self.v}:{PASSWORD}"
        self.ours.api("PUT", "users", self.v, body={"password": PASSWORD, "tags": "policymaker"})
        self.may_read(".*")

    def may_read(self, pattern: str) -> None:
        self.ours.api("PUT", "permissions", self.v, self.v, body={"configure": r"^amq\.gen-[\w-]{22}$", "write": ".*", "read": pattern})

    def block(self) -> dict[str, Any]:
        """Returns the shovel's queue."""
        uri = f"amqp:///{self.v}"
        value = {"src-uri": uri, "src-exchange": "amq.fanout", "dest-uri": uri, "dest-exchange": "amq.direct", "on-unroutable": "hold"}
        self.assertEqual(self.ours.ask("PUT", "parameters", "shovel", self.v, "s", body={"value": value}, login=self.login)[0], 201)
        shows(self.v, "running")
        self.ours.publish(self.v, "", numbers(3), exchange="amq.fanout")
        shows(self.v, "blocked")
        (queue,) = self.ours.api("GET", "queues", self.v)
        return dict(queue)

    def test_only_administrators_reach_it_and_it_is_not_exported(self) -> None:
        queue = self.block()["name"]
        for method, *arguments in ("basic_get",), ("basic_consume", print), ("queue_purge",), ("queue_delete",), ("queue_unbind", "amq.fanout"):
            with self.ours.channel(self.v, self.login) as channel, self.assertRaisesRegex(Exception, "403.*backlog of a shovel"):
                getattr(channel, method)(queue, *arguments)
        self.assertIn("backlog of a shovel", str(self.ours.ask("GET", "holdfast", "queues", self.v, queue, "messages", login=self.login)))
        self.assertNotIn(queue, str(self.ours.api("GET", "definitions")))

    def test_it_stays_and_collects_nothing_once_its_author_may_not_read_the_exchange(self) -> None:
        self.ours.api("PUT", "policies", self.v, "all", body={"pattern": ".*", "definition": {"expires": 1}})
        queue = self.block()["name"]
        self.may_read(r"^amq\.gen")
        shows(self.v, "down", "403")
        until("the binding to go", lambda: not self.ours.api("GET", "exchanges", self.v, "amq.fanout", "bindings", "source"))
        self.assertEqual(bodies_of(self.ours, self.v, queue, 3), numbers(3))

    def test_it_passes_only_to_an_author_who_may_read_the_exchange(self) -> None:
        self.block()
        other, uri = f"{self.v}-other", f"amqp:///{self.v}"
        self.ours.api("PUT", "users", other, body={"password": PASSWORD, "tags": "policymaker"})
        value = {"src-uri": uri, "src-exchange": "amq.topic", "dest-uri": uri, "dest-queue": "mine"}
        for read, status in (r"^amq\.(gen|topic)", 400), (".*", 204):
            self.ours.api("PUT", "permissions", self.v, other, body={"configure": ".*", "write": ".*", "read": read})
            self.assertEqual(self.ours.ask("PUT", "parameters", "shovel", self.v, "s", body={"value": value}, login=f"{other}:{PASSWORD}")[0], status)

    def test_it_collects_without_a_destination_and_through_changes_of_the_key(self) -> None:
        uri = f"amqp:///{self.v}"
        value = {"src-uri": uri, "src-exchange": "amq.topic", "dest-uri": uri, "dest-queue": "late", "dest-predeclared": True, "reconnect-delay": 1}
        self.ours.set_parameter("shovel", self.v, "s", value | {"src-exchange-key": "a.*"})
        until("the binding", lambda: self.ours.api("GET", "exchanges", self.v, "amq.topic", "bindings", "source"))
        for key in "a.#", "#", "a.*":
            self.ours.set_parameter("shovel", self.v, "s", value | {"src-exchange-key": key})
            self.ours.publish(self.v, "a.b", numbers(20), exchange="amq.topic")
        self.ours.declare(self.v, "late")
        self.assertEqual(bodies_of(self.ours, self.v, "late", 60), numbers(20) * 3)

    def test_it_is_exclusive_in_a_cluster_without_room(self) -> None:
        full = self.enterContext(brokers.new_holdfast("full", environment={"HOLDFAST_QUEUE_LIMIT": "1"}))
        full.declare("/", "b")
        full.set_parameter("shovel", "/", "s", {"src-uri": "amqp://", "src-exchange": "amq.fanout", "dest-uri": "amqp://", "dest-queue": "b"})
        until("the binding", lambda: full.api("GET", "exchanges", "/", "amq.fanout", "bindings", "source"))
        full.publish("/", "", ["x"], exchange="amq.fanout")
        self.assertEqual(bodies_of(full, "/", "b", 1), [b"x"])
        self.assertIn("keeps its backlog only while it runs", str(full.api("GET", "links", "/")))
