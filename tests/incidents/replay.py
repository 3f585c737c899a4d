"""What all replays share: applications in threads, and a Prometheus with the chart's alerts and its usual intervals."""

import contextlib
import json
import os
import subprocess
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import launch
import servers
from harness.brokers import PATIENCE, RUN, Broker, until

NAMED_WITHIN_S = 120
Application = Callable[[threading.Event], None]


@contextlib.contextmanager
def running(*applications: Application) -> Iterator[None]:
    """Each runs until its event is set. Their errors are raised at the end."""
    stop = threading.Event()
    with ThreadPoolExecutor(len(applications)) as threads:
        futures = [threads.submit(application, stop) for application in applications]
        try:
            yield
        finally:
            stop.set()
            for future in futures:
                future.result()


@contextlib.contextmanager
def prometheus(folder: Path, targets: list[str]) -> Iterator[str]:
    address, configuration = f"127.0.0.1:{servers.free_port()}", folder / "prometheus.json"
    labels = {"namespace": "shop", "messagequeuecluster": "orders"}
    settings = {
        "global": {"scrape_interval": "30s", "evaluation_interval": "30s"},
        "rule_files": [str(servers.ROOT / "charts/holdfast/monitoring/rules.yaml")],
        "scrape_configs": [{"job_name": "brokers", "static_configs": [{"targets": targets, "labels": labels}]}],
    }
    configuration.write_text(json.dumps(settings))
    options = [f"--config.file={configuration}", f"--storage.tsdb.path={folder}/prometheus", f"--web.listen-address={address}"]
    with launch.process([servers.CACHE / "prometheus/usr/bin/prometheus", *options], folder / "prometheus.log"):
        until("Prometheus", lambda: "ready to receive web requests" in (folder / "prometheus.log").read_text())
        yield address


@dataclass
class Watch:
    """Notes when each finding and each alert is first seen, in seconds since it began. The keys are kind and name."""

    broker: Broker
    prometheus: str
    config: Path
    began: float = field(default_factory=time.monotonic)
    found_s: dict[tuple[str, str], float] = field(default_factory=dict)
    alerted_s: dict[tuple[str, str], float] = field(default_factory=dict)
    findings: dict[tuple[str, str], Any] = field(default_factory=dict)
    alerts: dict[tuple[str, str], Any] = field(default_factory=dict)

    def look(self) -> None:
        with urllib.request.urlopen(f"http://{self.prometheus}/api/v1/alerts", timeout=PATIENCE) as response:
            alerts = [it for it in json.load(response)["data"]["alerts"] if it["labels"]["alertname"] == "HoldfastFinding"]
        self.alerts = {(it["labels"]["kind"], it["labels"]["name"]): it for it in alerts}
        self.findings = {(it["kind"], it["name"]): it for it in self.broker.api("GET", "holdfast", "findings")}
        for seen, times in (self.findings, self.found_s), (self.alerts, self.alerted_s):
            times |= dict.fromkeys(seen.keys() - times.keys(), time.monotonic() - self.began)

    def wait(self, what: str, is_done: Callable[[], object]) -> None:
        deadline = time.monotonic() + NAMED_WITHIN_S
        while self.look() or not is_done():
            assert time.monotonic() < deadline, f"{what} did not come, but {list(self.findings)}, with alerts for {list(self.alerts)}"
            time.sleep(1)

    def named(self, kind: str, name: str, *, alerts: bool) -> Any:
        """Returns the finding, which must have come in time."""
        key, times = (kind, name), self.alerted_s if alerts else self.found_s
        self.wait(f"{key}", lambda: key in times and key in self.findings)
        alert = f", and alerted after {times[key]:.0f} s" if alerts else ""
        print(f"\n{kind} {name}: found after {self.found_s[key]:.0f} s{alert}: {self.findings[key]['summary']}")
        assert times[key] <= NAMED_WITHIN_S
        return self.findings[key]

    def paste(self, command: str) -> str:
        """Runs a next step in a shell."""
        tools = self.config.parent / "tools"
        if not tools.exists():
            tools.mkdir()
            for name in "rabbitmqctl", "holdfast-broker":
                (tools / name).symlink_to(RUN.program)
        environment = os.environ | {"PATH": f"{tools}:{os.environ['PATH']}", "HOLDFAST_CONFIG": str(self.config)}
        return subprocess.check_output(["bash", "-c", command], env=environment, text=True)
