"""`make release` with and without BusyBox. A small program stands in for the binaries, so nothing is compiled."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from servers import CACHE, ROOT

pytestmark = [pytest.mark.ci, pytest.mark.needs("helm", "busybox")]

# It records what would be pushed. The architecture of an image is the name of its folder.
FAKE_CLIENT = """#!/bin/sh
case $1 in
  inspect) basename "$(dirname "$4")" ;;
  copy) echo "$@" ;;
esac
"""


@pytest.fixture(scope="module")
def checkout(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Has the releases `full` and, made after it without BusyBox, `plain`. Their output is in NAME.log."""
    checkout = tmp_path_factory.mktemp("checkout")
    for name in ["Makefile", "Cargo.toml", "LICENSE", "benches", "broker"]:
        (checkout / name).symlink_to(ROOT / name)
    for name in ["release", "charts", "crds"]:
        shutil.copytree(ROOT / name, checkout / name)
    for name in ["holdfast-broker", "holdfast-operator", "kubectl-holdfast"]:
        shutil.copy("/bin/true", checkout / name)
    environment = os.environ | {"PATH": f"{CACHE}/bin:{os.environ['PATH']}", "MAKEFLAGS": ""}
    for name, variables in {"full": [], "plain": ["BUSYBOX="]}.items():
        command = ["make", "--silent", "release", "REGISTRY=registry.example", "COMPILE=true", "BIN=.", f"RELEASE={name}", *variables]
        (checkout / f"{name}.log").write_bytes(subprocess.check_output(command, cwd=checkout, env=environment))
    return checkout


def publish(checkout: Path, clients: Path, folders: str) -> subprocess.CompletedProcess[str]:
    for name in ["skopeo", "docker", "helm"]:
        (clients / name).write_text(FAKE_CLIENT)
        (clients / name).chmod(0o755)
    environment = os.environ | {"PATH": f"{clients}:{os.environ['PATH']}", "MAKEFLAGS": ""}
    return subprocess.run(["make", "publish", f"FOLDERS={folders}"], cwd=checkout, env=environment, capture_output=True, text=True, check=False)


def pushed(output: str) -> list[str]:
    return re.findall(r"docker-archive:\w+/(\S+)-image\.tar", output)


@pytest.mark.parametrize("release", ["full", "plain"])
def test_it_prints_two_push_commands_and_says_what_is_left_out(checkout: Path, release: str) -> None:
    output = (checkout / f"{release}.log").read_text()
    assert pushed(output) == ["broker", "operator"]
    assert ("install BusyBox" in output) == (release == "plain")


@pytest.mark.parametrize(("release", "optional"), [("full", ["broker-shell", "broker-compose"]), ("plain", [])])
def test_the_images_that_were_built_are_published(checkout: Path, tmp_path: Path, release: str, optional: list[str]) -> None:
    done = publish(checkout, tmp_path, release)
    assert done.returncode == 0, done.stderr
    assert pushed(done.stdout) == ["broker", *optional, "operator"]


@pytest.mark.parametrize("folders", ["full plain", "plain full"])
def test_nothing_is_published_if_one_architecture_lacks_an_image(checkout: Path, tmp_path: Path, folders: str) -> None:
    done = publish(checkout, tmp_path, folders)
    assert "plain lacks the image broker-shell" in done.stderr
    assert not pushed(done.stdout)
