"""Writes the released data of main d39507ab (0.6.0, machine version 13).

usage: PYTHONPATH=tests/released:tests/support python tests/released/d39507ab/fill.py HOLDFAST-BROKER

Run it in a network namespace and an empty directory, such as /srv: the metadata store the archive's path. It starts and stops the broker, and leaves
dev-data.tar.xz and archive.tar.xz.

Each feature is filled twice, into the virtual hosts `checkpointed` and `logged`. In between, every group takes a checkpoint, and the archive a base.
Each function says which stored forms it is for. read.py has its counterpart.

Two forms of this version are missing: a checkpoint with freed bodies, which exists only while a full volume receives a Raft snapshot, and the
history that a switchover leaves among the ends of deleted streams.
"""
import contextlib
import http.client
import json
import os
import pathlib
import re
import secrets
import signal
import ssl
import subprocess
import sys
import time

import confluent_kafka as kafka
import launch
import proton
from cluster import BACKUP, CHECKPOINTED, CHOSEN_GAP, LOGGED, PASSWORD, PORT, TIMEOUT, VHOSTS, Cluster
from cluster import produce, publish, publish_to_regions, reject_next, release_next, run_broker, send_numbered, wait_for_messages
from confluent_kafka import admin as kafka_admin
from harness import openwire
from opened import wait_for
from proton.utils import BlockingConnection

YEAR_MS = 365 * 86_400_000
# Delivery times are at most ten years ahead.
LONG_DELAY_MS = 9 * YEAR_MS
QUORUM = {"x-queue-type": "quorum"}
EU_ONLY = "region = 'eu'"
# The virtual host that is restored in place.
ORIGINAL = "original"


def admin_api(cluster, method, path, body=None):
    context = ssl.create_default_context(cafile=cluster.tls["ca"])
    context.check_hostname, context.verify_flags = False, ssl.VERIFY_DEFAULT
    context.load_cert_chain(cluster.tls["cert"], cluster.tls["key"])
    with contextlib.closing(http.client.HTTPSConnection(cluster.first["admin"], context=context, timeout=TIMEOUT)) as connection:
        connection.request(method, f"/v1/{path}", body and json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        content = response.read()
    assert response.status < 300, (method, path, response.status, content)
    return json.loads(content or "null")


def complete(futures):
    for future in futures.values():
        future.result()


def create_vhost(cluster, vhost):
    cluster.api("PUT", f"vhosts/{vhost}")
    cluster.api("PUT", f"permissions/{vhost}/guest", {"configure": ".*", "write": ".*", "read": ".*"})


def create_topic(cluster, vhost, topic, partitions=1, config=None):
    config = {"retention.ms": "-1", **(config or {})}
    cluster.api("PUT", f"holdfast/topics/{vhost}/{topic}", {"partitions": partitions, "config": config})


def numbered(word, count):
    return [f"{word} {number}" for number in range(count)]


def create_full_queue(cluster, channel, vhost):
    """The queue `full` rejects messages until read.py deletes its policy."""
    cluster.api("PUT", f"policies/{vhost}/full", {"pattern": "^full$", "definition": {"max-length": 1, "overflow": "reject-publish"}})
    channel.queue_declare("full", durable=True)
    publish(channel, "", "full", "first")


def wait_for_dead_letters(cluster, vhost, queue, count):
    wait_for(f"dead letters in {queue}", lambda: cluster.api("GET", f"queues/{vhost}/{queue}").get("messages_dlx") == count)


def set_compatibility(member, value):
    """RecordCompatibility. `None` removes the member's value."""
    config = pathlib.Path(member["config"])
    others = re.sub(r"(?m)^rabbitmqCompatibility: .*\n", "", config.read_text())
    config.write_text(others + (f'rabbitmqCompatibility: "{value}"\n' if value else ""))
    run_broker("reload", f"--config={config}")


# What the backup has


def create_originals(cluster):
    """Topics with five records, and a virtual host with an ACL and with dead letters that only one of two queues has had."""
    for vhost in VHOSTS:
        producer = cluster.producer(vhost)
        for topic in ["deleted", "pending"]:
            create_topic(cluster, vhost, topic)
            produce(producer, topic, numbered(topic, 5))
    create_vhost(cluster, ORIGINAL)
    cluster.api("PUT", f"holdfast/acls/{ORIGINAL}/guest", {"acls": [{"resource_type": "topic", "name": "restored", "operation": "Read"}]})
    with cluster.channel(ORIGINAL) as channel:
        create_full_queue(cluster, channel, ORIGINAL)
        channel.queue_declare("open", durable=True)
        for queue in ["full", "open"]:
            channel.queue_bind(queue, "amq.fanout")
        arguments = {"x-dead-letter-exchange": "amq.fanout", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"}
        channel.queue_declare("source", durable=True, arguments=arguments)
        for body in numbered("dead", 3):
            publish(channel, "", "source", body)
            reject_next(channel, "source", requeue=False)
        wait_for_messages(channel, "open", 3)
    wait_for_dead_letters(cluster, ORIGINAL, "source", 3)


# Metadata and access


def protect_vhost(cluster, vhost):
    """SetDeletionProtection."""
    cluster.api("POST", f"vhosts/{vhost}/deletion/protection")


def add_policy(cluster, vhost):
    """The policy key of RabbitMQ 4.3."""
    cluster.api("PUT", f"policies/{vhost}/timeout", {"pattern": "^nothing$", "definition": {"consumer-disconnected-timeout": 60_000}})


def add_scram_users(cluster, vhost):
    """AlterCredentials, and passwords whose hash is a SCRAM verifier. The user `one` loses its second credential."""
    admin = kafka_admin.AdminClient(cluster.kafka_login(vhost))
    sha256, sha512 = kafka_admin.ScramMechanism.SCRAM_SHA_256, kafka_admin.ScramMechanism.SCRAM_SHA_512
    for user in [f"{vhost}-both", f"{vhost}-one"]:
        for mechanism in [sha256, sha512]:
            credential = kafka_admin.ScramCredentialInfo(mechanism, 4096)
            complete(admin.alter_user_scram_credentials([kafka_admin.UserScramCredentialUpsertion(user, credential, PASSWORD.encode())]))
    complete(admin.alter_user_scram_credentials([kafka_admin.UserScramCredentialDeletion(f"{vhost}-one", sha512)]))


def add_acls(cluster, vhost):
    """CreateAcls and DeleteAcls, with the resource types that librdkafka knows. The user `future` does not exist."""

    def acl(user, resource, name, pattern, operation):
        return kafka_admin.AclBinding(resource, name, pattern, f"User:{vhost}-{user}", "*", operation, "ALLOW")

    admin = kafka_admin.AdminClient(cluster.kafka_login(vhost))
    acls = [
        acl("both", "TOPIC", "repaired", "LITERAL", "READ"),
        acl("both", "TOPIC", "large", "LITERAL", "WRITE"),
        acl("both", "GROUP", "billing.", "PREFIXED", "READ"),
        acl("one", "TOPIC", "pend", "PREFIXED", "DESCRIBE"),
        acl("future", "TOPIC", "*", "LITERAL", "ALL"),
    ]
    complete(admin.create_acls(acls))
    complete(admin.delete_acls([kafka_admin.AclBindingFilter("TOPIC", "large", "LITERAL", None, None, "ANY", "ANY")]))


def add_managed_user(cluster, vhost):
    """What the operator sends: DropPendingAcls, MarkUser and ReplaceAcls. The first removes an ACL that has waited for the user."""
    user = f"{vhost}-managed"
    cluster.api("PUT", f"holdfast/acls/%2f/{user}", {"acls": [{"resource_type": "topic", "name": "dropped", "operation": "All"}]})
    cluster.api("PUT", f"users/{user}", {"password": PASSWORD, "tags": [], "managed_by_operator": True})
    acls = [{"resource_type": "topic", "name": "shop", "operation": it} for it in ["Delete", "Alter", "AlterConfigs", "ClusterAction"]]
    acls += [{"resource_type": "cluster", "operation": it} for it in ["Create", "DescribeConfigs", "IdempotentWrite"]]
    acls += [{"resource_type": "transactionalId", "name": "shop-", "pattern_type": "prefix", "operation": "Write"}]
    cluster.api("PUT", f"holdfast/acls/{vhost}/{user}", {"acls": acls, "managed_by_operator": True})


# Topics


def repair_topic(cluster, vhost):
    """TopicCommand::Repair. The new partition gets the topic's settings."""
    create_topic(cluster, vhost, "repaired", partitions=2, config={"max.message.bytes": "123456"})
    for partition in range(2):
        produce(cluster.producer(vhost), "repaired", numbered("old", 2), partition)
    admin_api(cluster, "DELETE", f"queues/{vhost}/repaired%231?force=true")
    cluster.api("PUT", f"holdfast/topics/{vhost}/repaired", {"partitions": 2})
    produce(cluster.producer(vhost), "repaired", ["new"], partition=1)


def add_large_batch(cluster, vhost):
    """A batch that has more than 16 MiB before compression."""
    create_topic(cluster, vhost, "large", config={"max.message.bytes": str(64 << 20)})
    producer = cluster.producer(vhost, {"compression.type": "zstd", "message.max.bytes": 64 << 20})
    produce(producer, "large", [b"large".ljust(17 << 20)])


def delete_and_restore_topics(cluster, vhost):
    """OffsetsCommand::Destroyed and the remembered ends; EndStreamRestoreAfter and Rewound, with a remembered end and a chosen gap.

    The topics end at 8, but their backup at 5. `deleted` is left for read.py to restore.
    """
    producer = cluster.producer(vhost)
    admin = kafka_admin.AdminClient(cluster.kafka_login(vhost))
    for topic in ["deleted", "pending"]:
        produce(producer, topic, numbered("lost", 3))
        complete(admin.delete_topics([topic]))
    original = f"--vhost={vhost}", "--topic=pending"
    cluster.restore(".", "topic", *original, "--new-name=pending")
    cluster.restore(".", "topic", *original, "--new-name=chosen", f"--offset-gap={CHOSEN_GAP}")


def wait_for_two_replicas(cluster, vhost, stream):
    """Returns the names of their members."""

    def holders():
        [queue] = [it for it in admin_api(cluster, "GET", "queues")["queues"] if (it["vhost"], it["name"]) == (vhost, stream)]
        is_settled = [it["voter"] for it in queue["replicas"]] == [True, True] and not queue["movingTo"] and not queue["unsynchronised"]
        return is_settled and [it["name"] for it in queue["replicas"]]

    return wait_for(f"two replicas of {stream}", holders)


def recover_topic(cluster, vhost, topic, gap):
    """Forces the recovery of a topic with two replicas, while the member of one is paused."""
    stream = f"{topic}#0"
    holders = wait_for_two_replicas(cluster, vhost, stream)
    paused = next(it for it in cluster.members[1:] if it["name"] in holders)
    scope = {"vhost": vhost, "queue": stream, "evenIfAway": True}

    def plan_hash():
        plan = admin_api(cluster, "POST", "recovery/queues/plan", scope)
        return plan["needed"] and plan["planHash"]

    def is_paused_member_live():
        return next(it["live"] for it in admin_api(cluster, "GET", "members")["members"] if it["name"] == paused["name"])

    os.kill(paused["pid"], signal.SIGSTOP)
    try:
        wait_for("a member to count as down", lambda: not is_paused_member_live())
        wait_for("quorum", lambda: admin_api(cluster, "GET", "health")["metadataLeader"] not in (None, paused["name"]))
        admin_api(cluster, "POST", "recovery/queues/apply", {**scope, "planHash": wait_for("a plan", plan_hash), "offsetGap": gap})
    finally:
        os.kill(paused["pid"], signal.SIGCONT)
    wait_for("the member's return", is_paused_member_live)
    wait_for_two_replicas(cluster, vhost, stream)


def recover_topics(cluster, vhost):
    """Both ChooseGap commands, a pending jump, and a rewind that lowers a group's offset."""
    definition = {"ha-mode": "exactly", "ha-params": 2}
    cluster.api("PUT", f"policies/{vhost}/two-replicas", {"pattern": "^(recovered|jumping)#", "apply-to": "streams", "definition": definition})
    producer = cluster.producer(vhost)
    for topic in ["recovered", "jumping"]:
        create_topic(cluster, vhost, topic)
        produce(producer, topic, numbered(topic, 5))
    with cluster.consumer(vhost, "ahead") as consumer:
        consumer.commit(offsets=[kafka.TopicPartition("recovered", 0, 100)], asynchronous=False)
    recover_topic(cluster, vhost, "recovered", CHOSEN_GAP)
    recover_topic(cluster, vhost, "jumping", None)
    wait_for("a lowered offset", lambda: cluster.committed_offset(vhost, "ahead", "recovered") == 5)


# Queues


def restore_vhost(cluster, vhost):
    """RestoreDeadLetter, ReserveDeadLetterNumbers and RestoreReceipts."""
    cluster.restore(".", "vhost", f"--vhost={ORIGINAL}", f"--new-name={vhost}-restored")
    wait_for_dead_letters(cluster, f"{vhost}-restored", "source", 3)


def bind_with_filters(cluster, vhost):
    """Bindings with a selector and with noLocal, the exchange type x-jms-topic, and a durable subscription with a selector."""
    with cluster.channel(vhost) as channel:
        channel.exchange_declare("jms", "x-jms-topic", durable=True)
        bindings = {
            "by-selector": ("amq.topic", {"x-holdfast-selector": EU_ONLY}),
            "no-local": ("amq.topic", {"x-holdfast-no-local": True}),
            "by-erlang-term": ("jms", {"rjms_erlang_selector": """{'=',{'ident',<<"region">>},<<"eu">>}."""}),
        }
        for queue, (exchange, arguments) in bindings.items():
            channel.queue_declare(queue, durable=True)
            channel.queue_bind(queue, exchange, "prices", arguments)
        with cluster.openwire(vhost, "subscriber", client_id="shop") as connection:
            connection.consume(openwire.Destination("prices", openwire.Code.TOPIC), "prices", selector=EU_ONLY)
        for exchange in ["amq.topic", "jms"]:
            publish_to_regions(channel, exchange, "prices", "old")


def use_default_dlq(cluster, vhost):
    """UseDefaultDlq for an existing queue, and ActiveMQ.DLQ with a first message."""
    with cluster.channel(vhost) as channel, cluster.openwire(vhost, "poisoner") as connection:
        channel.queue_declare("poisoned", durable=True)
        # With this commit, a queue can miss a change of its settings that immediately follows its declaration. The confirm rules that out.
        publish(channel, "", "poisoned", "poison 0")
        connection.send(openwire.Destination("poisoned"), openwire.Message(b"poison 1"))
        reject_next(channel, "poisoned", requeue=False)
        wait_for("ActiveMQ.DLQ", lambda: cluster.request("GET", f"queues/{vhost}/ActiveMQ.DLQ")[0] == 200)
        wait_for_messages(channel, "ActiveMQ.DLQ", 1)


def mark_producer(cluster, vhost):
    """PublishOnce with the marks of a JMS producer. They have a gap at 4, and a second block."""
    with cluster.openwire(vhost, "producer") as connection:
        send_numbered(connection, [1, 2, 3, 5, 2000])


def amqp1_connection(cluster, vhost):
    connection = BlockingConnection(f"amqp://guest:guest@{cluster.first['amqp']}", TIMEOUT, virtual_host=f"vhost:{vhost}")
    return contextlib.closing(connection)


def distant_time_ms():
    return int(time.time() * 1000) + LONG_DELAY_MS


def delay_deliveries(cluster, vhost):
    """The queue for delivery delays. One message is due but its queue is full. The other has its distant delivery time as its body."""
    with cluster.channel(vhost) as channel:
        create_full_queue(cluster, channel, vhost)
        channel.queue_declare("distant", durable=True)
    with amqp1_connection(cluster, vhost) as connection:
        due = proton.Message(b"due", inferred=True, durable=True, properties={"AMQ_SCHEDULED_DELAY": 1})
        connection.create_sender("/queues/full").send(due)
        time_ms = distant_time_ms()
        distant = proton.Message(str(time_ms).encode(), inferred=True, durable=True, properties={"AMQ_SCHEDULED_TIME": time_ms})
        connection.create_sender("/queues/distant").send(distant)
    wait_for_dead_letters(cluster, vhost, "amq.delayed.amq.scheduled", 1)


def release_messages(cluster, vhost):
    """Outcome::Release, and the count of releases in messages."""
    with cluster.channel(vhost) as channel:
        channel.queue_declare("released", durable=True, arguments=QUORUM)
        publish(channel, "", "released", "released twice, failed once")
        release_next(channel, "released")
        reject_next(channel, "released", requeue=True)
        release_next(channel, "released")


def retry_by_type(cluster, vhost):
    """The retry types `failed` and `returned`. Each queue delays one of its first two messages for centuries."""
    with cluster.channel(vhost) as channel:
        for kind in ["failed", "returned"]:
            queue = f"retry-{kind}"
            channel.queue_declare(queue, durable=True, arguments={**QUORUM, "x-delayed-retry-type": kind, "x-delayed-retry-min": 500 * YEAR_MS})
            for body in ["failed", "released"]:
                publish(channel, "", queue, body)
            failed, released = (channel.basic_get(queue)[0].delivery_tag for _ in range(2))
            channel.basic_reject(failed, requeue=True)
            channel.basic_nack(released, requeue=True)


def delay_returns(cluster, vhost):
    """Outcome::Delay, with and without a failure. The bodies are the delivery times."""
    with cluster.channel(vhost) as channel, amqp1_connection(cluster, vhost) as connection:
        channel.queue_declare("postponed", durable=True, arguments=QUORUM)
        receiver = connection.create_receiver("/queues/postponed")
        for has_failed in [False, True]:
            time_ms = distant_time_ms()
            publish(channel, "", "postponed", str(time_ms))
            receiver.receive()
            outcome = receiver.fetcher.unsettled[0].local
            outcome.failed = has_failed
            outcome.annotations = {proton.symbol("x-opt-delivery-time"): proton.timestamp(time_ms)}
            receiver.settle(proton.Delivery.MODIFIED)
        receiver.close()


class Consumers:
    """SubscribeWith, Assign and the delivery rules: a selector, JMS groups, an exclusive consumer and a drain. One also holds a JMS client id.

    Rules end with their consumers. But a log that follows a checkpoint acknowledges the right messages only if the checkpoint's rules are intact.
    """

    def __init__(self, cluster, vhost):
        self.connections = contextlib.ExitStack()
        self.channel = self.connections.enter_context(cluster.channel(vhost))
        self.received = 0
        consumers = {
            "selected": [{"x-holdfast-selector": EU_ONLY}],
            "grouped": [{"x-holdfast-jms-groups": True}] * 2,
            "exclusive": [{}, {"x-holdfast-exclusive": True}],
            "searched": [],
        }
        for queue, all_arguments in consumers.items():
            self.channel.queue_declare(queue, durable=True)
            for arguments in all_arguments:
                self.channel.basic_consume(queue, self.acknowledge, arguments=arguments)
        # OpenWire creates a consumer with a selector by a drain, which finds nothing here.
        publish(self.channel, "", "searched", "us", region="us")
        searcher = self.connections.enter_context(cluster.openwire(vhost, "searcher", client_id="shop"))
        searcher.consume(openwire.Destination("searched"), selector=EU_ONLY)
        self.consume_round("first", last_sequence=2)

    def acknowledge(self, channel, method, _properties, _body):
        channel.basic_ack(method.delivery_tag)
        self.received += 1

    def consume_round(self, word, last_sequence):
        self.received = 0
        publish_to_regions(self.channel, "", "selected", word)
        for sequence in [1, last_sequence]:
            publish(self.channel, "", "grouped", word, JMSXGroupID="order", JMSXGroupSeq=sequence)
            publish(self.channel, "", "exclusive", word)

        def has_all():
            self.channel.connection.process_data_events()
            return self.received == 5

        wait_for("deliveries", has_all)

    def finish(self):
        """A negative sequence number ends the group."""
        self.consume_round("second", last_sequence=-1)
        self.connections.close()


FEATURES = [
    recover_topics,
    protect_vhost,
    add_policy,
    add_scram_users,
    add_acls,
    add_managed_user,
    repair_topic,
    add_large_batch,
    delete_and_restore_topics,
    restore_vhost,
    bind_with_filters,
    use_default_dlq,
    mark_producer,
    delay_deliveries,
    release_messages,
    retry_by_type,
    delay_returns,
]


def fill_vhost(cluster, vhost):
    for feature in FEATURES:
        print(f"{vhost}: {feature.__name__}", flush=True)
        feature(cluster, vhost)


def force_checkpoints(cluster):
    """Writes and purges messages until the journals have freed all their present segments. That takes a checkpoint of every group."""
    segments = list(pathlib.Path("data").glob("*/journal/segment-*.log"))

    def write_more():
        for _ in range(4):
            publish(channel, "", "ballast", bytes(1 << 20))
        channel.queue_purge("ballast")
        time.sleep(0.5)
        return not any(it.exists() for it in segments)

    with cluster.channel("%2f") as channel:
        channel.queue_declare("ballast", durable=True)
        wait_for("checkpoints", write_more)
        channel.queue_delete("ballast")


def wait_for_archive(cluster):
    now_ms = time.time() * 1000
    wait_for("the archive", lambda: admin_api(cluster, "GET", "archive")["lastExactPoint"]["timeMs"] > now_ms + 1000)


def fill(cluster):
    # The last change applies, so the metadata have both values, and 4.3 is in effect.
    for member in cluster.members[:2]:
        set_compatibility(member, "4.3")
    wait_for("4.3", lambda: cluster.api("GET", "overview")["rabbitmq_compatibility"] == "4.3")
    for vhost in VHOSTS:
        create_vhost(cluster, vhost)
    create_originals(cluster)
    cluster.command("archive", "backup", BACKUP)

    fill_vhost(cluster, CHECKPOINTED)
    consumers = Consumers(cluster, CHECKPOINTED)
    force_checkpoints(cluster)
    cluster.command("archive", "backup", CHECKPOINTED)
    consumers.finish()

    set_compatibility(cluster.members[2], None)
    fill_vhost(cluster, LOGGED)
    Consumers(cluster, LOGGED).finish()
    # The hold stays. Its manifest has the numbers of the dead letters in transit.
    admin_api(cluster, "POST", "backup/barriers", {"id": "disks", "holdSeconds": 600})
    wait_for_archive(cluster)


def main():
    keys = pathlib.Path("keys")
    keys.mkdir()
    (keys / "only-for-this-test").write_text(secrets.token_hex(32))
    data, log = pathlib.Path("data"), pathlib.Path("data.log")
    options = ["--archive=archive", "--keys-path=keys", "--rabbitmq-compatibility=3.13"]
    with launch.dev(sys.argv[1], data, log, options, port=PORT) as broker:
        launch.wait_until((data / "dev.json").exists, broker, log)
        fill(Cluster(data))
    # `dev` writes the members' configurations at each start. They have absolute paths.
    subprocess.run(["tar", "--exclude=dev-?.yaml", "-cJf", "dev-data.tar.xz", "data"], check=True)
    subprocess.run(["tar", "-cJf", "archive.tar.xz", "archive", "keys"], check=True)


if __name__ == "__main__":
    main()
