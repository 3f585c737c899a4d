"""Replays a leaked password, with the commands that the manual prints."""

import contextlib
import re
from pathlib import Path
from typing import Any

import pika
import pytest

import servers
from harness import brokers
from harness.brokers import PATIENCE, Broker, until
from replay import Watch


def steps_of_the_manual() -> list[str]:
    section = (servers.ROOT / "docs/users.md").read_text().partition("### Replace a leaked password")[2].partition("\n## ")[0]
    return [it.replace("kubectl exec orders-0-0 -- ", "") for it in re.findall(r"```\n(.*?)```", section, re.DOTALL)]


def log_in(cluster: Broker, member: int, user: str, password: str) -> Any:
    settings = pika.URLParameters(f"amqp://{user}:{password}@{cluster.members()[member]['amqp']}/%2f?heartbeat=0")
    channel = pika.BlockingConnection(settings).channel()
    channel.confirm_delivery()
    return channel


def publish(channel: Any) -> None:
    channel.basic_publish("shop.events", "", b"m")


def test_a_leaked_password_is_replaced_without_an_outage(tmp_path: Path) -> None:
    with brokers.new_holdfast(tmp_path.name, 3) as cluster:
        paste = Watch(cluster, "", Path(cluster.members()[0]["config"])).paste
        paste(r"rabbitmqctl add_user shop leaked && rabbitmqctl set_permissions shop '^shop\.' '^shop\.' '^shop\.'")
        old, thieves = log_in(cluster, 0, "shop", "leaked"), [log_in(cluster, it, "shop", "leaked") for it in range(3)]
        old.exchange_declare("shop.events", "fanout", durable=True)
        old.queue_declare("shop.orders", durable=True)
        old.queue_bind("shop.orders", "shop.events")
        add_a_user, lock_the_old_one = steps_of_the_manual()

        paste(f"set -e\n{add_a_user}")
        publish(old)
        new = log_in(cluster, 1, "shop-2", "ANOTHER-PASSWORD")
        publish(new)
        old.connection.close()
        paste(f"set -e\n{lock_the_old_one}")
        publish(new)

        for member, thief in enumerate(thieves):
            with pytest.raises(pika.exceptions.ConnectionClosedByBroker, match="password was changed"):
                thief.connection.sleep(PATIENCE)
            with pytest.raises(pika.exceptions.ProbableAuthenticationError):
                log_in(cluster, member, "shop", "leaked")
        with contextlib.closing(new.connection):
            until("all messages", lambda: cluster.ready("/", "shop.orders") == 3)
