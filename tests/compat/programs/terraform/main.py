"""Terraform with its provider for RabbitMQ: creates the objects of objects.tf, changes, imports and destroys them."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from pathlib import Path
from urllib.parse import urlsplit

from checks import check
from management import ask

HERE = Path(__file__).resolve().parent
API = urlsplit(os.environ["MANAGEMENT_URL"]).netloc
AMQP = urlsplit(os.environ["AMQP_URL"]).netloc.rpartition("@")[2]
# Without this file, Terraform would look for the provider in its registry, and for newer versions of itself.
CONFIGURATION = f"""
disable_checkpoint = true
provider_installation {{
  dev_overrides {{
    "cyrilgdn/rabbitmq" = "{HERE}/built"
  }}
}}
"""
FOUND = {
    "vhost": "/",
    "tags": ["administrator"],
    "exchange": [{"type": "topic", "durable": True, "auto_delete": False, "arguments": {}}],
}
# Some of what the exported definitions contain.
CREATED = {
    "vhosts": [{"name": "shop/eu"}],
    "users": [{"name": "clerk", "tags": ["management", "policymaker"]}, {"name": "till", "tags": ["management"]}],
    "permissions": [{"user": "clerk", "vhost": "shop/eu", "configure": ".*", "write": "^orders$", "read": ""}],
    "topic_permissions": [
        {"user": "clerk", "exchange": "amq.topic", "write": ".*", "read": ".*"},
        {"user": "clerk", "exchange": "orders", "write": "^new", "read": ".*"},
    ],
    "exchanges": [
        {"name": "orders", "type": "topic", "durable": True, "auto_delete": False, "arguments": {"alternate-exchange": "lost"}},
        {"name": "lost", "type": "fanout", "durable": False, "auto_delete": True, "arguments": {}},
    ],
    "queues": [
        {"name": "orders", "durable": True, "arguments": {"x-queue-type": "quorum", "x-dead-letter-exchange": "lost"}},
        {
            "name": "bills",
            "arguments": {"x-message-ttl": 60000, "x-max-length": 1000, "x-overflow": "reject-publish", "x-single-active-consumer": True},
        },
        {"name": "receipts", "durable": False, "auto_delete": True, "arguments": {}},
    ],
    "bindings": [
        {"source": "orders", "destination": "orders", "destination_type": "queue", "routing_key": "new/#", "arguments": {}},
        {"source": "amq.headers", "destination_type": "exchange", "arguments": {"x-match": "any", "country": "nl"}},
        {"source": "amq.headers", "destination_type": "queue", "routing_key": "all", "arguments": {"size": 3, "gift": True}},
    ],
    "policies": [{"name": "short", "pattern": "^orders$", "priority": 1, "definition": {"max-length": 100, "overflow": "reject-publish"}}],
    "parameters": [
        {"name": "limits", "value": {"pattern": ".*", "priority": 0, "apply-to": "queues", "definition": {"max-length": 5000}}},
        {"name": "bills", "component": "shovel"},
        {"name": "west", "component": "federation-upstream"},
    ],
}
CHANGED = {
    "users": [{"name": "clerk", "tags": ["monitoring"]}, {"name": "till", "tags": []}],
    "permissions": [{"user": "clerk", "vhost": "shop/eu", "configure": "", "write": "", "read": ".*"}],
    "topic_permissions": [{"user": "clerk", "exchange": "orders", "write": "^old", "read": ".*"}],
    "exchanges": [{"name": "returned", "type": "direct", "durable": True, "auto_delete": False}],
    "queues": [{"name": "bills", "durable": True, "arguments": {"x-queue-type": "quorum", "x-delivery-limit": 5}}],
    "bindings": [{"source": "orders", "destination": "orders", "destination_type": "queue", "routing_key": "old/*"}],
    "policies": [{"name": "short", "pattern": "^(orders|bills)$", "priority": 2, "apply-to": "all", "definition": {"message-ttl": 5000}}],
    "parameters": [
        {"name": "limits", "value": {"pattern": "^orders$", "priority": 1, "apply-to": "queues", "definition": {"expires": 3600000}}},
    ],
}

problems: dict[str, list[str]] = defaultdict(list)
# By the address of an object in Terraform, what Terraform needs to import it.
ids: dict[str, str] = {}


def kind(address: str) -> str:
    return address.partition(".")[0].removeprefix("rabbitmq_").replace("_", " ")


def addresses(file: str) -> list[str]:
    """Returns the resources of a file."""
    return [".".join(found) for found in re.findall(r'^resource "(\w+)" "(\w+)"', (HERE / file).read_text(), re.MULTILINE)]


def terraform(stage: str, expected: dict[str, str], *command: str) -> dict:
    """Runs Terraform, and returns its outputs. Adds to `problems` its errors, and where its plan differs from `expected`."""
    done = subprocess.run([HERE / "environment/bin/terraform", *command, "-json"], check=False, stdout=subprocess.PIPE, text=True)
    planned, outputs = {}, {}
    for event in map(json.loads, done.stdout.splitlines()):
        print(f"{stage}: {event['@message']}", file=sys.stderr)
        match event["type"]:
            case "planned_change":
                planned[event["change"]["resource"]["addr"]] = event["change"]["action"]
            case "apply_complete":
                ids[event["hook"]["resource"]["addr"]] = event["hook"].get("id_value", "")
            case "outputs":
                outputs = event["outputs"]
            case "diagnostic" if event["@level"] == "error":
                told = event["diagnostic"]
                problems[kind(told.get("address", "")) or "commands"].append(f"{stage}: {told['summary']} {told['detail']}")
    for address in expected.keys() | planned.keys():
        plans, should = planned.get(address, "nothing"), expected.get(address, "nothing")
        if plans != should:
            problems[kind(address)].append(f"{stage}: {plans} instead of {should} for {address}")
    if done.returncode:
        problems["commands"].append(f"{stage}: ended with {done.returncode}")
    return outputs


def apply(stage: str, expected: dict[str, str]) -> dict:
    """Applies the files in the working directory, and returns the outputs. After it, a plan must have no changes."""
    outputs = terraform(stage, expected, "apply", "-auto-approve")
    terraform(f"plan after {stage}", {}, "plan", "-detailed-exitcode")
    return outputs


def definitions() -> dict[str, list[dict]]:
    return {name: found for name, found in ask(API, "definitions")[1].items() if isinstance(found, list)}


def missing(wanted: dict[str, list[dict]]) -> list[str]:
    """Returns which of these objects the server does not have. It may have more fields of each."""
    found = definitions()
    return [f"{name}: {it}" for name, objects in wanted.items() for it in objects if not any(it.items() <= other.items() for other in found[name])]


def everything() -> set[str]:
    return {f"{name}: {json.dumps(it, sort_keys=True)}" for name, found in definitions().items() for it in found}


def main() -> None:
    objects = addresses("objects.tf")
    for address in objects:
        problems[kind(address)] = []
    before = everything()
    shutil.copy(HERE / "objects.tf", ".")
    outputs = apply("create", dict.fromkeys(objects, "create"))
    with check("data sources"):
        assert outputs["found"].get("value") == FOUND, outputs
    with check("created objects exist"):
        lacking = missing(CREATED)
        assert not lacking, f"missing: {lacking}"

    with check("the shovel runs"):
        deadline = time.monotonic() + 60
        while (found := ask(API, "shovels/vhost/shop%2Feu/bills")[1]).get("state") != "running":
            assert time.monotonic() < deadline, found
            time.sleep(0.1)

    shutil.copy(HERE / "changed_override.tf", ".")
    replaced = ("exchange", "queue", "binding", "shovel")
    apply("change", {it: "replace" if kind(it) in replaced else "update" for it in addresses("changed_override.tf")})
    with check("changed objects exist"):
        lacking = missing(CHANGED)
        assert not lacking, f"missing: {lacking}"
        assert ask(API, "whoami", login="clerk:new secret")[0] == 200, "clerk's new password is not valid"

    Path("terraform.tfstate").unlink()
    Path("imports.tf").write_text("".join(f"import {{\n  to = {it}\n  id = {json.dumps(ids[it])}\n}}\n" for it in objects if it in ids))
    # Terraform cannot read passwords, and the provider reads no numbers in the arguments of an imported binding.
    unread = {"rabbitmq_user.clerk": "update", "rabbitmq_user.till": "update", "rabbitmq_binding.with_numbers": "replace"}
    apply("import", dict.fromkeys(objects, "import") | unread)

    terraform("destroy", dict.fromkeys(objects, "delete"), "destroy", "-auto-approve")
    with check("nothing is left"):
        after = everything()
        assert after == before, f"left: {after - before}, lost: {before - after}"
    for name, found in problems.items():
        with check(name):
            assert not found, "; ".join(found)


with tempfile.TemporaryDirectory() as work:
    os.chdir(work)
    Path("terraformrc").write_text(CONFIGURATION)
    os.environ |= {"TF_CLI_CONFIG_FILE": f"{work}/terraformrc", "TF_VAR_endpoint": os.environ["MANAGEMENT_URL"]}
    os.environ["TF_VAR_amqp_address"] = AMQP
    main()
