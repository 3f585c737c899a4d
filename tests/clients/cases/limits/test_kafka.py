"""Kafka's limits. No library sends such requests, so the cases write their own; the neighbour uses librdkafka."""

import contextlib
import gzip
import socket
import struct
import uuid
from collections.abc import Iterable, Sequence

from confluent_kafka.admin import NewTopic

from cases.limits.capped import MIB, Capped
from cases.promises.protocols.kafka import Kafka, done
from cases.promises.tenant import Login
from harness import HOST
from harness.brokers import PATIENCE, until

PRODUCE, FETCH, OFFSET_COMMIT, FIND_COORDINATOR, JOIN_GROUP, DESCRIBE_GROUPS, DELETE_TOPICS = 0, 1, 8, 10, 11, 15, 20
NOT_ENOUGH_REPLICAS, INVALID_COMMIT_OFFSET_SIZE, TOPIC_AUTHORIZATION_FAILED, GROUP_MAX_SIZE_REACHED = 19, 28, 29, 81
# An eighth of the watermark.
LIMIT = 20 * MIB


def crc_of_byte(crc: int) -> int:
    for _ in range(8):
        crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc


CRC_TABLE = [crc_of_byte(byte) for byte in range(256)]


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def text(value: str) -> bytes:
    return len(value).to_bytes(2) + value.encode()


def sized(value: bytes) -> bytes:
    return len(value).to_bytes(4) + value


def array(items: Sequence[bytes]) -> bytes:
    return len(items).to_bytes(4) + b"".join(items)


def of_log(partitions: Sequence[bytes]) -> bytes:
    return array([text("log") + array(partitions)])


def request(key: int, version: int, body: bytes) -> bytes:
    return sized(struct.pack(">hhih", key, version, 0, -1) + body)


def batch(producer: int = -1, size: int = 1, is_compressed: bool = False) -> bytes:
    record = b"\0\0\0\1" + varint(2 * size) + bytes(size + 1)
    records = varint(2 * len(record)) + record
    checked = struct.pack(">hiqqqhii", is_compressed, 0, 1, 1, producer, 0, 0, 1) + (gzip.compress(records) if is_compressed else records)
    crc = 0xFFFFFFFF
    for byte in checked:
        crc = CRC_TABLE[(crc ^ byte) & 255] ^ crc >> 8
    return struct.pack(">qiibI", 0, len(checked) + 9, -1, 2, crc ^ 0xFFFFFFFF) + checked


def produce(batches: Iterable[bytes], partitions: int = 1) -> bytes:
    return request(PRODUCE, 3, struct.pack(">hhi", -1, -1, 60_000) + of_log([at.to_bytes(4) + sized(it) for it in batches for at in range(partitions)]))


def commit(partitions: int, metadata: str = "") -> bytes:
    """For a new group."""
    offsets = [struct.pack(">iq", at, 0) + text(metadata) for at in range(partitions)]
    return request(OFFSET_COMMIT, 2, text(str(uuid.uuid4())) + struct.pack(">ihq", -1, 0, -1) + of_log(offsets))


def join(group: str, size: int) -> bytes:
    return request(JOIN_GROUP, 1, text(group) + struct.pack(">iih", 600_000, 600_000, 0) + text("test") + array([text("p") + sized(bytes(size))]))


def first_code(response: bytes) -> int:
    """Of Produce or OffsetCommit."""
    return int.from_bytes(response[21:23])


def receive(link: socket.socket) -> bytes:
    with link.makefile("rb") as responses:
        return responses.read(int.from_bytes(responses.read(4)))


def call(link: socket.socket, frame: bytes) -> bytes:
    link.sendall(frame)
    return receive(link)


class KafkaLimits(Capped):
    def setUp(self) -> None:
        super().setUp()
        self.user, self.nobody = self.tenant.user("user"), self.tenant.user("nobody", configure="^$", write="^$", read="^$")

    def tearDown(self) -> None:
        super().tearDown()
        neighbour = self.neighbour.login("neighbour")
        with Kafka(neighbour) as client:
            client.create_topic("log")
            client.publish()
            self.assertEqual(first_code(call(self.connect(neighbour), produce([batch(is_compressed=True)]))), 0)
            client.commit(1)
            self.assertEqual((len(client.records()), client.committed()), (2, 1))
        self.assertFalse(self.has_logged("memory alarm"))

    def has_logged(self, words: str) -> bool:
        return any(words in log.read_text() for log in self.cluster.logs())

    def create(self, partitions: int = 1) -> None:
        with Kafka(self.user) as client:
            done(client.admin().create_topics([NewTopic("log", partitions, config={"max.message.bytes": str(8 * MIB)})]))

    def connect(self, login: Login) -> socket.socket:
        link = self.enterContext(socket.create_connection((HOST, login.ports["kafka"]), PATIENCE))
        call(link, request(17, 1, text("PLAIN")))
        call(link, request(36, 0, sized(f"\0{login.vhost}:{login.user}\0{login.password}".encode())))
        return link

    def send_and_read_nothing(self, login: Login, frame: bytes, connections: int) -> None:
        for link in [self.connect(login) for _ in range(connections)]:
            with contextlib.suppress(ConnectionError):
                link.sendall(frame)

    def test_find_coordinator_with_many_keys(self) -> None:
        frame = request(FIND_COORDINATOR, 4, b"\0\0" + varint(99_001) + b"\1" * 99_000 + b"\0")
        self.assertLess(len(call(self.connect(self.nobody), frame)), 1000)
        self.send_and_read_nothing(self.nobody, frame, 290)

    def test_unread_errors(self) -> None:
        # A repeated name would get only one error.
        names = b"".join(b"\6%05d" % number for number in range(99_000))
        self.send_and_read_nothing(self.nobody, 2 * request(DELETE_TOPICS, 5, b"\0" + varint(99_001) + names + bytes(5)), 40)
        until("the warning", lambda: self.has_logged("unread responses"))
        self.assertLess(self.held("output"), 2 * LIMIT)

    def test_unread_records(self) -> None:
        self.create()
        self.assertEqual(first_code(call(self.connect(self.user), produce([batch(size=6 * MIB)]))), 0)
        fetch = request(FETCH, 4, struct.pack(">iiiib", -1, 500, 1, MIB, 0) + of_log([struct.pack(">iqi", 0, 0, MIB)]))
        self.send_and_read_nothing(self.user, fetch, 40)
        until("the warning", lambda: self.has_logged("unread responses"))

    def test_incomplete_requests(self) -> None:
        self.send_and_read_nothing(self.nobody, sized(bytes(5 * MIB))[:-1], 40)
        until("the limit", lambda: self.held("input") < LIMIT)

    def test_compressed_batches(self) -> None:
        self.create()
        frame = produce([batch(size=15 * MIB, is_compressed=True)] * 16)
        self.assertEqual(first_code(call(self.connect(self.nobody), frame)), TOPIC_AUTHORIZATION_FAILED)
        for login in self.nobody, self.user:
            self.send_and_read_nothing(login, frame, 320)

    def test_batches_that_are_not_stored_yet(self) -> None:
        self.create()
        self.send_and_read_nothing(self.user, produce([batch(size=MIB // 2)]) * 4, 10 * LIMIT // MIB)
        self.assertLess(self.held("unconfirmed"), 2.5 * LIMIT)

    def test_requests_that_wait_for_the_coordinator(self) -> None:
        self.create(100)
        self.send_and_read_nothing(self.user, commit(100, "x" * 4096), 10 * LIMIT // (100 * 4096))
        until("the limit", lambda: self.held("input") < LIMIT)

    def test_refused_batches(self) -> None:
        self.send_and_read_nothing(self.nobody, produce([batch(1)], 9_000), 56)
        until("the warning", lambda: self.has_logged("their requests exceed"))

    def test_short_lived_producers(self) -> None:
        self.create(100)
        link = self.connect(self.user)
        requests = (produce([batch(uuid.uuid4().int >> 65) for _ in range(50)], 100) for _ in range(12_000))
        last_codes = (int.from_bytes(call(link, it)[-22:-20]) for it in requests)
        accepted = next(50 * count for count, code in enumerate(last_codes) if code == NOT_ENOUGH_REPLICAS)
        self.assertGreater(accepted, 4_060)
        for _ in range(9 * accepted // 50):
            # Too many rejections close a connection.
            with self.connect(self.user) as link:
                call(link, next(requests))
        self.assertLess(self.held("kafka-producers"), 1.2 * LIMIT)
        self.assertTrue(self.has_logged("new idempotent producers"))
        with Kafka(self.tenant.user("colleague")) as colleague:
            colleague.publish()

    def test_random_group_ids(self) -> None:
        self.create(100)
        link = self.connect(self.user)
        with Kafka(self.tenant.user("colleague")) as colleague:
            colleague.commit()
            accepted = next(count for count in range(20_000) if first_code(call(link, commit(100))) == INVALID_COMMIT_OFFSET_SIZE)
            self.assertGreater(accepted, 1_655)
            self.assertEqual({first_code(call(link, commit(100))) for _ in range(9 * accepted)}, {INVALID_COMMIT_OFFSET_SIZE})
            self.assertTrue(self.has_logged("new consumer groups"))
            colleague.join_group()
            self.neighbour_works()
            self.free("kafka-groups", "user")
            until("the deletion", lambda: self.held("kafka-groups") < MIB)
            self.assertEqual((colleague.committed(), first_code(call(link, commit(100)))), (0, 0))

    def test_random_transactional_ids(self) -> None:
        self.create()
        link, init_producer_id, policy_violation = self.connect(self.user), 22, 44
        requests = (request(init_producer_id, 1, text(f"{number:01000}") + (60_000).to_bytes(4)) for number in range(100_000))
        self.assertGreater(next(count for count, it in enumerate(requests) if int.from_bytes(call(link, it)[8:10]) == policy_violation), 7_000)
        with Kafka(self.tenant.user("colleague")) as colleague:
            colleague.publish_in_transaction()
        until("the count", lambda: LIMIT / 2 < self.held("kafka-groups") < 1.2 * LIMIT)
        self.free("kafka-groups", "user")
        until("the deletion", lambda: self.held("kafka-groups") < MIB)

    def test_large_offsets(self) -> None:
        self.create(100)
        link = self.connect(self.user)
        codes = [first_code(call(link, commit(100, "x" * 4096))) for _ in range(500)]
        self.assertEqual((codes[0], codes[-1]), (0, INVALID_COMMIT_OFFSET_SIZE))

    def test_large_members_and_their_descriptions(self) -> None:
        link = self.connect(self.user)
        joined = call(link, join("large", 7 * MIB))
        leader = joined[13 : 15 + int.from_bytes(joined[13:15])]
        self.assertEqual(call(link, request(14, 0, text("large") + joined[6:10] + leader + array([])))[4:6], b"\0\0")
        for number in range(15):
            self.assertEqual(int.from_bytes(call(link, join(str(number), 7 * MIB))[4:6]), GROUP_MAX_SIZE_REACHED)
        self.send_and_read_nothing(self.user, request(DESCRIBE_GROUPS, 0, array([text("large")])), 100)
        until("the warning", lambda: self.has_logged("unread responses"))
        self.free("kafka-members")
        until("the removal", lambda: self.held("kafka-members") == 0)
