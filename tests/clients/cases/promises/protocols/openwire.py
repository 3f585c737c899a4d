"""OpenWire, with the tests' own client. `cases/jms` and `cases/openwire` have ActiveMQ's."""

from cases.promises.protocols.client import Client, way
from harness.openwire import Code, Connection, Destination, JmsError


class OpenWire(Client):
    refusals = (JmsError, ConnectionError)
    # By default, each connection has another name.
    name = ""
    client_id: str | None = None

    def connect(self) -> None:
        self.connection = Connection(self.login.ports["openwire"], self.name)
        self.ending.callback(self.connection.close)
        self.connection.log_in(f"{self.login.vhost}:{self.login.user}", self.login.password, self.client_id)
        self.jms_topic = Destination(self.key, Code.TOPIC)

    @way("Write", "TopicWrite", "FullQueue", "Quota")
    def publish(self) -> None:
        self.connection.send(self.jms_topic)

    @way("Write", "TopicWrite", "FullQueue", "Quota")
    def publish_in_a_transaction(self) -> None:
        self.connection.begin()
        self.connection.send(self.jms_topic, waits=False)
        self.connection.commit()

    @way("Write", "TopicWrite")
    def publish_to_a_composite(self) -> None:
        self.connection.send(Destination(f"other,topic://{self.key}"))

    @way("Read", "InternalQueues")
    def consume(self) -> None:
        self.connection.consume(Destination(self.queue))

    @way("Read", "InternalQueues")
    def browse(self) -> None:
        self.connection.consume(Destination(self.queue), browses=True)

    @way("ReadQuota")
    def receive(self) -> None:
        self.consume()
        self.connection.receive()

    @way("Read", "Configure", "TopicRead", "MaxQueues")
    def subscribe(self) -> None:
        self.connection.consume(self.jms_topic)

    @way("Read", "Configure", "TopicRead", "MaxQueues", "Audit")
    def subscribe_durably(self) -> None:
        self.connection.consume(self.jms_topic, "durable")

    @way("Write", "Configure", "MaxQueues", "Audit")
    def send_to_a_new_queue(self) -> None:
        self.connection.send(Destination("new"))

    @way("Write", "Configure", "MaxQueues", "Audit")
    def create_a_producer(self) -> None:
        self.connection.create_producer(Destination("new"))

    @way("Configure", "MaxQueues")
    def temporary_queue(self) -> None:
        self.connection.create(Destination(f"{self.connection.name}:1", Code.TEMPORARY_QUEUE))

    @way("Configure", "InternalQueues", "Audit")
    def delete(self) -> None:
        self.connection.delete(Destination(self.queue))

    @way("Work")
    def work(self) -> None:
        self.connection.consume(Destination("jobs"))
        job = self.connection.receive()
        self.connection.send(self.jms_topic, waits=False)
        self.connection.acknowledge(job)

    @way("Work")
    def work_in_a_transaction(self) -> None:
        self.connection.begin()
        self.work()
        self.connection.commit()


class ReturningOpenWire(OpenWire):
    """The same client on each connection, as after a failover."""

    name, client_id = "ID:returning", "returning"
