"""The clients of the end-to-end case `kafka`. The first line of input has their settings as JSON.

Records flow until the input ends. Each further line is repeated once the group has got a record that was sent after it.
"""

import json
import sys
import threading
import time
from collections.abc import Callable

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource

PATIENCE = 120
given = json.loads(input())
topic, partitions = given["topic"], given["partitions"]
login = {"sasl.mechanism": "PLAIN", "sasl.username": given["username"], "sasl.password": given["password"], "log_level": 2}
plain = login | {"bootstrap.servers": given["plain"], "security.protocol": "SASL_PLAINTEXT"}
tls = login | {"bootstrap.servers": given["tls"], "security.protocol": "SASL_SSL", "ssl.ca.pem": given["ca"]}
errors: list[object] = []


def until(what: str, probe: Callable[[], bool]) -> None:
    end = time.monotonic() + PATIENCE
    while not probe():
        assert time.monotonic() < end, f"no {what} within {PATIENCE} s; the last errors are {errors[-5:]}"
        time.sleep(0.1)


class Flow:
    """An idempotent producer with TLS, and a group's consumer without."""

    def __init__(self) -> None:
        self.producer = Producer(tls | {"enable.idempotence": True, "error_cb": errors.append})
        self.consumer = Consumer(plain | {"group.id": topic, "auto.offset.reset": "earliest", "error_cb": errors.append})
        self.consumer.subscribe([topic])
        self.sent, self.received, self.stop = 0, set[int](), threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self) -> None:
        while not self.stop.wait(0.01):
            self.producer.produce(topic, str(self.sent), partition=self.sent % partitions, on_delivery=lambda error, _: errors.extend([error] if error else []))
            self.sent += 1
            self.poll()

    def poll(self) -> int:
        self.producer.poll(0)
        while (record := self.consumer.poll(0)) is not None:
            if record.error():
                errors.append(record.error())
            else:
                self.received.add(int(record.value()))
        return len(self.received)

    def go_on(self) -> None:
        wanted = self.sent + partitions
        until("new records", lambda: len(self.received) > wanted)

    def finish(self) -> None:
        self.stop.set()
        self.thread.join()
        every = [TopicPartition(topic, index) for index in range(partitions)]
        until("last commit", lambda: self.poll() == self.sent <= sum(it.offset for it in self.consumer.committed(every, PATIENCE)))
        self.consumer.close()


def check_settings() -> None:
    admin = AdminClient(plain)
    assert len(admin.list_topics(timeout=PATIENCE).topics[topic].partitions) == partitions
    (described,) = admin.describe_configs([ConfigResource("topic", topic)]).values()
    found = {name: described.result(PATIENCE)[name].value for name in given["config"]}
    assert found == {name: str(value) for name, value in given["config"].items()}, found


def check_stored(sent: int) -> None:
    reader = Consumer(tls | {"group.id": topic, "enable.auto.commit": False})
    for index in range(partitions):
        partition, expected = TopicPartition(topic, index, OFFSET_BEGINNING), list(range(index, sent, partitions))
        reader.assign([partition])
        assert [int(it.value()) for it in reader.consume(len(expected), PATIENCE)] == expected, f"partition {index} has other records"
        ends = reader.get_watermark_offsets(partition, PATIENCE)[1], reader.committed([partition], PATIENCE)[0].offset
        assert ends == (len(expected),) * 2, f"partition {index} got {len(expected)} records; its end and committed offset are {ends}"
    reader.close()


check_settings()
flow = Flow()
for line in sys.stdin:
    flow.go_on()
    print(line.strip(), flush=True)
flow.finish()
check_stored(flow.sent)
print(f"{flow.sent} records are stored once, in order, and committed")
