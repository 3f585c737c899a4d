"""Starts the given image with the Kafka module of Testcontainers, and prints a record that has passed through it."""

import sys

from kafka_client import round_trip
from testcontainers.community.kafka import KafkaContainer

with KafkaContainer(sys.argv[1]) as broker:
    round_trip(broker.get_bootstrap_server())
