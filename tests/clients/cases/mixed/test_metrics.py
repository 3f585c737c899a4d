"""Each protocol's messages count under its name, and the metrics that name queues are bounded."""

import contextlib
import urllib.request
from collections.abc import Iterator

from confluent_kafka import Consumer, Producer, TopicPartition
from proton import Message
from proton.utils import BlockingConnection

from harness import HOST, TIMEOUT, brokers, openwire
from harness.brokers import until
from harness.dialects import Case

COUNTERS = "holdfast_messages_received_total", "holdfast_messages_delivered_total", "holdfast_confirm_latency_seconds_count"


class Metrics(Case):
    def setUp(self) -> None:
        self.cluster, self.host = brokers.holdfast("metrics", 1, ["--listeners", "mqtt,stomp,openwire"]), "/"

    def series(self, prefix: str) -> dict[str, float]:
        with urllib.request.urlopen(f"http://{self.cluster.members()[0]['http']}/metrics", timeout=TIMEOUT) as response:
            lines = [line.rpartition(" ") for line in response.read().decode().splitlines()]
        return {name.removeprefix(prefix): float(value) for name, _, value in lines if name.startswith(prefix)}

    @contextlib.contextmanager
    def counted(self, protocol: str, messages: int = 1) -> Iterator[None]:
        self.cluster.declare("/", protocol, {"x-queue-type": "stream" if protocol == "kafka" else "quorum"})
        expected = {name: self.series(name) for name in COUNTERS}
        yield
        for counts in expected.values():
            counts[f'{{protocol="{protocol}"}}'] += messages
        until(str(expected), lambda: {name: self.series(name) for name in COUNTERS} == expected)

    def test_each_protocol_is_counted(self) -> None:
        with self.counted("kafka", 3):
            settings = {"bootstrap.servers": f"{HOST}:{self.port('kafka')}"}
            producer = Producer(settings)
            for _ in range(3):
                producer.produce("kafka", b"m")
            producer.flush(TIMEOUT)
            with contextlib.closing(Consumer(settings | {"group.id": "g"})) as consumer:
                consumer.assign([TopicPartition("kafka", 0, 0)])
                consumer.consume(3, TIMEOUT)
        self.assertEqual(self.series("rabbitmq_global_messages_delivered_consume_auto_ack_total"), {"": 3})
        with self.counted("amqp091"):
            self.cluster.publish("/", "amqp091", ["m"])
            self.cluster.take("/", "amqp091", 1)
        with self.counted("amqp10"):
            connection = BlockingConnection(f"amqp://guest:guest@{HOST}:{self.cluster.port}", timeout=TIMEOUT, allow_insecure_mechs=True)
            self.addCleanup(connection.close)
            connection.create_sender("/queues/amqp10").send(Message(body="m"))
            receiver = connection.create_receiver("/queues/amqp10")
            receiver.receive()
            receiver.accept()
        with self.counted("mqtt"):
            device = self.mqtt()
            device.subscribe("t")
            device.publish("t", "m")
        with self.counted("openwire"):
            jms = self.enterContext(contextlib.closing(openwire.Connection(self.port("openwire"))))
            jms.log_in("guest", "guest")
            jms.consume(openwire.Destination("openwire"))
            jms.send(openwire.Destination("openwire"))
            jms.acknowledge(jms.receive())
        with self.counted("stomp"):
            client = self.stomp()
            client.do("subscribe", "/amq/queue/stomp", "s")
            client.do("send", "/amq/queue/stomp", "m")

    def test_only_the_ten_largest_queues_are_named_also_after_a_restart(self) -> None:
        self.mqtt().publish("state", "retained", retain=True)
        for size in range(1, 14):
            self.cluster.declare("/", f"q{size}", {"x-queue-type": "stream" if size == 13 else "quorum"})
            self.cluster.publish("/", f"q{size}", ["m"] * size)
        pid = self.cluster.members()[0]["pid"]
        self.cluster.kill("dev-0")

        def has_ages() -> bool:
            with contextlib.suppress(OSError):
                return self.cluster.members()[0]["pid"] != pid and len(self.series("holdfast_top_queue_oldest")) == 10
            return False

        until("the ages", has_ages)
        until("the sum", lambda: self.series("holdfast_messages_waiting") == {"": sum(range(13))})
        self.assertEqual(self.series("holdfast_top_queue_messages_waiting"), {f'{{vhost="/",queue="q{size}"}}': size for size in range(3, 13)})
