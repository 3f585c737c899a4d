"""MQTT's state, and the topology that any protocol declares."""

import contextlib
import json
import socket
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, ClassVar, Self

import pika

from cases.limits.capped import AN_EIGHTH, MIB, Capped
from cases.promises.tenant import Login, Tenant
from harness import HOST
from harness.brokers import until

TOPIC_ALIAS_INVALID, QUOTA_EXCEEDED = 0x94, 0x97
OFFLINE_MESSAGES = 100
PUBREC = 0x50
A_DAY = (86_400).to_bytes(4)


def text(value: str) -> bytes:
    return len(value).to_bytes(2) + value.encode()


def packet(first: int, content: bytes) -> bytes:
    head, length = [first], len(content)
    while length > 127:
        head.append(length & 127 | 128)
        length >>= 7
    return bytes([*head, length]) + content


class Device:
    """Speaks MQTT 5. Thousands of Paho's clients would be too slow."""

    def __init__(self, login: Login, name: str, *, is_persistent: bool = True, will: str = "") -> None:
        self.socket = socket.create_connection((HOST, login.ports["mqtt"]), 300)
        self.input = self.socket.makefile("rb")
        head = text("MQTT") + bytes([5, 0xC4 if will else 0xC0, 0, 0]) + (b"\5\x11" + A_DAY if is_persistent else b"\0")
        delayed_will = b"\5\x18" + A_DAY + text("gone") + text(will) if will else b""
        self.code = self.ask(0x10, head + text(name) + delayed_will + text(f"{login.vhost}:{login.user}") + text(login.password))[1]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.input.close()
        self.socket.close()

    def read(self) -> tuple[int, bytes]:
        first, length, shift = self.input.read(1)[0], 0, 0
        while (byte := self.input.read(1)[0]) > 127:
            length, shift = length | (byte & 127) << shift, shift + 7
        return first, self.input.read(length | byte << shift)

    def ask(self, first: int, content: bytes) -> bytes:
        self.socket.sendall(packet(first, content))
        return self.read()[1]

    def send_filters(self, filters: Iterable[str]) -> None:
        self.socket.sendall(packet(0x82, b"\0\1\0" + b"".join(text(it) + b"\x21" for it in filters)))

    def granted(self) -> set[int]:
        return set(self.read()[1][3:])

    def retain(self, topics: list[str]) -> set[int]:
        self.socket.sendall(b"".join(packet(0x33, text(it) + (at + 1).to_bytes(2) + b"\0x") for at, it in enumerate(topics)))
        return {self.read()[1][2] for _ in topics}


class Held(Capped):
    """Each case goes on to ten times its limit."""

    ENVIRONMENT: ClassVar = {"HOLDFAST_LISTENERS": json.dumps({"mqtt": {}, "additions": {"mqtt": {"maxOfflineMessages": OFFLINE_MESSAGES}}})}

    def setUp(self) -> None:
        super().setUp()
        self.login = self.tenant.user("device")

    def tearDown(self) -> None:
        self.others_work()

    def others_work(self) -> None:
        self.neighbour_works()
        with Device(self.neighbour.login("neighbour"), "neighbour", will="x" * 8000) as device:
            device.send_filters(["d/+", "$share/g/b"])
            self.assertEqual((device.code, device.granted(), device.retain(["c"])), (0, {1}, {0}))

    def fill(self, attempts: int, is_refused: Callable[[int], bool]) -> None:
        accepted = next((number for number in range(attempts) if is_refused(number)), None)
        assert accepted is not None, "there is no limit"
        for number in range(accepted + 1, 10 * (accepted + 1)):
            is_refused(number)
        self.others_work()

    def frees(self, kind: str, *user: str) -> None:
        self.assertEqual(self.cluster.ask("DELETE", "holdfast", "holdings", self.tenant.vhost, kind, "")[0], 404, "an empty user is not all users")
        self.assertGreater(self.held(kind), 16 * MIB)
        self.free(kind, *user)
        self.assertEqual(self.held(kind), 0)

    def subscribe_until_refused(self, attempts: int, filters: Callable[[str], list[str]], is_persistent: bool) -> None:
        def is_refused(number: int) -> bool:
            with contextlib.ExitStack() as stack:
                names = [f"{number}-{at}" for at in range(20)]
                devices = {it: stack.enter_context(Device(self.login, it, is_persistent=is_persistent)) for it in names}
                if any(device.code == QUOTA_EXCEEDED for device in devices.values()):
                    return True
                for name, device in devices.items():
                    device.send_filters(filters(name))
                return QUOTA_EXCEEDED in set().union(*(device.granted() for device in devices.values()))

        self.fill(attempts, is_refused)
        self.assertIn(f"by user 'device' in vhost '{self.tenant.vhost}'", self.cluster.log.read_text())
        self.frees("mqtt-subscriptions", "device")

    def test_delayed_wills(self) -> None:
        def is_refused(number: int) -> bool:
            with Device(self.login, str(number), will="x" * 8000) as device:
                return device.code == QUOTA_EXCEEDED

        with ThreadPoolExecutor(40) as pool:
            self.fill(2000, lambda batch: sum(pool.map(is_refused, range(40 * batch, 40 * batch + 40))) > 0)
        self.assertGreater(self.held("mqtt-sessions"), 63 * MIB)
        self.cluster.api("DELETE", "users", "device")
        self.assertEqual(self.held("mqtt-sessions"), 0)

    def test_deep_filters(self) -> None:
        self.subscribe_until_refused(150, lambda name: [f"{name}-{at}" + "/" * 237 for at in range(100)], is_persistent=True)

    def test_shared_subscriptions(self) -> None:
        self.subscribe_until_refused(250, lambda name: [f"$share/{name}/{at}" for at in range(15)], is_persistent=False)

    def test_retained_topics_of_several_vhosts(self) -> None:
        for tenant in self.tenant, Tenant.create(self.cluster):
            with Device(tenant.user(), "c") as device:
                self.fill(800, lambda number: QUOTA_EXCEEDED in device.retain([f"{number}/{at:0>245}" for at in range(1000)]))
        self.assertLess(self.held("mqtt-retained"), 40 * MIB)
        self.frees("mqtt-retained")

    def test_many_subscribe_to_a_large_retained_message(self) -> None:
        devices = [self.enterContext(Device(self.login, str(number), is_persistent=False)) for number in range(200)]
        devices[0].ask(0x33, text("firmware") + b"\0\1\0" + bytes(4 * MIB))
        for device in devices:
            device.socket.sendall(packet(0x82, b"\0\1\0" + text("firmware") + b"\0"))
        with ThreadPoolExecutor(len(devices)) as pool:
            self.assertEqual(set(pool.map(lambda it: it.granted() == {0} and len(it.read()[1]) > 4 * MIB, devices)), {True})

    def test_open_exchanges(self) -> None:
        publishes = b"".join(packet(0x34, text("t") + at.to_bytes(2) + b"\0") for at in range(1, 4001))

        def is_refused(number: int) -> bool:
            with Device(self.login, str(number)) as device, contextlib.suppress(ConnectionError):
                device.socket.sendall(publishes)
                return any(device.read()[0] != PUBREC for _ in range(4000))
            return True

        self.fill(320, is_refused)
        self.assertGreater(self.held("mqtt-qos2"), 8 * MIB)
        self.free("mqtt-subscriptions")
        self.assertEqual(self.held("mqtt-qos2"), 0)

    def test_open_exchanges_of_clean_sessions(self) -> None:
        publishes = b"".join(packet(0x34, text("t") + at.to_bytes(2) + b"\0") for at in range(1, 8001))
        for number in range(10 * AN_EIGHTH // (8000 * 80)):
            device = self.enterContext(Device(self.login, str(number), is_persistent=False))
            with contextlib.suppress(ConnectionError):
                device.socket.sendall(publishes)
                device.input.read(4 * 8000)
        until("the limit", lambda: self.held("input") < 1.25 * AN_EIGHTH)

    def test_exchanges_that_queues_remember(self) -> None:
        for number in range(300):
            self.tenant.declare(f"q{number}")
            self.tenant.bind(f"q{number}", "amq.topic", "t")

        def publish(number: int) -> None:
            with Device(self.login, str(number)) as device:
                device.ask(0x34, text("t") + b"\0\1\0")

        with ThreadPoolExecutor(20) as pool:
            list(pool.map(publish, range(1000)))
        until("the limit", lambda: self.held("mqtt-qos2") < AN_EIGHTH / 2)
        self.assertEqual(self.tenant.ready("q0"), 1000)
        self.assertNotIn("forget unfinished", self.cluster.log.read_text())

    def test_topic_aliases(self) -> None:
        with Device(self.login, "c") as device:
            device.socket.sendall(b"".join(packet(0x30, text("t" * 250) + b"\3\x23" + alias.to_bytes(2)) for alias in range(1, 161)))
            self.assertEqual(device.read()[1][0], TOPIC_ALIAS_INVALID)

    def test_messages_of_an_offline_session(self) -> None:
        with Device(self.login, "away") as device:
            device.send_filters(["t"])
            self.assertEqual(device.granted(), {1})
        with Device(self.login, "c") as device:
            for _ in range(10 * OFFLINE_MESSAGES):
                device.ask(0x32, text("t") + b"\0\1\0")
        self.assertEqual(self.tenant.ready("mqtt-subscription-awayqos1"), OFFLINE_MESSAGES)

    def test_topology_that_outlives_its_amqp_connection(self) -> None:
        arguments: dict[str, Any] = {"padding": "x" * 60_000}

        def is_refused(number: int) -> bool:
            with pika.BlockingConnection(pika.URLParameters(self.cluster.uri(self.tenant.vhost, "device:guest"))) as connection:
                channel = connection.channel()
                try:
                    channel.exchange_declare(f"e{number}", "headers", durable=number % 2 == 0, arguments=arguments)
                    channel.queue_declare(f"q{number}", durable=number % 2 == 0, auto_delete=number % 3 == 0, arguments=arguments)
                    channel.queue_bind(f"q{number}", f"e{number}", arguments=arguments)
                except pika.exceptions.ChannelClosedByBroker as refusal:
                    self.assertIn("user 'device'", refusal.reply_text)
                    return True
            return False

        self.fill(2200, is_refused)
        self.frees("topology", "device")
