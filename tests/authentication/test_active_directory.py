"""Logins with a real domain controller, which is Samba's."""

import os
from base64 import b64encode
from pathlib import Path
from typing import Any

import pytest

from identity import INSTALLED, Process, WithBroker

pytestmark = [pytest.mark.slow, pytest.mark.needs("root", "samba")]

BASE = "DC=shop,DC=test"
USERS = f"CN=Users,{BASE}"
PASSWORD = "Right-123"
# LDAP's port is fixed, so each run has its own address.
ADDRESS = f"127.89.{os.getpid() // 250 % 250}.{os.getpid() % 250 + 1}"


def user(name: str, principal: str, password: str = PASSWORD, *, is_disabled: bool = False) -> str:
    secret = b64encode(f'"{password}"'.encode("utf-16-le")).decode()
    names = f"sAMAccountName: {name}\nuserPrincipalName: {principal}"
    return f"dn: CN={name},{USERS}\nobjectClass: user\n{names}\nunicodePwd:: {secret}\nuserAccountControl: {514 if is_disabled else 512}"


def group(name: str, *members: str) -> str:
    return f"dn: CN={name},{USERS}\nobjectClass: group" + "".join(f"\nmember: CN={it},{USERS}" for it in members)


ENTRIES = [
    user("Ann", "ann@shop.test"),
    user("left", "left@shop.test", is_disabled=True),
    user("namesake", "ann@other.test", "Other-123"),
    user("jdoe", "john.doe@shop.test"),
    user("chris", "chris.lee@shop.test"),
    user("cmiller", "chris@brand.test", "Other-123"),
    user("outsider", "chris@outside.test", "Other-123").replace(USERS, BASE),
    user("twin", "jdoe@outside.test").replace(USERS, BASE),
    group("team", "Ann", "left", "jdoe", "chris", "cmiller"),
    group("sales", "team"),
    group("staff", "sales"),
]


class Domain(WithBroker):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.site.file("entries.ldif", "\n\n".join(ENTRIES) + "\n")
        server = Process(cls.site, "unshare", "--mount", Path(__file__).resolve().with_name("domain-controller"), INSTALLED / "samba", ADDRESS)
        for stage in "sam.ldb schema", "Setting up display specifiers", "Setting up self join", "DOMAIN SID", "samba version":
            server.logs(stage)

    def start(self, attribute: str = "sAMAccountName", **changes: Any) -> None:
        users = {"userBindPattern": "${username}@shop.test", "userSearch": {"base": BASE, "attribute": attribute}}
        groups = {"nestedGroupDepth": 2, "groups": {f"CN=staff,{USERS}": ["configure:%2F/{username}", "write:*/*"]}}
        self.broker.start(ldap={"urls": [f"ldap://{ADDRESS}"], "insecure": True, **users, **groups, **changes})
        self.broker.reports("ldap", 1)

    def test_each_form_of_a_name_is_the_same_user_and_needs_no_reader(self) -> None:
        for pattern in "${username}@shop.test", r"SHOP\${username}":
            self.start(userBindPattern=pattern)
            for name in "ann", "ANN@shop.test", r"shop\ann":
                with self.subTest(pattern=pattern, name=name):
                    self.assert_publishes(self.connect(PASSWORD, name), "Ann")
        self.start("userPrincipalName")
        self.assert_publishes(self.connect(PASSWORD, "ann"), "ann@shop.test")

    def test_a_wrong_password_a_disabled_account_and_a_namesake_are_refused(self) -> None:
        self.start()
        self.assert_refused("", "the password is empty", "ann")
        for name, password in ("ann", "wrong"), ("left", PASSWORD), ("ann@other.test", PASSWORD):
            self.assert_refused(password, "rejects the credentials", name)
        self.assert_recorded("rejects the credentials")
        self.assert_refused("Other-123", "its groups are", "ann@other.test")

    def test_a_principal_name_need_not_resemble_the_account_name(self) -> None:
        self.start()
        for name in "john.doe@shop.test", "jdoe@shop.test", "jdoe", r"SHOP\jdoe":
            self.assert_publishes(self.connect(PASSWORD, name), "jdoe")

    def test_a_password_is_tried_only_on_the_account_that_was_named(self) -> None:
        self.start(userSearch={"base": USERS, "attribute": "sAMAccountName"})
        # Five wrong passwords lock an account. Each spelling has its own entry in the cache.
        for name in "chris", "Chris", "cHris", "chRis", "chrIs":
            self.assert_publishes(self.connect("Other-123", f"{name}@brand.test"), "cmiller")
            self.assert_refused("Other-123", "is not below", f"{name}@outside.test")
        self.assert_publishes(self.connect(PASSWORD, "chris"), "chris")
        self.assert_refused(PASSWORD, "is not below", "jdoe@outside.test")

    def test_a_group_beyond_the_depth_does_not_count(self) -> None:
        self.start(nestedGroupDepth=1)
        self.assert_refused(PASSWORD, "its groups are", "ann")
