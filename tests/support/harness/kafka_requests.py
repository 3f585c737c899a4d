"""The Kafka requests that librdkafka cannot send."""

import socket
import struct

from harness import HOST, TIMEOUT


def ask(port: int, key: int, version: int, body: bytes, login: bytes = b"") -> bytes:
    """The response after its correlation id. `login` is a message of SASL PLAIN."""
    sasl = [(17, 1, b"\0\5PLAIN"), (36, 0, len(login).to_bytes(4) + login)] if login else []
    with socket.create_connection((HOST, port), TIMEOUT) as link, link.makefile("rb") as responses:
        for *header, content in *sasl, (key, version, body):
            link.sendall(struct.pack(">ihhih", 10 + len(content), *header, 1, -1) + content)
            response = responses.read(int.from_bytes(responses.read(4)))
    return response[4:]


def reassign(port: int, topic: str, factor: int, login: bytes = b"") -> int:
    """Gives partition 0 that many replicas, and returns the error code."""
    name = bytes([len(topic) + 1]) + topic.encode()
    body = struct.pack(f">xib{len(name)}sbib{factor}i3x", 30_000, 2, name, 2, 0, factor + 1, *range(factor))
    return int(struct.unpack_from(">h", ask(port, 45, 0, body, login).partition(name)[2], 5)[0])


def sizes(port: int, topic: str, login: bytes = b"") -> list[int]:
    """Asks DescribeLogDirs for all topics, and returns the sizes of one's partitions."""
    _, _, rest = ask(port, 35, 1, struct.pack(">i", -1), login).partition(len(topic).to_bytes(2) + topic.encode())
    return [size for _, size, _, _ in struct.iter_unpack(">iqq?", rest[4 : 4 + 21 * int.from_bytes(rest[:4])])]
