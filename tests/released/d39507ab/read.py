"""Prints what the released data holds, for each feature of fill.py. See ../opened.py.

It changes the data. Its result does not depend on the date, and is the same for a cluster that was restored from the archive.
"""
import json
import pathlib
import sys
import tarfile
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

import confluent_kafka as kafka
from cluster import CHOSEN_GAP, PASSWORD, PORT, TIMEOUT, VHOSTS, Cluster
from cluster import produce, publish, publish_to_regions, reject_next, release_next, run_broker, send_numbered, wait_for_messages
from confluent_kafka.admin import AdminClient
from opened import opened, wait_for

DATA = pathlib.Path(sys.argv[2])
IS_RESTORED = DATA.with_name("archive").exists()
LEAST_JUMP = 1 << 32


def take_all(channel, queue):
    """The bodies of the ready messages."""
    bodies = []
    while (body := channel.basic_get(queue, auto_ack=True)[2]) is not None:
        bodies.append(body.decode())
    return bodies


def browse(cluster, vhost, queue):
    """Unlike `take_all`, this includes delayed messages."""
    return [it["payload"] for it in cluster.api("GET", f"holdfast/queues/{vhost}/{queue}/messages")]


def is_due(body):
    """For a body that is its delivery time. The leader may have added a little to it, or taken it off."""
    return time.time() > int(body) / 1000 - 3600


# Metadata and access


def protected_vhost(cluster, vhost):
    is_protected = cluster.api("GET", f"vhosts/{vhost}")["protected_from_deletion"]
    return {"is protected": is_protected, "status of a deletion": cluster.request("DELETE", f"vhosts/{vhost}")[0]}


def policy(cluster, vhost):
    return cluster.api("GET", f"policies/{vhost}/timeout")["definition"]


def scram_users(cluster, vhost):
    """Each credential logs in, and sees the topics that its user's ACLs allow. It is also the password of the other protocols."""
    found = {}
    for user, mechanism in [("both", "SCRAM-SHA-256"), ("both", "SCRAM-SHA-512"), ("one", "SCRAM-SHA-256"), ("one", "PLAIN")]:
        client = AdminClient(cluster.kafka_login(vhost, f"{vhost}-{user}", PASSWORD, mechanism))
        found[f"{user} with {mechanism}"] = sorted(client.list_topics(timeout=TIMEOUT).topics)
    admin = AdminClient(cluster.kafka_login(vhost))
    for user in ["both", "one"]:
        [described] = admin.describe_user_scram_credentials([f"{vhost}-{user}"], request_timeout=TIMEOUT).values()
        found[f"credentials of {user}"] = sorted(it.mechanism.name for it in described.result().scram_credential_infos)
    return found


def acls(cluster, vhost):
    """Those of this virtual host's users anywhere, and those of its restored virtual host."""
    found = {}
    for entry in cluster.api("GET", "holdfast/acls"):
        if entry["user"].startswith(vhost) or entry["vhost"].startswith(vhost):
            rules = sorted(f"{it['operation']} {it['resource_type']} {it['pattern_type']} {it['name']}" for it in entry["acls"])
            found[f"{entry['user']} in {entry['vhost']}"] = {"is managed": entry["managed_by_operator"], "rules": rules}
    return found


def managed_users(cluster, vhost):
    return [it["name"] for it in cluster.api("GET", "users") if it["name"].startswith(vhost) and it.get("managed_by_operator")]


# Topics


def read_partitions(cluster, vhost, partitions):
    """Returns the records and the end offsets, both by topic and partition. It reads all at once, since each assignment takes a second."""
    records, ends = {it: [] for it in partitions}, {}
    with cluster.consumer(vhost, "reader") as consumer:
        consumer.assign([kafka.TopicPartition(*it, kafka.OFFSET_BEGINNING) for it in partitions])
        while len(ends) < len(partitions):
            record = consumer.poll(TIMEOUT)
            assert record is not None, f"only {list(ends)} of {partitions} have ended"
            partition = record.topic(), record.partition()
            if record.error():
                assert record.error().code() == kafka.KafkaError._PARTITION_EOF, record.error()
                ends[partition] = record.offset()
            else:
                records[partition].append(record)
    return records, ends


def values_by_offset(records):
    return {it.offset(): it.value().decode() for it in records}


def repaired_topic(cluster, vhost):
    records, _ = read_partitions(cluster, vhost, [("repaired", 0), ("repaired", 1)])
    found = {}
    for partition in range(2):
        config = cluster.api("GET", f"queues/{vhost}/repaired%23{partition}")["topic_config"]
        found[partition] = {"records": values_by_offset(records["repaired", partition]), "max.message.bytes": config["max.message.bytes"]}
    return found


def large_batch(cluster, vhost):
    records, _ = read_partitions(cluster, vhost, [("large", 0)])
    return [{"text": it.value().rstrip().decode(), "bytes": len(it.value())} for it in records["large", 0]]


def restore_deleted_topic(cluster, vhost):
    with tempfile.TemporaryDirectory(dir=DATA.parent) as folder:
        with tarfile.open(pathlib.Path(__file__).with_name("archive.tar.xz")) as packed:
            packed.extractall(folder)
        cluster.restore(folder, "topic", f"--vhost={vhost}", "--topic=deleted", "--new-name=deleted")


def offset_gaps(cluster, vhost):
    """Each topic still ends at 5, and its next record shows the gap. `deleted` gets its gap from the end that the metadata remember."""
    restore_deleted_topic(cluster, vhost)
    least_offsets = {"deleted": 8, "pending": 8, "chosen": 5 + CHOSEN_GAP, "recovered": 5 + CHOSEN_GAP, "jumping": 5 + LEAST_JUMP}
    found = {"offset of the group that was ahead": cluster.committed_offset(vhost, "ahead", "recovered")}
    producer = cluster.producer(vhost)
    records, ends = read_partitions(cluster, vhost, [(topic, 0) for topic in least_offsets])
    for topic, least in least_offsets.items():
        [offset] = produce(producer, topic, ["next"])
        # The length of a jump depends on the date. In a restored cluster, every topic jumps, but at least across its gap.
        if IS_RESTORED or topic == "jumping":
            offset = min(offset, least)
        found[topic] = {"records": values_by_offset(records[topic, 0]), "end": ends[topic, 0], "next offset": offset}
    return found


# Queues


def restored_dead_letters(cluster, vhost):
    """They go on to `full` once it has capacity, and `open` does not get them again."""
    vhost = f"{vhost}-restored"
    cluster.api("DELETE", f"policies/{vhost}/full")
    with cluster.channel(vhost) as channel:
        wait_for_messages(channel, "full", 4)
        return {queue: take_all(channel, queue) for queue in ["source", "full", "open"]}


def filtered_bindings(cluster, vhost):
    """The connection that has bound `no-local` is gone, so only the argument shows that filter."""
    with cluster.channel(vhost) as channel:
        for exchange in ["amq.topic", "jms"]:
            publish_to_regions(channel, exchange, "prices", "new")
        found = {queue: take_all(channel, queue) for queue in ["by-selector", "by-erlang-term", "no-local", "jms-durable:shop:prices"]}
    bindings = cluster.api("GET", f"bindings/{vhost}/e/amq.topic/q/no-local")
    found["arguments of no-local"] = [list(it["arguments"]) for it in bindings]
    found["type of jms"] = cluster.api("GET", f"exchanges/{vhost}/jms")["type"]
    return found


def default_dlq(cluster, vhost):
    with cluster.channel(vhost) as channel:
        reject_next(channel, "poisoned", requeue=False)
        wait_for_messages(channel, "ActiveMQ.DLQ", 2)
        return take_all(channel, "ActiveMQ.DLQ")


def producer_marks(cluster, vhost):
    """The producer replays its sends. Only 4 is new."""
    with cluster.openwire(vhost, "producer") as connection:
        send_numbered(connection, [1, 2, 3, 5, 2000, 4])
    with cluster.channel(vhost) as channel:
        return take_all(channel, "once")


def delayed_deliveries(cluster, vhost):
    """The distant message still waits, or has arrived because it is due."""
    cluster.api("DELETE", f"policies/{vhost}/full")
    with cluster.channel(vhost) as channel:
        wait_for_messages(channel, "full", 2)

        def distant_message():
            waiting = [it for it in browse(cluster, vhost, "amq.delayed.amq.scheduled") if it.isdigit()]
            return waiting or browse(cluster, vhost, "distant")

        distant = wait_for("the distant message", distant_message)
        early = [it for it in take_all(channel, "distant") if not is_due(it)]
        return {"due": take_all(channel, "full"), "distant": len(distant), "early": early}


def released_message(cluster, vhost):
    with cluster.channel(vhost) as channel:
        _, properties, body = channel.basic_get("released", auto_ack=True)
    return {body.decode(): {name: int(properties.headers[name]) for name in ["x-acquired-count", "x-delivery-count"]}}


def retry_types(cluster, vhost):
    """The messages that each queue has not delayed, and how it treats new returns."""
    found = {}
    with cluster.channel(vhost) as channel:
        for queue in ["retry-failed", "retry-returned"]:
            ready = take_all(channel, queue)
            publish(channel, "", queue, "newly failed")
            reject_next(channel, queue, requeue=True)
            ready += take_all(channel, queue)
            publish(channel, "", queue, "newly released")
            release_next(channel, queue)
            ready += take_all(channel, queue)
            found[queue] = {"ready": ready, "delayed": sorted(browse(cluster, vhost, queue))}
    return found


def delayed_returns(cluster, vhost):
    with cluster.channel(vhost) as channel:
        # A queue that has responded to this has a leader, which browsing needs.
        channel.queue_declare("postponed", passive=True)
        count = len(browse(cluster, vhost, "postponed"))
        return {"messages": count, "early": [it for it in take_all(channel, "postponed") if not is_due(it)]}


def left_by_consumers(cluster, vhost):
    """The login fails if the client id is still locked."""
    with cluster.openwire(vhost, "successor", client_id="shop"), cluster.channel(vhost) as channel:
        return {queue: take_all(channel, queue) for queue in ["selected", "grouped", "exclusive", "searched"]}


FEATURES = [
    protected_vhost,
    policy,
    acls,
    managed_users,
    scram_users,
    repaired_topic,
    large_batch,
    offset_gaps,
    restored_dead_letters,
    filtered_bindings,
    default_dlq,
    producer_marks,
    delayed_deliveries,
    released_message,
    retry_types,
    delayed_returns,
    left_by_consumers,
]


def verify_disk_backup():
    """This must come before the start, which removes the expired hold."""
    manifest = DATA / "dev-0/journal/holds/disks/manifest.json"
    run_broker("journal", "verify", f"--manifest={manifest}", DATA / "dev-0")


def main():
    # Members that have had a value would clear it if they started without one. Those of a restored cluster inherit it.
    options = [] if IS_RESTORED else ["--rabbitmq-compatibility=4.3"]
    if not IS_RESTORED:
        verify_disk_backup()
    with opened("guest:guest", "%2f", PORT, options):
        cluster = Cluster(DATA)

        def read_vhost(vhost):
            return {feature.__name__: feature(cluster, vhost) for feature in FEATURES}

        found = {"rabbitmq_compatibility": cluster.api("GET", "overview")["rabbitmq_compatibility"]}
        with ThreadPoolExecutor() as threads:
            found.update(zip(VHOSTS, threads.map(read_vhost, VHOSTS)))
    print(json.dumps(found, indent=1))


if __name__ == "__main__":
    main()
