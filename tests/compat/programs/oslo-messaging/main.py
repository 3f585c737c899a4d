"""OpenStack's messaging with quorum queues, and streams for fanouts: two servers on one member, a client on another."""

import os

import oslo_messaging
from oslo_config import cfg

from checks import SECONDS, URL, check, eventually

SETTINGS = """
[oslo_messaging_rabbit]
rabbit_quorum_queue = true
rabbit_transient_quorum_queue = true
rabbit_stream_fanout = true
rabbit_qos_prefetch_count = 10
"""


class Endpoint:
    def __init__(self) -> None:
        self.heard: list[int] = []

    def add(self, _context: object, left: int, right: int) -> int:
        return left + right

    def hear(self, _context: object, number: int) -> None:
        self.heard.append(number)


def transport(url: str) -> oslo_messaging.Transport:
    return oslo_messaging.get_rpc_transport(cfg.CONF, url.replace("amqp://", "rabbit://").removesuffix("%2F"))


with open("oslo.conf", "w") as file:
    file.write(SETTINGS)
cfg.CONF(["--config-file", "oslo.conf"])
endpoints = {name: Endpoint() for name in ("one", "two")}
client = oslo_messaging.get_rpc_client(transport(URL), oslo_messaging.Target(topic="compute"), timeout=SECONDS)

with check("call"):
    for name, endpoint in endpoints.items():
        target = oslo_messaging.Target(topic="compute", server=name)
        oslo_messaging.get_rpc_server(transport(os.environ["AMQP_URL_2"]), target, [endpoint]).start()
        assert client.prepare(server=name).call({}, "add", left=1, right=2) == 3

with check("fanout through a stream"):
    # More than the prefetch, so that acknowledgements must give credit.
    for number in range(50):
        client.prepare(fanout=True).cast({}, "hear", number=number)
    eventually(lambda: all(sorted(endpoint.heard) == list(range(50)) for endpoint in endpoints.values()))

# The servers' threads would keep the program running.
os._exit(0)
