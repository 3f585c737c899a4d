"""A member loses its peers, but not its clients."""

import os
import signal
import unittest

import pika
import pytest

from harness import brokers

pytestmark = pytest.mark.slow

# Longer than a member waits for silent peers.
OUTAGE = 16


class Isolation(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = self.enterContext(brokers.new_holdfast("isolation", 3))
        self.peers = [member["pid"] for member in self.cluster.members()[1:]]
        self.address = pika.URLParameters(f"{self.cluster.uri()}?heartbeat=0")
        self.connection = pika.BlockingConnection(self.address)
        self.channel = self.connection.channel()
        self.channel.queue_declare("mine", exclusive=True)

    def test_silent_peers_send_clients_away_without_a_failed_login(self) -> None:
        for pid in self.peers:
            os.kill(pid, signal.SIGSTOP)
            self.addCleanup(os.kill, pid, signal.SIGCONT)
        with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, "320.*cut off"):
            self.connection.sleep(brokers.PATIENCE)
        with self.assertRaisesRegex(pika.exceptions.AMQPConnectionError, "320.*cut off") as refused:
            pika.BlockingConnection(self.address)
        failed_logins = (pika.exceptions.ProbableAuthenticationError, pika.exceptions.ProbableAccessDeniedError)
        self.assertNotIsInstance(refused.exception, failed_logins)
        self.assertEqual(self.cluster.ask("GET", "whoami")[0], 200)

    def test_peers_that_refuse_connections_leave_clients_their_queues(self) -> None:
        # `dev` would start them again.
        with open(f"/proc/{self.peers[0]}/stat") as stat:
            dev = int(stat.read().rpartition(")")[2].split()[1])
        os.kill(dev, signal.SIGSTOP)
        try:
            for pid in self.peers:
                os.kill(pid, signal.SIGKILL)
            self.connection.sleep(OUTAGE)
        finally:
            os.kill(dev, signal.SIGCONT)
        self.channel.queue_declare("mine", passive=True)
        self.connection.close()
