"""Replays the incidents in which a backlog fills the volumes."""

import contextlib
import itertools
import os
from collections.abc import Callable, Iterator
from pathlib import Path
from threading import Event
from typing import Any

import pika
import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from harness.brokers import PATIENCE, RUN, Broker
from harness.volumes import SmallVolumes
from replay import Application, Watch, prometheus, running

pytestmark = [pytest.mark.slow, pytest.mark.needs("root", "prometheus")]

VOLUME_MIB = 128
BODY = os.urandom(64 << 10)
PAUSE_S = 0.1


@pytest.fixture
def members(tmp_path: Path) -> Iterator[SmallVolumes]:
    with contextlib.ExitStack() as ending:
        yield SmallVolumes(RUN.program, tmp_path, VOLUME_MIB, ending)


@pytest.fixture
def watch(members: SmallVolumes) -> Iterator[Watch]:
    broker = members.grow_to(3)
    with prometheus(members.folder, [it["http"] for it in members.addresses]) as address:
        yield Watch(broker, address, members.folder / "m0.yaml")


def publisher(broker: Broker, vhost: str, exchange: str, key: Callable[[int], str]) -> Application:
    def publish(stop: Event) -> None:
        parameters = pika.URLParameters(f"{broker.uri(vhost)}?heartbeat=0&blocked_connection_timeout=3")
        at_limit = pika.exceptions.ConnectionBlockedTimeout, pika.exceptions.NackError
        with contextlib.suppress(*at_limit), pika.BlockingConnection(parameters) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            for number, _ in enumerate(iter(lambda: stop.wait(PAUSE_S), True)):
                channel.basic_publish(exchange, key(number), BODY)

    return publish


def test_one_consumer_of_a_fan_out_never_acknowledges(members: SmallVolumes, watch: Watch) -> None:
    ledger: dict[str, list[str]] = {"stuck": [], "healthy": []}

    def acknowledge(channel: Any, method: Any, *_: object) -> None:
        ledger[method.consumer_tag].append(method.routing_key)
        channel.basic_ack(method.delivery_tag)

    def consumer(queue: str, *lives: Callable[..., None]) -> Application:
        """It is restarted when its connection is closed."""

        def consume(stop: Event) -> None:
            for on_message in lives:
                with contextlib.suppress(pika.exceptions.ConnectionClosedByBroker), watch.broker.channel() as channel:
                    channel.basic_consume(queue, on_message, consumer_tag=queue)
                    while not stop.is_set():
                        channel.connection.sleep(0.2)

        return consume

    for queue in "stuck", "healthy":
        watch.broker.declare("/", queue)
        watch.broker.api("POST", "bindings", "/", "e", "amq.fanout", "q", queue, body={})
    with running(consumer("stuck", lambda *_: None, acknowledge), consumer("healthy", acknowledge)):
        with running(publisher(watch.broker, "/", "amq.fanout", str)):
            finding = watch.named("disk-filling", "stuck", alerts=True)
            assert finding["client"]["connection"]
            assert not members.full_members() and list(watch.alerts) == [("disk-filling", "stuck")]
            watch.paste(finding["next_step"])
            watch.wait("the end", lambda: ("disk-filling", "stuck") not in watch.findings)
        watch.wait("the last messages", lambda: ledger["stuck"] == ledger["healthy"])
    assert ledger["stuck"] == [str(number) for number in range(len(ledger["healthy"]))]


def test_a_topic_fills_the_volumes_and_all_members_are_killed(members: SmallVolumes, watch: Watch) -> None:
    kafka = {"bootstrap.servers": members.addresses[0]["kafka"]}
    admin, partitions = AdminClient(kafka), range(6)
    admin.create_topics([NewTopic("clicks", len(partitions))])["clicks"].result(PATIENCE)
    # The key of each confirmed record, by partition and offset.
    confirmed: dict[tuple[int, int], bytes] = {}
    keys = (str(number) for number in itertools.count())

    def note(error: object, record: Any) -> None:
        if not error:
            confirmed[record.partition(), record.offset()] = record.key()

    def produce(producer: Producer) -> None:
        for partition in partitions:
            producer.produce("clicks", BODY, next(keys), partition=partition, on_delivery=note)
        producer.flush(PATIENCE)

    def group(name: str) -> contextlib.closing[Consumer]:
        return contextlib.closing(Consumer(kafka | {"group.id": name, "enable.auto.commit": False, "auto.offset.reset": "error"}))

    producer = Producer(kafka | {"message.timeout.ms": 2000, "enable.idempotence": True})
    while not members.full_members():
        produce(producer)
    newest = len(confirmed) // len(partitions) - 1
    unread = newest * 3 // 4
    for name, offset in ("billing", newest), ("analytics", unread):
        with group(name) as consumer:
            consumer.commit(offsets=[TopicPartition("clicks", it, offset) for it in partitions], asynchronous=False)
    for step in members.kill, members.run:
        for at in range(3):
            step(at)
    members.grow_to(3)
    assert watch.named("disk-filling", "clicks", alerts=True)["type"] == "topic"
    watch.wait("the groups' offsets", lambda: "trim_consumed" in watch.findings["disk-filling", "clicks"]["next_step"])
    assert f"clicks: {unread * len(partitions)}." in watch.paste(watch.findings["disk-filling", "clicks"]["next_step"])
    watch.wait("the end", lambda: ("disk-filling", "clicks") not in watch.findings and not members.full_members())

    before = len(confirmed)
    produce(Producer(kafka))
    assert len(confirmed) == before + len(partitions)
    expected, read = {(it, offset): key for (it, offset), key in confirmed.items() if offset >= unread}, {}
    with group("analytics") as consumer:
        consumer.assign([TopicPartition("clicks", it) for it in partitions])
        while not expected.keys() <= read.keys():
            record = consumer.poll(PATIENCE)
            assert record and not record.error()
            read[record.partition(), record.offset()] = record.key()
    assert expected.items() <= read.items() and len(set(read.values())) == len(read)


def test_the_backlog_of_one_tenant_gets_a_quota(members: SmallVolumes, watch: Watch) -> None:
    watch.broker.declare("/", "neighbour")
    watch.broker.api("PUT", "vhosts", "tenant")
    watch.broker.api("PUT", "permissions", "tenant", "guest", body=dict.fromkeys(["configure", "write", "read"], ".*"))
    watch.broker.api("PUT", "vhost-limits", "tenant", "max-queues", body={"value": 50})
    for number in range(8):
        watch.broker.declare("tenant", f"q{number}")
    with running(publisher(watch.broker, "tenant", "", lambda number: f"q{number % 8}")):
        watch.paste(watch.named("disk-filling", "tenant", alerts=True)["next_step"])
        watch.wait("the end", lambda: ("disk-filling", "tenant") not in watch.findings)
    assert watch.broker.api("GET", "vhost-limits", "tenant")[0]["value"] == {"max-queues": 50, "max-stored-bytes": VOLUME_MIB << 19}
    assert not members.full_members()
    watch.broker.publish("/", "neighbour", [BODY])
