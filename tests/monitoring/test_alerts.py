"""Checks the chart's alerts and dashboard: syntax, the tests beside this file, and that every metric exists in the source code."""

import json
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from servers import CACHE, ROOT

pytestmark = [pytest.mark.ci, pytest.mark.needs("helm", "prometheus")]

HERE = Path(__file__).resolve().parent
METRIC_SOURCES = [
    "broker/program/server/src/canary/results.rs",
    "broker/program/server/src/monitoring/archive_metrics.rs",
    "broker/program/server/src/monitoring/shovel_federation_metrics.rs",
    "broker/program/server/src/monitoring/incident_metrics.rs",
    "broker/program/server/src/monitoring/protocol_metrics.rs",
    "broker/program/server/src/monitoring/peer_metrics.rs",
    "broker/program/server/src/monitoring/quota_metrics.rs",
    "broker/program/server/src/monitoring/metrics.rs",
    "broker/program/server/src/monitoring/stream_metrics.rs",
    "broker/program/server/src/security/providers/status.rs",
    "src/telemetry.rs",
    "src/controllers/topology/stalled_resources_metric.rs",
    "src/controllers/messagequeuebackupschedule/metrics.rs",
    "src/controllers/messagequeuecluster/metrics.rs",
]
# Prometheus itself creates this metric for every target.
OF_PROMETHEUS = {"up"}
WORDS = {"and", "or", "unless", "offset", "bool", "by", "without", "on", "ignoring", "group_left", "group_right"}


def test_the_alerts_and_the_dashboard() -> None:
    helm, promtool = str(CACHE / "bin/helm"), str(CACHE / "prometheus/usr/bin/promtool")
    rules = spec_of(render(helm, "prometheusrule.yaml", "prometheusRule"))
    dashboard = json.loads(block_of(render(helm, "dashboard.yaml", "dashboard"), "holdfast.json"))
    render(helm, "podmonitor.yaml", "podMonitor")

    with tempfile.TemporaryDirectory() as folder:
        (Path(folder) / "rules.yaml").write_text(rules)
        tests = [shutil.copy(test, folder) for test in sorted(HERE.glob("*.yaml"))]
        run(promtool, "check", "rules", f"{folder}/rules.yaml")
        run(promtool, "test", "rules", *map(str, tests))

    complaints = untested_alerts(rules) + unknown_metrics(rules, dashboard)
    assert not complaints, "\n".join(complaints)


def test_the_dashboard_lists_each_finding_once_and_ranks_warnings_above_notices(tmp_path: Path) -> None:
    dashboard = json.loads((ROOT / "charts/holdfast/monitoring/dashboard.json").read_text())
    [query] = [it for it in strings(dashboard, {"expr"}) if "holdfast_finding" in it]
    warning, notice = (f'kind="k", severity="{it}", type="queue", vhost="/", name="q", next_step="do it"' for it in ["warning", "notice"])
    reported = [("orders", 0, warning), ("orders", 1, warning), ("orders", 1, notice), ("other", 0, warning.replace('"q"', '"r"'))]
    series = [f'holdfast_finding{{namespace="shop", messagequeuecluster="{cluster}", pod="{pod}", {labels}}}' for cluster, pod, labels in reported]
    shown = [{"labels": f"{{{warning}}}", "value": 2}, {"labels": f"{{{notice}}}", "value": 1}]
    check = {"expr": query.replace("$namespace", "shop").replace("$cluster", "orders"), "eval_time": "0s", "exp_samples": shown}
    test = {"interval": "30s", "input_series": [{"series": it, "values": "1"} for it in series], "promql_expr_test": [check]}
    (tmp_path / "panel.json").write_text(json.dumps({"tests": [test]}))
    run(str(CACHE / "prometheus/usr/bin/promtool"), "test", "rules", str(tmp_path / "panel.json"))


def run(*command: str) -> str:
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if done.returncode != 0:
        pytest.fail(f"{' '.join(command)} failed:\n{done.stdout}")
    return done.stdout


def render(helm: str, template: str, part: str, *options: str) -> str:
    return run(helm, "template", "holdfast", str(ROOT / "charts/holdfast"), "--namespace=holdfast-system",
               f"--show-only=templates/{template}", f"--set=monitoring.{part}.enabled=true", *options)


def spec_of(manifest: str) -> str:
    """Converts the rendered rules to a rule file of Prometheus."""
    return re.sub("^  ", "", manifest.split("\nspec:\n")[1], flags=re.MULTILINE)


def block_of(manifest: str, key: str) -> str:
    return manifest.split(f"\n  {key}: |-\n")[1]


def untested_alerts(rules: str) -> list[str]:
    """Each alert must have a case in which it fires, one in which it does not, and the labels in its texts."""
    tests = "".join(file.read_text() for file in HERE.glob("*.yaml"))
    complaints = []
    for rule in rules.split("- alert: ")[1:]:
        alert = rule.split("\n", 1)[0]
        fires = re.findall(rf'labels: ALERTS{{alertname="{alert}", (.*)}}', tests)
        if not fires or not re.search(rf'ALERTS{{alertname="{alert}", .* exp_samples: \[\]', tests):
            complaints.append(f"{alert}: tests/monitoring needs a case in which it fires, and one in which it does not")
        for label in sorted(set(re.findall(r"\$labels\.(\w+)", rule))):
            if any(f"{label}=" not in labels for labels in fires):
                complaints.append(f"{alert}: its texts name the label {label}, which it does not have")
    return complaints


def unknown_metrics(rules: str, dashboard: dict[str, object]) -> list[str]:
    # An expression continues while the lines are indented more than its key.
    expressions = [match[2] for match in re.finditer(r"^( *)expr:(.*(?:\n\1 .*|\n(?=\n))*)", rules, re.MULTILINE)]
    expressions += strings(dashboard, {"expr", "definition"})
    known = exposed_names() | OF_PROMETHEUS | set(re.findall(r"- record: (\S+)", rules))
    used = set().union(*map(metrics_in, expressions))
    if len(used) < 2:
        pytest.fail("no metrics were found in the rules and the dashboard: this check is broken")
    return [f"{name}: neither the brokers nor the operator have this metric" for name in sorted(used - known)]


def strings(value: object, keys: set[str]) -> list[str]:
    """Returns all strings under these keys, at any depth."""
    if isinstance(value, list):
        return [text for item in value for text in strings(item, keys)]
    if not isinstance(value, dict):
        return []
    own = [item for key, item in value.items() if key in keys and isinstance(item, str)]
    return own + [text for item in value.values() for text in strings(item, keys)]


def metrics_in(expression: str) -> set[str]:
    """Returns the names of the metrics in an expression."""
    text = re.sub(r"label_values\((.*), \w+\)", r"\1", expression)
    text = re.sub(r'"[^"]*"', "", text)
    text = re.sub(r"\{[^}]*\}|\[[^]]*\]", "", text)
    text = re.sub(r"\b(by|without|on|ignoring|group_left|group_right) *\([^)]*\)", "", text)
    return set(re.findall(r"(?<![\w:$.])[a-z][\w:]*\b(?! *\()", text)) - WORDS


def exposed_names() -> set[str]:
    """Returns the names in the source code, with every suffix that the client library may add."""
    names = set()
    for file in METRIC_SOURCES:
        code = (ROOT / file).read_text().split("#[cfg(test)]")[0]
        prefixes = [f"{prefix}_" for prefix in re.findall(r'sub_registry_with_prefix\("(\w+)"\)', code)]
        found = re.findall(r'"([a-z]+(?:_[a-z]+)*)"', code)
        names |= {prefix + name for prefix in ["", *prefixes] for name in found}
    units = {name + unit for name in names for unit in ("", "_seconds", "_bytes")}
    return {name + suffix for name in units for suffix in ("", "_total", "_bucket", "_sum", "_count")}
