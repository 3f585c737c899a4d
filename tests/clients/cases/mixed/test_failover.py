"""A member is killed."""

import dataclasses
import os
import signal

import servers
from harness.brokers import until
from harness.dialects import Case


class DeadMember(Case):
    def test_wills_sessions_and_retained_messages_survive(self) -> None:
        watcher = self.mqtt()
        watcher.subscribe("w")
        device = self.mqtt(
            "c",
            2,
            expiry=999,
            will={"topic": "w", "payload": "dead", "qos": 1},
            manual_ack=True,
        )
        device.subscribe("t")
        device.publish("t", "kept", retain=True)
        self.stomp(2).do("send", "/queue/q", "x")
        self.cluster.kill(self.cluster.members()[2]["name"])
        self.addCleanup(
            until, "the member's return", lambda: servers.answers(self.cluster.ports[2])
        )
        self.assertEqual(watcher.bodies(1), ["dead"])
        watcher.subscribe("t")
        self.assertEqual(
            watcher.bodies(1) + self.mqtt("c", 1, expiry=999).bodies(1),
            ["kept", "kept"],
        )
        self.cluster.take(self.host, "q", 1)

    def test_browsing_waits_for_a_new_leader(self) -> None:
        self.cluster.declare(self.host, "q")
        self.cluster.publish(self.host, "q", ["m"])
        leader = self.cluster.api("GET", "queues", self.host, "q")["leader"]
        at = next(at for at, it in enumerate(self.cluster.members()) if it["name"] in leader)
        self.addCleanup(until, "the member's return", lambda: servers.answers(self.cluster.ports[at]))
        self.cluster.kill(self.cluster.members()[at]["name"])
        other = dataclasses.replace(self.cluster, member=(at + 1) % 3)
        self.assertEqual([it["payload"] for it in other.api("GET", "holdfast", "queues", self.host, "q", "messages")], ["m"])

    def test_an_old_will_does_not_overwrite_what_its_device_says_under_a_new_id(self) -> None:
        def will(topic: str) -> dict[str, object]:
            return {"topic": topic, "payload": "offline", "qos": 1, "retain": True}

        until("the member's return", lambda: servers.answers(self.cluster.ports[2]))
        watcher = self.mqtt()
        watcher.subscribe("status/#")
        for name, topic in ("", "status/empty"), ("before", "status/changing"), ("z", "status/gone"):
            self.mqtt(name, 2, will=will(topic))
        bystander = self.mqtt("bystander", 1, will=will("status/changing"))
        # `dev` does not replace a frozen member, whose sessions therefore last until it is declared dead.
        member = self.cluster.members()[2]
        os.kill(member["pid"], signal.SIGSTOP)
        self.addCleanup(until, "the member's return", lambda: servers.answers(self.cluster.ports[2]))
        self.addCleanup(self.cluster.kill, member["name"])
        until("its silence", lambda: member["name"] in self.cluster.api("GET", "holdfast", "cluster")["silent"])
        for name, topic in ("", "status/empty"), ("after", "status/changing"):
            self.mqtt(name, 1, will=will(topic)).publish(topic, "online", retain=True)
        told = sorted(((it.topic, it.payload.decode()) for it in (watcher.next() for _ in range(5))), key=lambda it: it[0])
        self.assertEqual([body for _, body in told], ["offline", "online", "offline", "online", "offline"], told)
        bystander.subscribe("status/changing")
        self.assertEqual(bystander.bodies(1), ["online"])
