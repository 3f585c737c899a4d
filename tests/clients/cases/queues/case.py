"""The queue `q`, in a new virtual host of three members."""

from typing import Any

from cases.promises.protocols import Amqp
from cases.promises.tenant import Tenant, audited_cluster
from harness import TIMEOUT, brokers
from harness.brokers import until


class Consumer:
    """It acknowledges only when it is told to."""

    def __init__(self, client: Amqp, tag: str, prefetch: int, arguments: dict[str, Any] | None = None) -> None:
        self.client = client
        self.unread: list[str] = []
        self.delivery_tags: dict[str, int] = {}
        client.channel.basic_qos(prefetch_count=prefetch)
        client.channel.basic_consume("q", self.receive, consumer_tag=tag, arguments=arguments)

    def receive(self, _channel: Any, method: Any, _properties: Any, body: bytes) -> None:
        self.unread.append(body.decode())
        self.delivery_tags[body.decode()] = method.delivery_tag

    def expect(self, *bodies: str) -> None:
        until(f"{bodies}", lambda: self.client.connection.process_data_events(0.1) or len(self.unread) >= len(bodies), TIMEOUT)
        assert self.unread == list(bodies), self.unread
        self.unread.clear()

    def ack(self, body: str) -> None:
        self.client.channel.basic_ack(self.delivery_tags[body])

    def requeue(self, body: str) -> None:
        self.client.channel.basic_reject(self.delivery_tags[body])


class Case(brokers.Case):
    def setUp(self) -> None:
        self.cluster = audited_cluster()
        self.tenant = Tenant(self.cluster, self.vhost(self.cluster))

    def act(self, action: str, **body: Any) -> Any:
        return self.cluster.api("POST", "holdfast", "queues", self.tenant.vhost, "q", action, body=body or None)

    def listed(self, what: str, query: str = "") -> Any:
        return self.cluster.api("GET", "holdfast", "queues", self.tenant.vhost, "q", what, query=query)

    def delete_first(self) -> None:
        self.act("delete-messages", messages=[self.listed("messages")[0]["id"]])

    def publish(self, *bodies: str) -> None:
        """The header `order` has the first letter of the body."""
        for body in bodies:
            self.cluster.publish(self.tenant.vhost, "q", [body], headers={"order": body[0]})

    def consumer(self, tag: str = "worker", prefetch: int = 10, user: str = "guest") -> Consumer:
        return Consumer(self.enterContext(Amqp(self.tenant.login(user))), tag, prefetch)
