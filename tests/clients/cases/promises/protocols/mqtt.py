"""MQTT 5, with Paho."""

import queue
from typing import Any, ClassVar

import paho.mqtt.client as paho

from cases.promises.protocols.client import Client, RefusedError, way
from harness import HOST, TIMEOUT
from harness.dialects import properties


class Mqtt(Client):
    lacks: ClassVar = {"InternalQueues": "MQTT cannot name a queue"}
    listener = "mqtt"

    def set_credentials(self) -> None:
        self.paho.username_pw_set(f"{self.login.vhost}:{self.login.user}", self.login.password)

    def connect(self, client_id: str = "", expiry: int = 0, will: dict[str, Any] | None = None) -> None:
        """Replaces the connection. With an `expiry`, it resumes its session."""
        self.ending.close()
        codes: queue.Queue[Any] = queue.Queue()
        self.codes, self.messages = codes, queue.Queue[Any]()
        self.paho: Any = paho.Client(paho.CallbackAPIVersion.VERSION2, client_id, protocol=paho.MQTTv5, reconnect_on_failure=False)
        self.paho.on_connect = self.paho.on_publish = lambda _c, _u, _id, code, _p: codes.put(code)
        self.paho.on_subscribe = lambda _c, _u, _id, granted, _p: codes.put(granted[0])
        self.paho.on_disconnect = lambda *_: codes.put(None)
        self.paho.on_message = lambda _c, _u, message: self.messages.put(message)
        self.set_credentials()
        if will:
            self.paho.will_set(**will)
        self.paho.connect(HOST, self.login.ports[self.listener], clean_start=not expiry, properties=properties("CONNECT", SessionExpiryInterval=expiry))
        self.paho.loop_start()
        self.ending.callback(self.paho.loop_stop)
        self.ending.callback(self.paho.disconnect)
        self.response()

    def response(self) -> None:
        code = self.codes.get(timeout=TIMEOUT)
        if code is None or code.is_failure:
            raise RefusedError(code or "disconnected")

    def send(self, topic: str, body: str, qos: int = 1, **more: Any) -> None:
        self.paho.publish(topic, body, qos, **more)
        self.response()

    def received(self, count: int) -> list[tuple[str, str]]:
        return [(it.topic, it.payload.decode()) for it in (self.messages.get(timeout=TIMEOUT) for _ in range(count))]

    @way("Write", "TopicWrite", "FullQueue", "Quota")
    def publish(self) -> None:
        self.send(self.topic, "m")

    @way("Write", "TopicWrite", "Quota")
    def publish_exactly_once(self) -> None:
        self.send(self.topic, "m", 2)

    @way("Write", "TopicWrite", "Quota")
    def retain(self) -> None:
        self.send(self.topic, "m", retain=True)

    @way("Write", "TopicWrite")
    def leave_a_will(self) -> None:
        self.connect(will={"topic": self.topic})

    @way("Read", "Configure", "TopicRead", "MaxQueues")
    def subscribe(self, topics: str = "") -> None:
        self.paho.subscribe(topics or self.topic, 1)
        self.response()

    @way("Read", "Configure", "TopicRead", "MaxQueues")
    def share(self) -> None:
        self.subscribe(f"$share/group/{self.topic}")

    @way("Configure", "MaxQueues", "Audit")
    def keep_a_session(self) -> None:
        self.connect(self.login.user, expiry=600)
        self.subscribe()

    @way("ReadQuota")
    def receive(self) -> None:
        self.subscribe()
        self.publish()
        self.received(1)

    def job_queue(self) -> str:
        self.connect("worker", expiry=600)
        self.paho.manual_ack_set(True)
        self.subscribe("job")
        return "mqtt-subscription-workerqos1"

    @way("Work")
    def work(self, retain: bool = False) -> None:
        job = self.messages.get(timeout=TIMEOUT)
        self.paho.publish(self.topic, "m", retain=retain)
        self.paho.ack(job.mid, job.qos)

    @way("Work")
    def work_with_a_retained_result(self) -> None:
        self.work(retain=True)
