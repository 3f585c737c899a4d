"""Prints what the released data holds: message groups, a paused queue, a shovel's backlog, transactions, restored topics, users, quotas and MQTT sessions.
See ../opened.py. It changes the data, and its result does not depend on the date."""
import base64, hashlib, hmac, json, pathlib, re, socket, struct, sys, threading, time, urllib.request
import confluent_kafka as kafka, paho.mqtt.client as mqtt, pika
from confluent_kafka.admin import AdminClient, ConfigResource, OffsetSpec
from opened import opened
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

KAFKA, MQTT, MANAGEMENT = 10, 60, 130  # distances from the AMQP port
PORT = 7311
IS_RESTORED = pathlib.Path(sys.argv[-1]).with_name("archive").exists()
EXPECTED = json.loads(pathlib.Path(__file__).with_name("expected.json").read_text())
THEN = 1_700_000_000_000  # the producers' timestamps count from here


def digest(rows):
    return [len(rows), hashlib.sha256(repr(rows).encode()).hexdigest()[:16]]


def eventually(attempt, sleep=time.sleep):
    """The first result that is true, or the last one after a minute."""
    end = time.monotonic() + 60
    while not (found := attempt()) and time.monotonic() < end:
        sleep(0.1)
    return found


def count_of(key):
    """The number of messages in an expected digest."""
    return EXPECTED[key][-2]


def received(client, count):
    """Waits for this many MQTT messages, and for a round trip in which surplus ones can arrive."""
    eventually(lambda: len(client.got) >= count)
    subscribe(client, "nothing")
    return client.got


def call(port, path, method="GET", body=None):
    request = urllib.request.Request(f"http://127.0.0.1:{port + MANAGEMENT}/api/{path}", None if body is None else json.dumps(body).encode(), method=method)
    request.add_header("Authorization", "Basic " + base64.b64encode(b"guest:guest").decode())
    return json.loads(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).read() or "null")


def password_of(user):
    return "guest" if user == "guest" else f"{user}-secret"


def connect(port, user="guest", vhost="/"):
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port, vhost, pika.PlainCredentials(user, password_of(user)), heartbeat=0))


def offset_in(headers):
    """As a plain number, since some versions of pika print it with an L."""
    return int(headers["x-stream-offset"]) if "x-stream-offset" in headers else None


def consumed(connection, queue, count, tag=None, acks=True, **arguments):
    """The offset, routing key, id and body of at least `count` messages, and of those that come before the channel is closed."""
    channel, got = connection.channel(), []
    channel.basic_qos(prefetch_count=500)
    channel.basic_consume(queue, lambda _, *message: got.append(message) or acks and channel.basic_ack(message[0].delivery_tag), consumer_tag=tag,
                          arguments={"x-" + key.replace("_", "-"): value for key, value in arguments.items()})
    eventually(lambda: len(got) >= count, connection.sleep)
    channel.queue_declare(queue, passive=True)
    connection.process_data_events()
    channel.close()
    return [(offset_in(properties.headers or {}), method.routing_key, properties.message_id, body) for method, properties, body in got]


def servers(port):
    return {"bootstrap.servers": f"127.0.0.1:{port + KAFKA}"}


def records_of(port, topic, partition, isolation="read_committed"):
    consumer = kafka.Consumer({**servers(port), "group.id": "reader", "enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True, "isolation.level": isolation})
    consumer.assign([kafka.TopicPartition(topic, partition, kafka.OFFSET_BEGINNING)])
    rows = []
    while not (record := consumer.poll(60)).error():
        rows.append((record.offset(), record.key(), record.value(), record.headers(), record.timestamp()))
    assert record.error().code() == kafka.KafkaError._PARTITION_EOF, record.error()
    consumer.close()
    return rows


def transactional_id(port, name):
    """The error code, state and timeout from DescribeTransactions, which librdkafka lacks."""
    request = struct.pack(">hhihbbb", 65, 0, 1, -1, 0, 2, len(name) + 1) + name.encode() + b"\0"
    with socket.create_connection(("127.0.0.1", port + KAFKA), 60) as link, link.makefile("rb") as responses:
        link.sendall(struct.pack(">i", len(request)) + request)
        response = responses.read(int.from_bytes(responses.read(4), "big"))
    rest = response[13 + len(name):]
    return [*struct.unpack_from(">h", response, 10), rest[1:rest[0]].decode(), *struct.unpack_from(">i", rest, rest[0])]


def mqtt_client(port, name, user="guest", keeps=False, will=None, password=None):
    client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, name, protocol=5, reconnect_on_failure=False)
    client.got, client.granted, has_response, expiry = [], [], threading.Event(), Properties(PacketTypes.CONNECT)
    expiry.SessionExpiryInterval = 86_400 * keeps  # it starts again with the cluster, as does the delay of a will
    client.on_connect = lambda _, __, flags, reason, *rest: vars(client).update(is_resumed=flags.session_present, is_accepted=not reason.is_failure) or has_response.set()
    client.on_subscribe = lambda _, __, ___, reasons, *rest: client.granted.append(not reasons[0].is_failure)
    client.on_message = lambda _, __, it: client.got.append((it.topic, it.payload, it.qos, bool(it.retain)))
    client.username_pw_set(user, password or password_of(user))
    if will:
        client.will_set(*will)
    client.connect("127.0.0.1", port + MQTT, clean_start=not keeps, properties=expiry)
    client.loop_start()
    assert has_response.wait(60)
    return client


def subscribe(client, topic, qos=2):
    client.granted.clear()
    client.subscribe(topic, qos)
    return eventually(lambda: client.granted)[0]


def leave(client, **options):
    client.disconnect(**options), client.loop_stop()


class ByHand:
    """A persistent session of MQTT 3.1.1 with short packets, since no client stops within a QoS 2 exchange on request."""

    def __init__(self, port, name):
        self.link = socket.create_connection(("127.0.0.1", port + MQTT), 60)
        self.input = self.link.makefile("rb")
        self.send(0x10, b"\0\4MQTT\4\xc0\0\0" + bytes([0, len(name)]) + name.encode() + b"\0\5guest\0\5guest")
        kind, (self.is_resumed, code) = self.receive()
        assert (kind, code) == (0x20, 0)

    def send(self, kind, rest):
        self.link.sendall(bytes([kind, len(rest)]) + rest)

    def receive(self):
        kind, size = self.input.read(2)
        return kind, self.input.read(size)

    def close(self):
        self.input.close(), self.link.close()


def publish_without_release(port, is_repeated):
    meter = ByHand(port, "meter")
    assert meter.is_resumed == is_repeated
    meter.send(0x34 | is_repeated << 3, b"\0\x0bonce/meter1\0\7open")
    assert meter.receive() == (0x50, b"\0\7")
    meter.close()


def owners(port):
    """To whom stored things are charged. This comes first, since the other parts add to it."""
    def found():
        rows = call(port, "holdfast/holdings")
        return sorted({(it["name"], it["vhost"], it["user"]) for it in rows if it["name"] in kinds and it.get("user") not in (None, "", "guest")})
    kinds = {"topology", "mqtt-sessions", "mqtt-subscriptions", "kafka-groups"}
    eventually(lambda: {it[0] for it in found()} == kinds)
    return {"owners": found()}


def queues(port):
    def by_group(rows):  # the order is only fixed within a group, whose name begins the body
        return digest(sorted(rows, key=lambda it: it[3].split()[0]))
    out, connection = {}, connect(port)
    channel = connection.channel()
    for name in ["orders", "devices", "carts"]:
        channel.queue_declare(name, passive=True)
        groups = call(port, f"holdfast/queues/%2f/{name}/groups?count=100")
        out[f"groups of {name}"] = digest(sorted((it["name"], it["messages_ready"]) for it in groups["largest"]))
        out[f"held back in {name}"] = [[it["name"], it["messages_ready"], it["delivery_count"]] for it in groups["held_back"]]
        if name == "devices":
            out["devices without acks"] = by_group(consumed(connection, name, count_of("devices without acks"), acks=False))  # three of each group
        out[name] = by_group(consumed(connection, name, count_of(name)))
    failing = call(port, "holdfast/queues/%2f/orders/messages?count=1")[0]  # its retry is due in 500 years
    call(port, "holdfast/queues/%2f/orders/delete-messages", "POST", {"messages": [failing["id"]]})
    out["held-back group"] = [failing["payload"], *(it[3].decode() for it in consumed(connection, "orders", 4))]
    out["is paused"] = [channel.basic_get("paused")[0] is None, eventually(lambda: call(port, "queues/%2f/paused").get("paused"))]
    call(port, "holdfast/queues/%2f/paused/resume", "POST")
    channel.queue_declare("shipped", durable=True)  # the shovel has waited for it
    for name in ["paused", "resumed", "shipped", "jobs", "dead"]:
        out[name] = digest(consumed(connection, name, count_of(name)))
    for name in ["events", "events-again"]:
        out[name] = digest(consumed(connection, name, count_of(name), stream_offset="first"))
        rows = consumed(connection, name, count_of(f"billing in {name}"), "billing", stream_offset="first", stream_automatic_offset_tracking=True)
        out[f"billing in {name}"] = [rows[0][0], *digest(rows)]
    connection.close()
    return out


def topics(port):
    out, admin = {}, AdminClient(servers(port))
    out["transactional ids"] = {name: transactional_id(port, name)[::2] for name in ["commits", "aborts", "stays-open"]}
    # This aborts the open transaction, unless its timeout or a restore has done so. Committed records wait behind it.
    kafka.Producer({**servers(port), "transactional.id": "stays-open"}).init_transactions(60)
    for partition in range(2):
        eventually(lambda: records_of(port, "transfers", partition)[-1][2].startswith(b"last"))
        for isolation in ["read_committed", "read_uncommitted"]:
            rows = records_of(port, "transfers", partition, isolation)
            out[f"transfers {partition} {isolation}"] = [sorted({it[2].split()[0].decode() for it in rows}), *digest(rows)]
    with connect(port) as connection:
        out["transfers#0"] = digest(consumed(connection, "transfers#0", count_of("transfers#0"), stream_offset="first"))
    for topic, partition in [("balances", 0), ("requests", 0), ("stamped", 0), ("clicks", 0), ("clicks", 1)]:
        rows = records_of(port, topic, partition)
        out[f"{topic} {partition}"] = [rows[0][0], rows[-1][0], *digest(rows)]
    out["timestamp types of stamped"] = sorted({it[4][0] for it in records_of(port, "stamped", 0)})
    [found] = admin.list_offsets({kafka.TopicPartition("events", 0): OffsetSpec.for_timestamp(THEN + 777)}).values()
    out["events by timestamp"] = found.result().offset
    known = admin.list_topics(timeout=60).topics
    for resource, answer in admin.describe_configs([ConfigResource("topic", name) for name in ["balances", "clicks", "requests", "stamped", "transfers"]]).items():
        out[f"replicas of {resource.name}"] = [len(it.replicas) for it in known[resource.name].partitions.values()]
        out[f"settings of {resource.name}"] = {name: it.value for name, it in sorted(answer.result().items()) if it.source == 1}  # set for the topic
    for group in ["bookkeeping", "analytics"]:  # old offsets stay for a day after a start
        stored = admin.list_consumer_group_offsets([kafka.ConsumerGroupTopicPartitions(group)], require_stable=True)[group].result().topic_partitions
        out[f"group {group}"] = sorted([it.topic, it.partition, it.offset, it.metadata] for it in stored)
    return out


def checked(verifier, password):
    """Whether a SCRAM verifier fits the password. A login would need a cluster that has SCRAM enabled."""
    mechanism, iterations, *parts = re.split("[$:]", verifier)
    name, (salt, *keys) = "sha" + mechanism[-3:], map(base64.b64decode, parts)
    salted = hashlib.pbkdf2_hmac(name, password.encode(), salt, int(iterations))
    return [mechanism, keys == [hashlib.new(name, hmac.digest(salted, b"Client Key", name)).digest(), hmac.digest(salted, b"Server Key", name)]]


def users(port):
    def may_use_amqp(user):
        try:
            return not connect(port, user, "shop" if user == "importer" else "/").close()
        except pika.exceptions.AMQPConnectionError:
            return False
    out, definitions = {}, call(port, "definitions")
    for user in sorted(definitions["users"], key=lambda it: it["name"]):
        if (name := user["name"]) != "guest":
            out[f"user {name}"] = [user["tags"], may_use_amqp(name), sorted(checked(it, password_of(name)) for it in user.get("scram_verifiers") or [])]
    for name in ["ann.lee", "pump"]:
        client, stranger = mqtt_client(port, "unit-1", name), mqtt_client(port, "unit-2", name, password="wrong")
        filters = ["home/ann.lee/#", "home/annylee/#", "home/pump/#", "units/unit-1/#", "units/unit-2/#", "plant/pressure", "plant/secret"]
        out[f"{name} over MQTT"] = [client.is_accepted, stranger.is_accepted, [it for it in filters if subscribe(client, it)]]
        leave(client), leave(stranger)
    out["topic permissions"] = digest(sorted([it[key] for key in ["user", "vhost", "exchange", "write", "read"]] for it in definitions["topic_permissions"]))
    out["loopback_users"] = call(port, "global-parameters/loopback_users")["value"]
    for kind in ["vhost", "user"]:
        out[f"{kind} limits"] = sorted([it[kind], sorted(it["value"].items())] for it in call(port, f"{kind}-limits"))
    with connect(port, "importer", "shop") as connection:
        channel = connection.channel()
        channel.confirm_delivery()

        def is_rejected():
            try:
                channel.basic_publish("", "spare", b"more")
            except pika.exceptions.NackError:
                return True
        out["shop is at its quota"] = eventually(is_rejected)
        out["stock"] = digest(consumed(connection, "stock", count_of("stock")))
    return out


def sessions(port):
    out, client = {}, mqtt_client(port, "newcomer")
    subscribe(client, "state/#")
    out["retained"] = digest(sorted(received(client, count_of("retained"))))
    client.publish("meters/0", b"not for an absent client", 0)
    for n in range(3):  # `display` has 24 messages, and keeps the last 25
        client.publish("meters/0", f"new {n}", 2).wait_for_publish(60)
    leave(client)
    for name in ["display", "worker"]:
        client = mqtt_client(port, name, "teller", keeps=True)
        rows = received(client, count_of(name))
        out[name] = [client.is_resumed, rows[0][1].decode(), *digest(rows)]
        leave(client)
    valve = ByHand(port, "valve")  # it gets the PUBREL of one exchange and the PUBLISH of another again, with their packet ids
    out["valve"] = sorted([kind, rest.hex()] for kind, rest in [valve.receive(), valve.receive()])
    valve.close()
    # A restore forgets wills and the open exchanges of publishers, on purpose. It shows in the jump of a stream's next offset.
    with connect(port) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish("", "events", b"new")
        is_restored = consumed(connection, "events", 1, stream_offset=count_of("events"))[-1][0] >= 1 << 32
        assert is_restored == IS_RESTORED
        publish_without_release(port, is_repeated=True)
        leave(mqtt_client(port, "sensor"))  # a clean start makes the will due
        bodies = [it[3] for it in consumed(connection, "once", 2)]
    out["a repeat is stored only after a restore"] = bodies.count(b"open") == 1 + is_restored
    out["a will is dropped only by a restore"] = bodies.count(b"gone") == 1 - is_restored
    return out


if __name__ == "__main__":
    with opened("guest:guest", "%2f", PORT, ["--listeners", "mqtt,stomp"]):
        if IS_RESTORED:
            call(PORT, "links/paused", "DELETE")  # A restored cluster begins with its links paused.
        print(json.dumps({key: value for part in [owners, queues, topics, users, sessions] for key, value in part(PORT).items()}))
