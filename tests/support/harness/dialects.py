"""Three members with every listener, and blocking wrappers of Paho and stomp.py."""

import json
import queue
import socket
from typing import Any

import paho.mqtt.client as paho
import stomp
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

from harness import HOST, TIMEOUT, brokers

# Connections from this address must send a PROXY header.
PROXY = "127.0.0.9"
LISTENERS = "stomp,stomps,webStomp,webStompTLS,mqtt,mqtts,webMqtt,webMqttTLS,openwire,openwireTLS"
ENVIRONMENT = {
    "HOLDFAST_PROXY_PROTOCOL": json.dumps({"from": [f"{PROXY}/32"]}),
    "HOLDFAST_LISTENERS": json.dumps(
        {
            "webMqtt": {"allowedOrigins": ["https://shop.test"]},
            "mqtts": {"anonymousUser": None},
            "additions": {"mqtts": {"maxCleanSessionBytes": 1 << 20}},
        }
    ),
}


def properties(packet: str, **values: Any) -> Any:
    made = Properties(getattr(PacketTypes, packet))
    for name, value in values.items():
        setattr(made, name, value)
    return made


class Mqtt:
    def __init__(self, client: Any) -> None:
        self.paho = client
        self.responses: queue.Queue[Any] = queue.Queue()
        self.messages: queue.Queue[Any] = queue.Queue()
        self.ends: queue.Queue[int] = queue.Queue()
        self.is_resumed, self.code = False, 0
        client.on_connect = lambda _c, _u, flags, code, _p: self.responses.put(
            (flags.session_present, code.value)
        )
        client.on_subscribe = client.on_unsubscribe = lambda _c, _u, _id, codes, _p: (
            self.responses.put([it.value for it in codes])
        )
        client.on_message = lambda _c, _u, message: self.messages.put(message)
        client.on_disconnect = lambda _c, _u, _f, code, _p: self.ends.put(code.value)

    def subscribe(self, topic: str, qos: int = 1, **more: Any) -> Any:
        self.paho.subscribe(topic, qos, **more)
        return self.responses.get(timeout=TIMEOUT)[0]

    def publish(self, topic: str, body: str | bytes, qos: int = 1, **more: Any) -> None:
        sent = self.paho.publish(topic, body, qos, **more)
        sent.wait_for_publish(TIMEOUT)
        assert sent.is_published()

    def next(self) -> Any:
        return self.messages.get(timeout=TIMEOUT)

    def bodies(self, count: int) -> list[str]:
        return [self.next().payload.decode() for _ in range(count)]

    def leave(self) -> None:
        self.paho.disconnect()
        self.paho.loop_stop()

    def vanish(self) -> None:
        self.paho.socket().shutdown(socket.SHUT_RDWR)


class Stomp:
    def __init__(self, connection: Any) -> None:
        self.raw = connection
        self.responses: queue.Queue[Any] = queue.Queue()
        self.messages: queue.Queue[Any] = queue.Queue()
        self.on_connected = self.on_receipt = self.on_error = self.responses.put
        self.on_message = self.messages.put
        connection.set_listener("", self)

    def ask(self, command: str, *arguments: Any, **headers: Any) -> Any:
        """Sends a frame, and returns its receipt or the error. In the names of headers, `_` stands for `-`."""
        getattr(self.raw, command)(
            *arguments,
            receipt="r",
            **{name.replace("_", "-"): value for name, value in headers.items()},
        )
        return self.responses.get(timeout=TIMEOUT)

    def do(self, command: str, *arguments: Any, **headers: Any) -> None:
        response = self.ask(command, *arguments, **headers)
        assert response.cmd == "RECEIPT", response

    def next(self) -> Any:
        return self.messages.get(timeout=TIMEOUT)


class Case(brokers.Case):
    def setUp(self) -> None:
        self.cluster = brokers.holdfast(
            "dialects", 3, ["--listeners", LISTENERS], ENVIRONMENT
        )
        self.ca = json.loads(self.cluster.described.read_text())["tls"]["ca"]
        self.host = self.vhost(self.cluster)

    def port(self, listener: str, at: int = 0) -> int:
        return self.cluster.listeners(at)[listener]

    def queues(self) -> list[str]:
        return [it["name"] for it in self.cluster.api("GET", "queues", self.host)]

    def limited_user(self) -> str:
        """Its password is `guest`. It may use only the topics below `own`."""
        self.cluster.api(
            "PUT", "users", "limited", body={"password": "guest", "tags": ""}
        )
        self.cluster.api(
            "PUT",
            "permissions",
            self.host,
            "limited",
            body={"configure": ".*", "write": ".*", "read": ".*"},
        )
        self.cluster.api(
            "PUT",
            "topic-permissions",
            self.host,
            "limited",
            body={"exchange": "amq.topic", "write": "^own", "read": "^own"},
        )
        return "limited"

    def mqtt(
        self,
        name: str = "",
        at: int = 0,
        *,
        version: int = 5,
        expiry: int = 0,
        listener: str = "mqtt",
        user: str = "guest",
        password: str = "guest",
        will: dict[str, Any] | None = None,
        manual_ack: bool = False,
    ) -> Mqtt:
        """With an `expiry`, it resumes its session."""
        client = paho.Client(
            paho.CallbackAPIVersion.VERSION2,
            name,
            None if version == 5 else not expiry,
            protocol=version,
            transport="websockets" if listener.startswith("web") else "tcp",
            reconnect_on_failure=False,
            manual_ack=manual_ack,
        )
        client.ws_set_options("/ws", {"Origin": "https://shop.test"})
        if user:
            client.username_pw_set(f"{self.host}:{user}", password)
        if listener in ("mqtts", "webMqttTLS"):
            client.tls_set(self.ca)
        if will:
            client.will_set(**will)
        made = Mqtt(client)
        more = (
            {
                "clean_start": not expiry,
                "properties": properties("CONNECT", SessionExpiryInterval=expiry),
            }
            if version == 5
            else {}
        )
        client.connect(HOST, self.port(listener, at), **more)
        client.loop_start()
        self.addCleanup(made.leave)
        made.is_resumed, made.code = made.responses.get(timeout=TIMEOUT)
        return made

    def stomp(
        self,
        at: int = 0,
        kind: Any = stomp.Connection12,
        *,
        user: str = "guest",
        port: int = 0,
        tls: bool = False,
        **more: Any,
    ) -> Stomp:
        address = [(HOST, port or self.port("stomps" if tls else "stomp", at))]
        made = Stomp(
            kind(
                address,
                **more,
                **({} if kind is stomp.Connection10 else {"vhost": self.host}),
            )
        )
        if tls:
            made.raw.set_ssl(address, ca_certs=self.ca)
        made.raw.connect(user, "guest", headers={"host": self.host})
        self.addCleanup(made.raw.transport.disconnect_socket)
        self.assertEqual(made.responses.get(timeout=TIMEOUT).cmd, "CONNECTED")
        return made
