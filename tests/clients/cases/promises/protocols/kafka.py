"""Kafka, with librdkafka."""

import contextlib
import struct
from typing import Any, ClassVar

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
    OffsetSpec,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from cases.promises.protocols.client import Client, RefusedError, way
from harness import HOST, TIMEOUT, kafka_requests
from harness.brokers import until


def done(futures: dict[Any, Any]) -> Any:
    (future,) = futures.values()
    return future.result(TIMEOUT)


def check(error: Any) -> None:
    assert not error or "TIMED_OUT" not in error.name(), error
    if error:
        raise KafkaException(error)


class Kafka(Client):
    refusals = (KafkaException, RefusedError)
    lacks: ClassVar = {
        "TopicWrite": "Kafka's topics are streams, and pass no topic exchange",
        "TopicRead": "Kafka's topics are streams, and pass no topic exchange",
        "Headroom": "reading a topic frees nothing",
        "FullQueue": "a stream drops its oldest records instead",
    }

    def settings(self) -> dict[str, Any]:
        return {
            "bootstrap.servers": f"{HOST}:{self.login.ports['kafka']}",
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "PLAIN",
            "sasl.username": f"{self.login.vhost}:{self.login.user}",
            "sasl.password": self.login.password,
            "log_level": 0,
        }

    def connect(self) -> None:
        self.errors: list[Any] = []
        self.producer = Producer(self.settings() | {"error_cb": self.errors.append, "enable.idempotence": True})
        self.ending.callback(delattr, self, "producer")
        until("the login", self.has_logged_in, TIMEOUT)

    def poll(self) -> None:
        """librdkafka repeats a refused login for ever, and only reports it on the side."""
        self.producer.poll(0.05)
        if refused := [it for it in self.errors if it.code() == KafkaError._AUTHENTICATION]:
            raise RefusedError(refused)

    def has_logged_in(self) -> bool:
        with contextlib.suppress(KafkaException):
            return bool(self.producer.list_topics(timeout=1))
        self.poll()
        # At a limit, the broker closes the connection, as Kafka does.
        if closed := [it for it in self.errors if it.code() == KafkaError._TRANSPORT]:
            raise RefusedError(closed)
        return False

    def admin(self) -> Any:
        admin = AdminClient(self.settings())
        # This also keeps it alive until the end.
        self.ending.callback(admin.poll, 0)
        return admin

    def consumer(self) -> Any:
        consumer = Consumer(self.settings() | {"group.id": "group", "enable.auto.commit": False, "enable.partition.eof": True})
        self.ending.callback(consumer.close)
        return consumer

    def produce(self, topic: str, **record: Any) -> None:
        reports: list[Any] = []
        self.producer.produce(topic, **record, on_delivery=lambda error, _: reports.append(error))

        def is_reported() -> bool:
            self.poll()
            return bool(reports)

        until("the delivery report", is_reported, TIMEOUT)
        check(reports[0])

    def to_the_end(self, consumer: Any) -> list[Any]:
        records = []
        while not (record := consumer.poll(TIMEOUT)).error():
            records.append(record)
        check(record.error().code() != KafkaError._PARTITION_EOF and record.error())
        return records

    @way("Write", "Quota")
    def publish(self) -> None:
        self.produce("log", value="m")

    def transaction(self, name: str = "transaction") -> Any:
        producer = Producer(self.settings() | {"transactional.id": name, "transaction.timeout.ms": 900_000})
        producer.list_topics(timeout=TIMEOUT)
        producer.init_transactions(TIMEOUT)
        producer.begin_transaction()
        return producer

    @way("Write", "Quota")
    def publish_in_transaction(self) -> None:
        producer = self.transaction()
        producer.produce("log", "m")
        producer.commit_transaction(TIMEOUT)

    def work(self, timeout: float) -> None:
        """The job is the first record of `log`. Only a transaction ties its offset to a result."""
        producer = self.transaction()
        producer.produce("log", "m")
        producer.send_offsets_to_transaction([TopicPartition("log", 0, 1)], self.consumer().consumer_group_metadata(), TIMEOUT)
        producer.commit_transaction(timeout)

    def has_job(self) -> bool:
        # This aborts an open transaction.
        self.transaction()
        return bool(self.consumer().committed([TopicPartition("log", 0)], TIMEOUT)[0].offset < 1)

    @way("Read")
    def commit_in_transaction(self) -> None:
        producer = self.transaction()
        producer.send_offsets_to_transaction([TopicPartition("log", 0, 1)], self.consumer().consumer_group_metadata(), TIMEOUT)
        producer.commit_transaction(TIMEOUT)

    @way("Read", "ReadQuota")
    def fetch(self, offset: int = 0) -> list[Any]:
        consumer = self.consumer()
        consumer.assign([TopicPartition("log", 0, offset)])
        return self.to_the_end(consumer)

    def records(self) -> list[Any]:
        return self.fetch(OFFSET_BEGINNING)

    @way("Read")
    def join_group(self) -> None:
        consumer = self.consumer()
        consumer.subscribe(["log"])
        self.to_the_end(consumer)

    @way("Read")
    def commit(self, offset: int = 0) -> None:
        check(self.consumer().commit(offsets=[TopicPartition("log", 0, offset)], asynchronous=False)[0].error)

    @way("Read")
    def committed(self) -> int:
        (partition,) = self.consumer().committed([TopicPartition("log", 0)], TIMEOUT)
        check(partition.error)
        return int(partition.offset)

    def list_offsets(self) -> None:
        done(self.admin().list_offsets({TopicPartition("log", 0): OffsetSpec.latest()}))

    def describe_configs(self) -> Any:
        return done(self.admin().describe_configs([ConfigResource("topic", "log")]))

    def delete_group(self) -> None:
        done(self.admin().delete_consumer_groups(["group"]))

    @way("Administrator")
    def create_acls(self) -> None:
        done(self.admin().create_acls([AclBinding("TOPIC", "lo", "PREFIXED", "User:granted", "*", "WRITE", "ALLOW")]))

    def ask(self, key: int, version: int, body: bytes, code_at: int) -> None:
        login = f"\0{self.login.vhost}:{self.login.user}\0{self.login.password}".encode()
        if code := int.from_bytes(kafka_requests.ask(self.login.ports["kafka"], key, version, body, login)[code_at : code_at + 2]):
            check(KafkaError(code))

    @way("Administrator")
    def list_acls(self) -> None:
        """librdkafka 2.16 does not report that this request is denied, also by Kafka."""
        self.ask(29, 1, b"\1\xff\xff\1\xff\xff\xff\xff\1\1", code_at=4)

    def describe_acls(self) -> Any:
        return self.admin().describe_acls(AclBindingFilter("ANY", None, "ANY", None, None, "ANY", "ANY")).result(TIMEOUT)

    @way("Administrator")
    def delete_acls(self) -> None:
        done(self.admin().delete_acls([AclBindingFilter("ANY", None, "ANY", "User:granted", None, "ANY", "ANY")]))

    @way("Administrator")
    def set_credential(self) -> None:
        info = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096)
        done(self.admin().alter_user_scram_credentials([UserScramCredentialUpsertion("granted", info, self.login.password.encode())]))

    @way("Administrator")
    def describe_credentials(self) -> None:
        """librdkafka 2.16 crashes if this request is denied, also by Kafka."""
        self.ask(50, 0, bytes(3), code_at=5)

    @way("Administrator")
    def set_quota(self) -> None:
        """librdkafka has no such call."""
        kind, user, key = (len(it).to_bytes(2) + it.encode() for it in ("user", self.login.user, "consumer_byte_rate"))
        one = (1).to_bytes(4)
        self.ask(49, 0, one + one + kind + user + one + key + struct.pack(">d??", 1e9, False, False), code_at=8)

    @way("Configure", "MaxQueues", "Audit")
    def create_topic(self, name: str = "new", config: dict[str, str] | None = None) -> None:
        done(self.admin().create_topics([NewTopic(name, 1, config=config or {})]))

    @way("Configure", "Audit")
    def alter_configs(self) -> None:
        entry = ConfigEntry("retention.ms", "60000", incremental_operation=AlterConfigOpType.SET)
        done(self.admin().incremental_alter_configs([ConfigResource("topic", "log", incremental_configs=[entry])]))

    @way("Configure", "Audit")
    def reassign(self) -> None:
        login = f"\0{self.login.vhost}:{self.login.user}\0{self.login.password}".encode()
        if code := kafka_requests.reassign(self.login.ports["kafka"], "log", 3, login):
            check(KafkaError(code))

    @way("Configure", "Audit")
    def delete_records(self) -> None:
        done(self.admin().delete_records([TopicPartition("log", 0, 1)]))

    @way("Configure", "InternalQueues", "Audit")
    def delete_topic(self) -> None:
        done(self.admin().delete_topics(["log" if self.queue == "q" else self.queue]))
