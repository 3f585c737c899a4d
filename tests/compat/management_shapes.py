"""Fills a server with one object of each kind, and describes the responses to GET requests by their keys and types."""

import contextlib
import dataclasses
import functools
import time
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote

import pika

from management import ask

PLUGINS = ("rabbitmq_shovel_management", "rabbitmq_federation_management", "rabbitmq_stream_management")
SETTINGS = "collect_statistics_interval = 500\nstream.listeners.tcp = none\n"
OBJECTS: dict[str, dict[str, Any]] = {
    "vhosts/v": {"description": "d", "tags": "t"},
    "users/u": {"password": "p", "tags": "monitoring"},
    "users/idle": {"password": "p", "tags": ""},
    "permissions/v/u": {"configure": ".*", "write": ".*", "read": ".*"},
    "topic-permissions/v/u": {"exchange": "amq.topic", "write": ".*", "read": ".*"},
    "vhost-limits/v/max-queues": {"value": 100},
    "user-limits/u/max-channels": {"value": 100},
    "global-parameters/g": {"value": {"a": 1}},
    "policies/v/p": {"pattern": "^(classic|quorum|x)$", "definition": {"max-length": 100, "alternate-exchange": "amq.fanout"}},
    "operator-policies/v/o": {"pattern": "^(classic|quorum)$", "definition": {"max-length": 50}, "apply-to": "queues"},
    "exchanges/v/x": {"type": "topic", "durable": True},
    "exchanges/v/y": {"type": "topic", "durable": True},
    "exchanges/v/federated": {"type": "topic", "durable": True},
    "queues/v/classic": {"durable": True, "arguments": {"x-queue-type": "classic"}},
    "queues/v/quorum": {"durable": True, "arguments": {"x-queue-type": "quorum", "x-delivery-limit": 5}},
    "queues/v/stream": {"durable": True, "arguments": {"x-queue-type": "stream"}},
    "parameters/shovel/%2F/s": {"value": {"src-uri": "amqp://", "src-queue": "from", "dest-uri": "amqp://", "dest-queue": "to"}},
    "parameters/federation-upstream/v/f": {"value": {"uri": "amqp:///%2F", "exchange": "amq.topic"}},
    "policies/v/f": {"pattern": "^federated$", "definition": {"federation-upstream": "f"}},
}
QUEUES = "classic", "quorum", "stream"
SAMPLES = "lengths_age=60&lengths_incr=5&msg_rates_age=60&msg_rates_incr=5"
REQUESTS = f"""
overview overview?disable_stats=true overview?{SAMPLES} cluster-name version extensions whoami auth auth/hash_password/p
nodes nodes/NODE nodes/NODE?memory=true nodes/NODE/memory nodes/NODE/memory/relative nodes/NODE/memory/ets nodes/absent
auth/attempts/NODE auth/attempts/NODE/source feature-flags deprecated-features deprecated-features/used
definitions definitions/v definitions/absent all-configuration
parameters parameters/shovel parameters/shovel/%2F parameters/shovel/%2F/s parameters/shovel/v/absent parameters/absent
parameters/federation-upstream/v/f global-parameters global-parameters/g global-parameters/absent
policies policies/v policies/v/p policies/v/absent policies/absent operator-policies operator-policies/v operator-policies/v/o
vhost-limits vhost-limits/v user-limits user-limits/u
connections connections?page=1 connections/CONNECTION connections/CONNECTION/channels connections/CONNECTION/sessions
connections/username/u connections/absent channels channels/CHANNEL channels/absent consumers consumers/v consumers/absent
exchanges exchanges?disable_stats=true exchanges/v exchanges/v/x exchanges/v/amq.default exchanges/v/absent exchanges/absent
exchanges/v/x/bindings/source exchanges/v/y/bindings/destination exchanges/v/absent/bindings/source
exchanges/v/absent/bindings/destination exchanges/absent/x/bindings/source
queues queues?page=1 queues?disable_stats=true queues?disable_stats=true&enable_queue_totals=true queues/detailed queues/v
queues/v/classic queues/v/quorum queues/v/stream queues/v/exclusive queues/v/classic?{SAMPLES} queues/v/absent queues/absent
queues/v/classic/bindings queues/v/absent/bindings queues/absent/classic/bindings
queues/quorum/v/quorum/status queues/quorum/v/absent/status
bindings bindings/v bindings/absent bindings/v/e/x/q/classic bindings/v/e/x/e/y bindings/v/e/x/q/classic/k bindings/v/e/x/e/y/k
bindings/v/e/x/q/absent bindings/v/e/absent/q/classic bindings/v/e/x/q/classic/absent
vhosts vhosts/v vhosts/absent vhosts/v/permissions vhosts/v/topic-permissions vhosts/v/connections vhosts/v/channels
users users/u users/absent users/without-permissions users/u/permissions users/u/topic-permissions users/u/queues
permissions permissions/v/u permissions/v/absent topic-permissions topic-permissions/v/u topic-permissions/v/u/amq.topic
aliveness-test/%2F healthchecks/node healthchecks/node/NODE
health/checks/alarms health/checks/local-alarms health/checks/virtual-hosts health/checks/is-in-service
health/checks/ready-to-serve-clients health/checks/below-node-connection-limit health/checks/reached-target-cluster-size
health/checks/metadata-store/initialized health/checks/metadata-store/initialized/with-data
health/checks/certificate-expiration/1/days health/checks/port-listener/PORT health/checks/port-listener/1
health/checks/protocol-listener/amqp health/checks/protocol-listener/absent health/checks/node-is-quorum-critical
health/checks/quorum-queues-without-elected-leaders/all-vhosts health/checks/quorum-queues-without-elected-leaders/vhost/v
health/checks/quorum-queues-without-elected-leaders/all-vhosts/pattern/q
health/checks/quorum-queues-without-elected-leaders/vhost/v/pattern/q
shovels shovels/%2F shovels/vhost/%2F/s federation-links federation-links/v federation-links/state/down
stream/connections stream/connections/v stream/consumers stream/consumers/v stream/publishers stream/publishers/v
stream/publishers/v/stream
""".split()
# The keys below these are the user's data, or names of members.
OPAQUE = {"arguments", "definition", "effective_policy_definition", "client_properties", "value", "cluster_state", "open_files", "limits"}


@dataclasses.dataclass
class Filled:
    """A server with objects and a client."""

    address: str
    names: dict[str, str]

    def get(self, request: str) -> tuple[int, Any]:
        for placeholder, name in self.names.items():
            request = request.replace(placeholder, quote(name, safe=""))
        return ask(self.address, request)


def has_stats(address: str) -> bool:
    """Both servers collect statistics in the background."""

    def get(path: str) -> Any:
        return ask(address, path)[1]

    queues = [get(f"queues/v/{name}") for name in QUEUES]
    links = [*(it["state"] for it in get("shovels")), *(it["status"] for it in get("federation-links"))]
    has_counts = all(it.get("messages") and "messages_details" in it and it.get("consumer_details") for it in queues)
    has_channels = any("deliver" in it.get("message_stats", {}) for it in get("vhosts/v/channels"))
    return has_counts and has_channels and links == ["running"] * 2 and "publish_in" in get("exchanges/v/x").get("message_stats", {})


@contextlib.contextmanager
def filled(address: str, port: int) -> Iterator[Filled]:
    for path, body in OBJECTS.items():
        assert ask(address, path, "PUT", body)[0] in (201, 204), path
    for destination in [*(f"q/{name}" for name in QUEUES), "e/y"]:
        assert ask(address, f"bindings/v/e/x/{destination}", "POST", {"routing_key": "k"})[0] == 201
    login = pika.PlainCredentials("u", "p")
    parameters = pika.ConnectionParameters("127.0.0.1", port, "v", login, heartbeat=0, client_properties={"connection_name": "c"})
    with pika.BlockingConnection(parameters) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("exclusive", exclusive=True)
        for exchange in ["x"] * 10 + ["y"]:
            channel.basic_publish(exchange, "k", b"m", pika.BasicProperties(timestamp=1, delivery_mode=2))
        for name in "exclusive", "classic":
            channel.basic_get(name)
        channel.basic_ack(0, multiple=True)
        channel.basic_qos(prefetch_count=1)
        for name in QUEUES:
            channel.basic_consume(name, lambda *_: None, arguments={"x-stream-offset": "first"} if name == "stream" else None)
        deadline = time.monotonic() + 90
        while not has_stats(address):
            assert time.monotonic() < deadline, "the server shows no statistics"
            connection.sleep(0.2)
        own = next(it for it in ask(address, "vhosts/v/channels")[1] if it["user"] == "u")
        names = {"NODE": own["node"], "CONNECTION": own["connection_details"]["name"], "CHANNEL": own["name"], "PORT": str(port)}
        yield Filled(address, names)


def shape(status: int, body: Any) -> Any:
    """A body with types in place of its values, or the status of an error."""
    return shape_of(body) if status == 200 else status


def shape_of(value: Any, key: str = "") -> Any:
    """A list has one item, with the keys of all."""
    if isinstance(value, list):
        items = [shape_of(item) for item in value]
        return [functools.reduce(merged, items)] if items else []
    if isinstance(value, dict):
        return {} if key in OPAQUE else {name: shape_of(item, name) for name, item in sorted(value.items())}
    return {str: "text", bool: "flag", int: "number", float: "number", type(None): None}[type(value)]


def merged(one: Any, other: Any) -> Any:
    if isinstance(one, dict) and isinstance(other, dict):
        return {key: merged(one.get(key), other.get(key)) for key in sorted(one | other)}
    return one or other or (other if one is None else one)


def differences(expected: Any, found: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """Paths such as `.queue.name`. A null and an empty list fit every type, and further keys are no difference."""
    if isinstance(expected, dict) and isinstance(found, dict):
        for key, value in expected.items():
            if key in found:
                yield from differences(value, found[key], f"{path}.{key}")
            elif value is not None:
                yield f"{path}.{key}", "is missing"
    elif isinstance(expected, list) and isinstance(found, list):
        for one, other in zip(expected, found, strict=False):
            yield from differences(one, other, path)
    elif expected != found and None not in (expected, found):
        yield path or ".STATUS", f"is {str(found)[:40]}, not {str(expected)[:40]}"
