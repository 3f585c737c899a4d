"""RabbitMQ's export of shovels and upstreams is imported, and the status of the links has RabbitMQ's fields."""

from typing import Any

import pytest

from harness.brokers import Broker, Case, holdfast, quoted, rabbitmq, until

pytestmark = [pytest.mark.slow, pytest.mark.needs("micromamba")]

# Fields whose values differ between any two brokers, and those that Holdfast does not have.
VARYING = {"node", "timestamp", "id", "forwarded", "pending", "remaining", "remaining_unacked"}
LACKING = {"local_connection", "local_channel"}


def running(broker: Broker, route: str, vhost: str, count: int) -> list[dict[str, Any]]:
    """Waits until this many links run, and returns their status, in the same order for every broker."""

    def probe() -> list[dict[str, Any]] | None:
        found = [link for link in broker.api("GET", route, vhost) if link.get("state", link.get("status")) == "running"]
        return sorted(found, key=lambda link: (link["type"], link.get("name"))) if len(found) == count else None

    return until(f"{count} {route} of {broker.name} run", probe)


def parameters(broker: Broker, vhost: str) -> dict[tuple[str, str], Any]:
    return {(it["component"], it["name"]): it["value"] for it in broker.api("GET", "parameters") if it["vhost"] == vhost}


class Exported(Case):
    def test_links_of_an_export_run_and_have_the_same_status(self) -> None:
        old, new = rabbitmq(), holdfast()
        vhost, far = self.vhost(old, new), self.vhost(old)
        local, remote = f"amqp:///{quoted(vhost)}", old.uri(far)
        old.declare(vhost, "federated")
        old.declare(vhost, "out", {"x-max-length": 100})
        old.declare(far, "federated")
        old.api("PUT", "exchanges", vhost, "federated", body={"type": "topic", "durable": True})
        queues = {"src-uri": [f"{remote}?heartbeat=10"], "src-queue": "in", "src-queue-args": {}, "dest-uri": local, "dest-queue": "out"}
        older_names = {"prefetch-count": 5, "delete-after": "never", "add-forward-headers": True, "publish-properties": {"priority": 1}}
        exchanges = {"src-uri": local, "src-exchange": "amq.topic", "src-exchange-key": "#", "dest-uri": remote, "dest-exchange": "amq.fanout"}
        old.set_parameter("shovel", vhost, "queues", queues | {"src-protocol": "amqp091", "dest-publish-properties": {}, "reconnect-delay": 1})
        old.set_parameter("shovel", vhost, "exchanges", exchanges | older_names | {"ack-mode": "on-publish"})
        old.set_parameter("federation-upstream", vhost, "far", {"uri": remote, "expires": 3600000, "max-hops": 2, "trust-user-id": False})
        old.set_parameter("federation-upstream-set", vhost, "set", [{"upstream": "far", "prefetch-count": 10}])
        old.api("PUT", "policies", vhost, "federate", body={"pattern": "^federated$", "definition": {"federation-upstream-set": "set"}})
        expected = {route: running(old, route, vhost, 2) for route in ("shovels", "federation-links")}

        export = old.api("GET", "definitions")
        kinds = ("parameters", "policies", "exchanges", "queues", "bindings")
        new.api("POST", "definitions", body={kind: [it for it in export[kind] if it["vhost"] == vhost] for kind in kinds})
        self.assertEqual(parameters(new, vhost), parameters(old, vhost))
        for route, links in expected.items():
            for theirs, ours in zip(links, running(new, route, vhost, 2), strict=True):
                self.assertEqual(theirs.keys() - ours.keys() - LACKING, set(), route)
                same = theirs.keys() - VARYING - LACKING
                self.assertEqual({field: ours[field] for field in same}, {field: theirs[field] for field in same})
