"""Replays the incidents that people notice themselves: a backlog that is half bad, and a message with personal data."""

import json
import time
from collections.abc import Iterator
from pathlib import Path

import pika
import pytest

from harness import brokers
from harness.brokers import PATIENCE, Holdfast, until
from replay import Watch

pytestmark = pytest.mark.slow

MESSAGES = 200_000


@pytest.fixture
def cluster() -> Iterator[Holdfast]:
    with brokers.new_holdfast("bad-messages", 3) as cluster:
        cluster.declare("/", "bills")
        yield cluster


def paste(cluster: Holdfast, command: str) -> str:
    return Watch(cluster, "", Path(cluster.members()[0]["config"])).paste(command)


def drain(cluster: Holdfast, queue: str, count: int) -> list[int]:
    return [int(it.body) for it in cluster.take("/", queue, count)]


def test_half_of_a_backlog_is_parked_while_its_leader_dies_and_the_rest_goes_slowly(cluster: Holdfast) -> None:
    with cluster.channel() as channel:
        for number in range(MESSAGES):
            channel.basic_publish("", "bills", str(number), pika.BasicProperties(headers={"kind": "bad" if number % 2 else "good"}))
        until("the backlog", lambda: channel.queue_declare("bills", passive=True).method.message_count == MESSAGES)
    leader = cluster.api("GET", "queues", "/", "bills")["leader"]
    cluster.member = next(at for at, it in enumerate(cluster.members()) if it["name"] != leader)

    def job() -> dict[str, int]:
        status, jobs = cluster.ask("GET", "holdfast", "queues", "/", "bills", "jobs")
        return jobs[0] if status == 200 else {"done": 0}

    paste(cluster, "rabbitmqctl pause_queue bills")
    paste(cluster, """rabbitmqctl park_messages bills --selector "kind = 'bad'" --rate 10000 --detach""")
    assert until("the first round", lambda: job()["done"]) < MESSAGES // 2
    cluster.kill(leader)
    until("the job's end", lambda: job().get("ended_ms"))

    paste(cluster, "rabbitmqctl await_startup && rabbitmqctl resume_queue bills --rate 100")
    good = []
    with cluster.channel() as channel:
        end = time.monotonic() + 10
        for method, _, body in channel.consume("bills", inactivity_timeout=PATIENCE):
            if time.monotonic() > end:
                break
            assert not method.redelivered
            good.append(int(body))
            channel.basic_ack(method.delivery_tag)
        channel.close()
    print(f"\nat a rate of 100: {len(good)} messages in 10 s")
    assert len(good) <= 1200
    paste(cluster, "rabbitmqctl resume_queue bills")
    assert good + drain(cluster, "bills", MESSAGES // 2 - len(good)) == list(range(0, MESSAGES, 2))
    assert drain(cluster, "bills.parked", MESSAGES // 2) == list(range(1, MESSAGES, 2))
    assert [cluster.ready("/", it) for it in ("bills", "bills.parked")] == [0, 0]


def test_one_message_with_personal_data_is_found_and_removed(cluster: Holdfast) -> None:
    cluster.publish("/", "bills", ["ann@example.org" if number == 2500 else str(number) for number in range(5000)])
    assert json.loads(paste(cluster, "rabbitmqctl find_messages bills --body-contains ann@example.org --formatter json"))["matched"] == 1
    paste(cluster, "rabbitmqctl delete_messages bills --body-contains ann@example.org --execute")
    assert json.loads(paste(cluster, "rabbitmqctl find_messages bills --selector JMSRedelivered --formatter json"))["matched"] == 0
    assert drain(cluster, "bills", 4999) == [it for it in range(5000) if it != 2500]
