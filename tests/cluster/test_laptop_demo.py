"""`make demo CLUSTER=kind`, `minikube` and `k3d`, with fake programs that record their calls. Only `kubectl config` is real."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from servers import CACHE, ROOT

pytestmark = [pytest.mark.ci, pytest.mark.needs("api-server")]

LOCAL = "https://127.0.0.1:6443"
CLUSTERS = {"kind": "kind-play", "k3d": "k3d-play", "minikube": "play"}
CHECKOUT = ["Makefile", "Cargo.toml", "benches/bench.mk", "release/release.mk", "tests/cluster/laptop-demo", "tests/cluster/demo-steps.sh"]
# Nothing else is on the PATH. macOS has them all.
SYSTEM = ["awk", "bash", "cat", "dirname", "make", "mkdir", "mktemp", "rm", "sed", "tail"]
RECORD = """#!/bin/sh
call="${0##*/} $*"
echo "$call" >>"$HOME/calls"
case $call in ${FAILS:-nothing}*) echo "$call has failed" >&2; exit 1 ;; esac
"""
# During the build, the user switches to another context.
ENGINE = """case $1 in
  build) cat "$HOME/production" >"$HOME/config" ;;
  image) case $0 in *docker) printf sha256: ;; esac; echo 0123456789abcdef ;;
  save) echo "$4" >>"$3" ;;
esac"""
# The first BAD_LOADS attempts fail, which minikube does not show in its exit code.
LOAD = """echo >>"$HOME/attempts"
if [ "$(sed -n '$=' "$HOME/attempts")" -gt "${BAD_LOADS:-0}" ]; then cat "$3" >>"$HOME/loaded"; else test "${0##*/}" = minikube; fi"""
FAKES = {
    "bin/docker": ENGINE,
    "bin/podman": ENGINE,
    "bin/kubectl": f"""case "$*" in
      config*) exec "{CACHE}/bin/kubectl" "$@" ;;
      "get storageclasses"*) echo ${{DEFAULT_CLASS-true}} ;;
      "get nodes"*) printf '%s\\n' "" $ZONES ;;
    esac""",
    "bin/kind": f"""test "${{KIND_EXPERIMENTAL_PROVIDER:-docker}}" = "${{RUNS_KIND:-docker}}" && case "$*" in
      "get kubeconfig --name=play") cat "$HOME/own" ;;
      "load image-archive "*" --name=play") {LOAD} ;;
      *) exit 1 ;;
    esac""",
    "bin/k3d": f"""case "$*" in
      "kubeconfig get -- play") cat "$HOME/own" ;;
      "image import "*" --cluster=play --mode=direct") {LOAD} ;;
      *) exit 1 ;;
    esac""",
    "bin/minikube": f"""server() {{ kubectl config view --output 'jsonpath={{..server}}' "$@"; }}
    case "$*" in
      "status --profile=play") test "$(server)" = "$(server --kubeconfig "$HOME/own")" ;;
      "image ls --profile=play") cat "$HOME/loaded" ;;
      "image load "*" --profile=play") {LOAD} ;;
      *) exit 1 ;;
    esac""",
    "bin/cargo": "",
    "bin/curl": "",
    "bin/helm": "",
    "target/try/holdfast-e2e": 'echo "The demo ran in ${HELM_KUBECONTEXT:-$(kubectl config current-context)}."',
}


class Laptop:
    def __init__(self, home: Path) -> None:
        self.home = home
        for name in CHECKOUT:
            self.write(name, (ROOT / name).read_text())
        for name, script in FAKES.items():
            self.write(name, RECORD + script)
        for name in SYSTEM:
            (home / "bin" / name).symlink_to(shutil.which(name))
        self.write("calls", "")
        self.kubeconfig("production", "production", "https://production.invalid")

    def write(self, name: str, text: str) -> None:
        file = self.home / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(0o700)

    def kubeconfig(self, file: str, name: str, server: str = LOCAL, ca: str = "b3du") -> None:
        clusters = [{"name": "another", "cluster": {"server": "https://another.invalid"}}] if file == "config" else []
        clusters.append({"name": name, "cluster": {"server": server, "certificate-authority-data": ca}})
        contexts = [{"name": name, "context": {"cluster": name}}]
        self.write(file, json.dumps({"apiVersion": "v1", "kind": "Config", "current-context": name, "clusters": clusters, "contexts": contexts}))

    def create_cluster(self, tool: str, server: str = LOCAL) -> None:
        for file in "own", "config":
            self.kubeconfig(file, CLUSTERS[tool], server)

    def make(self, *words: str, succeeds: bool = True, **variables: str) -> str:
        variables |= {"HOME": str(self.home), "PATH": f"{self.home}/bin", "KUBECONFIG": f"{self.home}/config"}
        done = subprocess.run(["make", *words], cwd=self.home, env=variables, capture_output=True, text=True, check=False)
        assert (done.returncode == 0) == succeeds, done.stdout + done.stderr
        assert not list(self.home.glob("target/*/kubeconfig")), "a copy of the credentials is left"
        return done.stdout + done.stderr

    def calls(self, *prefixes: str) -> list[str]:
        return [it for it in (self.home / "calls").read_text().splitlines() if it.startswith(prefixes)]

    def refusal(self, tool: str, **variables: str) -> str:
        said = self.make("demo", f"CLUSTER={tool}", succeeds=False, **variables)
        assert not self.calls("docker build", "podman build", "cargo", "holdfast-e2e")
        return said


@pytest.fixture
def laptop(tmp_path: Path) -> Laptop:
    laptop = Laptop(tmp_path / "my checkout")
    laptop.create_cluster("kind")
    return laptop


@pytest.mark.parametrize("engine", ["docker", "podman"])
@pytest.mark.parametrize(("tool", "server"), [("kind", LOCAL), ("k3d", "https://0.0.0.0:40123"), ("minikube", "https://192.168.49.2:8443")])
def test_the_demo_runs_the_loaded_images_in_the_context_that_it_names(laptop: Laptop, tool: str, server: str, engine: str) -> None:
    laptop.create_cluster(tool, server)
    stopped = "docker" if engine == "podman" else ""
    lines = laptop.make("demo", f"CLUSTER={tool}", FAILS=stopped, RUNS_KIND=engine, HELM_KUBECONTEXT="production").splitlines()
    assert (lines[0], lines[-1]) == (f"Context: {CLUSTERS[tool]} ({server})", f"The demo ran in {CLUSTERS[tool]}.")
    assert len(laptop.calls(f"{engine} build --build-arg BUILD=try")) == 2
    broker, operator = (f"localhost/holdfast/{name}:demo-0123456789ab" for name in ("broker", "operator"))
    assert (laptop.home / "loaded").read_text().split() == [broker, operator]
    assert laptop.calls("holdfast-e2e") == [f"holdfast-e2e --broker-image {broker} --operator-image {operator} demo --existing"]


@pytest.mark.parametrize("tool", CLUSTERS)
@pytest.mark.parametrize("server", ["https://cloud.invalid:6443", "https://127.0.0.1.invalid:6443"])
def test_a_cluster_on_another_machine_is_refused(laptop: Laptop, tool: str, server: str) -> None:
    laptop.create_cluster(tool, server)
    assert "on another machine" in laptop.refusal(tool)
    assert not laptop.calls("kubectl get")


@pytest.mark.parametrize(
    ("tool", "difference"),
    [
        *((tool, {"server": "https://127.0.0.1:7000"}) for tool in CLUSTERS),
        *((tool, {"name": f"{tool}-unknown"}) for tool in CLUSTERS),
        *((tool, {"ca": "b3RoZXIh"}) for tool in ("kind", "k3d")),
    ],
    ids=str,
)
def test_a_context_that_only_looks_local_is_refused(laptop: Laptop, tool: str, difference: dict[str, str]) -> None:
    laptop.create_cluster(tool)
    laptop.kubeconfig("config", **{"name": CLUSTERS[tool]} | difference)
    assert f"is not a local {tool} cluster" in laptop.refusal(tool)
    assert not laptop.calls("kubectl get")


@pytest.mark.parametrize(("file", "advice"), [("config", "kind create cluster"), ("bin/helm", "needs helm"), ("bin/cargo", "needs cargo")])
def test_what_is_missing_is_named_before_the_build(laptop: Laptop, file: str, advice: str) -> None:
    (laptop.home / file).unlink()
    assert advice in laptop.refusal("kind")


def test_what_cannot_work_is_named_before_the_build(laptop: Laptop) -> None:
    assert "CLUSTER is kind, minikube, k3d or existing" in laptop.refusal("eks")
    assert "'podman info'" in laptop.refusal("kind", ENGINE="podman", FAILS="podman")
    assert "does not respond" in laptop.refusal("kind", FAILS="kubectl get")
    assert "no default storage class" in laptop.refusal("kind", DEFAULT_CLASS="false")


@pytest.mark.parametrize(("zones", "warns"), [("", True), ("a a b", True), ("a b c", False)])
def test_too_few_zones_are_only_a_warning(laptop: Laptop, zones: str, warns: bool) -> None:
    assert ("fewer than three zones" in laptop.make("demo", "CLUSTER=kind", ZONES=zones)) == warns


@pytest.mark.parametrize("call", ["docker build*broker", "docker image*broker", "docker save*broker", "kind load", "cargo"])
def test_a_failed_step_ends_the_demo_with_its_output(laptop: Laptop, call: str) -> None:
    assert "has failed" in laptop.make("demo", "CLUSTER=kind", succeeds=False, FAILS=call)
    assert not laptop.calls("holdfast-e2e")


@pytest.mark.parametrize("tool", CLUSTERS)
def test_a_failed_load_is_repeated(laptop: Laptop, tool: str) -> None:
    laptop.create_cluster(tool)
    laptop.make("demo", f"CLUSTER={tool}", BAD_LOADS="2")
    assert len((laptop.home / "loaded").read_text().split()) == 2


@pytest.mark.parametrize("tool", CLUSTERS)
def test_the_demo_does_not_run_without_its_images(laptop: Laptop, tool: str) -> None:
    laptop.create_cluster(tool)
    assert "has not loaded localhost/holdfast/broker" in laptop.make("demo", f"CLUSTER={tool}", succeeds=False, BAD_LOADS="3")
    assert not laptop.calls("holdfast-e2e")


@pytest.mark.parametrize(("builds", "chosen"), [([], "try"), (["debug"], "debug"), (["debug", "try"], "try"), (["try", "debug"], "debug")])
def test_the_demo_and_dev_share_the_latest_build(laptop: Laptop, builds: list[str], chosen: str) -> None:
    for second, build in enumerate(builds):
        laptop.write(f"target/{build}/holdfast-broker", "")
        os.utime(laptop.home / f"target/{build}/holdfast-broker", (second, second))
    for target in "demo", "dev":
        assert f"target/{chosen}/holdfast-" in laptop.make("--dry-run", target)
