"""The keys and types of the management API's responses, against those that were recorded of RabbitMQ 4.2.

`make test-compat CASE=test_management FLAGS=--against-rabbitmq` records them again.
"""

import fnmatch
import json
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest

import servers
from management import ask
from management_shapes import PLUGINS, REQUESTS, SETTINGS, Filled, differences, filled, shape

RECORDED = Path(__file__).with_name("management_shapes.json")
LISTED = tomllib.loads(Path(__file__).with_name("management_differences.toml").read_text())["difference"]


def record(folder: Path) -> None:
    server, pids = servers.start_rabbitmq("4.2", folder, PLUGINS, SETTINGS)
    try:
        port = server.ready()[0]
        with filled(server.management(), port) as rabbitmq:
            lines = [f"{json.dumps(request)}: {json.dumps(shape(*rabbitmq.get(request)))}" for request in REQUESTS]
    finally:
        servers.end(pids)
    RECORDED.write_text("{\n" + ",\n".join(lines) + "\n}\n")


@pytest.fixture(scope="module")
def cluster(broker: Path, pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Filled]:
    """Another member serves the client, so its stats come over a peer connection."""
    if pytestconfig.option.against_rabbitmq:
        record(tmp_path_factory.mktemp("rabbitmq"))
    with servers.holdfast(str(broker), members=3) as server:
        ports = server.ready()
        with filled(server.management(), ports[1]) as holdfast:
            holdfast.names["PORT"] = str(ports[0])
            yield holdfast


def test_responses_have_rabbitmqs_keys_and_types(cluster: Filled) -> None:
    recorded = json.loads(RECORDED.read_text())
    found = {(request, path): how for request in REQUESTS for path, how in differences(recorded[request], shape(*cluster.get(request)))}
    unlisted, unused = dict(found), []
    for entry in LISTED:
        requests = [request for request in REQUESTS if any(fnmatch.fnmatchcase(request, it) for it in entry["requests"].split())]
        for key in entry["keys"].split():
            covered = [(request, path) for request, path in found if request in requests and fnmatch.fnmatchcase(path, f"*.{key}")]
            unlisted = {place: how for place, how in unlisted.items() if place not in covered}
            unused += [] if covered or entry.get("sometimes") else [key]
    assert not unlisted, "\n".join(f"{request} {path}: {how}" for (request, path), how in unlisted.items())
    assert not unused, "these differences are gone"


def test_nservicebus_finds_what_it_checks_at_its_start(cluster: Filled) -> None:
    assert cluster.get("overview")[1]["disable_stats"] is False
    assert any((it["name"], it["state"]) == ("stream_queue", "enabled") for it in cluster.get("feature-flags")[1])
    ask(cluster.address, "queues/%2F/endpoint", "PUT", {"durable": True, "arguments": {"x-queue-type": "quorum"}})
    queue = cluster.get("queues/%2F/endpoint")[1]
    assert (queue["effective_policy_definition"], "delivery_limit" in queue) == ({}, False)
    for limit, shown in (-1, "unlimited"), (100_000, 100_000):
        policy = {"pattern": "^endpoint$", "apply-to": "quorum_queues", "definition": {"delivery-limit": limit}, "priority": 0}
        assert ask(cluster.address, "policies/%2F/nsb.endpoint.delivery-limit", "PUT", policy)[0] in (201, 204)
        assert cluster.get("queues/%2F/endpoint")[1]["delivery_limit"] == shown


def test_a_vhost_may_be_named_quorum(cluster: Filled) -> None:
    assert [ask(cluster.address, path, "PUT", {"durable": True})[0] for path in ("vhosts/quorum", "queues/quorum/q")] == [201, 201]
    assert [cluster.get(f"queues/quorum{rest}")[0] for rest in ("", "/q", "/q/bindings", "/quorum/q/status")] == [200] * 4
    assert ask(cluster.address, "queues/quorum/q/contents", "DELETE")[0] == 204
