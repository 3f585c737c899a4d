"""The rows of the table of guards: a real client for each protocol, with each way in which it reaches a guard."""

from cases.promises.protocols.amqp import Amqp
from cases.promises.protocols.amqp1 import Amqp1
from cases.promises.protocols.client import Client, RefusedError
from cases.promises.protocols.http import Http
from cases.promises.protocols.kafka import Kafka
from cases.promises.protocols.mqtt import Mqtt
from cases.promises.protocols.openwire import OpenWire
from cases.promises.protocols.stomp import Stomp

__all__ = ["ALL", "Amqp", "Amqp1", "Client", "Http", "Kafka", "Mqtt", "OpenWire", "RefusedError", "Stomp"]
ALL = (Amqp, Amqp1, Kafka, Mqtt, Stomp, OpenWire, Http)
