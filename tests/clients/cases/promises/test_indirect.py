"""Guards that involve two users or two protocols, or act after the request: wills, links, replies and identities."""

import base64
import contextlib
import socket
import urllib.request

import pika
import pytest

from cases.kafka.raw_transactions import RawProducer
from cases.promises import test_guards as guards
from cases.promises.protocols import Amqp, Http, Kafka, Mqtt
from cases.promises.tenant import Tenant
from harness import HOST, TIMEOUT
from harness.brokers import until

pytestmark = pytest.mark.ci

RETAINED = "amq.mqtt.retained"


class Indirect(guards.Guard):
    def setUp(self) -> None:
        self.prepare()

    def test_retained_messages_need_permissions_for_all_topics(self) -> None:
        self.allowed(Mqtt(self.tenant.user()), Mqtt.retain)
        for lacking in "configure", "write", "read":
            self.denied(Amqp(self.tenant.user(**{lacking: "^$"}), RETAINED), Amqp.purge)
        self.denied(Http(self.tenant.user(read="retained"), RETAINED), Http.browse)
        self.allowed(Http(self.tenant.user(configure="^$", write="^$"), RETAINED), Http.browse)
        self.allowed(Amqp(self.tenant.user(), RETAINED), Amqp.purge)
        self.assertEqual(self.tenant.ready(RETAINED), 0)

    def test_a_direct_reply_stays_in_its_virtual_host(self) -> None:
        foreign = Tenant.create(self.cluster)
        self.addCleanup(foreign.delete)
        caller, replies = self.enterContext(Amqp(self.tenant.user())), list[bytes]()
        caller.channel.basic_consume("amq.rabbitmq.reply-to", lambda *it: replies.append(it[-1]), auto_ack=True)
        caller.channel.basic_publish("", "q", b"request", pika.BasicProperties(reply_to="amq.rabbitmq.reply-to"))
        address = self.cluster.take(self.tenant.vhost, "q", 2)[1].properties.reply_to
        self.cluster.publish(foreign.vhost, address, ["foreign"])
        self.cluster.publish(foreign.vhost, "", ["foreign copy"], headers={"CC": [address]})
        with self.cluster.channel(foreign.vhost) as channel:
            channel.queue_declare("dying", arguments={"x-max-length": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": address})
            self.cluster.publish(foreign.vhost, "dying", ["foreign dead letter"])
            # This waits for the dead letter.
            channel.queue_delete("dying")
        self.assertEqual((foreign.ready(address), self.tenant.ready(address)), (None, 0))
        self.cluster.publish(self.tenant.vhost, address, ["own"])
        until("the reply", lambda: caller.connection.process_data_events(0.1) or b"own" in replies)
        self.assertEqual(replies, [b"own"])

    def test_a_kafka_transaction_needs_its_id_its_topics_and_its_group(self) -> None:
        for pattern in "^log$", "^transaction$":
            self.denied(Kafka(self.tenant.user(write=pattern)), Kafka.publish_in_transaction)
        for pattern in "^log$", "^group$":
            self.denied(Kafka(self.tenant.user(read=pattern)), Kafka.commit_in_transaction)
        for way in Kafka.publish_in_transaction, Kafka.commit_in_transaction:
            self.allowed(Kafka(self.tenant.user(configure="^$", write="^(log|transaction)$", read="^(log|group)$")), way)

    def test_kafka_transactions_are_guarded_without_find_coordinator(self) -> None:
        for write, codes in ("^$", ["53", "53", "53", "53", "31", "29"]), (".*", ["0", "0", "30", "0", "31", "29"]):
            login = self.tenant.user(configure="^$", write=write, read="^$")
            with socket.create_connection((HOST, login.ports["kafka"]), TIMEOUT) as link:
                producer = RawProducer(link, "log", 2)
                producer.log_in(f"{login.vhost}:{login.user}", login.password)
                producer.init()
                producer.notes.append(f"state {producer.state().replace('Empty', '0')}")
                producer.offset()
                producer.end("abort")
                producer.administer()
            self.assertEqual([note.split()[1] for note in producer.notes], codes)
            self.tenant.audited(user=login.user, action="transaction.abort", outcome="denied")

    def test_kafka_consumers_get_only_a_validated_user_id(self) -> None:
        self.cluster.publish(self.tenant.vhost, "log", ["forged"], headers={"amqp.user_id": "admin"})
        self.cluster.publish(self.tenant.vhost, "log", ["validated"], user_id="guest")
        with Kafka(self.tenant.user()) as client:
            named = [value for it in client.records() for name, value in it.headers() or [] if name == "amqp.user_id"]
        self.assertEqual(named, [b"guest"])

    def test_reading_a_groups_id_does_not_allow_deleting_it(self) -> None:
        self.allowed(Kafka(self.tenant.user()), Kafka.commit)
        self.denied(Kafka(self.tenant.user(configure="^$", read="^group$")), Kafka.delete_group)
        self.allowed(Kafka(self.tenant.user(configure="^$", read="^(group|log)$")), Kafka.delete_group)

    def test_refused_questions_about_a_topic_are_audited(self) -> None:
        for way in Kafka.list_offsets, Kafka.describe_configs:
            self.denied(Kafka(self.tenant.user(configure="^$", write="^$", read="^$")), way)

    def test_a_user_without_permissions_displaces_no_device(self) -> None:
        with Mqtt(self.tenant.user()) as device:
            device.connect("device")
            stranger = Mqtt(self.tenant.user(configure="^$", write="^$", read="^$"))
            self.denied(stranger, lambda it: it.connect("device"))
            device.publish()

    def test_a_deleted_users_will_is_dropped(self) -> None:
        with Mqtt(self.tenant.user()) as deleted, Mqtt(self.tenant.user()) as successor:
            deleted.connect("device", will={"topic": "gone", "payload": "will", "retain": True})
            self.cluster.api("DELETE", "users", deleted.login.user)
            # A client ID is granted only after the will of its last holder is dealt with.
            successor.connect("device")
        self.assertEqual((self.tenant.ready("q"), self.tenant.ready(RETAINED)), (1, 0))

    def test_a_shovel_has_its_authors_topic_permissions(self) -> None:
        author, uri = self.tenant.user(tags="policymaker"), f"amqp:///{self.tenant.vhost}"
        self.tenant.limit_topics(author.user, r"^own\.")
        self.tenant.declare("source")
        self.cluster.publish(self.tenant.vhost, "source", ["m"], headers={"CC": ["admin.cmd"]})
        shovel = {"src-uri": uri, "src-queue": "source", "dest-uri": uri, "dest-exchange": "amq.topic", "dest-exchange-key": "own.a"}
        Http(author).ask("PUT", "parameters/shovel/V/s", value=shovel)
        self.tenant.audited(user=author.user, action="publish", outcome="denied")
        self.assertEqual(self.tenant.ready("q"), 1)

    def test_a_console_login_is_audited_once(self) -> None:
        login = self.tenant.user()
        basic = f"Basic {base64.b64encode(f'{login.user}:{login.password}'.encode()).decode()}"
        for path, credentials in ("whoami", basic), ("whoami?again", basic), ("overview", basic), ("whoami", "Basic ###"):
            headers = {"authorization": credentials, "x-holdfast-console": "1"}
            request = urllib.request.Request(f"http://{HOST}:{login.ports['management']}/api/{path}", headers=headers)
            with contextlib.suppress(urllib.error.HTTPError):
                urllib.request.urlopen(request, timeout=TIMEOUT).close()
        self.tenant.audited(action="login", detail="the Authorization header is malformed")
        self.assertEqual([(it["action"], it["outcome"]) for it in self.tenant.audited(user=login.user)], [("login", "success")])
