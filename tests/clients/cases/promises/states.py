"""The rows of the table of survival: each kind of stored state, written and read by a real client."""

import abc
import os
import socket
import struct
import subprocess
import uuid
from typing import Any, ClassVar

import pytest
from confluent_kafka import TopicPartition
from proton import Message, ulong
from proton.reactor import Selector

from cases.promises.logins import MosquittoUser, Scram
from cases.promises.protocols import Amqp, Amqp1, Kafka, Mqtt, Stomp
from cases.promises.protocols.openwire import OpenWire, ReturningOpenWire
from cases.promises.tenant import Tenant
from harness import HOST, TIMEOUT, openwire
from harness.brokers import PATIENCE, RUN, until
from harness.dialects import properties

NO_MESSAGES = {"Move": "it is no message", "Shovel": "it is no message"}
OF_A_STREAM = {"Move": "a stream's messages stay"}


def same(found: object, expected: object) -> None:
    assert found == expected, f"{found} instead of {expected}"


class State(abc.ABC):
    # The columns that cannot exist for this state, each with the reason.
    lacks: ClassVar[dict[str, str]] = {}
    # Where it is stored.
    queue = "q"
    # Whether that queue is the broker's own, so that the limits of a policy must not apply.
    ignores_limits = False
    # What a shovel needs besides its source. By default, it sends to a queue of the same name.
    shovel: ClassVar[dict[str, Any]] = {}

    def __init__(self, tenant: Tenant, *, is_recovered: bool = False) -> None:
        """A state that `is_recovered` has returned from the past, and its clients have moved on."""
        self.tenant, self.login, self.is_recovered = tenant, tenant.login(), is_recovered

    def prepare(self) -> None:
        """Creates the place for the state, also at a shovel's destination."""
        self.tenant.declare("q")

    @abc.abstractmethod
    def fill(self) -> None: ...

    @abc.abstractmethod
    def check(self) -> None: ...


class AmqpMessages(State):
    PROPERTIES: ClassVar[dict[str, Any]] = {"message_id": "id", "timestamp": 1_700_000_000, "content_type": "text/plain"}

    def fill(self) -> None:
        self.tenant.cluster.publish(self.login.vhost, "q", "abc", headers={"n": 7}, **self.PROPERTIES)

    def check(self) -> None:
        taken = self.tenant.cluster.take(self.login.vhost, "q", 3)
        same([(it.body, it.properties.headers["n"]) for it in taken], [(b"a", 7), (b"b", 7), (b"c", 7)])
        same({name: getattr(taken[0].properties, name) for name in self.PROPERTIES}, self.PROPERTIES)
        same(self.tenant.ready("q"), 0)


class AmqpGroups(State):
    """The first letter of each message is its group."""

    BODIES = "a1", "a2", "b1", "b2"
    group_by = "header:order"

    def prepare(self) -> None:
        self.tenant.declare("q", {"x-message-group-by": self.group_by})
        self.tenant.bind("q", "amq.fanout", "")

    def send(self, group: str, body: str) -> None:
        self.tenant.cluster.publish(self.login.vhost, "q", [body], headers={"order": group})

    def fill(self) -> None:
        for body in self.BODIES:
            self.send(body[0], body)

    def check(self) -> None:
        until("the messages", lambda: self.tenant.ready("q") == len(self.BODIES), TIMEOUT)
        self.send("a", "a3")
        with Amqp(self.login) as client:
            for expected in {b"a1", b"b1"}, {b"a2", b"b2"}, {b"a3"}:
                same(set(iter(lambda: client.channel.basic_get("q")[2], None)), expected)
                client.channel.basic_ack(multiple=True)


class AmqpGroupsByKey(AmqpGroups):
    group_by = "routing-key"

    def send(self, group: str, body: str) -> None:
        self.tenant.cluster.publish(self.login.vhost, group, [body], "amq.fanout")


class Amqp1Groups(AmqpGroups):
    group_by = "group-id"

    def send(self, group: str, body: str) -> None:
        with Amqp1(self.login) as client:
            client.connection.create_sender("/queues/q").send(Message(body.encode(), inferred=True, durable=True, group_id=group))


class Amqp1Selected(State):
    """Messages with header fields that only AMQP 1.0 has."""

    def fill(self) -> None:
        with Amqp1(self.login) as client:
            for subject in "abc":
                client.anonymous.send(Message(subject, address="/queues/q", durable=True, subject=subject, creation_time=1.5))

    def check(self) -> None:
        with Amqp1(self.login) as client:
            same(client.connection.create_receiver("/queues/q", options=Selector("JMSType = 'c' AND JMSTimestamp = 1500")).receive().body, "c")


class AmqpBindingSelectors(State):
    lacks: ClassVar = NO_MESSAGES

    def fill(self) -> None:
        with Amqp(self.login) as client:
            client.channel.exchange_declare("jms", "x-jms-topic", durable=True)
            client.channel.exchange_bind("jms", "amq.topic", "t", {"x-holdfast-selector": "n > 1"})
            client.channel.queue_bind("q", "jms", "", {"rjms_erlang_selector": """{'<>',{'ident',<<"n">>},2}."""})

    def check(self) -> None:
        for number in 1, 2, 3:
            self.tenant.cluster.publish(self.login.vhost, "t", [str(number)], "amq.topic", headers={"n": number})
        same([it.body for it in self.tenant.cluster.take(self.login.vhost, "q", 1)], [b"3"])


class AmqpJmsGroups(State):
    """The queue has no declaration for them."""

    def fill(self) -> None:
        for body in "a1", "a2", "b1":
            self.tenant.cluster.publish(self.login.vhost, "q", [body], headers={"JMSXGroupID": body[0]})

    def check(self) -> None:
        with Amqp(self.login) as first, Amqp(self.login) as second:
            for client, expected in (first, b"a1"), (second, b"b1"):
                client.channel.basic_qos(prefetch_count=1)
                same(next(client.channel.consume("q", arguments={"x-holdfast-jms-groups": True}, inactivity_timeout=TIMEOUT))[2], expected)


class AmqpDelayed(State):
    queue, ignores_limits = "amq.delayed.later", True
    lacks: ClassVar = dict.fromkeys(["Move", "Shovel"], "nobody may consume delayed messages")

    def fill(self) -> None:
        self.tenant.put("exchanges", "later", {"type": "x-delayed-message", "durable": True, "arguments": {"x-delayed-type": "fanout"}})
        self.tenant.bind("q", "later", "")
        self.tenant.cluster.publish(self.login.vhost, "", "abc", "later", headers={"x-delay": 3_600_000})

    def check(self) -> None:
        until("the delayed messages", lambda: self.tenant.get("queues", self.queue).get("messages") == 3, TIMEOUT)


class JmsDelayed(State):
    """One message is not due yet. The others are, and wait for a full queue."""

    queue = "amq.delayed.amq.scheduled"
    lacks: ClassVar = AmqpDelayed.lacks

    def fill(self) -> None:
        self.tenant.declare("full", {"x-max-length": 1, "x-overflow": "reject-publish"})
        with Stomp(self.login) as client:
            for body, delay in ("late", "3600000"), ("a", "1"), ("b", "1"), ("c", "1"):
                client.do("send", "/amq/queue/full", body, headers={"AMQ_SCHEDULED_DELAY": delay})
        until("the first message", lambda: self.tenant.ready("full"), TIMEOUT)

    def check(self) -> None:
        same([it.body for it in self.tenant.cluster.take(self.login.vhost, "full", 3)], [b"a", b"b", b"c"])
        until("the delayed message", lambda: self.tenant.get("queues", self.queue).get("messages") == 1, TIMEOUT)


class JmsDeadLetters(State):
    """A queue's use of `ActiveMQ.DLQ`, which does not exist yet."""

    def prepare(self) -> None:
        self.tenant.declare("q", {"x-activemq-dlq": True})

    def fill(self) -> None:
        self.tenant.cluster.publish(self.login.vhost, "q", ["poison"])

    def check(self) -> None:
        with Amqp(self.login) as client:
            client.channel.basic_reject(until("the message", lambda: client.channel.basic_get("q")[0], TIMEOUT).delivery_tag, requeue=False)
        until("the dead letter", lambda: self.tenant.ready("ActiveMQ.DLQ") == 1, TIMEOUT)


class AmqpInTransit(State):
    """Dead letters and delayed messages that a queue and a stream have, while they wait for a full queue."""

    lacks: ClassVar = dict.fromkeys(["Move", "Shovel"], "nobody may consume messages in transit")

    def fill(self) -> None:
        tenant, vhost = self.tenant, self.login.vhost
        tenant.declare("full", {"x-max-length": 1, "x-overflow": "reject-publish"})
        tenant.declare("stream", {"x-queue-type": "stream"})
        tenant.declare("retry", {"x-message-ttl": 1, "x-dead-letter-exchange": "amq.fanout"})
        tenant.put("exchanges", "later", {"type": "x-delayed-message", "durable": True, "arguments": {"x-delayed-type": "fanout"}})
        for queue in "q", "full", "stream":
            tenant.bind(queue, "amq.fanout", "")
            tenant.bind(queue, "later", "")
        tenant.cluster.publish(vhost, "retry", "abc")
        tenant.cluster.publish(vhost, "", "def", "later", headers={"x-delay": 1})
        until("the queues with space", lambda: tenant.ready("q") == tenant.ready("stream") == 6, TIMEOUT)

    def check(self) -> None:
        cluster, vhost = self.tenant.cluster, self.login.vhost
        cluster.publish(vhost, "retry", "g")
        cluster.publish(vhost, "", "h", "later", headers={"x-delay": 1})
        for queue in "full", "q":
            same(b"".join(sorted(it.body for it in cluster.take(vhost, queue, 8))), b"abcdefgh")
        until("each message once in the stream", lambda: self.tenant.ready("stream") == 8, TIMEOUT)


class AmqpStreamOffset(State):
    queue = "log"
    lacks: ClassVar = NO_MESSAGES | OF_A_STREAM

    def take(self) -> bytes:
        with Amqp(self.login) as client:
            got: list[Any] = []
            arguments = {"x-stream-offset": "first", "x-stream-automatic-offset-tracking": True}
            client.channel.basic_qos(prefetch_count=1)
            client.channel.basic_consume("log", lambda *it: got.append(it), consumer_tag="billing", arguments=arguments)
            until("a message", lambda: client.connection.process_data_events(0.1) or got, TIMEOUT)
            client.channel.basic_ack(got[0][1].delivery_tag)
            # Cancelling would make pika reject the next message, which counts as read too.
            client.channel.queue_declare("log", passive=True)
            until("the next one", lambda: client.connection.process_data_events(0.1) or got[1:], TIMEOUT)
            return bytes(got[0][-1])

    def fill(self) -> None:
        self.tenant.declare("log", {"x-queue-type": "stream"})
        self.tenant.cluster.publish(self.login.vhost, "log", "abc")
        same(self.take(), b"a")

    def check(self) -> None:
        same(self.take(), b"b")


class Amqp1Messages(State):
    FIELDS: ClassVar = {"body": {"list": [1, 2.5]}, "id": uuid.UUID(int=7), "group_id": "g", "creation_time": 1_700_000_000.125, "properties": {"n": ulong(7)}}

    def fill(self) -> None:
        with Amqp1(self.login) as client:
            client.connection.create_sender("/queues/q").send(Message(durable=True, **self.FIELDS))

    def check(self) -> None:
        with Amqp1(self.login) as client:
            message = client.connection.create_receiver("/queues/q").receive()
        same(repr({name: getattr(message, name) for name in self.FIELDS}), repr(self.FIELDS))


class KafkaRecords(State):
    queue = "log#0"
    lacks: ClassVar = OF_A_STREAM
    shovel: ClassVar = {"dest-exchange": "log.by-key", "src-consumer-args": {"x-stream-offset": "first"}}
    RECORDS = ((b"text", b"a"), (b"\xff\0", b"b"), (None, b"c"), (b"text", None))

    def prepare(self) -> None:
        with Kafka(self.login) as client:
            client.create_topic("log", {"retention.ms": "-1"})
            client.reassign()

    def fill(self) -> None:
        with Kafka(self.login) as client:
            for key, value in self.RECORDS:
                client.produce("log", key=key, value=value, headers=[("CC", b"v")], timestamp=1_700_000_000_123)

    def check(self) -> None:
        until("the records", lambda: (self.tenant.ready(self.queue) or 0) >= len(self.RECORDS), TIMEOUT)
        with Kafka(self.login) as client:
            found = [(it.key(), it.value(), dict(it.headers())["CC"], it.timestamp()[1]) for it in client.records()]
            same(found, [(*it, b"v", 1_700_000_000_123) for it in self.RECORDS])
            same(client.describe_configs()["retention.ms"].value, "-1")
            same(client.producer.list_topics("log", TIMEOUT).topics["log"].partitions[0].replicas, [0, 0, 0])


class KafkaGroups(KafkaRecords):
    queue, ignores_limits = "amq.kafka.groups", True
    lacks: ClassVar = OF_A_STREAM | NO_MESSAGES

    def fill(self) -> None:
        super().fill()
        with Kafka(self.login) as client:
            client.commit(2)

    def check(self) -> None:
        with Kafka(self.login) as client:
            same(client.committed(), 2)


class KafkaProducers(KafkaRecords):
    """The sequence numbers of idempotent producers. No client repeats a batch on request, so this one writes its own."""

    lacks: ClassVar = OF_A_STREAM | NO_MESSAGES | {"RestoreVhost": "to its producers, a copy is a new topic"}

    def offset_of(self, sequence: int) -> int:
        checked, crc = struct.pack(">hiqqqhii", 0, 0, 1, 1, 4711, 0, sequence, 1) + b"\x0e\0\0\0\1\2m\0", 0xFFFFFFFF
        for byte in checked:
            crc ^= byte
            for _ in range(8):
                crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
        batch = struct.pack(">qiibI", 0, len(checked) + 9, -1, 2, crc ^ 0xFFFFFFFF) + checked
        login = f"\0{self.login.vhost}:{self.login.user}\0{self.login.password}".encode()
        handshake = struct.pack(">hhihh5s", 17, 1, 1, -1, 5, b"PLAIN")
        authenticate = struct.pack(">hhihi", 36, 0, 2, -1, len(login)) + login
        produce = struct.pack(">hhihhhiih3siii", 0, 7, 3, -1, -1, -1, 30_000, 1, 3, b"log", 1, 0, len(batch)) + batch
        with socket.create_connection((HOST, self.login.ports["kafka"]), TIMEOUT) as link, link.makefile("rb") as responses:
            for request in handshake, authenticate, produce:
                link.sendall(len(request).to_bytes(4) + request)
                response = responses.read(int.from_bytes(responses.read(4)))
        code, offset = struct.unpack_from(">hq", response, 21)
        same(code, 0)
        return int(offset)

    def fill(self) -> None:
        same([self.offset_of(0), self.offset_of(1)], [0, 1])

    def check(self) -> None:
        same(self.offset_of(1), 1)
        assert self.offset_of(2) > 1


class KafkaTransactions(KafkaRecords):
    """An aborted transaction between two committed ones."""

    def write(self, client: Kafka, value: str, offset: int) -> Any:
        producer = client.transaction(value)
        producer.produce("log", value)
        producer.send_offsets_to_transaction([TopicPartition("log", 0, offset)], client.consumer().consumer_group_metadata(), TIMEOUT)
        same(producer.flush(TIMEOUT), 0)
        return producer

    def fill(self) -> None:
        with Kafka(self.login) as client:
            self.write(client, "first", 1).commit_transaction(TIMEOUT)
            self.write(client, "aborted", 2).abort_transaction(TIMEOUT)
            self.write(client, "last", 3).commit_transaction(TIMEOUT)

    def check(self) -> None:
        with Kafka(self.login) as client:
            until("the last record", lambda: b"last" in [it.value() for it in client.records()], TIMEOUT)
            same([it.value() for it in client.records()], [b"first", b"last"])


class KafkaOpenTransaction(KafkaTransactions):
    """A recovery aborts it. Otherwise its producer's successor does."""

    lacks: ClassVar = OF_A_STREAM | {"Shovel": "a link waits for its end"}

    def fill(self) -> None:
        with Kafka(self.login) as client:
            self.write(client, "first", 1).commit_transaction(TIMEOUT)
            self.write(client, "open", 2)
            client.produce("log", value="last")

    def check(self) -> None:
        with Kafka(self.login) as client:
            if not self.is_recovered:
                client.transaction("open")
            super().check()
            same(client.committed(), 1)


class MqttSession(State):
    queue = "mqtt-subscription-deviceqos1"
    shovel: ClassVar = {"dest-exchange": "amq.topic"}
    MESSAGES = (("t/v1.2", "a"), ("t/b", "b"))
    topics = "t/#"

    def prepare(self) -> None:
        with Mqtt(self.login) as device:
            device.connect("device", expiry=3600)
            device.subscribe(self.topics)

    def fill(self) -> None:
        with Mqtt(self.login) as client:
            for topic, body in self.MESSAGES:
                client.send(topic, body)

    def check(self) -> None:
        with Mqtt(self.login) as device:
            device.connect("device", expiry=3600)
            same(device.received(2), list(self.MESSAGES))
            device.send("t/new", "new")
            same(device.received(1), [("t/new", "new")])


class MqttShared(MqttSession):
    queue, topics = "mqtt-shared-group/t/#", "$share/group/t/#"


class MqttRetained(State):
    queue, ignores_limits = "amq.mqtt.retained", True
    lacks: ClassVar = {"Shovel": "nobody may consume retained messages"}

    def fill(self) -> None:
        with Mqtt(self.login) as client:
            for topic, body in ("t/a", "old"), ("t/a", "new"), ("t/b", "cleared"), ("t/b", ""), ("t/v1.2", "other"):
                client.send(topic, body, retain=True)

    def check(self) -> None:
        with Mqtt(self.login) as client:
            client.subscribe("t/#")
            same(client.received(2), [("t/a", "new"), ("t/v1.2", "other")])


class MqttWill(State):
    lacks: ClassVar = NO_MESSAGES | dict.fromkeys(["Restore", "RestoreVhost", "Failover"], "a copy must not report devices as gone")

    def fill(self) -> None:
        self.tenant.bind("q", "amq.topic", "gone")
        with Mqtt(self.login) as device:
            will = {"topic": "gone", "payload": "will", "qos": 1, "properties": properties("WILLMESSAGE", WillDelayInterval=3600)}
            device.connect("device", expiry=3600, will=will)
            device.paho.socket().shutdown(socket.SHUT_RDWR)
            same(device.codes.get(timeout=TIMEOUT), None)

    def check(self) -> None:
        same(self.tenant.ready("q"), 0)
        with Mqtt(self.login) as device:
            # A clean start ends the session, and so the delay.
            device.connect("device")
        same(self.tenant.cluster.take(self.login.vhost, "q", 1)[0].body, b"will")


class MqttPacketIds(State):
    """A QoS 2 exchange that is open. No client leaves one on request, so this one writes its own packets."""

    lacks: ClassVar = NO_MESSAGES

    def publish(self, body: bytes, flags: int = 0) -> None:
        texts = "meter", f"{self.login.vhost}:{self.login.user}", self.login.password
        connect = b"\0\4MQTT\4\xc0\0\0" + b"".join(len(it).to_bytes(2) + it.encode() for it in texts)
        with socket.create_connection((HOST, self.login.ports["mqtt"]), TIMEOUT) as link, link.makefile("rb") as responses:
            link.sendall(bytes([0x10, len(connect)]) + connect)
            same(responses.read(4)[3], 0)
            link.sendall(bytes([0x34 | flags, 5 + len(body)]) + b"\0\1t\0\7" + body)
            same(responses.read(4), b"\x50\2\0\7")

    def fill(self) -> None:
        self.tenant.bind("q", "amq.topic", "t")
        self.publish(b"open")

    def check(self) -> None:
        if self.is_recovered:
            self.publish(b"new")
        else:
            self.publish(b"open", flags=8)
        same(self.tenant.ready("q"), 1 + self.is_recovered)


class StompSubscription(State):
    queue = "durable"

    def prepare(self) -> None:
        with Stomp(self.login) as client:
            client.subscribe_durably()

    def fill(self) -> None:
        with Stomp(self.login) as client:
            for body in "ab":
                client.do("send", f"/topic/{client.key}", body, desk="a:1", persistent="true")

    def check(self) -> None:
        with Stomp(self.login) as client:
            client.subscribe_durably()
            frames = [client.messages.get(timeout=TIMEOUT) for _ in "ab"]
        same([(it.body, it.headers["desk"]) for it in frames], [("a", "a:1"), ("b", "a:1")])


class OpenWireSubscription(State):
    """Only OpenWire has a form for this message's kind and its reply address."""

    queue = "jms-durable:returning:durable"
    MESSAGE = openwire.Message(bytes(4), openwire.Code.MAP, openwire.Destination("ID:gone:1", openwire.Code.TEMPORARY_TOPIC))

    def prepare(self) -> None:
        with ReturningOpenWire(self.login) as client:
            client.subscribe_durably()

    def fill(self) -> None:
        with ReturningOpenWire(self.login) as client:
            client.connection.send(client.jms_topic, self.MESSAGE)

    def check(self) -> None:
        with ReturningOpenWire(self.login) as client:
            client.subscribe_durably()
            same(client.connection.receive(), self.MESSAGE)


class OpenWireSends(State):
    """The ids by which a queue recognises a replayed send."""

    lacks: ClassVar = NO_MESSAGES | {"RestoreVhost": "no client fails over to a copy of its virtual host"}

    def send(self, *sequences: int) -> None:
        with ReturningOpenWire(self.login) as client:
            for sequence in sequences:
                client.connection.send(openwire.Destination("q"), sequence=sequence)

    def fill(self) -> None:
        self.send(1)

    def check(self) -> None:
        self.send(1, 2)
        same(self.tenant.ready("q"), 2)


class OpenWireNames(State):
    """Whose the names of temporary destinations are, while their client is gone."""

    lacks: ClassVar = OpenWireSends.lacks
    REPLIES = openwire.Destination(f"{ReturningOpenWire.name}:1", openwire.Code.TEMPORARY_QUEUE)

    def fill(self) -> None:
        with ReturningOpenWire(self.login) as owner:
            owner.connection.send(openwire.Destination("q"))
            owner.connection.create(self.REPLIES)

    def check(self) -> None:
        with OpenWire(self.login) as stranger, OpenWire(self.login) as responder:
            stranger.connection.create(self.REPLIES)
            with pytest.raises(openwire.JmsError, match="no longer exists"):
                responder.connection.send(self.REPLIES)


class ShovelBacklog(State):
    """What a shovel from an exchange has collected while its destination is missing."""

    lacks: ClassVar = dict.fromkeys(["Move", "Shovel"], "its own shovel moves it")

    def fill(self) -> None:
        uri = f"amqp:///{self.login.vhost}"
        shovel = {"src-uri": uri, "src-exchange": "amq.fanout", "dest-uri": uri, "dest-queue": "missing", "dest-predeclared": True}
        self.tenant.cluster.set_parameter("shovel", self.login.vhost, "s", shovel)
        until("the binding", lambda: self.tenant.get("exchanges", "amq.fanout", "bindings", "source"), TIMEOUT)
        self.tenant.cluster.publish(self.login.vhost, "", "abc", "amq.fanout")

    def check(self) -> None:
        (queue,) = (it["name"] for it in self.tenant.get("queues") if it["name"].startswith("amq.gen-shovel"))
        # Under the original's name, a copy would be deleted with the original's shovel.
        same(queue.endswith("-restored"), self.login.vhost.startswith("copy-of-"))
        same([it.body for it in self.tenant.cluster.take(self.login.vhost, queue, 3)], [b"a", b"b", b"c"])


class HttpSteering(State):
    def ask(self, method: str, route: str, **body: Any) -> Any:
        # A queue that was just declared may have no leader yet.
        path = "holdfast", "queues", self.tenant.vhost, "q", *route.split("/")
        return until(route, lambda: (it := self.tenant.cluster.ask(method, *path, body=body or None))[0] < 300 and it)[1]

    def steer(self, route: str, **body: Any) -> None:
        self.ask("POST", route, **body)

    def job(self) -> Any:
        return self.ask("GET", "jobs")[0]


class HttpPause(HttpSteering):
    lacks: ClassVar = NO_MESSAGES

    def fill(self) -> None:
        self.steer("pause")
        self.tenant.cluster.publish(self.login.vhost, "q", "a")

    def check(self) -> None:
        with Amqp(self.login) as client:
            same(client.channel.basic_get("q")[2], None)
            self.steer("resume")
            same(client.channel.basic_get("q")[2], b"a")


class HttpRate(HttpSteering):
    lacks: ClassVar = NO_MESSAGES

    def fill(self) -> None:
        self.steer("resume-at-rate", rate=7)

    def check(self) -> None:
        until("the rate", lambda: self.tenant.get("queues", "q").get("delivery_rate_limit") == 7)


class HttpParked(HttpSteering):
    queue, ignores_limits = "q.parked", True
    lacks: ClassVar = {"Shovel": "a shovel's destination is no parked queue"}

    def fill(self) -> None:
        self.tenant.cluster.publish(self.login.vhost, "q", "abc")
        self.steer("jobs", action="park")
        until("the job's end", lambda: self.job()["state"] == "done")

    def check(self) -> None:
        same(self.tenant.ready("q.parked"), 3)
        self.tenant.cluster.ask("DELETE", "policies", self.tenant.vhost, "all")
        self.steer("jobs", action="unpark")
        same([it.body for it in self.tenant.cluster.take(self.login.vhost, "q", 3)], [b"a", b"b", b"c"])


class Replayed(State):
    """Messages that expired in `q`, and must not expire again."""

    queue, ignores_limits = "q.replay", True
    lacks: ClassVar = {"Shovel": "a shovel's destination is no replay"}

    def fill(self) -> None:
        self.tenant.cluster.publish(self.login.vhost, "q", "abc", expiration="1")
        until("their expiry", lambda: self.tenant.ready("q") == 0)
        replay = "restore", "replay", f"--vhost={self.login.vhost}", "--queue=q", f"--new-name={self.queue}", "--since=1h"
        environment = os.environ | {"HOLDFAST_CONFIG": self.tenant.cluster.members()[0]["config"]}
        subprocess.run([RUN.program, *replay], env=environment, check=True, timeout=PATIENCE)

    def check(self) -> None:
        same(self.tenant.get("queues", self.queue)["arguments"]["x-holdfast-replay-of"], "q")
        taken = self.tenant.cluster.take(self.login.vhost, self.queue, 3)
        same([(it.body, it.properties.headers["x-replayed-from"]) for it in taken], [(b"a", "q"), (b"b", "q"), (b"c", "q")])


class HttpJob(HttpSteering):
    """It has moved one message, and waits for its target with two more."""

    lacks: ClassVar = NO_MESSAGES | {"Policy": "a TTL makes its target unsafe"}

    def fill(self) -> None:
        self.tenant.declare("small", {"x-max-length": 1})
        self.tenant.cluster.publish(self.login.vhost, "q", "abc")
        self.steer("jobs", action="move", to_queue="small")
        until("the first message", lambda: self.job()["done"] == 1)

    def check(self) -> None:
        if self.login.vhost.startswith("copy-of-"):
            same(self.ask("GET", "jobs"), [])
            self.steer("jobs", action="move", to_queue="small")
        elif self.is_recovered:
            same(self.job()["state"], "paused")
            self.steer(f"jobs/{self.job()['id']}/resume")
        same([it.body for it in self.tenant.cluster.take(self.login.vhost, "small", 3)], [b"a", b"b", b"c"])
        until("the job's end", lambda: self.job()["state"] == "done")
        same([self.tenant.ready(it) for it in ("q", "small")], [0, 0])


class KafkaAcls(State):
    """An ACL and a credential that were set over Kafka."""

    lacks: ClassVar = NO_MESSAGES

    def fill(self) -> None:
        with Kafka(self.login) as client:
            client.create_topic("log")
            client.create_acls()
            client.set_credential()

    def check(self) -> None:
        with Kafka(self.login) as admin, Scram(self.tenant.login("granted")) as client:
            same([(it.principal, it.name, it.operation.name) for it in admin.describe_acls()], [("User:granted", "lo", "WRITE")])
            client.publish()


class Passwords(State):
    """SCRAM verifiers, and a hash of Mosquitto."""

    lacks: ClassVar = NO_MESSAGES

    def fill(self) -> None:
        for client in Scram, MosquittoUser:
            client.tenant(self.tenant.cluster, self.tenant.vhost).user(client.__name__)

    def check(self) -> None:
        with Scram(self.tenant.login("Scram")), MosquittoUser(self.tenant.login("MosquittoUser")):
            pass


class HttpDefinitions(State):
    """A restriction that went missing would open what was closed."""

    lacks: ClassVar = NO_MESSAGES

    def fill(self) -> None:
        self.tenant.user("limited", configure="^$")
        self.tenant.limit_topics("limited", r"^own\.")
        self.tenant.put("vhost-limits", "max-queues", {"value": 9})
        self.tenant.put("vhost-limits", "max-stored-bytes", {"value": 1 << 40})
        self.tenant.put("vhost-limits", "max-read-bytes-per-second", {"value": 1 << 40})
        self.tenant.put("policies", "short", {"pattern": "^short", "definition": {"max-length": 5}})

    def check(self) -> None:
        same(self.tenant.get("permissions", "limited")["configure"], "^$")
        same(self.tenant.get("policies", "short")["definition"], {"max-length": 5})
        same([it["write"] for it in self.tenant.get("topic-permissions", "limited")], [r"^own\."])
        same([it["value"] for it in self.tenant.get("vhost-limits")], [{"max-queues": 9, "max-stored-bytes": 1 << 40, "max-read-bytes-per-second": 1 << 40}])
        same([it["limit"] for it in self.tenant.cluster.api("GET", "holdfast", "quotas") if it.get("vhost") == self.tenant.vhost], [1 << 40] * 2)


class HttpProtection(State):
    lacks: ClassVar = NO_MESSAGES | {"RestoreVhost": "a copy is a new virtual host, which is often deleted after use"}

    def fill(self) -> None:
        self.tenant.cluster.api("POST", "vhosts", self.tenant.vhost, "deletion", "protection")

    def check(self) -> None:
        same(self.tenant.cluster.ask("DELETE", "vhosts", self.tenant.vhost)[0], 412)


ALL: tuple[type[State], ...] = (
    *(AmqpMessages, AmqpDelayed, AmqpInTransit, AmqpStreamOffset, Amqp1Messages),
    *(JmsDelayed, JmsDeadLetters),
    *(KafkaRecords, KafkaGroups, KafkaProducers, KafkaTransactions, KafkaOpenTransaction, KafkaAcls),
    *(AmqpGroups, AmqpGroupsByKey, Amqp1Groups),
    *(HttpPause, HttpRate, HttpParked, HttpJob, Replayed),
    *(OpenWireSubscription, OpenWireSends, OpenWireNames),
    *(Amqp1Selected, AmqpBindingSelectors, AmqpJmsGroups),
    *(MqttSession, MqttShared, MqttRetained, MqttWill, MqttPacketIds),
    *(StompSubscription, ShovelBacklog, Passwords, HttpDefinitions, HttpProtection),
)
