"""Delays the TCP connections between processes on loopback, in a network namespace of their own. It needs root.

The kernel may lack netem, so their packets are routed through a TUN device, and a thread writes them back later.
"""

import contextlib
import ctypes
import fcntl
import os
import re
import select
import struct
import subprocess
import time
from collections import deque
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from threading import Event

# From linux/sched.h and linux/if_tun.h.
CLONE_NEWNET, TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x40000000, 0x400454CA, 0x1, 0x1000
DEVICE, TABLE, PACKET_BYTES = "delay", 7, 65535


def ip(words: str) -> None:
    subprocess.run(["ip", *words.split()], check=True)


def libc(function: str, *arguments: int) -> None:
    if getattr(ctypes.CDLL(None, use_errno=True), function)(*arguments):
        raise OSError(ctypes.get_errno(), f"{function} has failed for a network namespace: run this as root")


def connections(pids: list[int]) -> set[tuple[str, str]]:
    """The local and the remote port of each connection of these processes."""
    listed = subprocess.check_output(["ss", "--tcp", "--numeric", "--processes", "state", "established"], text=True)
    return {(near, far) for near, far, pid in re.findall(r":(\d+) +\S+:(\d+) .*?pid=(\d+)", listed) if int(pid) in pids}


@dataclass(frozen=True)
class Network:
    device: int

    def delayed(self, pid: int, others: list[int], seconds: float) -> contextlib.AbstractContextManager[None]:
        """Delays each direction of the connections that one process now has with the others."""
        return self.delayed_between([pid], others, seconds)

    @contextlib.contextmanager
    def delayed_between(self, these: list[int], others: list[int], seconds: float) -> Iterator[None]:
        """The same between two lists of processes, which may overlap."""
        between = connections(these) & {(far, near) for near, far in connections(others)}
        assert between, "the members have no connections to each other"
        ended = Event()
        with ThreadPoolExecutor() as threads, contextlib.ExitStack() as ending:
            carrying = threads.submit(self.carry, seconds, ended)
            ending.callback(ended.set)
            for source, destination in between | {(far, near) for near, far in between}:
                rule = f"priority 1 iif lo ipproto tcp sport {source} dport {destination} table {TABLE}"
                ip(f"rule add {rule}")
                ending.callback(ip, f"rule delete {rule}")
            yield
            assert between <= connections(these), "a member has connected again, and so escaped the delay"
        carrying.result()

    def carry(self, seconds: float, ended: Event) -> None:
        held: deque[tuple[float, bytes]] = deque()
        while held or not ended.is_set():
            if select.select([self.device], [], [], max(0, held[0][0] - time.monotonic()) if held else seconds)[0]:
                held.append((time.monotonic() + seconds, os.read(self.device, PACKET_BYTES)))
            while held and held[0][0] <= time.monotonic():
                os.write(self.device, held.popleft()[1])


@contextlib.contextmanager
def own_network() -> Iterator[Network]:
    """Meanwhile, this thread and all that it starts reach only each other."""
    with open("/proc/thread-self/ns/net", "rb") as before, contextlib.ExitStack() as ending:
        libc("unshare", CLONE_NEWNET)
        ending.callback(libc, "setns", before.fileno(), CLONE_NEWNET)
        device = ending.enter_context(open("/dev/net/tun", "r+b", buffering=0))
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", DEVICE.encode(), IFF_TUN | IFF_NO_PI))
        for name, value in {"route_localnet": 1, "accept_local": 1, "rp_filter": 0}.items():
            for interface in "all", DEVICE:
                Path(f"/proc/sys/net/ipv4/conf/{interface}/{name}").write_text(str(value))
        ip(f"link set lo mtu {PACKET_BYTES} up")
        ip(f"link set {DEVICE} mtu {PACKET_BYTES} txqueuelen 10000 up")
        ip(f"route add 127.0.0.0/8 dev {DEVICE} table {TABLE}")
        # Otherwise local addresses come before any rule.
        ip("rule add priority 2 table local")
        ip("rule delete priority 0")
        yield Network(device.fileno())
