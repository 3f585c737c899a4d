"""Quotas: floods against them, and what administrators and tenants see."""

import contextlib
import socket
import urllib.request
from typing import Any

from cases.limits.capped import MIB, Capped
from harness import HOST, TIMEOUT
from harness.brokers import until

STORED, MESSAGES = "max-stored-bytes", "max-publish-messages-per-second"


class Quotas(Capped):
    def uses(self, user: str = "guest") -> Any:
        return self.cluster.ask("GET", "holdfast", "quotas", login=f"{user}:guest")[1]

    def flood(self) -> None:
        """100 connections each offer over ten times what may wait, in tiny messages."""
        login = self.tenant.user()
        self.tenant.declare("q")
        frames = b"SEND\ndestination:/amq/queue/q\n\nx\0" * 20_000
        clients = []
        for _ in range(100):
            client = self.enterContext(socket.create_connection((HOST, login.ports["stomp"]), TIMEOUT))
            client.sendall(f"CONNECT\naccept-version:1.2\nhost:{login.vhost}\nlogin:{login.user}\npasscode:{login.password}\n\n\0".encode())
            self.assertRegex(client.recv(1000), b"^CONNECTED")
            clients.append(client)
        # Only now, since a virtual host that has made memory short gets no new connections.
        for client in clients:
            client.setblocking(False)
            with contextlib.suppress(BlockingIOError):
                client.sendall(frames)

    def test_a_flood_waits_for_a_rate(self) -> None:
        self.tenant.put("vhost-limits", MESSAGES, {"value": 100})
        self.flood()
        self.assertLess(until("the mean rate", lambda: self.uses()[0]["used"]), 200)

    def test_a_flood_stops_at_the_storage_quota(self) -> None:
        self.tenant.put("vhost-limits", STORED, {"value": 20_000})
        self.flood()
        until("a full virtual host", lambda: self.uses()[0]["used"] >= 20_000)
        self.neighbour_works()
        self.assertLess(self.uses()[0]["used"], 24_000)

    def test_definitions_carry_quotas_and_only_their_owners_see_the_use(self) -> None:
        user, vhost = self.tenant.user().user, self.tenant.vhost
        for limit, status in (STORED, 400), (MESSAGES, 204):
            self.assertEqual(self.cluster.ask("PUT", "user-limits", user, limit, body={"value": 7})[0], status)
        self.tenant.put("vhost-limits", STORED, {"value": MIB})
        definitions = self.cluster.api("GET", "definitions")
        self.tenant.delete()
        self.cluster.api("DELETE", "users", user)
        self.assertEqual(self.uses(), [])
        self.cluster.api("POST", "definitions", body=definitions)

        wanted = [{"vhost": vhost, "name": STORED, "limit": MIB, "used": 0}, {"user": user, "name": MESSAGES, "limit": 7, "used": 0}]
        self.assertCountEqual(self.uses(user), wanted)
        self.assertEqual(self.uses("neighbour"), [])
        for path in "metrics", "metrics/per-object":
            with urllib.request.urlopen(f"http://{self.cluster.members()[0]['http']}/{path}", timeout=TIMEOUT) as response:
                lines = response.read().decode().splitlines()
            self.assertIn(f'holdfast_quota_limit{{vhost="{vhost}",quota="{STORED}"}} {MIB}', lines)
            self.assertIn(f'holdfast_quota_used{{user="{user}",quota="{MESSAGES}"}} 0', lines)
