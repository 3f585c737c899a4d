"""The HTTP back end: its cache, its failures, and what the table of guards does not reach."""

import itertools
import socket
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pika
import pytest

import servers
from cases.logins.case import Case
from cases.logins.test_renewals import logs_in
from cases.promises.protocols import Amqp, Kafka, Mqtt, Stomp
from cases.promises.tenant import Login
from harness import HOST, TIMEOUT, brokers
from harness.providers import AuthService, Request

pytestmark = pytest.mark.ci

PASSWORD = "never-in-a-log"


class Service(Case):
    def serve(self, tls: ssl.SSLContext | None = None, **settings: Any) -> None:
        self.service = self.enterContext(AuthService(lambda _: "allow", tls))
        self.start(http=self.service.settings(**settings))

    def tearDown(self) -> None:
        self.assertNotIn(PASSWORD, self.log())

    def login(self, user: str = "ann", password: str = PASSWORD) -> Login:
        return Login(self.cluster.listeners(), self.tenant.vhost, user, password)

    def publishes(self, user: str = "ann", password: str = PASSWORD) -> bool:
        try:
            with Amqp(self.login(user, password)) as client:
                client.publish()
        except Amqp.refusals:
            return False
        return True

    def test_each_decision_is_asked_for_once_and_a_password_is_part_of_it(self) -> None:
        self.serve(cacheSeconds=3600)
        self.assertTrue(all(self.publishes() for _ in range(5)))
        self.assertEqual([it.endpoint for it in self.service.requests], ["user", "vhost", "resource", "topic"])
        self.service.decide = lambda _: "deny"
        self.assertEqual([self.publishes(), self.publishes(password="other"), self.publishes("bob")], [True, False, False])
        self.explained("the service denies the login")

    def test_a_decision_expires_on_an_open_connection(self) -> None:
        self.serve(cacheSeconds=1)
        with Amqp(self.login()) as client:
            client.publish()
            self.service.decide = lambda _: "deny"
            self.assertRaises(Amqp.refusals, brokers.until, "a refusal", client.publish, TIMEOUT)

    def test_a_stored_password_never_reaches_the_service(self) -> None:
        self.serve()
        self.assertEqual([self.publishes("guest", "guest"), self.publishes("guest")], [True, False])
        self.assertEqual(self.service.requests, [])

    def test_with_only_the_first_url_stored_users_have_the_permissions(self) -> None:
        self.serve(vhostUrl=None, resourceUrl=None, topicUrl=None)
        self.cluster.api("PUT", "users", "ann", body={"password_hash": "", "tags": "auth:http"})
        self.tenant.permit("ann")
        self.assertEqual([self.publishes(), self.publishes("bob")], [True, False])
        self.explained("with the tag auth:http")

    def test_a_lasting_failure_grants_nothing_and_is_not_remembered(self) -> None:
        self.serve()
        faults: dict[str, str | int] = {"status 500": 500, "status 302": 302, "is neither": f"allowed {PASSWORD}", "4096 bytes": "allow" + " " * 5000}
        self.service.decide = lambda request: list(faults.values())[int(request.form["username"])]
        for number, reason in enumerate(faults):
            self.assertFalse(self.publishes(str(number)))
            self.explained(reason)
        self.service.decide = lambda request: 500 if request.endpoint == "topic" else "allow"
        with self.assertRaisesRegex(pika.exceptions.ConnectionClosedByBroker, "320"), Amqp(self.login("0")) as client:
            client.publish()
        self.assertIn("is unavailable", self.tenant.audited(action="authorize", outcome="failed")[0]["detail"])
        self.service.decide = lambda _: "allow"
        self.assertTrue(self.publishes("0"))

    def test_a_short_outage_only_delays_an_operation(self) -> None:
        self.serve(cacheSeconds=0)
        self.tenant.declare("log", {"x-queue-type": "stream"})
        for protocol in Amqp, Mqtt, Kafka:
            with self.subTest(protocol.__name__):
                self.service.decide = lambda _: "allow"
                with protocol(self.login()) as client:
                    client.publish()
                    self.fail_next_permissions(503, 429, 500)
                    client.publish()

    def fail_next_permissions(self, *statuses: int) -> None:
        responses = itertools.chain[str | int](statuses, itertools.repeat("allow"))
        self.service.decide = lambda request: "allow" if request.endpoint == "user" else next(responses)

    def test_a_kafka_producer_outlasts_a_long_outage(self) -> None:
        # The member gives up after six of these timeouts. That must come before the test's client stops waiting.
        self.serve(cacheSeconds=0, timeoutSeconds=2)
        self.tenant.declare("log", {"x-queue-type": "stream"})
        with Kafka(self.login()) as client, ThreadPoolExecutor() as pool:
            client.publish()
            self.service.decide = lambda _: 503
            sent = pool.submit(client.publish)
            self.tenant.audited(action="authorize")
            self.explained("status 503")
            self.assertFalse(sent.done())
            self.service.decide = lambda _: "allow"
            sent.result()

    def test_a_login_during_an_outage_gets_a_retriable_error(self) -> None:
        self.serve()
        self.service.decide = lambda request: 503 if request.endpoint == request.form["username"] else "allow management"
        for failing in "user", "vhost":
            self.assertEqual([self.mqtt(failing, PASSWORD).code, self.cluster.ask("GET", "vhosts", login=f"{failing}:a")[0]], [-1, 503])

    def test_an_ldap_outage_is_retriable_even_if_the_service_denies_the_user(self) -> None:
        ldap = {"urls": [f"ldap://{HOST}:{servers.free_port()}"], "insecure": True, "userDnPattern": "uid=${username},dc=test"}
        service = self.enterContext(AuthService(lambda _: "deny"))
        for http_settings in None, service.settings():
            self.start(ldap=ldap, http=http_settings)
            self.assertEqual([self.mqtt("ann", PASSWORD).code, self.cluster.ask("GET", "vhosts", login="ann:a")[0]], [-1, 503])
            self.assertEqual(self.mqtt("guest", PASSWORD).code, 134)

    def test_a_login_may_take_as_long_as_the_timeout(self) -> None:
        def decide(request: Request) -> str:
            time.sleep(11 if request.endpoint == "user" else 0)
            return "allow"

        self.service = self.enterContext(AuthService(decide))
        self.start({"HOLDFAST_AUTHENTICATION_HTTP_TIMEOUT_SECONDS": "60"}, http=self.service.settings())
        self.assertEqual(self.mqtt("ann", PASSWORD).code, 0)

    def test_a_client_error_fails_only_its_login(self) -> None:
        self.serve()
        self.service.decide = lambda request: 503 if request.endpoint == "vhost" else int(request.form["username"]) or "allow"
        self.assertEqual([self.mqtt(it, PASSWORD).code for it in ("0", "401", "404", "422")], [-1, 134, 134, 134])
        # The status names the first URL that has failed, which would be userUrl.
        brokers.until("the provider's status", lambda: "http is unavailable" in self.log())
        self.assertIn("http is unavailable: vhostUrl", self.log())

    def test_an_empty_password_never_reaches_the_service(self) -> None:
        self.serve()
        self.assertEqual([self.mqtt("ann", password).code for password in (None, "")], [134, 134])
        self.assertEqual([self.publishes(password=""), self.cluster.ask("GET", "whoami", login="ann:")[0]], [False, 401])
        self.assertRaises(Stomp.refusals, Stomp(self.login(password="")).__enter__)
        with socket.create_connection((HOST, self.cluster.listeners()["kafka"]), TIMEOUT) as client:
            self.assertFalse(logs_in(client, "PLAIN", "\0ann\0"))
        self.assertEqual(self.service.requests, [])
        self.explained("the password is missing or empty")

    def test_a_user_without_permissions_cannot_take_a_client_id(self) -> None:
        self.serve()
        self.service.decide = lambda request: "deny" if (request.endpoint, request.form["username"]) == ("resource", "eve") else "allow"
        device = self.mqtt("ann", PASSWORD, "device")
        self.assertEqual([self.mqtt("eve", PASSWORD, it).code for it in ("device", "unused")], [135, 0])
        device.publish("still/connected", "m")
        self.assertEqual(self.mqtt("bob", PASSWORD, "device").code, 0)

    def serve_own_topics(self) -> None:
        """Everybody may use `amq.topic` and the queue of the client id `device`. All but `eve` have the topic of their name."""

        def decide(request: Request) -> str:
            form = request.form
            if request.endpoint == "topic":
                return "allow" if form["routing_key"] == form["username"] != "eve" else "deny"
            return "allow" if form.get("resource") != "queue" or "device" in form["name"] else "deny"

        self.serve()
        self.service.decide = decide

    def test_a_user_without_topics_cannot_take_a_client_id(self) -> None:
        self.serve_own_topics()
        device = self.mqtt("ann", PASSWORD, "device")
        # The second time, the session has a queue.
        for _ in range(2):
            self.assertEqual(self.mqtt("eve", PASSWORD, "device").subscribe("ann", 1), 135)
            self.assertEqual(device.subscribe("ann", 1), 1)

    def test_a_user_takes_a_client_id_with_its_first_permitted_topic(self) -> None:
        self.serve_own_topics()
        squatter = self.mqtt("eve", PASSWORD, "device")
        self.mqtt("ann", PASSWORD, "device").paho.subscribe("ann", 1)
        squatter.ends.get(timeout=TIMEOUT)
        self.assertEqual(self.mqtt("ann", PASSWORD, "device").subscribe("ann", 1), 1)
        self.assertIn("mqtt-subscription-deviceqos1", [it["name"] for it in self.cluster.api("GET", "queues")])

    def test_mqtt_has_the_names_of_rabbitmq(self) -> None:
        self.serve()
        device = self.mqtt("48:e1:02", PASSWORD, "d")
        device.subscribe("users/ann@example.com/a", 0)
        asked = {it.form[key] for it in self.service.requests for key in ("username", "name", "routing_key") if key in it.form}
        self.assertEqual(asked, {"48:e1:02", "amq.topic", "mqtt-subscription-dqos0", "users.ann@example.com.a"})

    def test_a_subscriber_with_qos_0_needs_one_of_both_queues(self) -> None:
        self.serve()
        self.service.decide = lambda request: "deny" if request.form.get("name", "").endswith(request.form["username"]) else "allow"
        for denied, results in ("qos1", [0, 135]), ("qos0", [0, 1]):
            # The second connection takes the session over.
            for _ in range(2):
                device = self.mqtt(denied, PASSWORD, denied)
                self.assertEqual([device.subscribe("a", 0), device.subscribe("b", 1)], results)

    def test_a_dead_service_leaves_stored_users_alone(self) -> None:
        self.start(http={"userUrl": f"http://{HOST}:{servers.free_port()}/user"})
        self.assertEqual([self.publishes(), self.publishes("guest", "guest")], [False, True])
        self.explained("Connection refused")

    def test_a_silent_service_delays_only_those_who_wait_for_it(self) -> None:
        def decide(request: Request) -> str:
            if request.form["username"].startswith("slow"):
                released.wait()
            return "allow"

        self.serve(cacheSeconds=3600)
        released, self.service.decide = threading.Event(), decide
        self.addCleanup(released.set)
        self.assertTrue(self.publishes())
        with ThreadPoolExecutor(80) as pool:
            waiting = [pool.submit(self.publishes, f"slow{it}") for it in range(80)]
            brokers.until("all requests that can be under way", lambda: len(self.service.requests) >= 4 + 64)
            self.assertEqual([self.publishes("guest", "guest"), self.publishes()], [True, True])
            self.assertFalse(all(it.done() for it in waiting))
        self.assertFalse(any(it.result() for it in waiting))
        self.explained("no response within 5 s")

    def test_https_with_a_client_certificate_and_a_password(self) -> None:
        files, tls = brokers.certificates(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(files / "server.crt", files / "server.key")
        tls.load_verify_locations(files / "ca.crt")
        tls.verify_mode = ssl.CERT_REQUIRED
        (self.folder / "word").write_text("a\n")
        own = {"clientCertFile": f"{files}/client.crt", "clientKeyFile": f"{files}/client.key"}
        self.serve(tls, caFile=f"{files}/ca.crt", usernameFile=f"{self.folder}/word", passwordFile=f"{self.folder}/word", **own)
        self.assertTrue(self.publishes())
        self.assertEqual({it.headers["authorization"] for it in self.service.requests}, {"Basic YTph"})
        self.serve(tls, **own)
        self.assertEqual((self.publishes(), self.service.requests), (False, []))
        self.explained("invalid peer certificate")

    def test_messages_keep_their_order_while_decisions_come_and_are_forgotten(self) -> None:
        self.serve()
        keys = [f"{it % 700:0200}" for it in range(1400)]
        with Amqp(self.login()) as client:
            channel = client.connection.channel()
            queue = channel.queue_declare("", exclusive=True).method.queue
            channel.queue_bind("", "amq.topic", "#")
            for key in keys:
                channel.basic_publish("amq.topic", key, b"")
            deliveries = channel.consume(queue, auto_ack=True, inactivity_timeout=TIMEOUT)
            self.assertEqual([next(deliveries)[0].routing_key for _ in keys], keys)

    def test_direct_replies_wills_and_retained_messages(self) -> None:
        self.serve(cacheSeconds=0)
        self.tenant.declare("q")
        with Amqp(self.login()) as client:
            client.channel.basic_consume("amq.rabbitmq.reply-to", lambda channel, *_: channel.stop_consuming(), auto_ack=True)
            client.channel.basic_publish("", "q", b"", pika.BasicProperties(reply_to="amq.rabbitmq.reply-to"))
            client.channel.basic_publish("", client.channel.basic_get("q", auto_ack=True)[1].reply_to, b"")
            client.connection.call_later(TIMEOUT, self.fail)
            client.channel.start_consuming()
        with Mqtt(self.login()) as device, Mqtt(self.login("bob")) as watcher:
            device.connect(will={"topic": "t/will", "payload": "gone", "qos": 1})
            device.send("t/state", "on", retain=True)
            watcher.connect("watcher", expiry=600)
            watcher.subscribe("t/#")
            self.assertEqual(watcher.received(1), [("t/state", "on")])
            watcher.send("other", "follows the acknowledgement")
            watcher.ending.close()
            device.paho.socket().shutdown(socket.SHUT_RDWR)
            watcher.connect("watcher", expiry=600)
            self.assertEqual(watcher.received(1), [("t/will", "gone")])

    def test_lists_show_what_the_service_allows(self) -> None:
        self.serve(cacheSeconds=0)
        hidden = {"secret", "/", "closed"}
        self.service.decide = lambda request: "deny" if hidden & set(request.form.values()) else "allow management"
        for name in "log", "secret":
            self.tenant.declare(name, {"x-queue-type": "stream"})
        self.assertEqual([it["name"] for it in self.cluster.ask("GET", "vhosts", login="ann:a")[1]], [self.tenant.vhost])
        with Kafka(self.login()) as client:
            client.commit()
            self.assertEqual(list(client.admin().list_topics(timeout=TIMEOUT).topics), ["log"])
            self.assertEqual([it.group_id for it in client.admin().list_consumer_groups().result(TIMEOUT).valid], ["group"])
            client.list_offsets()
            client.describe_configs()
            client.delete_group()
