"""Listeners with `failover:` and both clusters in their URL all move in a switchover."""

import json
import subprocess

import pytest

from cases.jms.activemq import INSTALLED, java
from cases.openwire.programs import failover_url
from harness import brokers
from identity import ADMIN, BROKER, Site, http, until
from regions import HOST, Region, issue_certificate

pytestmark = [pytest.mark.slow, pytest.mark.needs("jms", "tools")]
LISTENERS = 100


def await_listeners(region: Region) -> None:
    def count() -> int:
        status, body = http("GET", f"http://{region.members[0].addresses['management']}/api/consumers", None, ADMIN)
        return len(json.loads(body)) if status == 200 else 0

    until(lambda: count() == LISTENERS, lambda: f"{count()} of {LISTENERS} listeners are there")


def test_all_listeners_move() -> None:
    with Site() as site:
        tls = issue_certificate(site)
        east, west = Region(site, "east", BROKER, tls), Region(site, "west", BROKER, tls)
        ports = {member: site.port() for member in east.members + west.members}
        for member, port in ports.items():
            member.config["clients"] = {"listeners": {"openwire": {"listen": f"{HOST}:{port}"}}}
        east.bootstrap()
        west.follow(east)
        command = [*java(), "IdleListeners", failover_url(list(ports.values())), "admin", "secret", str(LISTENERS)]
        site.enter_context(brokers.client_program(command, INSTALLED, stdin=subprocess.PIPE))
        await_listeners(east)
        west.take_over(east)
        await_listeners(west)
