"""Prints each queue's count and a hash of its messages, and what the settings still do. See ../opened.py."""
import base64
import hashlib
import json
import urllib.request

import pika
from opened import opened, wait_for

ORDERED = ["limited", "pair", "committed", "shard-0", "shard-1", "timed", "ranked", "unique", "full", "resting", "single"]


def get(path):
    request = urllib.request.Request(f"http://{management}/api/{path}")
    request.add_header("Authorization", "Basic " + base64.b64encode(b"guest:guest").decode())
    return json.load(urllib.request.urlopen(request))


def count(queue):
    return connection.channel().queue_declare(queue, passive=True).method.message_count


def content(queue, ordered=True):
    channel, rows = connection.channel(), []
    while (got := channel.basic_get(queue, auto_ack=True))[0]:
        method, properties, body = got
        told = [method.exchange, method.routing_key, properties.message_id, properties.priority, properties.expiration]
        rows.append(json.dumps(told).encode() + body)
    return [len(rows), hashlib.sha256(b"".join(rows if ordered else sorted(rows))).hexdigest()[:16]]


def refused(exchange, key, **properties):
    channel = connection.channel()
    channel.confirm_delivery()
    try:
        channel.basic_publish(exchange, key, b"new", pika.BasicProperties(delivery_mode=2, **properties))
    except pika.exceptions.AMQPError:
        return True
    return False


with opened("clerk:clerk-password", "shop") as (connection, management):
    found = {"full refuses": refused("", "full"), "topic permission refuses": refused("events", "stock.1")}
    refused("", "unique", headers={"x-deduplication-header": "key-3"})  # A duplicate, which is not stored.
    refused("events", "order.5")  # It goes to the shard that has the others of this key.
    dead_before = count("dead")
    refused("", "limited")  # It pushes the oldest one out.
    wait_for("the dead letter of the oldest message", lambda: count("dead") > dead_before)
    found["delayed"] = count("amq.delayed.later")
    found |= {name: content(name) for name in ORDERED}
    found |= {name: content(name, ordered=False) for name in ["dead", "from-later"]}
    definitions = get("definitions")
    kinds = ["users", "vhosts", "policies", "parameters", "exchanges"]
    found["names"] = {kind: sorted(each["name"] for each in definitions[kind]) for kind in kinds}
    found["policies"] = {each["name"]: each["definition"] for each in definitions["policies"]}
    found["settings"] = [
        get("cluster-name")["name"], get("global-parameters/owner")["value"], get("vhosts/shop")["description"],
        get("user-limits/clerk")[0]["value"], get("vhost-limits/shop")[0]["value"],
    ]
print(json.dumps(found, indent=2, ensure_ascii=False))
