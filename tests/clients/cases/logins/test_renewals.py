"""A second login on a Kafka connection (KIP-368)."""

import socket
import struct

import pytest

from cases.kafka.test_logins import call, string
from cases.logins.case import Case
from harness import HOST, TIMEOUT
from harness.providers import Cognito

pytestmark = pytest.mark.ci


def logs_in(client: socket.socket, mechanism: str, message: str) -> bool:
    call(client, 17, 1, string(mechanism))
    client.sendall(struct.pack(">ihhihi", 14 + len(message), 36, 1, 1, 0, len(message)) + message.encode())
    with client.makefile("rb") as response:
        return response.read(int.from_bytes(response.read(4)))[4:6] == bytes(2)


class SecondLogin(Case):
    def test_the_connection_keeps_its_owner(self) -> None:
        def token(user: str, lifetime_s: int = 3600) -> tuple[str, str]:
            return "OAUTHBEARER", f"n,,\x01auth=Bearer {issuer.token(user, lifetime_s)}\x01vhost={self.tenant.vhost}\x01\x01"

        issuer = Cognito(self.folder)
        self.start(issuers=[issuer.settings])
        for user in "ann", "bob":
            self.cluster.api("PUT", "users", user, body={"password_hash": "", "tags": [f"auth:{issuer.URL}"]})
            self.tenant.permit(user)
        passwords = [("PLAIN", f"\0{self.tenant.vhost}:guest\0{it}") for it in ("wrong", "guest")]
        for refused in token("ann", -3600), token("bob"), *passwords:
            with socket.create_connection((HOST, self.cluster.listeners()["kafka"]), TIMEOUT) as client:
                self.assertEqual([logs_in(client, *it) for it in (token("ann"), token("ann"), refused)], [True, True, False])
                (record,) = self.tenant.audited(outcome="denied", address=f"{HOST}:{client.getsockname()[1]}")
                self.assertEqual(record["user"], "ann")
        self.assertNotRegex(self.log(), "panic|invariant")
