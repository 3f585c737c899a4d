"""Paho and Mosquitto's clients. That a message does not arrive is shown by the arrival of a later one."""

import subprocess
import time

import pytest
from paho.mqtt.subscribeoptions import SubscribeOptions

from harness import HOST, TIMEOUT
from harness.brokers import until
from harness.dialects import Case, properties


class Messages(Case):
    def test_each_version_has_each_qos(self) -> None:
        for version in 3, 4, 5:
            reader, writer = (
                self.mqtt(f"r{version}", 1, version=version),
                self.mqtt(f"w{version}", version=version),
            )
            for granted in range(3):
                self.assertEqual(reader.subscribe("fw/+", granted), granted)
                for qos in range(3):
                    writer.publish("fw/v1.2", f"{granted}{qos}", qos)
                    got = reader.next()
                    self.assertEqual(
                        (got.topic, got.payload.decode(), got.qos),
                        ("fw/v1.2", f"{granted}{qos}", min(qos, granted)),
                    )

    def test_filters(self) -> None:
        topics = ["a", "a/", "a/b", "a/*", "/a", "a.b", "$s/a"]
        writer = self.mqtt()
        for pattern, matches in {
            "#": topics[:6],
            "a/#": topics[:4],
            "+/+": topics[1:5],
            "a/*": ["a/*"],
            "+": ["a", "a.b"],
        }.items():
            reader = self.mqtt()
            reader.subscribe(pattern)
            reader.subscribe("$end")
            for topic in [*topics, "$end"]:
                writer.publish(topic, topic)
            self.assertEqual(reader.bodies(len(matches) + 1), [*matches, "$end"])

    def test_properties_arrive(self) -> None:
        values = {
            "ContentType": "a/b",
            "ResponseTopic": "r/t",
            "CorrelationData": b"\xff",
            "UserProperty": [("b", "1"), ("a", "2"), ("b", "3")],
        }
        client = self.mqtt()
        client.subscribe(
            "t", properties=properties("SUBSCRIBE", SubscriptionIdentifier=7)
        )
        for topic in "t", "":
            client.publish(
                topic,
                "x" * 300_000,
                properties=properties(
                    "PUBLISH", TopicAlias=1, MessageExpiryInterval=99, **values
                ),
            )
            got = client.next().properties
            self.assertEqual({name: getattr(got, name) for name in values}, values)
            self.assertEqual(
                (got.SubscriptionIdentifier, 0 < got.MessageExpiryInterval <= 99),
                ([7], True),
            )

    def test_no_local_and_unsubscribe(self) -> None:
        client, other = self.mqtt(), self.mqtt()
        client.subscribe("t", 0, options=SubscribeOptions(1, noLocal=True))
        client.subscribe("gone")
        client.paho.unsubscribe(["gone", "never"])
        self.assertEqual(client.responses.get(timeout=TIMEOUT), [0, 0x11])
        client.publish("t", "own")
        other.publish("gone", "gone")
        other.publish("t", "other")
        self.assertEqual(client.bodies(1), ["other"])

    def test_other_protocols_share_the_topics(self) -> None:
        device, page = self.mqtt(), self.stomp(1)
        device.subscribe("down/#")
        page.do("subscribe", "/topic/up.*", "s")
        device.publish("up/1", "x")
        self.cluster.publish(self.host, "down.1", "y", "amq.topic")
        self.assertEqual((page.next().body, device.next().topic), ("x", "down/1"))

    def test_the_last_retained_message_of_each_topic_is_sent(self) -> None:
        writer, reader = self.mqtt(), self.mqtt(at=1)
        for number in range(300):
            writer.paho.publish(f"r/{number}", "old", 1, retain=True)
        writer.publish("r/0", "new", retain=True)
        writer.publish("r/1", "", retain=True)
        reader.subscribe("r/+")
        writer.publish("r/live", "live")
        got = [
            (it.topic, it.payload, it.retain)
            for it in (reader.next() for _ in range(300))
        ]
        self.assertEqual(got.pop(), ("r/live", b"live", False))
        self.assertCountEqual(
            got,
            [("r/0", b"new", True)]
            + [(f"r/{number}", b"old", True) for number in range(2, 300)],
        )

    def test_a_shared_subscription_gets_each_message_once(self) -> None:
        first, second = self.mqtt(), self.mqtt(at=1)
        second.messages = first.messages
        for reader in first, second:
            self.assertEqual(reader.subscribe("$share/g/t/#"), 1)
        for body in "0123456789":
            first.publish("t/1", body)
        self.assertCountEqual(first.bodies(10), "0123456789")

    def test_retained_messages_keep_their_order_and_outlast_a_bad_successor(self) -> None:
        reader = self.mqtt()
        reader.subscribe("own/#")
        for forbidden in "other", "$SYS/x":
            writer, bodies = self.mqtt(user=self.limited_user()), [str(number) for number in range(100)]
            for number, body in enumerate(bodies):
                writer.paho.publish("own/t", body, 0, retain=number % 3 == 0)
            writer.paho.publish(forbidden, "x", 0, retain=True)
            self.assertEqual((reader.bodies(100), writer.ends.get(timeout=TIMEOUT)), (bodies, 0x87))
        reader.subscribe("#")
        self.assertEqual(reader.bodies(1), ["99"])

    def test_only_the_broker_publishes_below_sys(self) -> None:
        self.assertEqual(self.mqtt(will={"topic": "$SYS/x"}).code, 0x87)
        forger, client = self.mqtt(at=1), self.mqtt()
        client.subscribe("$SYS/#")
        self.assertRegex("|".join(client.bodies(3)), r"^holdfast version \d.*\|\d+ seconds\|2$")
        client = self.mqtt()
        client.subscribe("$SYS/broker/connection/#")
        forger.paho.publish("$SYS/broker/connection/x", "forged", 1)
        self.assertEqual(forger.ends.get(timeout=TIMEOUT), 0x87)
        self.cluster.publish(self.host, "$SYS.broker.connection.x", ["forged"], "amq.topic")
        client.publish("$SYS/broker/connection/edge/state", "1")
        self.assertEqual(client.bodies(1), ["1"])

    def test_a_subscription_to_dollar_queue_is_rejected(self) -> None:
        self.assertEqual([self.mqtt(version=it).subscribe("$queue/t") for it in (4, 5)], [0x80, 0x8F])

    @pytest.mark.ci
    @pytest.mark.needs("mosquitto-clients")
    def test_mosquitto(self) -> None:
        for version in "31", "311", "5":
            common = [
                "-h",
                HOST,
                "-p",
                str(self.port("mqtt")),
                "-u",
                f"{self.host}:guest",
                "-P",
                "guest",
                "-V",
                version,
                "-q",
                "2",
                "-t",
                version,
            ]
            reader, lines = (
                ["mosquitto_sub", *common, "-c", "-i", version],
                "".join(f"{number}\n" for number in range(200)),
            )
            subprocess.run([*reader, "-E"], check=True, timeout=TIMEOUT)
            subprocess.run(
                ["mosquitto_pub", *common, "-l"],
                input=lines,
                text=True,
                check=True,
                timeout=TIMEOUT,
            )
            self.assertEqual(
                subprocess.check_output(
                    [*reader, "-C", "200"], text=True, timeout=TIMEOUT
                ),
                lines,
            )


class Sessions(Case):
    def test_a_session_is_resumed_on_another_member_until_a_clean_start(self) -> None:
        first, writer = self.mqtt("c", expiry=99, manual_ack=True), self.mqtt()
        first.subscribe("t")
        writer.publish("t", "unacknowledged")
        first.next()
        first.leave()
        writer.publish("t", "missed")
        second = self.mqtt("c", 1, expiry=99)
        self.assertEqual(
            (first.is_resumed, second.is_resumed, second.bodies(2)),
            (False, True, ["unacknowledged", "missed"]),
        )
        self.assertFalse(self.mqtt("c", 2).is_resumed)
        until("the queue to go", lambda: not self.queues(), TIMEOUT)

    def test_version_5_needs_no_client_id_for_a_persistent_session(self) -> None:
        self.assertEqual(self.mqtt(expiry=99).code, 0)

    def test_a_session_expires(self) -> None:
        client = self.mqtt("c", expiry=1)
        client.subscribe("t")
        client.leave()
        until("the queue to go", lambda: not self.queues(), TIMEOUT)
        self.assertFalse(self.mqtt("c", expiry=1).is_resumed)

    def test_a_second_connection_takes_the_id(self) -> None:
        first = self.mqtt("c")
        first.subscribe("t")
        second = self.mqtt("c", 1)
        self.assertEqual(
            (first.ends.get(timeout=TIMEOUT), second.subscribe("t")), (0x8E, 1)
        )

    def test_a_will_is_sent_unless_its_client_leaves_or_returns_in_time(self) -> None:
        watcher = self.mqtt(at=2)
        watcher.subscribe("w")
        self.mqtt(will={"topic": "w", "payload": "left"}).leave()
        self.mqtt(will={"topic": "w", "payload": "at once"}).vanish()
        self.assertEqual(watcher.bodies(1), ["at once"])
        began = time.monotonic()
        delayed = {
            "topic": "w",
            "properties": properties("WILLMESSAGE", WillDelayInterval=10),
        }
        self.mqtt("c", expiry=99, will=delayed | {"payload": "returned"}).vanish()
        self.mqtt(
            "c", 1, expiry=99, will=delayed | {"payload": "late", "retain": True}
        ).vanish()
        self.assertEqual(watcher.bodies(1), ["late"])
        self.assertGreater(time.monotonic() - began, 9)
        watcher.subscribe("w")
        self.assertTrue(watcher.next().retain)

    def test_logins(self) -> None:
        codes = [
            self.mqtt(password="no").code,
            self.mqtt(user="").code,
            self.mqtt(user="", listener="mqtts").code,
        ]
        self.assertEqual(codes, [0x86, 0, 0x86])

    def test_topic_permissions_hold_for_wills_retained_messages_and_resumed_sessions(
        self,
    ) -> None:
        user, owner = self.limited_user(), self.mqtt("c", expiry=99)
        self.assertEqual(self.mqtt(user=user, will={"topic": "other"}).code, 0x87)
        client = self.mqtt(user=user)
        self.assertEqual(
            [client.subscribe(it) for it in ("#", "$share/g/#", "own/#")],
            [0x87, 0x87, 1],
        )
        client.paho.publish("other", "forbidden", 1, retain=True)
        self.assertEqual(client.ends.get(timeout=TIMEOUT), 0x87)
        owner.subscribe("other")
        owner.publish("other", "allowed")
        self.assertEqual(owner.bodies(1), ["allowed"])
        self.assertEqual(self.mqtt("c", user=user, expiry=99).code, 0x87)

    def test_the_client_id_in_topic_permissions_is_literal_text(self) -> None:
        own = r"^d\.{client_id}\."
        self.cluster.api("PUT", "topic-permissions", self.host, "guest", body={"exchange": "amq.topic", "write": own, "read": own})
        for name, topic, code in ("v1.2(", "d/v1.2(/#", 1), ("a|b", "d/a/x", 0x87), ("*", "d/+/x", 0x87), ("+", "d/+/x", 0x87):
            self.assertEqual(self.mqtt(name).subscribe(topic), code, name)
        self.assertEqual([self.mqtt(name, will={"topic": "d/a/x"}).code for name in "ab"], [0, 0x87])


class Limits(Case):
    def test_expired_messages_are_not_delivered(self) -> None:
        self.assertEqual(self.mqtt(will={"topic": "w", "properties": properties("WILLMESSAGE", MessageExpiryInterval=0)}).code, 0)
        first, writer = self.mqtt("c", expiry=99), self.mqtt()
        first.subscribe("t/+")
        first.leave()
        for topic, seconds in ("a", 99), ("b", 0), ("c", 1), ("d", 99):
            writer.publish(f"t/{topic}", topic, retain=True, properties=properties("PUBLISH", PayloadFormatIndicator=1, MessageExpiryInterval=seconds))
        time.sleep(3)
        writer.subscribe("t/+")
        self.assertEqual(writer.bodies(2) + self.mqtt("c", expiry=99).bodies(2), list("adad"))

    def test_a_clean_session_gets_a_message_above_its_limit(self) -> None:
        client = self.mqtt()
        client.subscribe("t")
        client.publish("t", bytes(9 << 20))
        self.assertEqual(len(client.next().payload), 9 << 20)

    def test_a_clean_session_that_pauses_loses_only_messages_with_qos_0(self) -> None:
        for granted, sent in (1, 1), (0, 1), (1, 0):
            slow, writer = self.mqtt("slow"), self.mqtt()
            slow.subscribe("first", 0)
            slow.subscribe("t", granted)
            slow.paho.loop_stop()
            for number in range(600):
                writer.publish("t", f"{number:<100000}", sent)
            writer.publish("other", "all are routed")
            if not (granted and sent):
                until("the oldest to go", lambda: self.cluster.api("GET", "queues", self.host, "mqtt-subscription-slowqos1")["messages_ready"] < 90)
            slow.paho.loop_start()
            got: list[int] = []
            while 599 not in got:
                got.append(int(slow.next().payload))
            self.assertEqual((got, len(got) == 600), (sorted(got), bool(granted and sent)))

    def test_a_clean_session_beyond_its_limit_is_disconnected_with_a_reason(self) -> None:
        slow, writer = self.mqtt(listener="mqtts", manual_ack=True), self.mqtt()
        slow.subscribe("t")
        for _ in range(300):
            writer.publish("t", bytes(10_000))
        self.assertEqual(slow.ends.get(timeout=TIMEOUT), 0x97)
        until("the reason", lambda: "maxCleanSessionBytes is 1048576" in self.cluster.log.read_text(), TIMEOUT)

    def test_a_subscriber_that_does_not_read_blocks_no_publisher(self) -> None:
        slow, writer = self.mqtt("slow"), self.mqtt()
        slow.subscribe("t", 0)
        slow.paho.loop_stop()
        for _ in range(400):
            writer.publish("t", bytes(1 << 20))
        queue = "queues", self.host, "mqtt-subscription-slowqos1"
        # The backlog is cut periodically, and does not include the deliveries in flight.
        until("the oldest to go", lambda: self.cluster.api("GET", *queue)["message_bytes_ready"] <= 8 << 20)
        self.assertLessEqual(self.cluster.api("GET", *queue)["messages_unacknowledged"], 128)

    def test_a_subscriber_whose_deliveries_in_flight_fill_the_memory_blocks_no_publisher(self) -> None:
        slow, writer = self.mqtt(), self.mqtt()
        slow.subscribe("t", 0)
        slow.paho.loop_stop()
        for _ in range(60):
            writer.publish("t", bytes(6 << 20))
        until("the reason", lambda: "memory for transient queues is full: read faster" in self.cluster.log.read_text())
