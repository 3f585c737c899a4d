"""What the released data was filled with, by main ee771676 (0.5.0, machine version 12). usage: fill.py HOLDFAST-BROKER

It runs in the directory of a running `holdfast-broker dev --port 10801 --listeners mqtt,stomp --data-dir data --archive archive --keys-path keys`,
which is stopped as soon as it ends. The program is read.py's counterpart, and needs the same packages.

    form                                            in checkpoints and the archive's bases       in logs and the archive's entries
    Survivor, Repack, places of repacked messages   once, twice, paused, orders, rejects, MQTT   late
    committed tails, merged aborts, kept chunks     transfers; short (base only)                 refunds
    SetFullMembers, Redirect, spread partitions     a full member                                redirected, spread
    a restored pause; a jump of offsets             paused-again; clicks (base only)             clicks (log only)

The journals also have sorted segments and the files `backup-checksums` and `scrub-progress`. The bases share parts of `wide` by the hashes of its index.
"""
import glob, http.client, json, os, pathlib, re, shutil, ssl, subprocess, sys, time, urllib.request
import confluent_kafka as kafka, pika
from confluent_kafka.admin import AdminClient, NewTopic

sys.dont_write_bytecode = True
from read import call, connect, eventually, mqtt_client, records_of, servers

CENTURIES, THEN = 500 * 365 * 86_400_000, 1_700_000_000_000
cluster = json.load(open("data/dev.json"))
members = {it["name"]: it for it in cluster["members"]}
port = int(members["dev-0"]["amqp"].rsplit(":", 1)[1])
to_cluster = [*(f"--to=https://{it['admin']}" for it in members.values()), *(f"--{name}={path}" for name, path in cluster["tls"].items())]
ALARM = shutil.disk_usage(".").total  # a free limit that raises the alarm


def nearly_full():
    """A free limit at which 93 % of the space before the alarm is used."""
    return max(int((shutil.disk_usage(".").free - 0.07 * ALARM) / 0.93), 1 << 28)


def command(*words):
    subprocess.run([sys.argv[1], *words], check=True, stdout=subprocess.DEVNULL)


def admin_api(member, method, path, body=None):
    context = ssl.create_default_context(cafile=cluster["tls"]["ca"])
    context.check_hostname, context.verify_flags = False, ssl.VERIFY_DEFAULT
    context.load_cert_chain(cluster["tls"]["cert"], cluster["tls"]["key"])
    link = http.client.HTTPSConnection(members[member]["admin"], context=context)
    link.request(method, "/v1/" + path, body and json.dumps(body), {"Content-Type": "application/json"})
    return json.loads(link.getresponse().read() or "{}")


def metric(name):
    pages = (urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{it['http']}/metrics").read().decode() for it in members.values())
    return [float(re.search(rf"^holdfast_{name}_total\S* (\S+)", page, re.M)[1]) for page in pages]


def limit(names, key, value):
    for name in names:
        config = pathlib.Path(members[name]["config"])
        config.write_text(re.sub(rf"{key}: .*", f"{key}: {value}", config.read_text()))
        command("reload", f"--config={config}")


def produce(producer, topic, word, count, partitions=1, times=1):
    for n in range(count):
        producer.produce(topic, f"{word} {n} ".encode() * times, f"account-{n}", n % partitions, timestamp=THEN + n)
    assert producer.flush(60) == 0


def create(*topics):
    for created in admin.create_topics(list(topics)).values():
        created.result()


def transactions(topic):
    """Aborts that are merged into one run, on both sides of a commit by the same producer."""
    for n, word in enumerate(["committed", "aborted", "aborted", "committed", "aborted", "aborted", "aborted"]):
        teller.begin_transaction(), produce(teller, topic, f"{word} {n}", 3)
        teller.commit_transaction(60) if word == "committed" else teller.abort_transaction(60)


def publish(queue, count, properties=lambda n: {}, times=40):
    for n in range(count):
        bulk.basic_publish("", queue, f"{queue} {n:04d} ".encode() * times, pika.BasicProperties(delivery_mode=2, message_id=str(n), **properties(n)))
        if n % 100 == 99 or n == count - 1:
            bulk.tx_commit()


def take(queue, count):
    for _ in range(count):
        channel.basic_ack(channel.basic_get(queue)[0].delivery_tag)


def give_back(queue, times):
    for _ in range(times):
        channel.basic_reject(channel.basic_get(queue)[0].delivery_tag)


def await_repack():
    before = sum(metric("repacked_bytes"))
    assert eventually(lambda: sum(metric("repacked_bytes")) > before, seconds=120)


admin, kept = AdminClient(servers(port)), {"retention.ms": "-1"}
plain = kafka.Producer({**servers(port), "enable.idempotence": True})
teller, stays_open = (kafka.Producer({**servers(port), "transactional.id": name, "transaction.timeout.ms": 3_600_000}) for name in ["teller", "stays-open"])
teller.init_transactions(60), stays_open.init_transactions(60)
connection = connect(port)
channel, bulk = connection.channel(), connection.channel()
channel.confirm_delivery(), bulk.tx_select()

# Two partitions interleave, so the journals sort them. That takes a checkpoint of each group, while a transaction is open and a member nearly full.
limit(["dev-2"], "diskFreeLimitBytes", nearly_full())
create(NewTopic("wide", 2, 3, config=kept), NewTopic("transfers", 1, 3, config=kept))
transactions("transfers")
stays_open.begin_transaction(), produce(stays_open, "transfers", "open", 3)
for n in range(600):
    for partition in range(2):
        plain.produce("wide", f"wide {partition} {n}".encode().ljust(30_000), None, partition, timestamp=THEN + n)
    assert plain.flush(60) == 0
assert eventually(lambda: all(it > 10 << 20 for it in metric("journal_relocated_bytes")[:2]), seconds=150)
limit(["dev-2"], "diskFreeLimitBytes", "null")

# A few messages of each batch stay: by their priority, behind a retry of their group, as dead letters that wait, and retained.
by_priority, few_are_low = {"x-max-priority": 3}, lambda n: {"priority": 0 if n % 50 == 7 else 1 if n % 5 == 2 else 2}
queues = {
    "once": by_priority, "twice": by_priority, "paused": by_priority, "late": by_priority, "counted": {}, "dead": {},
    "orders": {"x-message-group-by": "header:order", "x-delayed-retry-type": "all", "x-delayed-retry-min": CENTURIES},
    "rejects": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"},
}
call(port, "policies/%2f/full", "PUT", {"pattern": "^dead$", "definition": {"max-length": 1, "overflow": "reject-publish"}})
for name, arguments in queues.items():
    channel.queue_declare(name, durable=True, arguments=arguments)
publish("counted", 3), give_back("counted", 3), publish("dead", 1)
for name in ["once", "twice", "paused"]:
    publish(name, 500, few_are_low), take(name, 400)
give_back("once", 2), give_back("paused", 1)
call(port, "holdfast/queues/%2f/paused/pause", "POST")
publish("orders", 500, lambda n: {"headers": {"order": n if n % 10 else "failing"}}), give_back("orders", 1), take("orders", 450)
publish("rejects", 500)
for n in range(50):
    channel.basic_reject(channel.basic_get("rejects")[0].delivery_tag, requeue=False), take("rejects", 9)
client = mqtt_client(port)
for word, numbers in [("old", range(500)), ("", [n for n in range(500) if n % 10])]:
    for sent in [client.publish(f"state/{n}", word and f"{word} {n} " * 60, 1, retain=True) for n in numbers]:
        sent.wait_for_publish(60)
client.disconnect(), client.loop_stop()
await_repack(), time.sleep(35)
take("twice", 90), await_repack()
publish("twice", 100, lambda n: {"priority": 3}), take("twice", 100)  # enough for another checkpoint

# Restores in place: a paused queue, and a topic whose offsets then jump. Groups have offsets before the jump, at it and behind it.
def commit(group, offsets):
    consumer = kafka.Consumer({**servers(port), "group.id": group, "enable.auto.commit": False})
    consumer.commit(offsets=[kafka.TopicPartition("clicks", n, offset, metadata=f"{group} {n}") for n, offset in offsets.items()], asynchronous=False)
    consumer.close()


create(NewTopic("clicks", 2, 3, config=kept), NewTopic("short", 1, 3, config={**kept, "retention.bytes": "1000"}))
produce(plain, "clicks", "click", 80, 2)
commit("behind", {0: 20, 1: 21}), commit("at-the-jump", {0: 40, 1: 40}), commit("both-sides", {0: 30, 1: 31})
command("archive", "backup", "before", *to_cluster)
produce(plain, "clicks", "lost", 10, 2)
admin.delete_topics(["clicks"])["clicks"].result()
for kind, name, new_name in [("topic", "clicks", "clicks"), ("queue", "paused", "paused-again")]:
    command("restore", kind, "--archive=archive", "--keys-path=keys", "--backup=before", f"--{kind}={name}", f"--new-name={new_name}", *to_cluster)
produce(kafka.Producer(servers(port)), "clicks", "after", 12, 2)
ahead = {n: records_of(port, "clicks", n)[-3][0] for n in range(2)}
assert min(ahead.values()) >= 1 << 32
commit("ahead", ahead), commit("both-sides", {1: ahead[1]})

# A snapshot backup leaves its checksums.
assert "manifestSha256" in admin_api("dev-0", "POST", "backup/barriers", {"id": "disks", "holdSeconds": 600})
for name in members:
    admin_api(name, "DELETE", "backup/barriers/disks")

# The second base has a full member, and chunks that outlive their limit because a transaction has just ended.
limit(["dev-2"], "diskFreeLimitBytes", nearly_full()), time.sleep(6)
teller.begin_transaction()
for n in range(6):
    produce(teller, "short", f"held {n}", 1, times=30_000)
teller.commit_transaction(60), produce(plain, "short", "plain", 1, times=500)
command("archive", "backup", "after", *to_cluster)
limit(["dev-2"], "diskFreeLimitBytes", "null"), time.sleep(6)

# What follows is in the archive's entries. A queue gets a second replica, which does not fit on the member that is chosen first.
create(NewTopic("refunds", 1, 3, config=kept), NewTopic("spread", 3, 1, config=kept))
transactions("refunds"), produce(plain, "spread", "spread", 30, 3)
channel.queue_declare("redirected", durable=True, arguments={"x-quorum-initial-group-size": 1})
publish("redirected", 100, times=1000)
others = set(members) - set(eventually(lambda: call(port, "queues/%2f/redirected").get("members")))
limit(others, "diskFreeLimitBytes", ALARM), time.sleep(5)
call(port, "policies/%2f/second", "PUT", {"pattern": "^redirected$", "definition": {"ha-mode": "exactly", "ha-params": 2, "ha-sync-mode": "automatic"}})
destinations = lambda: {to for name in members for move in admin_api(name, "GET", "rebalance").get("moves", []) if "redirected" in str(move["queues"]) for to in move["to"] if to not in move["from"]}
[first] = eventually(destinations)
limit(others - {first}, "diskFreeLimitBytes", "null")
assert eventually(lambda: len(now := call(port, "queues/%2f/redirected").get("members", [])) == 2 and first not in now)
limit(members, "diskFreeLimitBytes", "null"), time.sleep(3)

# These survivors are too few for a checkpoint, so their commands stay in the log. The stop interrupts a scrub.
publish("late", 500, few_are_low), take("late", 490), give_back("late", 1), await_repack()
connection.close()
time.sleep(5)
limit(members, "scrubIntervalSeconds", 1)
assert eventually(lambda: glob.glob("data/*/journal/scrub-progress"))
os._exit(0)  # no client may end the open transaction
