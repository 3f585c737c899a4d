# /// application
# pip = ["apprise==2.2.0", "paho-mqtt==2.2.0"]
# run = 'python "$PROGRAM"'
# input = "mqtt"
# output = "mqtt"
# queue = "mqtt-subscription-shopqos1"
# ///
"""Apprise only publishes. This program notifies of each order, and tries again until Apprise reports success."""

import os
import time

import paho.mqtt.subscribe
from apprise import Apprise

port = int(os.environ["MQTT_PORT"])
notifier = Apprise(f"mqtt://127.0.0.1:{port}/results?qos=1")


def notify(_client: object, _data: object, order: paho.mqtt.client.MQTTMessage) -> None:
    while not notifier.notify(order.payload.decode()):
        time.sleep(1)


paho.mqtt.subscribe.callback(notify, "orders/#", qos=1, hostname="127.0.0.1", port=port, client_id="shop", clean_session=False)
