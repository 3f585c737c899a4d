"""The publishers and the consumer of one queue, and the history of what they were told."""

import re
import subprocess
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass

from clients import Client, Delivery, Kafka, Target
from harness.brokers import RUN

PAUSE_S = 0.5
# Consumers stay this far behind, so that each fault meets both ready and unacknowledged messages.
BACKLOG = 6
PADDING = b" payload" * 32


def message_of(body: bytes) -> str:
    found = re.fullmatch(rb"(\d+\.\d+)" + PADDING, body)
    return found[1].decode() if found else "damaged"


def judge(history: list[str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run([RUN.binaries / "holdfast-ledger"], input="\n".join(history), stdout=subprocess.PIPE, text=True, check=False)


@dataclass
class Worker:
    """A client that connects again after each failure."""

    name: str
    messages: int = 0
    failures: int = 0
    last_failure: str = ""
    is_done: bool = False

    def start(self, kind: type[Client], target: Target, work: Callable[[Client], None]) -> None:
        def run() -> None:
            while not self.is_done:
                try:
                    with kind(target) as client:
                        work(client)
                except Exception as error:
                    self.failures, self.last_failure = self.failures + 1, repr(error)
                    # An application would end at a fatal error of librdkafka.
                    if "_FATAL" in self.last_failure:
                        raise
                    time.sleep(PAUSE_S)

        threading.Thread(target=run, daemon=True).start()


class Flow:
    def __init__(self, kind: type[Client], target: Target) -> None:
        self.kind, self.target, self.name = kind, target, target.name
        self.history: list[str] = []
        self.confirmed: set[str] = set()
        self.settled: set[str] = set()
        self.publishers: list[Worker] = []
        self.consumers: list[Worker] = []
        self.is_subscribed = self.is_draining = False

    def publish(self, kind: type[Client], target: Target) -> None:
        """Starts a publisher, which sends each message until it is confirmed."""
        producer, worker = len(self.publishers), Worker(f"{kind.__name__} publisher of {self.name}")

        def work(client: Client) -> None:
            send = client.publisher()
            while not worker.is_done:
                message = f"{producer}.{worker.messages + 1}"
                self.history.append(f"sent {message}")
                send(message.encode() + PADDING)
                self.history.append(f"confirmed {message}")
                self.confirmed.add(message)
                worker.messages += 1
                time.sleep(PAUSE_S)
                worker.is_done = self.is_draining

        self.publishers.append(worker)
        worker.start(kind, target, work)

    def consume(self) -> None:
        worker = Worker(f"consumer of {self.name}")

        def work(client: Client) -> None:
            receive = client.consumer()
            self.is_subscribed = True
            while True:
                delivery = receive()
                message = self.received(delivery, worker.failures)
                while len(self.confirmed) - len(self.settled) <= BACKLOG and not self.is_draining:
                    time.sleep(PAUSE_S)
                self.settling(message)
                delivery.acknowledge()
                if client.ACKS_ARE_DURABLE:
                    self.history.append(f"durable {message}")
                worker.messages += 1

        self.consumers.append(worker)
        worker.start(self.kind, self.target, work)

    def replay(self) -> "Flow":
        """Reads a stream again. Its consumer has fetched ahead, so it would not miss what a fault has removed."""
        again, worker = Flow(self.kind, self.target), Worker(f"replay of {self.name}")
        again.name, again.confirmed, again.consumers = worker.name, self.confirmed, [worker]
        again.history = [line for line in self.history if line.startswith(("sent", "confirmed"))]

        def work(client: Client) -> None:
            assert isinstance(client, Kafka)
            receive = client.consumer(f"{self.name}-replay")
            while True:
                again.settling(again.received(receive(), 0))

        worker.start(self.kind, self.target, work)
        return again

    def received(self, delivery: Delivery, connection: int) -> str:
        message = message_of(delivery.body)
        self.history.append(f"{'redelivered' if delivery.redelivered else 'delivered'} {message} {connection}")
        return message

    def settling(self, message: str) -> None:
        self.history.append(f"settling {message}")
        self.settled.add(message)
