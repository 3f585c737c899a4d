"""An import grants nothing whose restriction it rejects."""

from typing import Any

import pytest

from cases.logins.case import Case
from cases.promises.tenant import HASH, PASSWORD, Tenant

pytestmark = pytest.mark.ci

ALL = {"configure": ".*", "write": ".*", "read": ".*"}
UNSUPPORTED = r"^\Qdev.1\E\..*"


def definitions(user: str, read: str = r"^own\.") -> dict[str, Any]:
    return {
        "users": [{"name": user, "password_hash": HASH, "tags": []}],
        "permissions": [{"vhost": "/", "user": user} | ALL],
        "topic_permissions": [{"vhost": "/", "user": user, "exchange": "amq.topic", "write": "^$", "read": read}],
    }


class Restrictions(Case):
    def setUp(self) -> None:
        self.start()

    def may_subscribe(self, user: str, topics: str = "#") -> bool:
        client = self.mqtt(user, PASSWORD)
        return client.code == 0 and client.subscribe(topics) == 1

    def assert_rejected(self, file: dict[str, Any]) -> None:
        checked = self.cluster.api("POST", "holdfast", "definitions", "check", body=file)
        status, content = self.cluster.ask("POST", "definitions", body=file)
        self.assertEqual((status, content["refused"], content["warnings"]), (400, checked["refused"], checked["warnings"]))

    def test_a_new_user_gets_no_access_until_the_file_is_corrected(self) -> None:
        files = {name: definitions(name) for name in ("user", "vhost", "exchange", "read", "spelling", "loopback", "typo", "encoded", "limits")}
        files |= {name: definitions(name, UNSUPPORTED) for name in ("pattern", "inline")}
        for field in "user", "vhost", "exchange", "read":
            del files[field]["topic_permissions"][0][field]
        files["spelling"]["topicPermissions"] = files["spelling"].pop("topic_permissions")
        files["loopback"]["global_parameters"] = [{"name": "loopback_users", "value": "loopback"}]
        files["typo"]["topic_permissions"][0]["user"] = "tpyo"
        files["encoded"]["topic_permissions"][0]["vhost"] = "%2F"
        files["limits"]["parameters"] = [{"vhost": "/", "component": "vhost-limits", "name": "limits", "value": {"max-stored-bytes": "10Gi"}}]
        files["inline"]["users"][0]["permissions"] = {"/": files["inline"].pop("permissions")[0]}
        for user, file in files.items():
            with self.subTest(user):
                self.assert_rejected(file)
                self.assertNotEqual(self.mqtt(user, PASSWORD).code, 0)
                self.cluster.api("POST", "definitions", body=definitions(user))
                self.assertEqual([self.may_subscribe(user, "own/#"), self.may_subscribe(user)], [True, False])

    def test_other_users_get_their_permissions(self) -> None:
        ann, bob = definitions("ann", UNSUPPORTED), definitions("bob")
        bob["users"][0]["permissions"] = {"/": bob["permissions"].pop()}
        self.assert_rejected({kind: ann[kind] + bob[kind] for kind in ann})
        self.assertEqual([self.may_subscribe(it, "own/#") for it in ("ann", "bob")], [False, True])

    def test_permissions_from_elsewhere_do_not_open_all_topics(self) -> None:
        Tenant(self.cluster, "/").user("before")
        for user in "before", "after":
            self.assert_rejected(definitions(user, UNSUPPORTED) | {"permissions": []})
        Tenant(self.cluster, "/").permit("after")
        self.assertEqual([self.may_subscribe("before"), self.may_subscribe("after")], [False, False])

    def test_an_existing_user_keeps_its_topics_and_can_only_lose_permissions(self) -> None:
        self.cluster.api("POST", "definitions", body=definitions("ann"))
        narrower, bad_user = definitions("ann", UNSUPPORTED), definitions("ann", ".*")
        narrower["permissions"][0]["configure"] = "^mqtt-"
        bad_user["users"][0]["limits"] = "none"
        for file in narrower, definitions("ann", UNSUPPORTED), bad_user:
            self.assert_rejected(file)
            self.assertEqual(self.cluster.api("GET", "permissions", "/", "ann")["configure"], "^mqtt-")
            self.assertEqual([self.may_subscribe("ann", "own/#"), self.may_subscribe("ann")], [True, False])
