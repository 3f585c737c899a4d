"""Messages between protocols."""

from confluent_kafka import Consumer, Producer, TopicPartition

from harness import TIMEOUT
from harness.brokers import until
from harness.dialects import Case, properties

PROPERTIES = {
    "ContentType": "a/b",
    "PayloadFormatIndicator": 1,
    "ResponseTopic": "r/t",
    "CorrelationData": b"\xff",
    "UserProperty": [("a", "1"), ("x-mqtt-retain", "true"), ("CC", "other"), ("a", "2")],
}


class Crossing(Case):
    def setUp(self) -> None:
        super().setUp()
        self.cluster.declare(self.host, "log", {"x-queue-type": "stream"})
        self.cluster.api("POST", "bindings", self.host, "e", "amq.topic", "q", "log", body={"routing_key": "up.#"})
        self.kafka = {
            "bootstrap.servers": self.cluster.members()[1]["kafka"],
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "PLAIN",
            "sasl.username": f"{self.host}:guest",
            "sasl.password": "guest",
        }

    def test_kafka_reads_what_devices_and_pages_publish(self) -> None:
        self.mqtt().publish("up/device", "m", properties=properties("PUBLISH", **PROPERTIES))
        self.stomp(2).do("send", "/topic/up.page", "s", a="1")
        consumer = Consumer({**self.kafka, "group.id": "g"})
        self.addCleanup(consumer.close)
        consumer.assign([TopicPartition("log", 0, 0)])
        got = [(it.key(), it.value(), dict(it.headers())["a"]) for it in consumer.consume(2, TIMEOUT)]
        self.assertEqual(got, [(b"up.device", b"m", b"1"), (b"up.page", b"s", b"1")])

    def test_a_move_into_a_topic_keeps_keys_headers_and_timestamps(self) -> None:
        self.cluster.declare(self.host, "q")
        self.cluster.api("POST", "bindings", self.host, "e", "amq.direct", "q", "q", body={"routing_key": "routed"})
        self.cluster.publish(self.host, "routed", "x", "amq.direct", headers={"a": "1"}, timestamp=5)
        producer = Producer(self.kafka)
        producer.produce("log", None, "record", headers=[("a", "1"), ("a", "2")], timestamp=1234)
        self.assertEqual(producer.flush(TIMEOUT), 0)
        source = {"src-uri": f"amqp:///{self.host}", "src-queue": "log", "src-consumer-args": {"x-stream-offset": "first"}}
        self.cluster.set_parameter("shovel", self.host, "s", source | {"dest-uri": f"amqp:///{self.host}", "dest-queue": "q"})
        until("the shovel", lambda: self.cluster.ready(self.host, "q") == 2)
        self.cluster.declare(self.host, "copy", {"x-queue-type": "stream"})
        self.cluster.api("POST", "holdfast", "queues", self.host, "q", "move", body={"to_queue": "copy"})
        consumer = Consumer({**self.kafka, "group.id": "g"})
        self.addCleanup(consumer.close)
        consumer.assign([TopicPartition("copy", 0, 0)])
        routed, record = consumer.consume(2, TIMEOUT)
        self.assertEqual((routed.key(), routed.headers()), (b"routed", [("a", b"1"), ("amqp.timestamp", b"5")]))
        self.assertEqual((record.key(), record.value(), record.headers(), record.timestamp()[1]), (b"record", None, [("a", b"1"), ("a", b"2")], 1234))

    def test_devices_and_pages_read_a_stream_that_kafka_writes_too(self) -> None:
        device, page, producer = self.mqtt(), self.stomp(2), Producer(self.kafka)
        producer.produce("log", "k", headers={"a": "1"})
        self.assertEqual(producer.flush(TIMEOUT), 0)
        device.publish("up/device", "m", 2, properties=properties("PUBLISH", **PROPERTIES))
        page.do("subscribe", "/amq/queue/log", "s", "client", prefetch_count=5, x_stream_offset="first")
        self.assertEqual([(it.body, it.headers["a"]) for it in (page.next(), page.next())], [("k", "1"), ("m", "1")])
        device.subscribe("down", 2)
        source = {"src-uri": f"amqp:///{self.host}", "src-queue": "log", "src-consumer-args": {"x-stream-offset": "first"}}
        target = {"dest-uri": f"amqp:///{self.host}", "dest-exchange": "amq.topic", "dest-exchange-key": "down"}
        self.cluster.set_parameter("shovel", self.host, "s", source | target)
        record, own = device.next(), device.next()
        self.assertEqual((record.payload, record.qos, dict(record.properties.UserProperty)["a"]), (b"k", 1, "1"))
        self.assertEqual((own.qos, {name: getattr(own.properties, name) for name in PROPERTIES}), (2, PROPERTIES))

    def test_headers_neither_retain_a_message_nor_break_its_subscriber(self) -> None:
        device = self.mqtt("c", expiry=99)
        device.subscribe("t", 2)
        headers = {
            "x-mqtt-publish-qos": 7,
            "x-mqtt-retain": True,
            "x-mqtt-utf8": True,
            "x-mqtt-content-type": "\0",
            "x-mqtt-user-properties": ["odd"],
            "x-reply-to-topic": "#",
        }
        self.cluster.publish(self.host, "t", [b"\xff"], "amq.topic", headers=headers)
        got = device.next()
        self.assertEqual((got.qos, got.retain, got.properties.json()), (1, False, {}))
        device.subscribe("t")
        device.publish("t", "next")
        self.assertEqual(device.bodies(1), ["next"])
