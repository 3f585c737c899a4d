"""Writes and verifies Kafka topics on a plain socket, with little CPU."""

import functools
import random
import socket
import struct
import time
from collections import deque
from dataclasses import dataclass
from typing import Self

from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec

from harness.brokers import until

BATCH_BYTES = 16 << 10
TIMEOUT_S = 600
MAX_TOPIC_PARTITIONS = 1000
# Requests and responses have about 1 MiB, as with the defaults of Kafka's clients.
BATCHES_PER_REQUEST, FETCH_BYTES, MAX_IN_FLIGHT = 60, 1 << 20, 5
# The random bytes repeat after this many records, which is beyond the window of a compressor.
TEMPLATES = 1021
# The key and version of a request.
PRODUCE, FETCH = (0, 3), (1, 4)
# A batch begins with its offset, length and leader's epoch. The broker may change only these.
BATCH_HEAD = struct.Struct(">qii")
# A value ends with the record's number. The count of its headers follows.
STAMP = struct.Struct(">Ix")
CRC_MASK = 0xFFFF_FFFF
CRC_TABLE = [functools.reduce(lambda crc, _: crc >> 1 ^ 0x82F6_3B78 * (crc & 1), range(8), byte) for byte in range(256)]


def crc32c(data: bytes, crc: int = 0) -> int:
    crc ^= CRC_MASK
    for byte in data:
        crc = CRC_TABLE[crc & 0xFF ^ byte] ^ crc >> 8
    return crc ^ CRC_MASK


def varint(number: int) -> bytes:
    rest, encoded = number << 1, bytearray()
    while rest > 0x7F:
        encoded.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*encoded, rest])


class Template:
    """A batch of one record with a random value. Its checksum is computed once, up to the stamp."""

    def __init__(self, size: int) -> None:
        now_ms = time.time_ns() // 1_000_000
        # No attributes, no deltas of time and offset, and no key.
        record = b"\0\0\0\1" + varint(size) + random.randbytes(size + 1 - STAMP.size)
        self.content = struct.pack(">hiqqqhii", 0, 0, now_ms, now_ms, -1, -1, -1, 1) + varint(len(record) + STAMP.size) + record
        self.crc = crc32c(self.content)

    def stamped(self, number: int) -> bytes:
        """The batch after its head."""
        stamp = STAMP.pack(number)
        return b"".join([struct.pack(">bI", 2, crc32c(stamp, self.crc)), self.content, stamp])


@functools.cache
def templates(size: int) -> list[Template]:
    return [Template(size) for _ in range(TEMPLATES)]


class Connection:
    def __init__(self, address: str) -> None:
        host, _, port = address.rpartition(":")
        self.socket = socket.create_connection((host, int(port)), TIMEOUT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.responses = self.socket.makefile("rb")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.responses.close()
        self.socket.close()

    def send(self, request: tuple[int, int], parts: list[bytes]) -> None:
        self.socket.sendall(b"".join([struct.pack(">ihhih", 10 + sum(map(len, parts)), *request, 0, -1), *parts]))

    def receive(self) -> bytes:
        """The response after its correlation id."""
        head = self.responses.read(8)
        size = int.from_bytes(head[:4]) - 4
        if len(head) < 8 or len(response := self.responses.read(size)) < size:
            raise ConnectionError("the broker has closed the connection")
        return response


def name_of(partition: int) -> str:
    return f"events-{partition // MAX_TOPIC_PARTITIONS}"


def listing(partitions: range) -> bytes:
    """How requests and responses begin a list of one topic with these partitions."""
    name = name_of(partitions[0]).encode()
    return struct.pack(f">ih{len(name)}si", 1, len(name), name, len(partitions))


def split(whole: range, size: int) -> list[range]:
    return [whole[first : first + size] for first in range(0, len(whole), size)]


@dataclass(frozen=True)
class Write:
    """One record for each of some partitions of a topic."""

    partitions: range
    offset: int

    def check(self, response: bytes) -> None:
        results = [(error, offset) for _, error, offset, _ in struct.iter_unpack(">ihqq", response[len(listing(self.partitions)) : -4])]
        assert results == [(0, self.offset)] * len(self.partitions), f"{self} has got these errors and offsets: {results}"


@dataclass(frozen=True)
class Fetched:
    error: int
    response: bytes
    # Where its batches begin.
    start: int


def fetch(connection: Connection, partition: int, offset: int, wait_ms: int = 0) -> Fetched:
    listed = listing(range(partition, partition + 1))
    place = struct.pack(">iqi", partition % MAX_TOPIC_PARTITIONS, offset, FETCH_BYTES)
    connection.send(FETCH, [struct.pack(">iiiib", -1, wait_ms, 1, FETCH_BYTES, 0), listed, place])
    # The partition's number, error, two end offsets, count of aborted transactions, and size.
    response, head = connection.receive(), struct.Struct(f">4x{len(listed)}xihqqii")
    return Fetched(head.unpack_from(response)[1], response, head.size)


class Topic:
    """Partitions at one address, in as many topics as they need. Each record is a batch of its own, and no two are equal."""

    def __init__(self, address: str, partitions: int, size: int = BATCH_BYTES) -> None:
        self.address, self.partitions, self.size, self.records = address, partitions, size, 0
        self.settings = {"bootstrap.servers": address, "log_level": 0}
        self.topics = split(range(partitions), MAX_TOPIC_PARTITIONS)
        admin = AdminClient(self.settings)
        for topic in self.topics:
            name = name_of(topic[0])
            admin.create_topics([NewTopic(name, len(topic))], operation_timeout=TIMEOUT_S, request_timeout=TIMEOUT_S)[name].result()
        self.templates = templates(size)
        # Kafka responds before it leads the partitions.
        with Connection(address) as connection:
            until("the leaders of new partitions", lambda: not any(fetch(connection, it, 0).error for it in range(partitions)), TIMEOUT_S)

    @property
    def published_bytes(self) -> int:
        return self.partitions * self.records * self.size

    def batch(self, partition: int, offset: int) -> bytes:
        number = offset * self.partitions + partition
        return self.templates[number % TEMPLATES].stamped(number)

    def request(self, write: Write) -> list[bytes]:
        parts = [struct.pack(">hhi", -1, -1, 1000 * TIMEOUT_S), listing(write.partitions)]
        for partition in write.partitions:
            batch = self.batch(partition, write.offset)
            parts += [struct.pack(">ii", partition % MAX_TOPIC_PARTITIONS, BATCH_HEAD.size + len(batch)), BATCH_HEAD.pack(0, 4 + len(batch), -1), batch]
        return parts

    def fill(self, rounds: int) -> None:
        """Each round writes one record to each partition. A partition has only one in flight, so the broker cannot join them."""
        shares = [share for topic in self.topics for share in split(topic, BATCHES_PER_REQUEST)]
        in_flight: deque[Write] = deque()
        with Connection(self.address) as connection:
            for write in (Write(share, self.records + done) for done in range(rounds) for share in shares):
                request = self.request(write)
                if len(in_flight) == min(MAX_IN_FLIGHT, len(shares)):
                    in_flight.popleft().check(connection.receive())
                connection.send(PRODUCE, request)
                in_flight.append(write)
            for write in in_flight:
                write.check(connection.receive())
        self.records += rounds

    def read(self, partition: int) -> None:
        """Reads a partition from its start, and compares each byte."""
        offset, deadline = 0, time.monotonic() + TIMEOUT_S
        with Connection(self.address) as connection:
            while offset < self.records:
                fetched = fetch(connection, partition, offset, wait_ms=500)
                assert not fetched.error, f"the error {fetched.error} at offset {offset} of partition {partition}"
                assert time.monotonic() < deadline, f"partition {partition} has delivered only {offset} of {self.records} records"
                size = BATCH_HEAD.size + len(self.batch(partition, offset))
                # Kafka may send a part of a further batch.
                for at in range(fetched.start, len(fetched.response) - size + 1, size):
                    is_intact = fetched.response.startswith(self.batch(partition, offset), at + BATCH_HEAD.size)
                    assert is_intact and BATCH_HEAD.unpack_from(fetched.response, at)[0] == offset, f"record {offset} of partition {partition} differs"
                    offset += 1

    def check(self) -> None:
        admin = AdminClient(self.settings)
        places = [TopicPartition(name_of(it), it % MAX_TOPIC_PARTITIONS) for it in range(self.partitions)]
        ends = admin.list_offsets(dict.fromkeys(places, OffsetSpec.latest()), request_timeout=TIMEOUT_S)
        assert {end.result().offset for end in ends.values()} == {self.records}, "a partition lacks records"
