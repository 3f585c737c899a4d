"""Users from the alternative names of a certificate, and client ids that must match."""

import json

import pytest

from cases.logins.case import Case
from harness import dialects, providers

pytestmark = pytest.mark.ci

NAMES = {"dns": "a.devices.test", "email": "a@devices.test", "uri": "spiffe://devices.test/a"}
ALTERNATIVE_NAMES = f"DNS:unknown.test,DNS:{NAMES['dns']},email:{NAMES['email']},URI:{NAMES['uri']}"
INVALID_CLIENT_ID = 133


class Certificates(Case):
    def start_with(self, login_from: str, **rule: str) -> None:
        listeners = {"mqtts": {"anonymousUser": None}, "additions": {"mqtts": rule}}
        self.start(providers.certificate_login(self.folder, login_from) | {"HOLDFAST_LISTENERS": json.dumps(listeners)})
        for name in (*NAMES.values(), "device"):
            self.tenant.user(name)

    def device(self, client_id: str = "", names: str = ALTERNATIVE_NAMES) -> dialects.Mqtt:
        return self.mqtt(f"{self.tenant.vhost}:", None, client_id, tls=providers.client_context(self.folder, names))

    def test_each_kind_of_name_and_no_other_part_names_the_user(self) -> None:
        for kind, name in NAMES.items():
            with self.subTest(kind):
                self.start_with(kind)
                self.assertEqual(self.device().code, 0)
                self.assertEqual([it["user"] for it in self.cluster.api("GET", "vhosts", self.tenant.vhost, "connections")], [name])
                self.assertNotEqual(self.device(names="IP:127.0.0.1").code, 0)
                self.explained("certificate has no")

    def test_a_foreign_client_id_is_refused_and_ends_no_session(self) -> None:
        for rule, also_allowed, reason in ("User", INVALID_CLIENT_ID, "the user's name"), ("Certificate", 0, "a name in the client's certificate"):
            with self.subTest(rule):
                self.start_with("dns", clientIdMustMatch=rule)
                owner = self.device(NAMES["dns"])
                self.assertEqual([self.device(NAMES["dns"], "DNS:device").code, self.device("").code], [INVALID_CLIENT_ID] * 2)
                self.explained(f"the client id must be {reason} (clientIdMustMatch)")
                owner.publish("still/here", "m")
                self.assertEqual(self.device(NAMES["uri"]).code, also_allowed)
