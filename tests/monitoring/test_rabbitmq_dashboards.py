"""Checks that RabbitMQ's Grafana dashboards "Overview" and "Quorum-Queues-Raft" have data with Holdfast.

Starts three members and a Prometheus that scrapes them. Then sends the dashboards' queries, which join each series with
the one that names the member and the cluster. A panel is empty if its query has no result.
"""

import contextlib
import json
import re
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pika
import pytest
from pika.exceptions import UnroutableError

from dev_cluster import DevCluster
from servers import CACHE

pytestmark = [pytest.mark.slow, pytest.mark.needs("prometheus")]

PROMETHEUS = CACHE / "prometheus/usr/bin/prometheus"
# The data are complete after two scrapes, which are a second apart. Only a defect takes longer than this.
PATIENCE_S = 120

# The series of the panels, without their common prefix. These show a present state.
STATES = [
    "channels", "connections", "queues", "global_consumers", "global_publishers", "queue_messages_ready", "queue_messages_unacked",
    "process_resident_memory_bytes", "resident_memory_limit_bytes", "disk_space_available_bytes", "disk_space_available_limit_bytes",
    "process_max_fds", "process_open_fds", "raft_term", "raft_commit_latency_seconds",
    "raft_commit_index", "raft_last_written_index", "raft_snapshot_index",
    "raft_log_commit_index", "raft_log_last_written_index", "raft_log_snapshot_index",
]
# These are counters, which `work` increases at each member.
GROWING = [
    "connections_opened_total", "connections_closed_total", "channels_opened_total", "channels_closed_total",
    "queues_declared_total", "queues_created_total", "queues_deleted_total", "message_size_bytes_sum", "message_size_bytes_count",
]
GROWING += [f"global_messages_{what}_total" for what in (
    "received", "received_confirm", "confirmed", "routed", "unroutable_dropped", "unroutable_returned",
    "delivered", "delivered_consume_auto_ack", "delivered_consume_manual_ack", "redelivered", "acknowledged",
    "delivered_get_auto_ack", "delivered_get_manual_ack", "get_empty",
)]
# The upper limits of the buckets for message sizes. Each bucket includes the smaller messages.
SIZES = ["100.0", "1000.0", "10000.0", "100000.0", "1e+06", "1e+07", "5e+07", "1e+08", "+Inf"]
GROWING += [f'message_size_bytes_bucket{{le="{size}"}}' for size in SIZES]
VERSIONS = "erlang_uptime_seconds * on (instance, job) group_left (rabbitmq_version, erlang_version) rabbitmq_build_info"


def test_each_panel_has_data(broker: Path) -> None:
    with contextlib.ExitStack() as stack:
        cluster = DevCluster(broker)
        stack.callback(cluster.stop)
        members = [member["http"] for member in cluster.settings["members"]]
        job = {"job_name": "brokers", "static_configs": [{"targets": members, "labels": {"namespace": "shop"}}]}
        prometheus = stack.enter_context(scraping([job]))
        until = time.monotonic() + PATIENCE_S
        empty = ["all"]
        while empty and time.monotonic() < until:
            for member in range(len(members)):
                work(cluster, member)
            empty = without_data(prometheus, len(members))
    if empty:
        pytest.fail("these queries have no data of some member, so panels of RabbitMQ's dashboards are empty:\n  " + "\n  ".join(empty))


@contextlib.contextmanager
def scraping(jobs: list[dict[str, object]]) -> Iterator[str]:
    """Runs a Prometheus that scrapes these jobs every second. Yields its address."""
    with tempfile.TemporaryDirectory(prefix="holdfast-prometheus-") as folder:
        configuration, log = Path(folder) / "prometheus.json", Path(folder) / "log"
        configuration.write_text(json.dumps({"global": {"scrape_interval": "1s"}, "scrape_configs": jobs}))
        command = [PROMETHEUS, f"--config.file={configuration}", f"--storage.tsdb.path={folder}/data", "--web.listen-address=127.0.0.1:0"]
        with log.open("w") as output:
            process = subprocess.Popen(command, stdout=output, stderr=subprocess.STDOUT)
        try:
            yield address_in(log, process)
        finally:
            process.terminate()
            process.wait(30)


def address_in(log: Path, process: subprocess.Popen[bytes]) -> str:
    until = time.monotonic() + PATIENCE_S
    while time.monotonic() < until and process.poll() is None:
        text = log.read_text()
        listening = re.search(r'msg="Listening on" address=(\S+)', text)
        if listening and "ready to receive web requests" in text:
            return listening[1]
        time.sleep(0.1)
    raise RuntimeError(f"Prometheus did not start:\n{log.read_text()[-2000:]}")


def work(cluster: DevCluster, member: int) -> None:
    """Does everything at one member that the panels count."""
    connection = cluster.connect("dashboards", member)
    channel = connection.channel()
    channel.basic_publish("", "nowhere", b"dropped")
    channel.confirm_delivery()
    with contextlib.suppress(UnroutableError):
        channel.basic_publish("", "nowhere", b"returned", mandatory=True)
    queue = f"dashboards-{member}"
    channel.queue_declare(queue, durable=True)
    channel.basic_get(queue)
    for body in (b"got", b"got", b"consumed", b"consumed"):
        channel.basic_publish("", queue, body, pika.BasicProperties(delivery_mode=2))
    channel.basic_get(queue, auto_ack=True)
    rejected, _, _ = channel.basic_get(queue)
    channel.basic_reject(rejected.delivery_tag, requeue=True)
    for auto_ack in (False, True):
        consumed, _, _ = next(channel.consume(queue, auto_ack=auto_ack))
        if not auto_ack:
            channel.basic_ack(consumed.delivery_tag)
        channel.cancel()
    channel.queue_delete(queue)
    connection.close()


def without_data(prometheus: str, members: int) -> list[str]:
    """Returns the queries without a result for some member, or whose counter has not grown there."""
    clusters = {labels["rabbitmq_cluster"] for labels in ask(prometheus, "rabbitmq_identity_info")}
    if len(clusters) != 1:
        return [f"rabbitmq_identity_info, which names the clusters {clusters}"]
    identity = f'rabbitmq_identity_info{{namespace="shop", rabbitmq_cluster="{clusters.pop()}", rabbitmq_endpoint="aggregated"}}'

    def joined(values: str) -> str:
        return f"{values} * on (instance, job) group_left (rabbitmq_cluster, rabbitmq_node) {identity}"

    queries = [joined(f"rabbitmq_{state}") for state in (*STATES, VERSIONS)]
    queries += [joined(f"increase(rabbitmq_{series}[5m])") + " > 0" for series in GROWING]
    return [query for query in queries if len({labels.get("rabbitmq_node") for labels in ask(prometheus, query)} - {None}) < members]


def ask(prometheus: str, query: str) -> list[dict[str, str]]:
    """Returns the labels of each series that the query finds."""
    url = f"http://{prometheus}/api/v1/query?{urllib.parse.urlencode({'query': query})}"
    with urllib.request.urlopen(url, timeout=20) as answer:
        return [series["metric"] for series in json.load(answer)["data"]["result"]]
