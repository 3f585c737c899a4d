"""An upgrade, killed members, a rolling restart and a switchover, with clients on every listener: `make test-lifecycle`.

Each listener has a queue or stream with a publisher and a consumer of its protocol, which log in with a token. A second
publisher uses AMQP 0-9-1 and a password, so the new protocols also read what the previous release has stored.
"""

import logging
import re
import time
from contextlib import suppress
from dataclasses import replace

import pytest

from clients import PREFETCH, Amqp091, Amqp1, Client, Kafka, Mqtt, Stomp, Target
from identity import BROKER, Provider, Site, until
from regions import HOST, OPTIONAL, Member, Region, balance, issue_certificate
from servers import ROOT
from traffic import Flow, judge, message_of

pytestmark = [pytest.mark.slow, pytest.mark.needs("provider", "haproxy")]

PREVIOUS = ROOT / "target/previous/holdfast-broker"
# Right after a release, PREVIOUS has this machine version too.
[NEWEST] = map(int, re.findall(r"const NEWEST: .*\((\d+)\)", (ROOT / "broker/state/machines/src/version.rs").read_text()))
REPORTS = ROOT / "target/reports/lifecycle"
PROTOCOLS: dict[type[Client], list[str]] = {
    Amqp091: ["amqp", "amqps"],
    Amqp1: ["amqp", "amqps"],
    Kafka: ["kafka", "kafkaTLS"],
    Mqtt: ["mqtt", "mqtts", "webMqtt", "webMqttTLS"],
    Stomp: ["stomp", "stomps", "webStomp", "webStompTLS"],
}


class Lifecycle:
    def __init__(self, site: Site) -> None:
        self.began, tls = time.monotonic(), issue_certificate(site)
        self.east, self.west = Region(site, "east", PREVIOUS, tls), Region(site, "west", PREVIOUS, tls)
        self.members = self.east.members + self.west.members
        self.ports = balance(site, self.members)
        self.provider = Provider(site, f"http://{HOST}:{self.ports['management']}/")
        self.with_password = Target("old-clients", "amqp", self.ports["amqp"], str(site.ca), "admin", "secret")
        token = self.provider.token(scope="rabbitmq.read:*/*/* rabbitmq.write:*/*/* rabbitmq.configure:*/*")
        self.new = [
            Flow(kind, Target(f"{kind.__name__}-{listener}", listener, self.ports[listener], str(site.ca), "ann", token))
            for kind, listeners in PROTOCOLS.items()
            for listener in listeners
        ]
        self.old, self.control = Flow(Amqp091, self.with_password), Flow(Amqp091, replace(self.with_password, name="control"))
        self.flows = [self.old, self.control, *self.new]
        site.callback(self.write_reports)

    def serves(self, situation: str) -> None:
        """Waits until every client has handled more messages than a prefetch holds."""
        goals = [(it, it.messages + PREFETCH + 2) for flow in self.flows for it in flow.publishers + flow.consumers]

        def stuck() -> str:
            return "\n".join(str(worker) for worker, goal in goals if worker.messages < goal)

        until(lambda: not stuck(), lambda: f"{situation}, and these clients are stuck:\n{stuck()}")
        print(f"{time.monotonic() - self.began:4.0f} s  {situation}: {len(goals)} clients are served", flush=True)

    def feed(self, flow: Flow) -> None:
        flow.publish(Amqp091, replace(self.with_password, name=flow.name))

    def start(self) -> None:
        self.east.bootstrap()
        for flow in self.flows:
            if flow.kind is not Mqtt:
                arguments = {"x-queue-type": "stream" if flow.kind is Kafka else "quorum"}
                self.east.api("PUT", f"queues/%2F/{flow.name}", durable=True, arguments=arguments)
                self.east.api("POST", f"bindings/%2F/e/amq.topic/q/{flow.name}", routing_key=flow.name)
                self.feed(flow)
        self.old.consume()
        self.west.follow(self.east)
        self.serves("the previous release runs")

    def upgrade(self) -> None:
        for member in self.members:
            member.binary = BROKER
            listeners: dict[str, dict[str, object]] = {name: {"listen": member.addresses[name]} for name in OPTIONAL}
            for name in PROTOCOLS[Kafka]:
                listeners[name] |= {"advertisedAddress": HOST, "advertisedPort": self.ports[name]}
            member.config |= {"clients": {"listeners": listeners}, "authentication": {"issuers": [self.provider.settings(self.provider.manual)]}}
        for member in self.west.members:
            member.restart()
        self.rolling_restart("is upgraded")
        until(lambda: self.east.first.health()["machineVersion"] == NEWEST, lambda: f"the machine version stays below {NEWEST}")
        for flow in self.new:
            flow.consume()
        until(
            lambda: all(it.is_subscribed for it in self.new), lambda: f"not subscribed: {[it.consumers for it in self.new if not it.is_subscribed]}"
        )
        for flow in self.new:
            if flow.kind is Mqtt:
                self.feed(flow)
            flow.publish(flow.kind, flow.target)
        self.serves(f"the machine version is {NEWEST}")

    def rolling_restart(self, result: str) -> None:
        for member in self.east.members:
            member.restart()
            self.east.catch_up()
            self.serves(f"{member.name} {result}")

    def crash(self, region: Region, member: Member) -> None:
        member.kill()
        self.serves(f"{member.name} is killed")
        member.start()
        region.catch_up()

    def drop_one(self) -> str:
        """Removes a message from the queue `control` behind the ledger's back."""
        while True:
            [taken] = self.west.api("POST", "queues/%2F/control/get", count=1, ackmode="ack_requeue_false", encoding="auto")
            message = message_of(taken["payload"].encode())
            if self.control.history.count(f"sent {message}") == 1:
                self.control.settled.add(message)
                return message
            # The queue may have a second copy of this one.
            self.control.settling(message)

    def drain(self) -> None:
        self.control.consume()
        for flow in self.flows:
            flow.is_draining = True
        publishers = [it for flow in self.flows for it in flow.publishers]
        until(lambda: all(it.is_done for it in publishers), lambda: f"no last confirm: {[it for it in publishers if not it.is_done]}")
        self.flows += [flow.replay() for flow in self.new if flow.kind is Kafka]
        # The ledger names what does not arrive.
        with suppress(AssertionError):
            until(lambda: all(flow.confirmed <= flow.settled for flow in self.flows), str)

    def run(self) -> None:
        self.start()
        self.upgrade()
        for member in self.east.members:
            self.crash(self.east, member)
        self.rolling_restart("is restarted")
        self.west.take_over(self.east)
        self.serves("west has taken over")
        self.crash(self.west, self.west.first)
        dropped = self.drop_one()
        self.drain()
        verdicts = {flow.name: judge(flow.history) for flow in self.flows}
        for name, verdict in verdicts.items():
            print(f"{name:25} {verdict.stdout.strip()}")
        control = verdicts.pop("control")
        assert control.returncode and control.stdout.splitlines()[1:] == [f"lost {dropped}"], f"control should have lost exactly {dropped}"
        assert not (broken := [name for name, verdict in verdicts.items() if verdict.returncode]), f"the ledger rejects {broken}"
        assert not (failed := [it.name for it in self.members if not it.health() or "panicked" in it.log()]), f"see the logs of {failed}"
        print(f"Passed. The ledger misses only {dropped} of control, which the test has dropped on purpose.")

    def write_reports(self) -> None:
        REPORTS.mkdir(parents=True, exist_ok=True)
        for member in self.members:
            (REPORTS / f"{member.name}.log").write_text(member.log())
        for flow in self.flows:
            (REPORTS / f"{flow.name}.history").write_text("\n".join(flow.history))
        (REPORTS / "clients.log").write_text("".join(f"{it}\n" for flow in self.flows for it in flow.publishers + flow.consumers))
        print(f"Logs and histories are in {REPORTS}.", flush=True)


@pytest.mark.skipif(not PREVIOUS.exists(), reason="needs the broker of a release: run make previous PREVIOUS=COMMIT")
def test_no_client_loses_a_message() -> None:
    with Site() as site:
        # The libraries would log each lost connection.
        logging.disable()
        site.callback(logging.disable, logging.NOTSET)
        Lifecycle(site).run()
