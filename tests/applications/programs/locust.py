# /// application
# pip = ["locust[mqtt]==2.47.0"]
# run = 'locust --locustfile "$PROGRAM" --headless --users 1 --only-summary'
# input = "retained"
# output = "mqtt"
# queue = "amq.mqtt.retained"
# ///
"""One simulated device, which responds to each order."""

import os

from locust import constant, events, task
from locust.contrib.mqtt import MqttUser


class Device(MqttUser):
    host, port, wait_time = "127.0.0.1", int(os.environ["MQTT_PORT"]), constant(1)

    def on_start(self) -> None:
        self.client.on_message = lambda client, _, order: client.publish("results", order.payload, qos=1)
        events.request.add_listener(self.subscribe)

    def subscribe(self, name: str, exception: Exception | None, **_: object) -> None:
        if name == "connect" and not exception:
            self.client.subscribe("orders/#", qos=1)

    @task
    def report(self) -> None:
        self.client.publish("status", b"alive")
