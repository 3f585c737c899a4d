"""Real ActiveMQ, and the command that runs a Java program with one of its clients."""

import contextlib
import subprocess
import tempfile

import servers

INSTALLED = servers.CACHE / "jms"


def java(version: str = "6", *, is_optimised: bool = False) -> list[str]:
    """Version 6 also has Qpid JMS and the broker."""
    quick_start = [] if is_optimised else ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
    return ["java", *quick_start, "-cp", f"{INSTALLED}/{version}/classes:{INSTALLED}/{version}/lib/*"]


class ActiveMQ(contextlib.ExitStack):
    """A broker on loopback, which syncs KahaDB and accepts any login. Benchmarks need `is_optimised`."""

    def __init__(self, *, is_optimised: bool = False) -> None:
        super().__init__()
        with contextlib.ExitStack() as starting:
            command = [*java(is_optimised=is_optimised), "EmbeddedActiveMQ", starting.enter_context(tempfile.TemporaryDirectory())]
            self.process = starting.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            starting.callback(self.process.kill)
            assert self.process.stdout
            ports = self.process.stdout.readline().split()
            assert ports, "ActiveMQ has not started: see its standard error"
            self.openwire_port, self.amqp_port, self.stomp_port = map(int, ports)
            self.push(starting.pop_all())
