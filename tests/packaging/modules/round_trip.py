"""Starts the given image with Testcontainers, and prints a message that has passed through it."""

import sys

import pika
from testcontainers.rabbitmq import RabbitMqContainer

with RabbitMqContainer(sys.argv[1], username="app", password="secret", vhost="shop") as broker:
    channel = pika.BlockingConnection(broker.get_connection_params()).channel()
    channel.queue_declare("orders", durable=True)
    channel.confirm_delivery()
    channel.basic_publish("", "orders", b"hello")
    print(channel.basic_get("orders", auto_ack=True)[2].decode())
