"""The names and the clients that fill.py and read.py share."""
import base64
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import urllib.error
import urllib.request

import confluent_kafka as kafka
import pika
from harness import openwire
from opened import PATIENCE_SECONDS as TIMEOUT, wait_for

PORT = 10801
# Both virtual hosts have every feature. The first has them in checkpoints and the archive's last base, the second in logs and entries.
CHECKPOINTED, LOGGED = VHOSTS = "checkpointed", "logged"
# The largest gap that a user can choose. A jump is shorter until 2033, so it does not hide the loss of this one.
CHOSEN_GAP = 10**15
# The backup from which topics and virtual hosts are restored in place.
BACKUP = "originals"
PASSWORD = "secret"

os.environ["HOLDFAST_AUTHENTICATION"] = json.dumps({"scram": {"enabled": True}})


class Cluster:
    """A running `holdfast-broker dev`. Clients connect to its first member."""

    def __init__(self, data):
        description = json.loads(pathlib.Path(data, "dev.json").read_text())
        self.members, self.tls = description["members"], description["tls"]
        self.first = self.members[0]

    def request(self, method, path, body=None):
        """Returns the status and the content of the management API's response. It retries while the cluster is unavailable."""
        headers = {"Authorization": "Basic " + base64.b64encode(b"guest:guest").decode()}
        content = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://{self.first['management']}/api/{path}", content, headers, method=method)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

        def attempt():
            try:
                with opener.open(request, timeout=TIMEOUT) as response:
                    return response.status, json.loads(response.read() or "null")
            except urllib.error.HTTPError as error:
                return None if error.code == 503 else (error.code, error.read().decode())

        return wait_for(f"{method} {path}", attempt)

    def api(self, method, path, body=None):
        status, content = self.request(method, path, body)
        assert status < 300, (method, path, status, content)
        return content

    def command(self, *words):
        """Runs a command of the broker against the admin API."""
        addresses = [f"--to=https://{member['admin']}" for member in self.members]
        run_broker(*words, *addresses, *(f"--{name}={path}" for name, path in self.tls.items()))

    def restore(self, folder, kind, *options):
        """Restores in place, from the archive and the keys in `folder`."""
        self.command("restore", kind, f"--archive={folder}/archive", f"--keys-path={folder}/keys", f"--backup={BACKUP}", *options)

    @contextlib.contextmanager
    def channel(self, vhost):
        """An AMQP 0-9-1 channel with confirms, on a connection of its own."""
        url = f"amqp://guest:guest@{self.first['amqp']}/{vhost}?heartbeat=0&socket_timeout={TIMEOUT}&stack_timeout={TIMEOUT}"
        with pika.BlockingConnection(pika.URLParameters(url)) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            yield channel

    @contextlib.contextmanager
    def openwire(self, vhost, name, client_id=None):
        """Connections of the same `name` have the same producer."""
        connection = openwire.Connection(int(self.first["listeners"]["openwire"].rpartition(":")[2]), f"ID:{name}")
        connection.socket.settimeout(TIMEOUT)
        connection.log_in(f"{vhost}:guest", "guest", client_id)
        yield connection
        connection.close()

    def kafka_login(self, vhost, user="guest", password="guest", mechanism="PLAIN"):
        return {
            "bootstrap.servers": self.first["kafka"],
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": mechanism,
            "sasl.username": f"{vhost}:{user}",
            "sasl.password": password,
        }

    def producer(self, vhost, settings=None):
        return kafka.Producer({**self.kafka_login(vhost), "enable.idempotence": True, **(settings or {})})

    def consumer(self, vhost, group):
        settings = {"group.id": group, "enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True, "fetch.wait.max.ms": 50}
        return contextlib.closing(kafka.Consumer({**self.kafka_login(vhost), **settings}))

    def committed_offset(self, vhost, group, topic):
        with self.consumer(vhost, group) as consumer:
            return consumer.committed([kafka.TopicPartition(topic, 0)], TIMEOUT)[0].offset


def run_broker(*words):
    done = subprocess.run([sys.argv[1], *words], capture_output=True, text=True)
    assert done.returncode == 0, done
    return done.stdout


def produce(producer, topic, values, partition=0):
    """Returns the offsets of the records."""
    reports = []
    for value in values:
        producer.produce(topic, value, partition=partition, on_delivery=lambda _, record: reports.append(record))
    assert producer.flush(TIMEOUT) == 0
    assert not any(record.error() for record in reports), [record.error() for record in reports]
    return [record.offset() for record in reports]


def publish(channel, exchange, key, body, **headers):
    channel.basic_publish(exchange, key, body, pika.BasicProperties(delivery_mode=2, headers=headers))


def publish_to_regions(channel, exchange, key, word):
    """Two messages, of which the selectors in this data match only the first."""
    for region in ["eu", "us"]:
        publish(channel, exchange, key, f"{region} {word}", region=region)


def ready_count(channel, queue):
    return channel.queue_declare(queue, passive=True).method.message_count


def wait_for_messages(channel, queue, count):
    wait_for(f"{count} messages in {queue}", lambda: ready_count(channel, queue) >= count)


def reject_next(channel, queue, requeue):
    """With `requeue`, this is a failure, which counts towards a delivery limit."""
    channel.basic_reject(channel.basic_get(queue)[0].delivery_tag, requeue=requeue)


def release_next(channel, queue):
    """As in RabbitMQ 4.3, this return is no failure."""
    channel.basic_nack(channel.basic_get(queue)[0].delivery_tag, requeue=True)


def send_numbered(connection, numbers):
    """An OpenWire producer's sends, which a queue stores once."""
    for number in numbers:
        connection.send(openwire.Destination("once"), openwire.Message(f"send {number}".encode()), sequence=number)
