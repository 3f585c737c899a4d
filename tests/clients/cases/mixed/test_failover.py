"""A member is killed."""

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
