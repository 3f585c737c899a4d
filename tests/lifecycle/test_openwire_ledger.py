"""ActiveMQ's client with `failover:` through kills, partitions, a rolling restart and a switchover, judged by the ledger."""

import collections
import signal
import subprocess
import threading

import pytest

from cases.openwire.programs import INSTALLED, failover_url, java
from harness import brokers
from harness.relay import Relay
from identity import ADMIN, BROKER, Site, http, until
from link_delays import connections
from regions import HOST, Member, Region, issue_certificate
from traffic import judge

pytestmark = [pytest.mark.slow, pytest.mark.needs("openwire", "tools")]

PRODUCERS = {"kept": 3, "plain": 1, "transacted": 1}


def port_of(address: str) -> int:
    return int(address.rpartition(":")[2])


def behind_a_relay(member: Member, site: Site) -> Relay:
    relay = site.enter_context(Relay(port_of(member.addresses["peer"])))
    member.addresses["peer"] = member.config["advertise"]["peer"] = f"{HOST}:{relay.port}"
    return relay


class Clients:
    def __init__(self, site: Site, ports: list[int]) -> None:
        timeouts = "&nested.wireFormat.maxInactivityDuration=4000&nested.wireFormat.maxInactivityDurationInitalDelay=2000"
        settings = {"broker-url": failover_url(ports, timeouts), "user": "admin", "password": "secret"}
        command = java(*(f"-Dspring.activemq.{name}={value}" for name, value in settings.items()), "Ledger")
        self.program = site.enter_context(brokers.client_program(command, INSTALLED, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.histories = collections.defaultdict[str, list[str]](list)
        # By queue, step and producer.
        self.messages = collections.defaultdict[tuple[str, str, str], set[str]](set)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        for line in self.program.stdout or ():
            queue, step, message, *consumer = line.split()
            self.histories[queue].append(" ".join([step, message, *consumer]))
            self.messages[queue, step, message.partition(".")[0]].add(message)

    def are_served(self, situation: str) -> None:
        workers = [(queue, "confirmed", str(it)) for queue, count in PRODUCERS.items() for it in range(count)]
        goals = {it: len(self.messages[it]) + 10 for it in [*workers, ("plain", "settling", "0"), ("transacted", "settling", "0")]}

        def stuck() -> list[tuple[str, str, str]]:
            assert self.program.poll() is None, f"{situation}, and the clients have failed"
            return [it for it, goal in goals.items() if len(self.messages[it]) < goal]

        until(lambda: not stuck(), lambda: f"{situation}, and these are stuck: {stuck()}")
        print(situation, flush=True)

    def missing(self) -> list[str]:
        producers = [(queue, str(it)) for queue, count in PRODUCERS.items() for it in range(count)]
        return [f"{queue} {it}" for queue, by in producers for it in self.messages[queue, "confirmed", by] - self.messages[queue, "settling", by]]

    def drain(self) -> None:
        print(file=self.program.stdin, flush=True)
        until(lambda: len(self.histories["producers"]) == sum(PRODUCERS.values()), lambda: "a producer has no last response")
        until(lambda: not self.missing(), lambda: f"lost: {self.missing()}")


def isolate(member: Member, region: Region, relays: list[Relay], clients: Clients) -> None:
    """It keeps running, and its clients wait there, while the others elect leaders and go on."""

    def is_its_port(port: int) -> bool:
        return any(int(near) == port for near, _ in connections([member.runs[-1].child.pid]))

    for relay in relays:
        if relay.port == port_of(member.addresses["peer"]):
            relay.cut()
        else:
            relay.cut_from(is_its_port)
    until(lambda: member.health()["groups"]["withoutLeader"], lambda: f"{member.name} is not isolated")
    others = [it for it in region.members if it is not member]
    # A change of the metadata returns only when the isolated member's lease has ended.
    change = f"http://{others[0].addresses['management']}/api/vhosts/without-{member.name}"
    until(lambda: not any(it.health()["groups"]["withoutLeader"] for it in others), lambda: "the majority has no leaders")
    until(lambda: http("PUT", change, b"{}", ADMIN)[0] < 300, lambda: "the majority does not serve")
    for relay in relays:
        relay.heal()
    clients.are_served(f"{member.name} was cut off from its peers")


def partition(region: Region, relays: list[Relay], clients: Clients) -> None:
    for relay in relays:
        relay.cut()
    until(lambda: all(it.health()["groups"]["withoutLeader"] for it in region.members), lambda: "the partition has no effect")
    for relay in relays:
        relay.heal()
    clients.are_served("all members were cut off from each other")
    for member in region.members:
        region.catch_up()
        isolate(member, region, relays, clients)
        region.catch_up()
        member.runs[-1].child.send_signal(signal.SIGSTOP)
        try:
            clients.are_served(f"{member.name} is silent towards peers and clients")
        finally:
            member.runs[-1].child.send_signal(signal.SIGCONT)


def test_nothing_is_lost_or_stored_twice() -> None:
    with Site() as site:
        tls = issue_certificate(site)
        east, west = Region(site, "east", BROKER, tls), Region(site, "west", BROKER, tls)
        ports = {member: site.port() for member in east.members + west.members}
        for member, port in ports.items():
            member.config["clients"] = {"listeners": {"openwire": {"listen": f"{HOST}:{port}"}}}
        relays = [behind_a_relay(member, site) for member in east.members]
        east.bootstrap()
        west.follow(east)
        clients = Clients(site, list(ports.values()))
        clients.are_served("the cluster runs")
        for member in east.members:
            member.kill()
            clients.are_served(f"{member.name} is killed")
            member.start()
            east.catch_up()
        partition(east, relays, clients)
        for member in east.members:
            east.catch_up()
            member.restart()
            clients.are_served(f"{member.name} is restarted")
        east.catch_up()
        west.take_over(east)
        clients.are_served("west has taken over")
        clients.drain()
        for queue in PRODUCERS:
            verdict = judge(clients.histories[queue])
            print(f"{queue:10} {verdict.stdout.strip()}")
            assert not verdict.returncode
        # The ledger allows a second copy that is marked as redelivered. This queue was read without a fault.
        copies = collections.Counter(line for line in clients.histories["kept"] if line.startswith("settling"))
        assert not [line for line, count in copies.items() if count > 1]
