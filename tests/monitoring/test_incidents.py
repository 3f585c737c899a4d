"""Takes three members and a standby through incidents. For each, a panel of the chart's dashboard must name the cause.

A real Prometheus scrapes them as the chart's PodMonitor says, and evaluates the panels' queries. There is no operator.
"""

import contextlib
import json
import os
import re
import signal
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml
from confluent_kafka import Consumer, Producer, TopicPartition

import link_delays
import servers
from harness import brokers
from harness.brokers import PATIENCE, until
from test_alerts import render
from test_rabbitmq_dashboards import scraping

pytestmark = [pytest.mark.slow, pytest.mark.needs("root", "helm", "prometheus")]

PANELS = {it["title"]: it for it in json.loads((servers.ROOT / "charts/holdfast/monitoring/dashboard.json").read_text())["panels"]}
VARIABLES = {"namespace": "shop", "cluster": "orders", "__rate_interval": "8s"}
ALL_UP = {"dev-0": 1, "dev-1": 1, "dev-2": 1}
Shown = dict[str, float]


def jobs(clusters: dict[str, Path]) -> list[dict[str, object]]:
    """Translates the PodMonitor as the Prometheus Operator does, for the members in each `dev.json`."""
    rendered = render(str(servers.CACHE / "bin/helm"), "podmonitor.yaml", "podMonitor", "--set=monitoring.podMonitor.perObject.enabled=true")
    monitor = next(yaml.safe_load_all(rendered.replace("sourceLabels", "source_labels").replace("targetLabel", "target_label")))
    pods = []
    for cluster, described in clusters.items():
        for member in json.loads(described.read_text())["members"]:
            found = {"namespace": "shop", "pod_name": member["name"], "pod_label_app_kubernetes_io_instance": cluster}
            labels = {f"__meta_kubernetes_{key}": value for key, value in found.items()}
            pods.append({"targets": [member["http"]], "labels": labels | {"namespace": "shop", "pod": member["name"], "job": "brokers"}})
    keys = {"path": "metrics_path", "params": "params", "relabelings": "relabel_configs", "metricRelabelings": "metric_relabel_configs"}
    endpoints = monitor["spec"]["podMetricsEndpoints"]
    return [{"job_name": it["path"], "static_configs": pods, **{keys[key]: it[key] for key in it.keys() & keys}} for it in endpoints]


@dataclass
class Site:
    cluster: brokers.Holdfast
    network: link_delays.Network
    archive: Path
    prometheus: str

    def query(self, expression: str) -> list[dict[str, Any]]:
        expression = re.sub(r"\$([a-z_]+)", lambda it: VARIABLES[it[1]], expression)
        with urllib.request.urlopen(f"http://{self.prometheus}/api/v1/query?query={urllib.parse.quote(expression)}", timeout=PATIENCE) as response:
            return json.load(response)["data"]["result"]

    def panel(self, title: str) -> Shown:
        """The values by their legends, in the order shown."""
        found = ((target["legendFormat"], it) for target in PANELS[title].get("targets", []) for it in self.query(target["expr"]))
        return {legend.replace("{{", "{").replace("}}", "}").format_map(it["metric"]): float(it["value"][1]) for legend, it in found}

    def expect(self, title: str, wanted: Shown | Callable[[Shown], bool], meanwhile: Callable[[], None] = lambda: None) -> None:
        def is_shown() -> bool:
            meanwhile()
            shown = self.panel(title)
            return wanted(shown) if callable(wanted) else shown == wanted

        try:
            until(f"the panel {title}", is_shown)
        finally:
            print(f"{title}: {self.panel(title)}")

    def kafka(self) -> dict[str, str]:
        return {"bootstrap.servers": self.cluster.members()[0]["kafka"]}

    @contextlib.contextmanager
    def frozen(self, member: int) -> Iterator[None]:
        pid = self.cluster.members()[member]["pid"]
        os.kill(pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(pid, signal.SIGCONT)


@pytest.fixture(scope="module")
def running(broker: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    archive = tmp_path_factory.mktemp("incidents") / "archive"
    with (
        link_delays.own_network() as network,
        brokers.new_holdfast("orders", 3, [f"--archive={archive}"], {"HOLDFAST_AVOID_SLOW_MEMBERS": "false"}) as cluster,
        servers.holdfast(str(broker), 1, [f"--standby-of={archive}"]) as standby,
    ):
        # librdkafka resolves no IPv4 address while 127.0.0.1 is the only one.
        link_delays.ip("address add 127.0.0.2/8 dev lo")
        cluster.declare("/", "log", {"x-queue-type": "stream"})
        until("the standby", standby.described.exists)
        with scraping(jobs({"orders": cluster.described, "spare": standby.described})) as prometheus:
            yield Site(cluster, network, archive, prometheus)


@pytest.fixture
def site(running: Site) -> Site:
    """Each incident starts from a healthy first screen."""
    running.expect("Members", ALL_UP)
    running.expect("Quorum", {"quorum": 1})
    running.expect("Missing replicas", {"under-replicated": 0, "without quorum": 0})
    return running


def test_every_query_is_valid_and_single_objects_are_scraped(site: Site) -> None:
    for title in PANELS:
        site.panel(title)
    until("the stream's series", lambda: site.query('rabbitmq_detailed_queue_messages{messagequeuecluster="orders", queue="log"}'))
    until("both targets of all four members", lambda: len(site.query("up")) == 8)
    assert len(site.query('up{messagequeuecluster="orders"}')) == 3


def test_a_member_is_down(site: Site) -> None:
    with site.frozen(1):
        site.expect("Members", ALL_UP | {"dev-1": 0})
        site.expect("Missing replicas", lambda it: it.get("under-replicated", 0) > 0 and it.get("without quorum") == 0)
        site.expect("Quorum", {"quorum": 1})


def test_quorum_is_lost(site: Site) -> None:
    with site.frozen(0), site.frozen(2):
        site.expect("Quorum", {"quorum": 0})
        site.expect("Members", {"dev-0": 0, "dev-1": 1, "dev-2": 0})
        site.expect("Missing replicas", lambda it: it.get("without quorum", 0) > 0)


def test_the_network_is_slow(site: Site) -> None:
    producer, round_trip_s = Producer(site.kafka()), 0.3

    def publish() -> None:
        site.cluster.publish("/", "log", ["m"])
        producer.produce("log", b"m")
        assert producer.flush(PATIENCE) == 0

    medians = "amqp091 p50", "kafka p50"
    site.expect("Confirm latency", lambda it: all(it.get(line, 1) < round_trip_s for line in medians), publish)
    leader = site.cluster.api("GET", "queues", "/", "log")["leader"].rpartition("@")[2]
    site.expect("Commit latency", lambda it: it.get(leader, 1) < round_trip_s, publish)
    pids = {it["name"]: it["pid"] for it in site.cluster.members()}
    with site.network.delayed(pids.pop(leader), list(pids.values()), round_trip_s / 2):
        site.expect("Confirm latency", lambda it: all(it.get(line, 0) >= round_trip_s for line in medians), publish)
        site.expect("Commit latency", lambda it: it.get(leader, 0) >= round_trip_s, publish)


def test_consumers_have_stopped(site: Site) -> None:
    sizes = {'for"got\\ten': 1} | {f"jobs-{size}": size for size in range(2, 14)}
    for queue, size in sizes.items():
        site.cluster.declare("/", queue)
        site.cluster.publish("/", queue, ["m"] * size)
        site.expect("Oldest messages", lambda it: it.get('for"got\\ten (/)', 0) > 5)
    site.cluster.api("PUT", "holdfast", "topics", "/", "clicks", body={"partitions": 6})
    producer = Producer(site.kafka())
    for number in range(6000):
        producer.produce("clicks", b"m", partition=number % 6)
    assert producer.flush(PATIENCE) == 0
    for group, offset in ("billing", 100), ("search", 1000):
        with contextlib.closing(Consumer(site.kafka() | {"group.id": group})) as consumer:
            consumer.commit(offsets=[TopicPartition("clicks", it, offset) for it in range(6)], asynchronous=False)
    site.expect("Lagging groups", {"kafka:billing (/)": 5400})
    site.expect("Lagging groups by time", lambda it: list(it) == ["kafka:billing (/)"])
    site.expect("Largest queues", lambda it: list(it.items()) == [(f"jobs-{size} (/)", size) for size in range(13, 3, -1)])
    site.expect("Messages in queues", {"waiting": sum(sizes.values()), "unacknowledged": 0})
    site.expect("Oldest messages", lambda it: list(it)[:1] == ['for"got\\ten (/)'])


def test_a_user_floods_the_cluster_over_short_connections(site: Site) -> None:
    site.cluster.api("PUT", "users", "importer", body={"password": "secret", "tags": ""})
    site.cluster.api("PUT", "permissions", "/", "importer", body={"configure": "", "write": ".*", "read": ""})

    def flood() -> None:
        with site.cluster.channel(login="importer:secret") as channel:
            for _ in range(1000):
                channel.basic_publish("", "log", b"m")
        site.cluster.publish("/", "log", ["m"])

    site.expect("Busiest users", lambda it: list(it) == ["importer", "guest"], flood)


def test_object_storage_is_unavailable(site: Site) -> None:
    site.expect("Archive age", lambda it: it.get("recovery point", 99) < 10)
    site.expect("Standby age", lambda it: it.get("shop/spare", 99) < 15)
    site.archive.rename(site.archive.with_name("unmounted"))
    site.archive.touch()
    site.expect("Archive age", lambda it: it.get("recovery point", 0) > 20)
    site.expect("Standby age", lambda it: it.get("shop/spare", 0) > 20)
