"""A member under a memory cap, with a neighbour in another virtual host who must not notice what a case does."""

import resource
import signal
import unittest
from collections.abc import Sequence
from typing import Any, ClassVar

import pika
import pytest

import servers
from cases.promises.tenant import LISTENERS, Tenant
from harness import brokers
from harness.memory_limits import capped_program

MIB = 1 << 20
# Of the watermark of a member with 256 MiB.
AN_EIGHTH = 19 * MIB


@pytest.mark.slow
@pytest.mark.needs("root")
class Capped(unittest.TestCase):
    """Each test gets a new member, and does its worst in `tenant`. What it has opened is still open in `tearDown`."""

    CAP_BYTES = 256 * MIB
    OPTIONS: Sequence[str] = LISTENERS
    ENVIRONMENT: ClassVar[dict[str, str]] = {}

    def setUp(self) -> None:
        # pika waits for a reply for ever.
        signal.signal(signal.SIGALRM, lambda *_: self.fail("a client hangs"))
        signal.setitimer(signal.ITIMER_REAL, 600, 30)
        self.addCleanup(signal.alarm, 0)
        _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
        program = self.enterContext(capped_program(self.CAP_BYTES))
        self.cluster = brokers.Holdfast.of("capped", self.enterContext(servers.holdfast(program, 1, self.OPTIONS, self.ENVIRONMENT)))
        self.tenant, self.neighbour = Tenant.create(self.cluster), Tenant.create(self.cluster)
        self.neighbour.user("neighbour")
        # It would not survive a kill of the member.
        self.witness = self.neighbours_channel()

    def tearDown(self) -> None:
        self.neighbour_works()

    def neighbours_channel(self) -> Any:
        uri = self.cluster.uri(self.neighbour.vhost, "neighbour:guest")
        connection = pika.BlockingConnection(pika.URLParameters(f"{uri}?heartbeat=0&stack_timeout=60&blocked_connection_timeout=30"))
        self.addCleanup(lambda: connection.is_open and connection.close())
        channel = connection.channel()
        channel.confirm_delivery()
        return channel

    def neighbour_works(self) -> None:
        """An old and a new connection each use a new durable and a new transient queue."""
        for channel in self.witness, self.neighbours_channel():
            for durable in True, False:
                channel.queue_declare("check", durable=durable)
                channel.queue_bind("check", "amq.topic", "a.*")
                # An alarm blocks a connection only after its first publish.
                for body in b"1", b"2":
                    channel.basic_publish("amq.topic", "a.b", body)
                    self.assertEqual(channel.basic_get("check", auto_ack=True)[2], body)
                channel.queue_delete("check")

    def held(self, kind: str) -> int:
        """The bytes of this kind that the tenant holds."""
        return sum(it["bytes"] for it in self.cluster.api("GET", "holdfast", "holdings", self.tenant.vhost) if it["name"] == kind)

    def free(self, kind: str, *user: str) -> None:
        self.cluster.api("DELETE", "holdfast", "holdings", self.tenant.vhost, kind, *user)
