"""Frameworks on ActiveMQ's client, and the client's own features, with connections spread over three members."""

import subprocess
import tempfile

import pytest

from cases.openwire.programs import failover_url, java
from harness import brokers
from harness.dialects import Case
from harness.relay import Relay

pytestmark = [pytest.mark.slow, pytest.mark.needs("openwire")]


class Java(Case):
    def passes(self, *words: str) -> None:
        balancer = self.enterContext(Relay(*(self.port("openwire", at) for at in range(3))))
        settings = {"broker-url": failover_url([balancer.port]), "user": f"{self.host}:guest", "password": "guest"}
        options = [f"-Dspring.activemq.{name}={value}" for name, value in settings.items()]
        subprocess.run(java(*options, *words), check=True, timeout=3 * brokers.PATIENCE, cwd=self.enterContext(tempfile.TemporaryDirectory()))

    def test_spring_boot_and_camel(self) -> None:
        self.passes("Frameworks")

    def test_spring_boot_and_camel_with_a_pool(self) -> None:
        self.passes("-Dspring.activemq.pool.enabled=true", "-Dspring.activemq.pool.max-connections=4", "Frameworks")

    def test_the_clients_own_features(self) -> None:
        self.passes("Features", f"tcp://127.0.0.1:{self.port('openwire')}", f"ssl://127.0.0.1:{self.port('openwireTLS')}", self.ca)
