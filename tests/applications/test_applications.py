"""Real applications process numbered orders while members are killed, and through a switchover and a restore: `make test-applications`."""

import collections
import re
import shutil
import time
from collections.abc import Callable, Iterable

import pytest

from application import ALL, Application
from deployment import TIMEOUT_S, Deployment
from identity import Site
from inputs import INPUTS, KEYS, body
from outputs import OUTPUTS
from regions import findings_that_alert
from servers import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.needs("haproxy")]

REPORTS = ROOT / "target/reports/applications"
BATCH = 10


def field(name: str, result: str) -> int:
    """A number anywhere in the JSON of a result."""
    found = re.search(rf'"{name}\\?": ?(\d+)', result)
    assert found, f"this result has no {name}: {result}"
    return int(found[1])


class Trial:
    def __init__(self, deployment: Deployment) -> None:
        self.deployment, self.application, self.began = deployment, deployment.application, time.monotonic()
        deployment.bootstrap()
        self.input, self.output = INPUTS[self.application.input](deployment), OUTPUTS[self.application.output](deployment)
        self.results = deployment.site.enter_context(deployment.log.with_name("results.log").open("w"))
        self.sent, self.lost = 0, range(0)
        # How often each order was processed, and how often it must be.
        self.processed, self.due = collections.Counter[int](), collections.Counter[int]()

    def send(self, count: int = BATCH) -> range:
        orders = range(self.sent, self.sent + count)
        self.sent += count
        self.due.update(orders)
        if self.application.send:
            with self.deployment.bash(self.application.send, *map(body, orders)) as sender:
                assert sender.wait(TIMEOUT_S) == 0, f"orders could not be sent: see {self.deployment.log}"
        else:
            self.input.send(orders)
        return orders

    def collect(self) -> None:
        for result in self.output.take():
            print(result, file=self.results, flush=True)
            order = field("n", result)
            assert order in self.due, f"this order was never sent: {result}"
            self.processed[order] += 1
            if self.application.state_topics:
                seen = sum(it not in self.lost for it in range(order % KEYS, order + 1, KEYS))
                assert field("seen", result) == seen, f"the application's state is wrong, since it has seen {seen}: {result}"

    def watch(self, is_done: Callable[[], bool], seconds: float = TIMEOUT_S) -> bool:
        end = time.monotonic() + seconds
        while not is_done():
            if time.monotonic() > end:
                return False
            time.sleep(0.25)
            self.deployment.supervise()
            self.collect()
        return True

    def repeats(self, orders: Iterable[int]) -> list[int]:
        return [it for it in orders if self.processed[it] > self.due[it]]

    def catches_up(self, situation: str) -> None:
        has_all = self.watch(lambda: self.processed >= self.due)
        assert has_all, f"{situation}, and these orders are not processed: {sorted(self.due - self.processed)}. See {self.deployment.log}"
        repeated = self.repeats(self.due)
        assert not (repeated and self.application.exactly_once), f"{situation}, and these orders were processed again: {repeated}"
        alerts = [it for member in self.deployment.serving.members for it in findings_that_alert(member.metrics())]
        assert not alerts, f"{situation}, and these findings alert although the application works: {alerts}"
        counts = f"{self.sent} orders, {len(repeated)} repeated, {self.deployment.restarts} exits"
        print(f"{time.monotonic() - self.began:4.0f} s  {situation}: {counts}", flush=True)

    def start(self) -> None:
        self.deployment.start()
        assert self.watch(self.input.is_ready), f"the application does not subscribe: see {self.deployment.log}"

    def kill_each_member(self) -> None:
        """So the application loses each connection, and each of its queues and partitions the leader."""
        for member in self.deployment.serving.members:
            self.send()
            member.kill()
            self.deployment.await_balancer()
            self.send()
            member.start()
            self.deployment.serving.catch_up()
            self.catches_up(f"{member.name} was killed")

    def switch_over(self) -> None:
        self.deployment.standby.follow(self.deployment.serving)
        self.send()
        self.deployment.switch_over()
        self.send()
        self.catches_up("the standby has taken over")

    def restore(self) -> None:
        self.deployment.stop()
        waiting = self.send()
        self.deployment.back_up()
        if self.application.input == "kafka":
            # The application gets ahead of the backup. The restore drops these orders, and takes the group back with its state.
            self.start()
            later = self.send()
            self.catches_up("the application has passed the backup")
            self.deployment.stop()
            self.collect()
            self.lost = later
            self.due = self.processed + collections.Counter(() if self.application.own_offsets else waiting)
        self.input.lose()
        for step in (self.start, self.input.restore) if self.input.restores_live else (self.input.restore, self.start):
            step()
        self.catches_up("the backup is restored")
        self.watch(lambda: False, self.application.idle_seconds)
        new = self.send()
        self.catches_up("new orders follow the restored ones")
        if self.application.input != "retained":
            # The application's own files may be a moment older than its last result.
            repeated = self.repeats(new if self.application.own_offsets else [*waiting, *self.lost, *new])
            assert not repeated, f"nothing has failed since the restore, but these orders were processed again: {repeated}"

    def run(self) -> None:
        self.start()
        first = self.send(self.application.first_orders)
        self.catches_up("the application has started")
        self.kill_each_member()
        # A crash may repeat what was not acknowledged yet. By now, the first orders are.
        settled = [self.processed[it] for it in first]
        self.switch_over()
        self.restore()
        if self.application.input != "retained":
            assert [self.processed[it] for it in first] == settled, "the application has gone back to its first orders"


@pytest.mark.parametrize("application", [pytest.param(it, id=name, marks=pytest.mark.needs(f"application-{name}")) for name, it in ALL.items()])
def test_application(application: Application) -> None:
    reports = REPORTS / application.name
    shutil.rmtree(reports, ignore_errors=True)
    reports.mkdir(parents=True)
    print()
    with Site() as site:
        Trial(Deployment(site, application, reports)).run()
