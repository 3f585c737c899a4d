"""What monitoring tools and typed clients ask of the management API, with `rabbitmqCompatibility`."""

import http.client
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import servers
from management import ask
from management_shapes import REQUESTS, Filled, filled

# Zabbix's node template has no default for these, and Nagios's server check divides by the totals.
NODE_FIGURES = "disk_free disk_free_limit fd_used fd_total mem_used mem_limit proc_used proc_total sockets_used sockets_total uptime"
QUEUE_FIGURES = "consumers memory messages messages_ready messages_unacknowledged"


@pytest.fixture(scope="module")
def cluster(broker: Path) -> Iterator[Filled]:
    with servers.holdfast(str(broker), members=3, environment={"HOLDFAST_RABBITMQ_COMPATIBILITY": "4.3"}) as server:
        ports = server.ready()
        with filled(server.management(), ports[1]) as holdfast:
            yield holdfast


def request(cluster: Filled, path: str, headers: dict[str, str]) -> tuple[str | None, Any]:
    """The challenge and the body."""
    connection = http.client.HTTPConnection(cluster.address, timeout=30)
    connection.request("GET", f"/api/{path}", headers=headers)
    with connection.getresponse() as response:
        return response.getheader("www-authenticate"), json.load(response)


def node_names(value: Any) -> Iterator[str]:
    for item in value if isinstance(value, list) else []:
        yield from node_names(item)
    for key, item in value.items() if isinstance(value, dict) else []:
        if key in ("node", "leader", "Node Name"):
            yield item
        yield from item if key in ("members", "online", "cluster_state") else node_names(item)


def test_nagios_is_asked_for_rabbitmqs_realm(cluster: Filled) -> None:
    assert request(cluster, "overview", {})[0] == 'Basic realm="RabbitMQ Management"'


def test_every_response_has_rabbitmqs_node_names(cluster: Filled) -> None:
    names = {node["name"] for node in cluster.get("nodes")[1]}
    assert names == {f"rabbit@dev-{number}" for number in range(3)}
    for path in REQUESTS:
        status, body = cluster.get(path)
        assert set(node_names(body)) <= names, path
        assert status == 200 or "NODE" not in path or path.endswith("ets"), path


def test_the_console_keeps_the_names_of_members(cluster: Filled) -> None:
    queue = request(cluster, "queues/v/quorum", {"authorization": "Basic Z3Vlc3Q6Z3Vlc3Q=", "x-holdfast-console": "1"})[1]
    assert sorted(copy["name"] for copy in queue["copies"]) == queue["members"]
    assert cluster.get("queues/v/quorum")[1]["publishers"] == len(queue["publishers"]) == 1


def test_zabbix_and_nagios_find_the_figures_of_another_member(cluster: Filled) -> None:
    node = cluster.get("nodes/rabbit@dev-1?memory=true")[1]
    assert [key for key in NODE_FIGURES.split() if not node.get(key)] == []
    assert node["run_queue"] < node["proc_used"] < node["proc_total"]
    assert (node["running"], node["mem_alarm"], node["disk_free_alarm"], node["partitions"]) == (True, False, False, [])
    queue = next(it for it in cluster.get("queues")[1] if it["name"] == "classic")
    assert [key for key in QUEUE_FIGURES.split() if not queue.get(key)] == []
    assert cluster.get("health/checks/node-is-mirror-sync-critical")[0] == 200


def test_easynetq_knows_the_algorithms_of_listed_users_and_their_hashes_survive(cluster: Filled) -> None:
    assert {user["hashing_algorithm"] for user in cluster.get("users")[1]} == {"rabbit_password_hashing_sha256"}
    assert {user["hashing_algorithm"] for user in cluster.get("definitions")[1]["users"]} == {"argon2id"}
    assert ask(cluster.address, "users/copy", "PUT", cluster.get("users/u")[1])[0] == 201
    assert [ask(cluster.address, "whoami", login=f"copy:{password}")[0] for password in ("p", "wrong")] == [200, 401]
