"""One member with the settings of a case."""

import json
import ssl
import tempfile
import weakref
from pathlib import Path
from typing import Any

import paho.mqtt.client as paho

from cases.promises.tenant import Tenant
from harness import HOST, TIMEOUT, brokers, dialects


def leave_if_alive(reference: "weakref.ref[dialects.Mqtt]") -> None:
    if client := reference():
        client.leave()


class Case(brokers.Case):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def start(self, variables: dict[str, str] | None = None, **authentication: Any) -> None:
        environment = {"HOLDFAST_AUDIT": "Changes", "HOLDFAST_AUTHENTICATION": json.dumps(authentication)} | (variables or {})
        self.cluster = self.enterContext(brokers.new_holdfast("logins", 1, ["--listeners", "mqtt,mqtts,stomp"], environment))
        self.tenant = Tenant.create(self.cluster)

    def mqtt(self, user: str | None, password: str | None = None, client_id: str = "", *, tls: ssl.SSLContext | None = None, port: int = 0) -> dialects.Mqtt:
        """Its `code` is that of the CONNACK, or -1 if there was none."""
        client = dialects.Mqtt(paho.Client(paho.CallbackAPIVersion.VERSION2, client_id, protocol=paho.MQTTv5, reconnect_on_failure=False))
        client.paho.username_pw_set(user, password)
        responses = client.responses
        client.paho.on_socket_close = lambda *_: responses.put((False, -1))
        if tls:
            client.paho.tls_set_context(tls)
        client.paho.connect(HOST, port or self.cluster.listeners()["mqtts" if tls else "mqtt"])
        client.paho.loop_start()
        # Paho closes its sockets only when it is freed, and cannot use more than 1,024.
        self.addCleanup(leave_if_alive, weakref.ref(client))
        _, client.code = responses.get(timeout=TIMEOUT)
        client.paho.on_socket_close = None
        return client

    def log(self) -> str:
        return "".join(it.read_text() for it in self.cluster.logs())

    def explained(self, reason: str) -> None:
        """Both the log and an audit record give the reason for a refusal."""

        def is_in_both() -> bool:
            return {'"log":"audit"' in line for line in self.log().splitlines() if reason in line} == {True, False}

        try:
            brokers.until(reason, is_in_both, TIMEOUT)
        except AssertionError as error:
            error.add_note(self.log()[-2000:])
            raise
