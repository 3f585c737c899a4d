"""How exact rate quotas are, and how well they protect other virtual hosts, on three members."""

import contextlib
import statistics
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import programs
from cases.promises.protocols import ALL, Client
from cases.promises.tenant import LISTENERS, Login, Tenant
from clusters import MEMBERS
from figures import ratios, report
from harness import brokers
from loads import Talk, Tick, talking
from suite import Given, Option, Suite

MESSAGES, BYTES = "max-publish-messages-per-second", "max-publish-bytes-per-second"
WINDOW_S = 10
# Clients connect, and use up their burst.
WARM_UP_S = 2


@contextlib.contextmanager
def vhost(cluster: brokers.Holdfast, name: str, limits: dict[str, int]) -> Iterator[None]:
    """It has the queue `q`."""
    cluster.api("PUT", "vhosts", name, body={})
    cluster.declare(name, "q")
    cluster.set_parameter("vhost-limits", name, "limits", limits)
    yield
    cluster.api("DELETE", "vhosts", name)


def load(cluster: brokers.Holdfast, name: str, folder: Path, members: int = MEMBERS, **options: int) -> contextlib.AbstractContextManager[Talk]:
    urls = ",".join(cluster.uri(name, port=port) for port in cluster.ports[:members])
    flags = [f"-{flag}={value}" for flag, value in options.items()]
    return talking([programs.go_client(), f"-members={urls}", "-queues=q", "-ack-every=50", *flags], folder / f"{name}.log")


def ticks(talk: Talk, seconds: int) -> list[Tick]:
    return [talk.hear_tick() for _ in range(seconds)]


def throughput(seen: list[Tick]) -> float:
    return sum(it.confirmed for it in seen) / sum(it.seconds for it in seen)


def report_accuracy(what: str, rates: list[float], quota: float) -> None:
    report(f"{what}: deviation from the quota in {WINDOW_S} s", [100 * abs(it / quota - 1) for it in rates], "%", 20, worst=True)


def neighbour(given: Given, folder: Path) -> None:
    """the p99 confirm latency of a virtual host while another tries ten times its rate quota, in turns"""
    p99: dict[int, list[float]] = {0: [], 1: [], 10: []}
    rates = []
    with brokers.new_holdfast("quotas", MEMBERS) as cluster, vhost(cluster, "calm", {}):
        for _ in range(given.turns):
            for times, samples in p99.items():
                with (
                    vhost(cluster, "noisy", {MESSAGES: given.quota}),
                    load(cluster, "noisy", folder, publishers=MEMBERS if times else 0, rate=times * given.quota // MEMBERS, window=100_000) as noisy,
                    load(cluster, "calm", folder, publishers=MEMBERS, rate=100) as calm,
                ):
                    samples.append(statistics.median(it.p99_ms or 1000 * it.seconds for it in ticks(calm, WARM_UP_S + WINDOW_S)[WARM_UP_S:]))
                    if times == 10:
                        rates.append(throughput(ticks(noisy, WARM_UP_S + WINDOW_S)[WARM_UP_S:]))
    for times, samples in p99.items():
        report(f"p99 confirm latency while the other tries {times} times its quota", samples, "ms")
    report("ten times the quota, compared with the quota", ratios(p99[10], p99[1]), "times", 2)
    report("ten times the quota, compared with no other load", ratios(p99[10], p99[0]), "times")
    report_accuracy("the other", rates, given.quota)


def members(given: Given, folder: Path) -> None:
    """the accuracy with few and many connections, and small and large messages"""
    large = 256 << 10
    rows = [
        ("one connection", {MESSAGES: given.quota}, given.quota, {"members": 1}),
        ("300 connections on all members", {MESSAGES: given.quota}, given.quota, {"publishers": 300}),
        ("messages of 256 KiB", {BYTES: 20 * large}, 20, {"publishers": 30, "size": large, "window": 4}),
    ]
    with brokers.new_holdfast("quotas", MEMBERS) as cluster:
        for what, limits, quota, options in rows:
            with vhost(cluster, "limited", limits), load(cluster, "limited", folder, **options) as talk:
                ticks(talk, WARM_UP_S)
                report_accuracy(what, [throughput(ticks(talk, WINDOW_S)) for _ in range(given.turns)], quota)


def protocols(given: Given, _folder: Path) -> None:
    """the accuracy while each member has a client of each protocol"""
    # Each client waits for its confirms, so the quota must be low.
    quota, ending = 60, threading.Event()
    confirmed: list[str] = []

    def publish(protocol: Callable[[Login], Client], login: Login) -> None:
        with protocol(login) as client:
            while not ending.is_set():
                client.publish()
                confirmed.append(type(client).__name__)

    with brokers.new_holdfast("quotas", MEMBERS, LISTENERS) as cluster, vhost(cluster, "limited", {MESSAGES: quota}):
        tenant = Tenant(cluster, "limited")
        tenant.declare("log", {"x-queue-type": "stream"})
        tenant.bind("q", "amq.topic", "#")
        user = tenant.user().user
        logins = [Login(cluster.listeners(at), tenant.vhost, user) for at in range(MEMBERS)]
        threads = [threading.Thread(target=publish, args=(protocol, login), daemon=True) for protocol in ALL for login in logins]
        for thread in threads:
            thread.start()
        brokers.until("all protocols", lambda: len(set(confirmed)) == len(ALL))
        time.sleep(WARM_UP_S)
        rates = []
        for _ in range(given.turns):
            confirmed.clear()
            time.sleep(WINDOW_S)
            rates.append(len(confirmed) / WINDOW_S)
        assert all(thread.is_alive() for thread in threads), "a client has failed"
        ending.set()
        for thread in threads:
            thread.join()
    report_accuracy("all protocols", rates, quota)
    report("the share of a protocol", [100 * confirmed.count(it.__name__) / len(confirmed) for it in ALL], "%")


OPTIONS = [Option("turns", 3, "repetitions"), Option("quota", 3000, "messages a second")]
SUITE = Suite.of(__doc__, [neighbour, members, protocols], OPTIONS)
