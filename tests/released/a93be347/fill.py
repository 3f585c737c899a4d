"""What the released data was filled with, by main a93be347 (0.4.0, machine version 11). usage: fill.py HOLDFAST-BROKER

It runs in the directory of a running `holdfast-broker dev --port 7311 --listeners mqtt,stomp --data-dir data --archive archive --keys-path keys`, which has
    HOLDFAST_AUTHENTICATION='{"scram": {"enabled": true}}'
    HOLDFAST_LISTENERS='{"mqtt": {"maxOfflineMessages": 25, "maxOfflineBytes": 1000000, "keepOfflineQos0": false}}'
The program is read.py's counterpart, and needs the same packages and python-qpid-proton. It takes a backup near its end, so that the archive has
states and later entries, while the data directory has the commands in its logs.
"""
import base64, hashlib, json, os, pathlib, subprocess, sys, time
import confluent_kafka as kafka, pika, proton, proton.utils
from confluent_kafka.admin import AdminClient, NewTopic
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from paho.mqtt.reasoncodes import ReasonCode

sys.dont_write_bytecode = True
from read import THEN, ByHand, call, connect, consumed, eventually, leave, mqtt_client, password_of, publish_without_release, records_of, servers, subscribe, transactional_id

CENTURIES = 500 * 365 * 86_400_000
cluster = json.load(open("data/dev.json"))
port = int(cluster["members"][0]["amqp"].rsplit(":", 1)[1])
to_cluster = [*(f"--to=https://{it['admin']}" for it in cluster["members"]), *(f"--{name}={path}" for name, path in cluster["tls"].items())]


def command(*words, check=True):
    return subprocess.run([sys.argv[1], *words], check=check, stdout=subprocess.PIPE).stdout


def persistent(n, **properties):
    return pika.BasicProperties(delivery_mode=2, message_id=str(n), **properties)


# Users with SCRAM verifiers. `importer` and `shop` have deleted namesakes.
for path, body in [("users/importer", {"password": "earlier", "tags": "administrator"}), ("vhosts/shop", {})]:
    call(port, path, "PUT", body), call(port, path, "DELETE")
call(port, "vhosts/shop", "PUT", {})
for user, vhost, tags in [("teller", "%2f", "management"), ("importer", "shop", "")]:
    call(port, f"users/{user}", "PUT", {"password": password_of(user), "tags": tags})
    call(port, f"permissions/{vhost}/{user}", "PUT", {"configure": ".*", "write": ".*", "read": ".*"})
call(port, "global-parameters/loopback_users", "PUT", {"value": ["guest", "importer"]})

# Mosquitto's users, with both of its hashes.
salt, text = b"twelve bytes", lambda it: base64.b64encode(it).decode()
pathlib.Path("passwd").write_text(f"ann.lee:$7$101${text(salt)}${text(hashlib.pbkdf2_hmac('sha512', password_of('ann.lee').encode(), salt, 101))}\n"
                                  f"pump:$6${text(salt)}${text(hashlib.sha512(password_of('pump').encode() + salt).digest())}\n")
pathlib.Path("acl").write_text("pattern readwrite home/%u/#\npattern read units/%c/#\nuser pump\ntopic deny plant/secret\ntopic readwrite plant/#\n")
call(port, "definitions", "POST", json.loads(command("convert-mosquitto", "--password-file=passwd", "--acl-file=acl", check=False)))  # it exits with 1 for a `deny`

# Quotas. `shop` stores more than it may.
with connect(port, "importer", "shop") as connection:
    channel = connection.channel()
    channel.confirm_delivery()
    channel.queue_declare("stock", durable=True), channel.queue_declare("spare", durable=True)
    for n in range(30):
        channel.basic_publish("", "stock", f"stock {n:03d} ".encode() * 400, persistent(n))
for path, value in {"vhost-limits/shop/max-stored-bytes": 100_000, "vhost-limits/shop/max-publish-bytes-per-second": 5_000_000_000, "vhost-limits/shop/max-publish-messages-per-second": 5000,
                    "vhost-limits/shop/max-queues": 20, "user-limits/importer/max-publish-bytes-per-second": 1_000_000, "user-limits/importer/max-publish-messages-per-second": 700,
                    "user-limits/importer/max-connections": 10}.items():
    call(port, path, "PUT", {"value": value})

# Queues: message groups of each kind, pauses, priorities and dead letters; a stream with a named consumer; a shovel that waits for its destination.
connection = connect(port, "teller")
channel, bulk = connection.channel(), connection.channel()
channel.confirm_delivery(), bulk.tx_select()
queues = {
    "orders": {"x-message-group-by": "header:order", "x-delayed-retry-type": "all", "x-delayed-retry-min": CENTURIES},
    "devices": {"x-message-group-by": "routing-key", "x-message-group-max-unacked": 3},
    "carts": {"x-message-group-by": "group-id"},
    "jobs": {"x-max-priority": 5, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"},
    "events": {"x-queue-type": "stream"}, "paused": {}, "resumed": {}, "dead": {}, "once": {},
}
for name, arguments in queues.items():
    channel.queue_declare(name, durable=True, arguments=arguments)
channel.exchange_declare("telemetry", "fanout", durable=True), channel.exchange_declare("parcels", "topic", durable=True)
channel.queue_bind("devices", "telemetry"), channel.queue_bind("once", "amq.topic", "once.*")
call(port, "parameters/shovel/%2f/shipping", "PUT", {"value": {
    "src-uri": "amqp://", "src-exchange": "parcels", "src-exchange-key": "eu.#", "dest-uri": "amqp://", "dest-queue": "shipped", "dest-predeclared": True}})
assert eventually(lambda: call(port, "exchanges/%2f/parcels/bindings/source"))
for name in ["paused", "resumed"]:
    call(port, f"holdfast/queues/%2f/{name}/pause", "POST")
for n in range(4):
    channel.basic_publish("", "orders", f"failing {n}".encode(), persistent(n, headers={"order": "failing"}))
channel.basic_nack(channel.basic_get("orders")[0].delivery_tag)
for n in range(60):
    order = n % 10  # 0 has no group; a number and its text are one group
    bulk.basic_publish("", "orders", f"order-{order} {n}".encode(), persistent(n, headers={"order": order if n < 30 else str(order)} if order else None))
    bulk.basic_publish("telemetry", f"device-{n % 7}", f"device-{n % 7} {n}".encode(), persistent(n))
    bulk.basic_publish("parcels", ["eu.north", "eu.south", "us.west"][n % 3], f"parcel {n}".encode(), persistent(n))
    for name in ["paused", "resumed", "jobs"]:
        bulk.basic_publish("", name, f"{name} {n}".encode(), persistent(n, priority=n % 6 if name == "jobs" else None))
for n in range(1200):  # a packed chunk, and an open one
    bulk.basic_publish("", "events", f"event {n:04d} ".encode() * (1 + n % 200), persistent(n, headers={"x-kafka-timestamp": THEN + n}))
    if n % 10 == 9:
        bulk.tx_commit()
call(port, "holdfast/queues/%2f/resumed/resume", "POST")
consumed(connection, "events", 10, "billing", stream_offset=1190, stream_automatic_offset_tracking=True)
call(port, "holdfast/streams/%2f/events/consumers/billing", "PUT", {"to": 1000})
for n in range(5):
    channel.basic_ack(channel.basic_get("orders")[0].delivery_tag)
    channel.basic_ack(channel.basic_get("jobs")[0].delivery_tag)
    channel.basic_reject(channel.basic_get("jobs")[0].delivery_tag, requeue=False)
    assert channel.basic_get("devices")[0]  # unacknowledged in the backups
one = proton.utils.BlockingConnection(f"amqp://127.0.0.1:{port}", user="guest", password="guest", allow_insecure_mechs=True)
link = one.create_sender("/queues/carts")
for n in range(12):
    link.send(proton.Message(f"cart-{n % 4} {n}".encode(), inferred=True, durable=True, id=str(n), group_id=f"cart-{n % 4}"))
receiver = one.create_receiver("/queues/carts", credit=1)
receiver.receive(30), receiver.release(delivered=False)
one.close()

# Kafka: replication factors, and LogAppendTime.
teller = {**servers(port), "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "teller", "sasl.password": password_of("teller")}
admin, kept = AdminClient(teller), {"retention.ms": "-1"}
compacted = {"cleanup.policy": "compact", "segment.ms": "1000", "max.compaction.lag.ms": "1000", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": str(CENTURIES)}
topics = [NewTopic("transfers", 2, 3, config=kept), NewTopic("requests", 1, 1, config=kept), NewTopic("balances", 1, 3, config=compacted),
          NewTopic("stamped", 1, 5, config={**kept, "message.timestamp.type": "LogAppendTime"}), NewTopic("clicks", 2, 2, config={**kept, "max.message.bytes": "500000"})]
for created in admin.create_topics(topics).values():
    created.result()
call(port, "holdfast/topics/%2f/requests", "PUT", {"partitions": 1, "replicas": 4})


def produce(producer, topic, word, count, partitions=1):
    for n in range(count):
        producer.produce(topic, f"{word} {n} ".encode() * (1 + n % 5), f"account-{n}", n % partitions, timestamp=THEN + n, headers=[("word", word)])
    assert producer.flush(60) == 0


def transactional(name, codec, timeout_ms):
    producer = kafka.Producer({**teller, "transactional.id": name, "transaction.timeout.ms": timeout_ms, "compression.type": codec, "batch.num.messages": 8})
    producer.init_transactions(60)
    return producer


def begin(producer, word, offset, balances=0):
    producer.begin_transaction()
    produce(producer, "transfers", word, 20, 2), produce(producer, "balances", word, balances)
    producer.send_offsets_to_transaction([kafka.TopicPartition("requests", 0, offset, metadata=word)], bookkeeping.consumer_group_metadata(), 60)


plain = kafka.Producer({**teller, "enable.idempotence": True, "batch.num.messages": 10})
produce(plain, "requests", "request", 100), produce(plain, "stamped", "stamped", 30), produce(plain, "clicks", "click", 80, 2)
commits, aborts, stays_open = transactional("commits", "zstd", 600_000), transactional("aborts", "lz4", 900_000), transactional("stays-open", "none", 3_600_000)
bookkeeping, analytics = (kafka.Consumer({**teller, "group.id": group, "enable.auto.commit": False}) for group in ["bookkeeping", "analytics"])

# Restores in place: a deleted topic under its own name, with its transactions and offsets, and a stream under another. Both get records after the jump.
for producer, word, end in [(aborts, "aborted", aborts.abort_transaction), (commits, "committed", commits.commit_transaction)]:
    producer.begin_transaction(), produce(producer, "clicks", word, 10, 2), end(60)
analytics.commit(offsets=[kafka.TopicPartition("clicks", n, 20 + n, metadata=f"analytics {n}") for n in range(2)], asynchronous=False)
command("archive", "backup", "before", *to_cluster)
produce(plain, "clicks", "lost", 10, 2)
admin.delete_topics(["clicks"])["clicks"].result()
for name, new_name in [("clicks", "clicks"), ("events", "events-again")]:
    command("restore", "topic", "--archive=archive", "--keys-path=keys", "--backup=before", f"--topic={name}", f"--new-name={new_name}", *to_cluster)
produce(kafka.Producer(teller), "clicks", "after", 6, 2)
channel.basic_publish("", "events-again", b"after", persistent("after"))

# Transactions that overlap, also in a compacted topic. One stays open.
for n in range(4):
    begin(commits, f"committed {n}", 10 + n, 30 - 5 * n), begin(aborts, f"aborted {n}", 50 + n, 35)
    if n == 3:
        commits.produce("balances", None, "account-0", timestamp=THEN), aborts.produce("balances", None, "account-1", timestamp=THEN)
        assert aborts.flush(60) == 0
    commits.commit_transaction(60), aborts.abort_transaction(60)
    produce(plain, "transfers", f"plain {n}", 4, 2)
while len(records_of(port, "balances", 0)) > 30:  # one for each key
    time.sleep(1)
begin(stays_open, "open", 90, 35)

# MQTT: sessions with their users and offline limits, a shared subscription, a will that waits, and QoS 2 exchanges that are open in both directions.
for name, topic in [("display", "meters/+"), ("worker", "$share/crew/tasks/#")]:
    for _ in range(2):  # the second claim has a predecessor
        client = mqtt_client(port, name, "teller", keeps=True)
        assert subscribe(client, topic) and subscribe(client, "$share/left/other")
        client.unsubscribe("$share/left/other")
        assert subscribe(client, topic)
        leave(client)
client = mqtt_client(port, "unit-9", "pump", keeps=True)
assert subscribe(client, "plant/pressure")
leave(client)
valve = ByHand(port, "valve")
valve.send(0x82, b"\0\1\0\5valve\2")
assert valve.receive() == (0x90, b"\0\1\2")
will = Properties(PacketTypes.WILLMESSAGE)
will.WillDelayInterval = 86_400
client = mqtt_client(port, "sensor", "teller", keeps=True, will=("once/sensor", b"gone", 1, False, will))
for n in range(24):
    client.publish(f"meters/{n % 3}", f"reading {n}", 2).wait_for_publish(30)
for n in range(8):
    client.publish(f"tasks/{n}", f"task {n}", 1).wait_for_publish(30)
    client.publish(f"state/{n % 5}", f"state {n}", 2, retain=True).wait_for_publish(30)
for word in ["open", "shut"]:
    client.publish("valve", word, 2).wait_for_publish(30)
leave(client, reasoncode=ReasonCode(PacketTypes.DISCONNECT, identifier=4))
(_, first), _ = valve.receive(), valve.receive()
valve.send(0x50, first[7:9])
assert valve.receive() == (0x62, first[7:9])
valve.close()
publish_without_release(port, is_repeated=False)

# What follows the backup is in the archive's entries. The last transaction commits behind the open one.
command("archive", "backup", "after", *to_cluster)
begin(commits, "last", 20), commits.commit_transaction(60)
channel.basic_publish("", "orders", b"failing 4", persistent(4, headers={"order": "failing"}))
channel.basic_publish("", "paused", b"last", persistent("last")), channel.basic_publish("parcels", "eu.west", b"last", persistent("last"))
connection.close()
time.sleep(10)
assert transactional_id(port, "stays-open")[1] == "Ongoing"
os._exit(0)  # no client may end the open transaction
