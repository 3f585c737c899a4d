"""Replays the incidents that need no small volumes. They run at once, and beside healthy habits, which must not alert."""

import contextlib
import itertools
import os
import signal
import statistics
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from threading import Event
from typing import Any

import paho.mqtt.client as mqtt
import pika
import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from harness import brokers
from harness.brokers import PATIENCE, Holdfast, until
from replay import Watch, prometheus, running

pytestmark = [pytest.mark.slow, pytest.mark.needs("prometheus")]

# It must reach the shell as one word.
POISONED = "bills'; echo $HOME"
CLIENT = "guest@127.0.0.1"
GOOD = [str(number).encode() for number in range(1000)]
# What the consumers of the queues with a bad message have acknowledged.
LEDGER: dict[str, list[bytes]] = {POISONED: [], "loop": []}


class Applications:
    def __init__(self, cluster: Holdfast) -> None:
        self.cluster = cluster
        self.kafka = {"bootstrap.servers": cluster.members()[0]["kafka"]}

    def create_topic(self, name: str, **config: str) -> None:
        admin = AdminClient(self.kafka)
        admin.create_topics([NewTopic(name, 1, config=config)])[name].result(PATIENCE)

    def commit(self, group: str, topic: str, offset: int) -> None:
        with contextlib.closing(Consumer(self.kafka | {"group.id": group})) as consumer:
            consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)

    def crash_on_a_message(self, stop: Event) -> None:
        self.cluster.declare("/", POISONED)
        self.cluster.publish("/", POISONED, [b"bad", *GOOD])
        while not stop.wait(1):
            with self.cluster.channel() as channel:
                channel.basic_qos(prefetch_count=1)
                for method, _, body in itertools.takewhile(lambda it: it[2] in GOOD, channel.consume(POISONED, inactivity_timeout=5)):
                    channel.basic_ack(method.delivery_tag)
                    LEDGER[POISONED].append(body)
                channel.close()

    def requeue_in_a_loop(self, stop: Event) -> None:
        self.cluster.declare("/", "loop")
        self.cluster.publish("/", "loop", [b"bad", *GOOD])
        with self.cluster.channel() as channel:
            channel.basic_qos(prefetch_count=1)
            for method, _, body in itertools.takewhile(lambda _: not stop.is_set(), channel.consume("loop", inactivity_timeout=1)):
                if body in GOOD:
                    channel.basic_ack(method.delivery_tag)
                    LEDGER["loop"].append(body)
                elif body:
                    stop.wait(0.02)
                    channel.basic_nack(method.delivery_tag)

    def outrun_a_group(self, stop: Event) -> None:
        self.create_topic("clicks", **{"retention.bytes": str(1 << 20)})
        self.commit("analytics", "clicks", 1)
        producer = Producer(self.kafka)
        while not stop.wait(0.01):
            producer.produce("clicks", os.urandom(1024))
        producer.flush(PATIENCE)

    def leak_producers(self, stop: Event) -> None:
        while not stop.wait(0.05):
            producer = Producer(self.kafka | {"enable.idempotence": True, "client.id": "leaky"})
            producer.list_topics("audit", PATIENCE)
            producer.produce("audit", b"m")
            producer.flush(PATIENCE)

    def connect_for_each_message(self, stop: Event) -> None:
        while not stop.wait(0.02):
            with self.cluster.channel() as channel:
                channel.queue_declare("visits", durable=True)
                channel.basic_publish("", "visits", b"m")

    def lose_messages(self, stop: Event) -> None:
        self.cluster.api("PUT", "policies", "/", "short", body={"pattern": "^mails$", "definition": {"max-length": 5}})
        with self.cluster.channel() as channel:
            channel.exchange_declare("orders", "direct", durable=True)
            channel.queue_declare("mails", durable=True)
            channel.queue_bind("mails", "orders", "order.craeted")
            while not stop.wait(0.1):
                channel.basic_publish("orders", "order.created", b"m")
                channel.basic_publish("", "mails", b"m")

    def be_healthy(self, stop: Event) -> None:
        """A long job, retries with a TTL, events that expire, MQTT without subscribers, an abandoned group, and a batch."""
        self.create_topic("logs")
        self.commit("abandoned", "logs", 0)
        producer = Producer(self.kafka)
        self.cluster.declare("/", "jobs")
        self.cluster.declare("/", "retries", {"x-message-ttl": 1000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "jobs"})
        self.cluster.declare("/", "events", {"x-message-ttl": 1000})
        self.cluster.publish("/", "jobs", ["long"])
        sensor = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2)
        sensor.connect("127.0.0.1", self.cluster.listeners()["mqtt"], keepalive=0)
        with self.cluster.channel() as channel, contextlib.suppress(pika.exceptions.ConnectionClosedByBroker):
            channel.basic_qos(prefetch_count=1)
            next(channel.consume("jobs"))
            while not stop.is_set():
                for queue in "retries", "events", *["jobs"] * 20:
                    channel.basic_publish("", queue, bytes(1024))
                producer.produce("logs", b"m")
                sensor.publish("sensors/1", b"m")
                channel.connection.sleep(0.5)
        producer.flush(PATIENCE)


@contextlib.contextmanager
def watched(folder: Path) -> Iterator[Watch]:
    options = ["--listeners=mqtt", f"--archive={folder}/archive"]
    with brokers.new_holdfast(folder.name, 3, options) as cluster, prometheus(folder, [it["http"] for it in cluster.members()]) as address:
        yield Watch(cluster, address, Path(cluster.members()[0]["config"]))


@pytest.fixture(scope="class")
def watch(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Watch]:
    with watched(tmp_path_factory.mktemp("at-once")) as watch:
        apps = Applications(watch.broker)
        apps.create_topic("audit")
        faults = apps.crash_on_a_message, apps.requeue_in_a_loop, apps.outrun_a_group, apps.connect_for_each_message, apps.lose_messages
        with running(*faults, *[apps.leak_producers] * 4, apps.be_healthy):
            yield watch


def parking_ends_the_loop(watch: Watch, queue: str, next_step: str) -> None:
    assert "1 message parked" in watch.paste(next_step)
    watch.wait("the end", lambda: ("redelivery-loop", queue) not in watch.findings and len(LEDGER[queue]) >= len(GOOD))
    assert LEDGER[queue] == GOOD and watch.broker.ready("/", queue) == 0
    assert watch.broker.take("/", f"{queue}.parked", 1)[0].body == b"bad"


class TestAllAtOnce:
    def test_1_a_message_crashes_its_consumer(self, watch: Watch) -> None:
        assert watch.named("redelivery-loop", POISONED, alerts=True)["client"]["connection"]
        annotations = watch.alerts["redelivery-loop", POISONED]["annotations"]
        assert POISONED in annotations["summary"] and "#redelivery-loop" in annotations["description"]
        parking_ends_the_loop(watch, POISONED, annotations["next_step"].removeprefix("kubectl exec -n shop svc/orders -- "))

    def test_2_a_message_is_requeued_in_a_loop(self, watch: Watch) -> None:
        finding = watch.named("redelivery-loop", "loop", alerts=True)
        assert watch.broker.api("GET", "connections", finding["client"]["connection"])["message_stats"]["deliver"] > 10

    def test_3_retention_overtakes_a_group(self, watch: Watch) -> None:
        finding = watch.named("retention-loss", "analytics", alerts=True)
        first = watch.broker.api("GET", "queues", "/", finding["stream"])["first_offset"]
        assert finding["topic"] == "clicks" and 0 < finding["figures"]["lost"] < first
        assert "retention" in watch.paste(finding["next_step"])
        with contextlib.closing(Consumer(Applications(watch.broker).kafka | {"group.id": "again"})) as consumer:
            assert consumer.get_watermark_offsets(TopicPartition("clicks.replay", 0), PATIENCE)[1] >= first

    def test_4_producers_leak(self, watch: Watch) -> None:
        assert watch.named("producer-leak", CLIENT, alerts=True)["client"]["name"] == "leaky"

    def test_5_a_client_connects_for_each_message(self, watch: Watch) -> None:
        assert watch.named("connection-churn", CLIENT, alerts=False)["severity"] == "notice"

    def test_6_a_policy_drops_messages(self, watch: Watch) -> None:
        finding = watch.named("messages-dropped", "mails", alerts=False)
        assert "length-limit" in watch.paste(finding["next_step"])
        assert 0 < finding["figures"]["maxlen"] <= (watch.broker.ready("/", "mails.replay") or 0)
        pages = (urllib.request.urlopen(f"http://{it['http']}/metrics/per-object").read().decode() for it in watch.broker.members())
        series = {name for page in pages for name, _, value in (line.rpartition(" ") for line in page.splitlines()) if value != "0"}
        assert 'rabbitmq_global_messages_dead_lettered_maxlen_total{dead_letter_strategy="disabled"}' in series
        assert 'rabbitmq_queue_messages_dropped_maxlen_total{vhost="/",queue="mails"}' in series
        assert not any("order.cr" in it for it in series)

    def test_7_each_user_sees_only_their_own(self, watch: Watch) -> None:
        watch.named("unroutable", "orders", alerts=False)
        for user in "insider", "stranger":
            watch.broker.api("PUT", "users", user, body={"password": "secret", "tags": "management"})
        watch.broker.api("PUT", "permissions", "/", "insider", body={"configure": "", "write": "", "read": "^loop$"})
        assert watch.broker.ask("GET", "holdfast", "findings", login="stranger:secret") == (200, [])
        assert watch.broker.ask("GET", "holdfast", "findings", "/", login="stranger:secret")[0] == 401
        _, seen = watch.broker.ask("GET", "holdfast", "findings", login="insider:secret")
        assert {it["type"] for it in seen} - {"topic"} == {"queue", "exchange"} and not any(it["client"] for it in seen)

    def test_8_a_binding_has_the_wrong_key(self, watch: Watch) -> None:
        finding = watch.named("unroutable", "orders", alerts=False)
        assert "'order.craeted'" in finding["summary"] and finding["client"]["routing_key"] == "order.created"
        for _ in range(2):
            watch.paste(finding["next_step"])
        watch.wait("the end", lambda: ("unroutable", "orders") not in watch.findings)
        assert watch.broker.ready("/", "unroutable.orders")

    def test_the_next_step_ends_the_leak_of_producers(self, watch: Watch) -> None:
        """It comes late, because the leak's connections are part of the churn."""
        watch.paste(watch.named("producer-leak", CLIENT, alerts=True)["next_step"])
        watch.wait("the end", lambda: ("producer-leak", CLIENT) not in watch.findings)
        errors: list[object] = []
        healthy = Producer(Applications(watch.broker).kafka | {"enable.idempotence": True, "client.id": "billing"})
        healthy.produce("audit", b"m", on_delivery=lambda error, _: errors.append(error))
        assert healthy.flush(PATIENCE) == 0 and errors == [None]

    def test_9_healthy_habits_have_not_alerted_and_each_next_step_runs(self, watch: Watch) -> None:
        watch.named("stuck-consumer", "jobs", alerts=False)
        assert {name for _, name in watch.alerted_s} == {POISONED, "loop", "analytics", CLIENT}
        severities = [it["severity"] for it in watch.findings.values()]
        assert severities == sorted(severities, key=["critical", "warning", "notice"].index)
        assert "stuck-consumer" in watch.paste("rabbitmqctl list_findings")
        park = watch.findings["redelivery-loop", "loop"]["next_step"]
        watch.paste("""rabbitmqctl set_global_parameter findings '[{"pattern": "^loop$", "mute": ["all"]}]'""")
        watch.wait("the mute", lambda: ("redelivery-loop", "loop") not in watch.findings)
        assert "loop\ttrue" in watch.paste("rabbitmqctl list_findings --muted name muted")
        parking_ends_the_loop(watch, "loop", park)
        for finding in watch.findings.values():
            watch.paste(finding["next_step"])


class Publisher:
    """Publishes 2,000 records a second, and notes the latency of each confirm."""

    def __init__(self, apps: Applications) -> None:
        apps.create_topic("orders")
        self.producer = Producer(apps.kafka | {"linger.ms": 0})
        self.latencies: list[float] = []
        self.errors: list[object] = []

    def confirmed(self, error: object, record: Any) -> None:
        self.latencies.append(record.latency())
        self.errors.extend([error] if error else [])

    def run(self, stop: Event) -> None:
        due = time.monotonic()
        while not stop.is_set():
            for _ in range(20):
                self.producer.produce("orders", bytes(100), on_delivery=self.confirmed)
            due = max(due + 0.01, time.monotonic() - 0.1)
            while self.producer.poll(max(0, due - time.monotonic())) and time.monotonic() < due:
                pass
        assert self.producer.flush(PATIENCE) == 0 and not self.errors

    def p99_ms(self) -> float:
        """Of the next ten seconds' confirms."""
        first = len(self.latencies)
        until("20,000 confirms", lambda: len(self.latencies) >= first + 20_000)
        return 1000 * statistics.quantiles(self.latencies[first:], n=100)[-1]


def test_readers_loop_over_a_topic(tmp_path: Path) -> None:
    def read_again_and_again(stop: Event) -> None:
        with contextlib.closing(Consumer(apps.kafka | {"group.id": "none", "client.id": "looper", "enable.auto.commit": False})) as consumer:
            while not stop.is_set():
                consumer.assign([TopicPartition("large", 0, 0)])
                consumer.consume(2000, 1)

    def read_per_second() -> int:
        return int(watch.broker.api("GET", "holdfast", "quotas")[0]["used"])

    with watched(tmp_path) as watch:
        apps = Applications(watch.broker)
        apps.create_topic("large")
        producer, publisher, readers = Producer(apps.kafka), Publisher(apps), [read_again_and_again] * 20
        for _ in range(20_000):
            producer.produce("large", os.urandom(1000))
        assert producer.flush(PATIENCE) == 0
        with running(publisher.run):
            with running(*readers):
                finding = watch.named("heavy-reader", CLIENT, alerts=False)
                assert finding["client"]["name"] == "looper"
                print(f"p99 of confirms without a quota: {publisher.p99_ms():.1f} ms")
                watch.paste(finding["next_step"])
                watch.wait("the end", lambda: ("heavy-reader", CLIENT) not in watch.findings)
            # Other work on this machine can spoil a comparison, so it has several attempts.
            for _ in range(5):
                usual = publisher.p99_ms()
                with running(*readers):
                    until("throttled readers", lambda: 1 << 20 < read_per_second() < 3 << 20)
                    throttled = publisher.p99_ms()
                print(f"p99 of confirms under the quota: {throttled:.1f} ms, {throttled / usual:.2f} times the usual {usual:.1f} ms")
                if throttled <= 2 * usual:
                    return
            pytest.fail("the readers still delay confirms")


def test_members_are_lost(tmp_path: Path) -> None:
    with watched(tmp_path) as watch, contextlib.ExitStack() as ending:
        watch.broker.declare("/", "q")
        for at, kind, name in (2, "member-unreachable", "dev-2"), (1, "quorum-lost", "dev-1 and dev-2"):
            pid = watch.broker.members()[at]["pid"]
            os.kill(pid, signal.SIGSTOP)
            ending.callback(os.kill, pid, signal.SIGCONT)
            watch.named(kind, name, alerts=False)
