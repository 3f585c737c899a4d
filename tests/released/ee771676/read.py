"""Prints what the released data holds: repacked messages, delivery counts, sorted partitions, the ends of transactions, a restored pause, and offsets around a jump.
See ../opened.py. It changes the data, and its result does not depend on the date."""
import base64, hashlib, json, pathlib, sys, time, urllib.request
import confluent_kafka as kafka, paho.mqtt.client as mqtt, pika
from confluent_kafka.admin import AdminClient
from opened import opened

KAFKA, MQTT, MANAGEMENT = 10, 60, 130  # distances from the AMQP port
PORT = 10801
IS_RESTORED = pathlib.Path(sys.argv[-1]).with_name("archive").exists()
EXPECTED = json.loads(pathlib.Path(__file__).with_name("expected.json").read_text())


def digest(rows):
    return [len(rows), hashlib.sha256(repr(rows).encode()).hexdigest()[:16]]


def eventually(attempt, sleep=time.sleep, seconds=60):
    """The first result that is true, or the last one when the time is over."""
    end = time.monotonic() + seconds
    while not (found := attempt()) and time.monotonic() < end:
        sleep(0.2)
    return found


def call(port, path, method="GET", body=None):
    request = urllib.request.Request(f"http://127.0.0.1:{port + MANAGEMENT}/api/{path}", None if body is None else json.dumps(body).encode(), method=method)
    request.add_header("Authorization", "Basic " + base64.b64encode(b"guest:guest").decode())
    return json.loads(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).read() or "null")


def connect(port):
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port, heartbeat=0))


def consumed(connection, queue, count, **arguments):
    """The id, delivery count, priority, routing key and body of at least `count` messages, and of those that come before the channel is closed."""
    channel, got = connection.channel(), []
    channel.basic_qos(prefetch_count=500)
    channel.basic_consume(queue, lambda _, *message: got.append(message) or channel.basic_ack(message[0].delivery_tag),
                          arguments={"x-" + key.replace("_", "-"): value for key, value in arguments.items()})
    eventually(lambda: len(got) >= count, connection.sleep)
    channel.queue_declare(queue, passive=True)
    connection.process_data_events()
    channel.close()
    return [(it.message_id, int((it.headers or {}).get("x-delivery-count", 0)), it.priority, method.routing_key, body) for method, it, body in got]


def servers(port):
    return {"bootstrap.servers": f"127.0.0.1:{port + KAFKA}"}


def records_of(port, topic, partition, isolation="read_committed", group=None):
    """From the partition's start, or from the group's offset."""
    consumer = kafka.Consumer({**servers(port), "group.id": group or "reader", "enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True,
                               "isolation.level": isolation, "auto.offset.reset": "error", "fetch.wait.max.ms": 50})
    consumer.assign([kafka.TopicPartition(topic, partition, kafka.OFFSET_STORED if group else kafka.OFFSET_BEGINNING)])
    rows = []
    while not (record := consumer.poll(60)).error():
        rows.append((record.offset(), record.key(), record.value(), record.timestamp()))
    assert record.error().code() == kafka.KafkaError._PARTITION_EOF, record.error()
    consumer.close()
    return rows


def mqtt_client(port):
    client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, protocol=5)
    client.username_pw_set("guest", "guest"), client.max_inflight_messages_set(100)
    client.connect("127.0.0.1", port + MQTT), client.loop_start()
    assert eventually(client.is_connected)
    return client


def queues(port):
    out, connection = {}, connect(port)
    channel = connection.channel()
    for name in ["paused", "paused-again"]:
        out[f"{name} is paused"] = [channel.basic_get(name)[0] is None, eventually(lambda: call(port, f"queues/%2f/{name}").get("paused"))]
        call(port, f"holdfast/queues/%2f/{name}/resume", "POST")
    channel.queue_declare("orders", passive=True)
    out["held back in orders"] = [[it["name"], it["messages_ready"], it["delivery_count"]] for it in call(port, "holdfast/queues/%2f/orders/groups?count=100")["held_back"]]
    failing = call(port, "holdfast/queues/%2f/orders/messages?count=1")[0]  # its retry is due in 500 years
    call(port, "holdfast/queues/%2f/orders/delete-messages", "POST", {"messages": [failing["id"]]})
    out["first of orders"] = failing["payload"][:11]
    call(port, "policies/%2f/full", "DELETE")  # dead letters have waited for `dead`
    for name in ["counted", "once", "twice", "late", "paused", "paused-again", "orders", "dead", "redirected"]:
        rows = consumed(connection, name, EXPECTED[name][0])
        out[name] = [*digest(rows), {it[0]: it[1] for it in rows if it[1]}]
    connection.close()
    client, got = mqtt_client(port), []
    client.on_message = lambda _, __, it: got.append((it.topic, it.payload, bool(it.retain)))
    client.subscribe("state/#", 1)
    eventually(lambda: len(got) >= EXPECTED["retained"][0])
    client.publish("nothing", qos=1).wait_for_publish(60)  # a round trip, in which surplus ones can arrive
    out["retained"] = digest(sorted(got))
    client.disconnect(), client.loop_stop()
    return out


def topics(port):
    out, admin = {}, AdminClient(servers(port))
    # This aborts the open transaction, unless its timeout or a restore has done so.
    kafka.Producer({**servers(port), "transactional.id": "stays-open"}).init_transactions(60)
    for topic in ["transfers", "refunds"]:
        for isolation in ["read_committed", "read_uncommitted"]:
            rows = records_of(port, topic, 0, isolation)
            out[f"{topic} {isolation}"] = [sorted({it[2].split()[0].decode() for it in rows}), *digest(rows)]
        with connect(port) as connection:  # markers and aborted records follow the last committed ones
            out[f"last of {topic}"] = [it[4].decode().strip() for it in consumed(connection, f"{topic}#0", 3, stream_offset="last")]
    out["end of short"] = digest(records_of(port, "short", 0)[-1:])  # retention may have dropped the others
    for topic, partitions in [("wide", 2), ("clicks", 2), ("spread", 3)]:
        for partition in range(partitions):
            rows = records_of(port, topic, partition)
            out[f"{topic} {partition}"] = [rows[0][0], rows[-1][0], *digest(rows)]
    for group in ["behind", "at-the-jump", "ahead", "both-sides"]:  # old offsets stay for a day after a start
        stored = admin.list_consumer_group_offsets([kafka.ConsumerGroupTopicPartitions(group)], require_stable=True)[group].result().topic_partitions
        out[f"group {group}"] = sorted([it.topic, it.partition, it.offset, it.metadata, *digest(records_of(port, it.topic, it.partition, group=group))] for it in stored)
    return out


if __name__ == "__main__":
    with opened("guest:guest", "%2f", PORT, ["--listeners", "mqtt,stomp"]):
        if IS_RESTORED:
            call(PORT, "links/paused", "DELETE")  # A restored cluster begins with its links paused.
        print(json.dumps({key: value for part in [queues, topics] for key, value in part(PORT).items()}))
