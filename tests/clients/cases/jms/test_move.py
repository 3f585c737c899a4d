"""Runs docs/from-activemq.md as it is printed. Only the values in its first block, which names the brokers, are replaced."""

import os
import re
import shlex
import subprocess

import pytest
import stomp

import servers
from cases.jms.activemq import INSTALLED, ActiveMQ, java
from harness import brokers

pytestmark = [pytest.mark.slow, pytest.mark.needs("jms")]
DOCS = servers.ROOT / "docs"


def shell(script: str, variables: dict[str, str]) -> str:
    return subprocess.check_output(["bash", "-euc", script], cwd=DOCS / "examples/activemq", env=os.environ | variables, text=True)


def side(name: str, port: int) -> dict[str, str]:
    return {f"{name}_URL": f"tcp://127.0.0.1:{port}", f"{name}_USER": "guest", f"{name}_PASSWORD": "guest"}


def test_an_application_moves_with_its_messages_and_back() -> None:
    names, move, printed, configure = re.findall(r"^```\w+\n(.*?)^```$", (DOCS / "from-activemq.md").read_text(), re.MULTILINE | re.DOTALL)
    application = configure + shlex.join([*java(), "MovedApplication"])
    with ActiveMQ() as original, brokers.new_holdfast("moved", 3, ["--listeners=openwire"]) as cluster:
        old, new = original.openwire_port, cluster.listeners()["openwire"]
        there = side("OLD", old) | side("NEW", new) | {"ACTIVEMQ_HOME": str(INSTALLED / "6")}
        back = side("OLD", new) | side("NEW", old) | {"ACTIVEMQ_HOME": str(INSTALLED / "5.15")}
        assert set(re.findall(r"(\w+)=", names)) == set(there)

        sent = shell(f"{application} before", back)
        assert shell(move, there) == printed
        assert shell(f"{application} after", there) == sent

        sent = shell(f"{application} before", there)
        assert shell(" ".join([move.strip(), *re.findall(r"(.*):", printed)]), back) == printed
        assert shell(f"{application} after", back) == sent


def test_a_queue_with_a_reserved_name_stops_no_other_and_can_be_renamed() -> None:
    with ActiveMQ() as original, brokers.new_holdfast("renamed", 1, ["--listeners=openwire"]) as cluster:
        sender = stomp.Connection12([("127.0.0.1", original.stomp_port)])
        sender.connect(wait=True)
        for queue in "amq.first", "second":
            sender.send(f"/queue/{queue}", queue, persistent="true")
        sender.disconnect(receipt="sent")
        variables = os.environ | side("OLD", original.openwire_port) | side("NEW", cluster.listeners()["openwire"])
        command = [*java(), str(DOCS / "examples/activemq/MoveQueues.java")]
        first = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
        assert (first.returncode, first.stdout) == (1, "second: 1 moved\n"), first.stderr
        assert "amq.first=NEW_NAME" in first.stderr
        subprocess.run([*command, "amq.first=first"], env=variables, check=True)
        assert [cluster.ready("/", queue) for queue in ("first", "second")] == [1, 1]
