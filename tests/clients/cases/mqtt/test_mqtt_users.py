"""What permissions and limits mean for wills and client IDs."""

from harness import TIMEOUT
from harness.dialects import Case, properties


class Users(Case):
    def permit(self, user: str, configure: str, write: str, read: str) -> None:
        self.cluster.api("PUT", "permissions", self.host, user, body={"configure": configure, "write": write, "read": read})

    def permit_topics(self, user: str, pattern: str) -> None:
        self.cluster.api("PUT", "topic-permissions", self.host, user, body={"exchange": "amq.topic", "write": pattern, "read": pattern})

    def user(self, name: str) -> str:
        self.cluster.api("PUT", "users", name, body={"password": "guest", "tags": ""})
        self.addCleanup(self.cluster.ask, "DELETE", "users", name)
        self.permit(name, ".*", ".*", ".*")
        return name

    def test_a_will_needs_its_user_and_the_permission_when_it_is_due(self) -> None:
        watcher = self.mqtt(at=1)
        watcher.subscribe("w/#")
        names = "deleted", "again", "revoked", "narrowed", "kept"
        for name in names:
            delay = properties("WILLMESSAGE", WillDelayInterval=0 if name == "deleted" else 999)
            device = self.mqtt(name, user=self.user(name), expiry=999, will={"topic": f"w/{name}", "payload": name, "retain": True, "properties": delay})
            if name != "deleted":
                device.vanish()
        for name in "deleted", "again":
            self.cluster.api("DELETE", "users", name)
        self.user("again")
        self.permit("revoked", ".*", "", ".*")
        self.permit_topics("narrowed", "^other")
        self.permit_topics("kept", r"^w\.{client_id}$")
        # A clean start makes the will due, and waits for it.
        for name in names:
            self.mqtt(name)
        self.assertEqual(watcher.bodies(1), ["kept"])
        watcher.subscribe("w/#")
        watcher.publish("w/end", "end")
        self.assertEqual(watcher.bodies(2), ["kept", "end"])

    def test_a_user_without_permissions_neither_takes_nor_reserves_a_client_id(self) -> None:
        self.permit(self.user("sensor"), "", r"^amq\.topic$", "")
        self.permit(self.user("nothing"), "", "", "")
        self.permit(self.user("reading"), "", "", ".*")
        self.permit(self.user("queues"), "^mqtt", "^mqtt", "^mqtt")
        self.permit_topics(self.user("no-topics"), "^$")
        watcher = self.mqtt()
        watcher.subscribe("t")
        for user in "nothing", "reading", "queues", "no-topics":
            early = self.mqtt(f"id-{user}", user=user, expiry=999)
            self.assertEqual((early.code, early.subscribe("t")), (0, 0x87), user)
            device = self.mqtt(f"id-{user}", user="sensor", expiry=999, will={"topic": "t", "payload": "will"})
            self.assertEqual((device.code, device.is_resumed), (0, False), user)
            self.assertEqual(self.mqtt(f"id-{user}", user=user).code, 0x87, user)
            device.publish("t", "alive")
            self.assertEqual(watcher.bodies(1), ["alive"])
        self.permit_topics("no-topics", ".*")
        self.assertEqual(early.ends.get(timeout=TIMEOUT), 0x98)

    def test_internal_channels_do_not_count(self) -> None:
        self.cluster.api("PUT", "user-limits", self.user("fleet"), "max-channels", body={"value": 10})
        clients = [self.mqtt(at=number % 3, user="fleet") for number in range(10)]
        page = self.stomp(user="fleet")
        for number, client in enumerate(clients):
            client.subscribe("t")
            page.do("subscribe", "/topic/t", str(number))
        page.do("send", "/topic/t", "x")
        self.assertEqual([client.bodies(1) for client in clients], [["x"]] * 10)
