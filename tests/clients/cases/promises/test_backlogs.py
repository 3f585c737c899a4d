"""Backlogs behind a quota that are larger than a socket's read, or than a batch."""

import contextlib
import os
import signal
import unittest

import pytest
from pika.exceptions import AMQPError

from harness import TIMEOUT, brokers

pytestmark = pytest.mark.slow


class Backlogs(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = self.enterContext(brokers.new_holdfast("backlogs", 3))
        self.cluster.declare("/", "q")

    def test_a_graceful_shutdown_stores_what_a_rate_has_held_back(self) -> None:
        self.cluster.api("PUT", "vhost-limits", "/", "max-publish-messages-per-second", body={"value": 1})
        with contextlib.suppress(AMQPError), self.cluster.channel() as channel:
            for _ in range(300):
                channel.basic_publish("", "q", b"x" * 1000)
            brokers.until("the throttling", lambda: "is throttled" in self.cluster.log.read_text())
            os.kill(self.cluster.members()[0]["pid"], signal.SIGTERM)
            channel.connection.sleep(TIMEOUT)
        self.cluster.member = -1
        brokers.until("all messages", lambda: self.cluster.ready("/", "q") == 300, TIMEOUT)

    def test_a_move_empties_the_queue_that_fills_the_quota(self) -> None:
        self.cluster.declare("/", "to")
        self.cluster.publish("/", "q", [b"x" * 10_000] * 100)
        self.cluster.api("PUT", "vhost-limits", "/", "max-stored-bytes", body={"value": 1_000_000})
        brokers.until("the count", lambda: self.cluster.api("GET", "holdfast", "quotas")[0]["used"] >= 1_000_000)
        brokers.until("the move", lambda: self.cluster.api("POST", "holdfast", "queues", "/", "q", "move", body={"to_queue": "to"})["done"])
        self.assertEqual([self.cluster.ready("/", it) for it in ("q", "to")], [0, 100])
