"""Login names with several colons."""

import pytest

from cases.logins.case import Case
from cases.promises.logins import OfScram, Scram
from cases.promises.protocols import Client, Kafka, Mqtt

pytestmark = pytest.mark.ci


class Colons(Case):
    def setUp(self) -> None:
        self.start(scram={"enabled": True})

    def place(self, vhost: str, user: str) -> None:
        self.cluster.api("PUT", "vhosts", vhost, body={})
        self.login = OfScram(self.cluster, vhost).user(user)

    def assert_arrives(self, protocol: type[Client], vhost: str, user: str) -> None:
        with protocol(self.login) as client:
            protocol.ways("Audit")[0](client)
        self.tenant.audited(vhost=vhost, user=user, outcome="success")

    def test_both_protocols_find_the_reading_that_exists(self) -> None:
        for protocol in Mqtt, Kafka, Scram:
            for vhost, user in (f"{protocol.__name__}1", "b:c"), (f"{protocol.__name__}2:b", "c"), (f"{protocol.__name__}3:b", "c:d"):
                with self.subTest(vhost):
                    self.place(vhost, user)
                    self.assert_arrives(protocol, vhost, user)

    def test_if_both_readings_exist_each_protocol_keeps_its_own(self) -> None:
        self.place("a", "b:c")
        self.place("a:b", "c")
        self.assert_arrives(Kafka, "a", "b:c")
        self.assert_arrives(Mqtt, "a:b", "c")

    def test_a_name_with_colons_needs_no_virtual_host(self) -> None:
        self.place("/", "02:00:5e")
        self.assertEqual([self.mqtt(name, "guest").code for name in ("02:00:5e", "mistyped:guest")], [0, 135])
