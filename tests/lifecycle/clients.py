"""A client library of each protocol, behind one blocking interface. Each failure is an exception."""

import queue
import ssl
import time
from abc import abstractmethod
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from typing import Any

import confluent_kafka as kafka
import paho.mqtt.client as paho
import pika
import proton
import proton.utils
import stomp
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

from identity import PATIENCE_S
from regions import HOST

PREFETCH = 2


@dataclass(frozen=True)
class Target:
    # Of the queue or stream, and its key at `amq.topic`.
    name: str
    listener: str
    port: int
    ca: str
    user: str
    secret: str

    @property
    def has_tls(self) -> bool:
        return self.listener.endswith(("s", "TLS"))

    @property
    def is_websocket(self) -> bool:
        return self.listener.startswith("web")


@dataclass
class Delivery:
    body: bytes
    redelivered: bool
    acknowledge: Callable[[], object]


class Client(ExitStack):
    # Whether an acknowledgement is known to be stored when `acknowledge` returns.
    ACKS_ARE_DURABLE = False

    def __init__(self, target: Target) -> None:
        super().__init__()
        self.target = target

    @abstractmethod
    def publisher(self) -> Callable[[bytes], object]:
        """Connects. The function returns once its message is confirmed."""

    @abstractmethod
    def consumer(self) -> Callable[[], Delivery]:
        """Connects and subscribes. The function waits for a message."""


class Inbox(queue.Queue[Any]):
    """What a library's thread has received."""

    def fail(self, *details: object) -> None:
        self.put(ConnectionError(*map(str, details)))

    def next(self) -> Any:
        if isinstance(item := self.get(), ConnectionError):
            raise item
        return item


class Amqp091(Client):
    ACKS_ARE_DURABLE = True

    def connect(self) -> Any:
        to = self.target
        tls = pika.SSLOptions(ssl.create_default_context(cafile=to.ca), HOST) if to.has_tls else None
        parameters = pika.ConnectionParameters(HOST, to.port, "/", pika.PlainCredentials(to.user, to.secret), ssl_options=tls)
        return self.enter_context(pika.BlockingConnection(parameters)).channel()

    def publisher(self) -> Callable[[bytes], object]:
        channel = self.connect()
        channel.confirm_delivery()
        return lambda body: channel.basic_publish("amq.topic", self.target.name, body, pika.BasicProperties(delivery_mode=2))

    def consumer(self) -> Callable[[], Delivery]:
        channel = self.connect()
        channel.basic_qos(prefetch_count=PREFETCH)
        messages = channel.consume(self.target.name)

        def acknowledge(tag: int) -> None:
            channel.basic_ack(tag)
            channel.queue_declare(self.target.name, passive=True)

        def receive() -> Delivery:
            method, _, body = next(messages)
            return Delivery(body, method.redelivered, lambda: acknowledge(method.delivery_tag))

        return receive


class Amqp1(Client):
    def connect(self) -> Any:
        to, tls = self.target, proton.SSLDomain(proton.SSLDomain.MODE_CLIENT)
        tls.set_trusted_ca_db(to.ca)
        tls.set_peer_authentication(proton.SSLDomain.VERIFY_PEER)
        login = {"user": to.user, "password": to.secret, "allowed_mechs": "PLAIN"}
        connection = proton.utils.BlockingConnection(f"{to.listener}://{HOST}:{to.port}", PATIENCE_S, ssl_domain=tls, **login)
        self.callback(connection.close)
        return connection

    def publisher(self) -> Callable[[bytes], object]:
        sender = self.connect().create_sender(f"/queues/{self.target.name}")

        def publish(body: bytes) -> None:
            assert sender.send(proton.Message(body, durable=True, inferred=True)).remote_state == proton.Delivery.ACCEPTED

        return publish

    def consumer(self) -> Callable[[], Delivery]:
        # Without `credit`, each call grants one.
        receiver = self.connect().create_receiver(f"/queues/{self.target.name}")

        def receive() -> Delivery:
            message = receiver.receive(timeout=None)
            return Delivery(bytes(message.body), not message.first_acquirer, receiver.accept)

        return receive


class Stomp(Client):
    def connect(self) -> Any:
        to, self.inbox = self.target, Inbox()
        self.on_connected = self.on_receipt = self.on_message = self.inbox.put
        self.on_error = self.on_disconnected = self.inbox.fail
        address, options = [(HOST, to.port)], {"vhost": "/", "reconnect_attempts_max": 1}
        connection = stomp.WSStompConnection(address, ws_path="/ws", **options) if to.is_websocket else stomp.Connection12(address, **options)
        if to.has_tls:
            connection.set_ssl(address, ca_certs=to.ca)
        read = connection.transport.receive

        def read_or_stop() -> Any:
            """With TLS, stomp.py 9.0 overlooks the end of a connection, and spins."""
            data = b""
            with suppress(ConnectionError, ssl.SSLEOFError):
                data = read()
            if data == b"":
                connection.transport.running = False
            return data

        connection.transport.receive = read_or_stop
        connection.set_listener("", self)
        self.callback(connection.transport.disconnect_socket)
        connection.connect(to.user, to.secret)
        self.inbox.next()
        return connection

    def publisher(self) -> Callable[[bytes], object]:
        connection = self.connect()

        def publish(body: bytes) -> None:
            connection.send(f"/amq/queue/{self.target.name}", body, persistent="true", receipt="sent")
            self.inbox.next()

        return publish

    def consumer(self) -> Callable[[], Delivery]:
        connection = self.connect()
        connection.subscribe(f"/amq/queue/{self.target.name}", "all", "client-individual", {"prefetch-count": PREFETCH})

        def receive() -> Delivery:
            frame = self.inbox.next()
            return Delivery(frame.body.encode(), frame.headers["redelivered"] == "true", lambda: connection.ack(frame.headers["ack"]))

        return receive


class Mqtt(Client):
    def connect(self, session: str) -> Any:
        to, self.inbox = self.target, Inbox()
        transport = "websockets" if to.is_websocket else "tcp"
        client = paho.Client(paho.CallbackAPIVersion.VERSION2, session, protocol=5, transport=transport, reconnect_on_failure=False, manual_ack=True)
        client.ws_set_options("/ws")
        client.username_pw_set(to.user, to.secret)
        if to.has_tls:
            client.tls_set(to.ca)
        client.on_connect = client.on_publish = lambda _c, _u, it, code, _p: self.inbox.fail(code) if code.is_failure else self.inbox.put(it)
        client.on_subscribe = lambda _c, _u, it, codes, _p: client.on_publish(_c, _u, it, codes[0], _p)
        client.on_message = lambda _c, _u, it: self.inbox.put(it)
        client.on_disconnect = lambda _c, _u, _f, code, _p: self.inbox.fail(code)
        properties = Properties(PacketTypes.CONNECT)
        properties.SessionExpiryInterval, properties.ReceiveMaximum = 3600 if session else 0, PREFETCH
        client.connect(HOST, to.port, clean_start=not session, properties=properties)
        client.loop_start()
        self.callback(client.disconnect)
        if not self.inbox.next().session_present and session:
            client.subscribe(to.name, 1)
            self.inbox.next()
        return client

    def publisher(self) -> Callable[[bytes], object]:
        client = self.connect("")

        def publish(body: bytes) -> None:
            client.publish(self.target.name, body, 1)
            self.inbox.next()

        return publish

    def consumer(self) -> Callable[[], Delivery]:
        client = self.connect(self.target.name)

        def receive() -> Delivery:
            message = self.inbox.next()
            return Delivery(message.payload, message.dup, lambda: client.ack(message.mid, message.qos))

        return receive


class Kafka(Client):
    """The library reconnects and retries unseen, so the ledger also judges the idempotent producer."""

    ACKS_ARE_DURABLE = True

    def settings(self) -> dict[str, Any]:
        return {
            "bootstrap.servers": f"{HOST}:{self.target.port}",
            "security.protocol": "SASL_SSL" if self.target.has_tls else "SASL_PLAINTEXT",
            "ssl.ca.location": self.target.ca,
            "sasl.mechanism": "OAUTHBEARER",
            "oauth_cb": lambda _: (self.target.secret, time.time() + 3600),
            "reconnect.backoff.max.ms": 500,
            "log_level": 0,
        }

    def publisher(self) -> Callable[[bytes], object]:
        producer, inbox = kafka.Producer(self.settings() | {"enable.idempotence": True}), Inbox()

        def publish(body: bytes) -> None:
            producer.produce(self.target.name, body, on_delivery=lambda error, it: inbox.fail(error) if error else inbox.put(it))
            producer.flush()
            inbox.next()

        return publish

    def consumer(self, group: str = "") -> Callable[[], Delivery]:
        member = {"group.id": group or self.target.name, "session.timeout.ms": 10000, "auto.offset.reset": "earliest", "enable.auto.commit": False}
        consumer = kafka.Consumer(self.settings() | member)
        self.callback(consumer.close)
        consumer.subscribe([self.target.name])

        def receive() -> Delivery:
            record = consumer.poll()
            if record.error():
                raise kafka.KafkaException(record.error())
            # Kafka has no such flag. A record may come again until its offset is committed.
            return Delivery(record.value(), not group, lambda: consumer.commit(record, asynchronous=False))

        return receive
