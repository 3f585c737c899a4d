"""The manual's examples read their token again when they reconnect. The case `service-accounts` has real Kubernetes."""

import json
import shutil
import sys
from pathlib import Path

import pytest

from identity import INSTALLED, Process, WithProvider, until

pytestmark = pytest.mark.slow

EXAMPLES = Path(__file__).resolve().parents[2] / "docs/examples/service-accounts"
AUDIENCE = "holdfast:shop/orders"
API_SERVER = "https://kubernetes.test"


class Examples(WithProvider):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.broker.start(serviceAccounts={"audience": AUDIENCE, "keysFile": str(cls.site.folder / "keys.json")})
        cls.broker.reports("service-account", 0)
        cls.site.file("keys.json", json.dumps(cls.provider.call("manual/keys") | {"issuer": API_SERVER}))
        cls.broker.reports("service-account", 1)

    def check(self, *command: object) -> None:
        """The second token is another user's, so that the first stops working without a wait for its expiry."""
        first, second = (f"system:serviceaccount:shop:{self.id()}-{number}" for number in range(2))

        def rotate(user: str) -> str:
            self.broker.store_user(user)
            return self.site.file("token", self.provider.token(iss=API_SERVER, aud=[AUDIENCE], sub=user))

        example = Process(self.site, *command, AMQP_URI=f"amqp://127.0.0.1:{self.broker.ports['port']}", TOKEN_FILE=rotate(first))
        self.addCleanup(example.stop)
        example.logs("confirmed")
        rotate(second)
        self.broker.api("DELETE", f"users/{first}")
        until(lambda: second in str(self.broker.api("GET", "connections")), example.log)
        example.logs("confirmed", after=len(example.log()))

    def test_python(self) -> None:
        self.check(sys.executable, EXAMPLES / "publish.py")

    def test_node(self) -> None:
        self.check("node", shutil.copy(EXAMPLES / "publish.mjs", self.site.folder))

    @pytest.mark.needs("go-example")
    def test_go(self) -> None:
        self.check(INSTALLED / "publish")

    @pytest.mark.needs("java-example")
    def test_java(self) -> None:
        self.check("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", INSTALLED / "java/*", EXAMPLES / "Publish.java")
