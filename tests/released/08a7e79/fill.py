"""Fills a new cluster with data that later versions must be able to read. usage: fill.py AMQP-PORT"""
import sys
import time

import pika


def persistent(**properties):
    return pika.BasicProperties(delivery_mode=2, **properties)


def exchanges_and_bindings(channel):
    channel.exchange_declare("orders", "topic", durable=True)
    channel.exchange_declare("alt", "fanout", durable=True)
    channel.exchange_declare("hdr", "headers", durable=True, arguments={"alternate-exchange": "alt"})
    channel.queue_declare("dead", durable=True)
    dead_letters = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead", "x-delivery-limit": 50}
    channel.queue_declare("eu", durable=True, arguments=dead_letters)
    channel.queue_declare("all", durable=True, arguments={"x-queue-type": "quorum"})
    channel.queue_declare("unrouted", durable=True)
    channel.queue_bind("eu", "orders", "order.eu.#")
    channel.queue_bind("all", "orders", "#")
    channel.queue_bind("unrouted", "alt")
    channel.queue_bind("eu", "hdr", arguments={"x-match": "all", "region": "eu"})


def messages_with_properties(channel):
    for i in range(600):
        properties = persistent(
            message_id=str(i), headers={"n": i, "text": "größe", "list": [1, "a", True]}, priority=i % 5,
            timestamp=1700000000 + i, content_type="text/plain",
        )
        body = f"message {i:05d} ".encode() * (1 + i % 40)
        channel.basic_publish("orders", "order.eu.new" if i % 3 == 0 else "order.us.new", body, properties)
    for i in range(50):
        properties = persistent(headers={"region": "eu" if i % 2 else "us"})
        channel.basic_publish("hdr", "x", f"h{i}".encode(), properties)
    tags = [channel.basic_get("eu")[0].delivery_tag for _ in range(115)]
    for tag in tags[:100]:
        channel.basic_ack(tag)
    for tag in tags[100:110]:
        channel.basic_reject(tag, requeue=False)
    for tag in tags[110:]:
        channel.basic_nack(tag, requeue=True)


def dead_letters_of_many_queues(channel):
    arguments = {
        "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "gathered",
        "x-dead-letter-strategy": "at-least-once",
    }
    queues = [f"source-{number:02d}" for number in range(24)]
    for queue in queues:
        channel.queue_declare(queue, durable=True, arguments=arguments)
    channel.queue_declare("gathered", durable=True)
    for number, queue in enumerate(queues):
        for i in range(6):
            channel.basic_publish("", queue, f"{queue} {i}".encode(), persistent(message_id=f"{number}-{i}"))
        for _ in range(5):
            channel.basic_reject(channel.basic_get(queue)[0].delivery_tag, requeue=False)


def dead_letters_that_wait_for_their_exchange(channel):
    arguments = {"x-dead-letter-exchange": "later", "x-dead-letter-strategy": "at-least-once"}
    channel.queue_declare("waits", durable=True, arguments=arguments)
    for i in range(400):
        channel.basic_publish("", "waits", f"waits {i}".encode(), persistent(message_id=str(i)))
    tags = [channel.basic_get("waits")[0].delivery_tag for _ in range(300)]
    for tag in tags[::2] + tags[1::2]:
        channel.basic_reject(tag, requeue=False)


connection = pika.BlockingConnection(pika.URLParameters(f"amqp://guest:guest@127.0.0.1:{sys.argv[1]}/%2f"))
channel = connection.channel()
channel.confirm_delivery()
exchanges_and_bindings(channel)
messages_with_properties(channel)
dead_letters_of_many_queues(channel)
dead_letters_that_wait_for_their_exchange(channel)
# Dead letters are stored in their new queue a moment later.
time.sleep(6)
connection.close()
