"""The management API."""

from pathlib import Path
from typing import Any, ClassVar

from cases.promises.protocols.client import Client, RefusedError, way
from harness import HOST, brokers


class Http(Client):
    lacks: ClassVar = {"MaxConnections": "as in RabbitMQ, requests are no connections"}

    def ask(self, method: str, path: str, **body: Any) -> Any:
        """`V` in the path stands for the virtual host."""
        login = self.login
        member = brokers.Broker("member", [], [f"{HOST}:{login.ports['management']}"], Path())
        parts = [login.vhost if it == "V" else it for it in path.split("/")]
        status, content = member.ask(method, *parts, body=body or None, login=f"{login.user}:{login.password}")
        # As over Kafka, a record that a storage quota rejects may be retried.
        if status in (400, 401) or (status == 503 and "max-stored-bytes" in content["reason"]):
            raise RefusedError(content)
        assert status < 300, (status, content)
        return content

    def connect(self) -> None:
        self.ask("GET", "queues/V")

    def send(self, key: str, **headers: Any) -> None:
        self.ask("POST", "exchanges/V/amq.topic/publish", routing_key=key, payload="m", payload_encoding="string", properties={"headers": headers})

    @way("Write", "TopicWrite", "FullQueue", "Quota")
    def publish(self) -> None:
        self.send(self.key)

    @way("TopicWrite")
    def cc(self) -> None:
        self.send("own.a", CC=[self.key])

    @way("Write", "TopicWrite", "FullQueue", "Quota")
    def move_in(self) -> None:
        self.ask("POST", "holdfast/queues/V/other/move", to_exchange="amq.topic", routing_key=self.key)

    @way("Read", "InternalQueues")
    def move_out(self) -> None:
        self.ask("POST", f"holdfast/queues/V/{self.queue}/move", to_queue="other")

    @way("Write", "Read", "TopicRead", "InternalQueues")
    def bind(self) -> None:
        self.ask("POST", f"bindings/V/e/amq.topic/q/{self.queue}", routing_key=self.key)

    @way("Read", "InternalQueues", "ReadQuota")
    def get(self) -> None:
        self.ask("POST", f"queues/V/{self.queue}/get", count=1, ackmode="ack_requeue_true", encoding="auto")

    @way("Read", "InternalQueues", "Audit")
    def browse(self) -> None:
        self.ask("GET", f"holdfast/queues/V/{self.queue}/messages")

    @way("Read", "Audit")
    def unacked(self) -> None:
        self.ask("GET", f"holdfast/queues/V/{self.queue}/unacked")

    @way("Read", "Audit")
    def groups(self) -> None:
        self.ask("GET", f"holdfast/queues/V/{self.queue}/groups")

    @way("Configure", "InternalQueues", "Audit")
    def pause(self) -> None:
        self.ask("POST", f"holdfast/queues/V/{self.queue}/pause")

    @way("Configure", "InternalQueues", "Audit")
    def resume(self) -> None:
        self.ask("POST", f"holdfast/queues/V/{self.queue}/resume")

    @way("Configure", "InternalQueues", "Audit")
    def resume_at_rate(self) -> None:
        self.ask("POST", f"holdfast/queues/V/{self.queue}/resume-at-rate", rate=100)

    @way("Read", "InternalQueues", "Audit")
    def find(self) -> None:
        self.ask("POST", f"holdfast/queues/V/{self.queue}/find")

    @way("Read")
    def list_jobs(self) -> None:
        self.ask("GET", f"holdfast/queues/V/{self.queue}/jobs")

    @way("Read", "InternalQueues", "Audit")
    def delete_messages(self) -> None:
        self.ask("POST", f"holdfast/queues/V/{self.queue}/jobs", action="delete", execute=True)

    @way("Read", "Write", "Configure", "MaxQueues", "Audit")
    def park(self) -> None:
        self.ask("POST", f"holdfast/queues/V/{self.queue}/jobs", action="park")

    @way("Read", "Write", "InternalQueues", "Audit")
    def move_in_by_a_job(self) -> None:
        self.ask("POST", "holdfast/queues/V/other/jobs", action="move", to_queue=self.queue)

    @way("Read", "Write")
    def retry(self) -> None:
        self.ask("POST", f"holdfast/queues/V/{self.queue}/jobs", action="retry")

    @way("Read")
    def browse_stream(self) -> None:
        self.ask("GET", "holdfast/streams/V/log/messages")

    @way("Read", "InternalQueues")
    def purge(self) -> None:
        self.ask("DELETE", f"queues/V/{self.queue}/contents")

    @way("Configure", "MaxQueues", "Audit")
    def declare(self) -> None:
        self.ask("PUT", "queues/V/new", durable=True)

    @way("Configure", "Write", "MaxQueues")
    def super_stream(self) -> None:
        self.ask("PUT", "stream/super-streams/V/parts", partitions=1)

    @way("Configure", "MaxQueues")
    def kafka_topic(self) -> None:
        self.ask("PUT", "holdfast/topics/V/records", partitions=1)

    @way("Write", "Quota", "Audit")
    def produce(self) -> None:
        self.ask("POST", "holdfast/topics/V/log/records", value="m")

    @way("Read", "Audit")
    def search_records(self) -> None:
        self.ask("POST", "holdfast/topics/V/log/search")

    @way("Configure", "Audit")
    def configure_topic(self) -> None:
        self.ask("POST", "holdfast/topics/V/log/config", **{"retention.ms": 60_000})

    @way("Configure", "Audit")
    def delete_topic(self) -> None:
        self.ask("DELETE", "holdfast/topics/V/log")

    @way("Read", "Audit")
    def reset_offsets(self) -> None:
        self.ask("POST", "holdfast/groups/V/group/reset-offsets", topic="log", to="latest")

    def delete_group(self) -> None:
        self.ask("DELETE", "holdfast/groups/V/group")

    @way("Configure")
    def trim(self) -> None:
        self.ask("POST", "holdfast/streams/V/log/trim", before=1)

    @way("Configure", "InternalQueues", "Audit")
    def delete(self) -> None:
        self.ask("DELETE", f"queues/V/{self.queue}")

    @way("Work")
    def work(self) -> None:
        self.ask("POST", "holdfast/queues/V/jobs/move", to_queue="q")

    @way("Work")
    def work_with_the_same_key(self) -> None:
        self.ask("POST", "holdfast/queues/V/jobs/move", to_queue="q", keep_routing_key=True)
