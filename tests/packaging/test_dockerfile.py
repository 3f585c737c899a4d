"""Builds every stage of the Dockerfile with Buildah, without a network, and runs the results."""

import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from servers import CACHE, ROOT
from test_image import try_in_namespaces

pytestmark = [pytest.mark.slow, pytest.mark.needs("root", "cluster", "buildah", "base-image")]

BASE = "localhost/base"
CRATES = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo")) / "registry"


def output(*command: object) -> str:
    return subprocess.check_output(list(map(str, command)), cwd=ROOT, text=True).strip()


class Buildah:
    """Keeps its images in `folder`. Its mounts end with each command."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def __call__(self, *words: object) -> str:
        storage = [f"--root={self.folder}/storage", f"--runroot={self.folder}/run", "--storage-driver=overlay"]
        return output("unshare", "--mount", "--net", "buildah", *storage, *words)

    def import_base(self) -> None:
        container = self("from", "scratch")
        self("add", container, CACHE / "base-image.tar", "/")
        self("config", "--env=PATH=/rust/bin:/usr/sbin:/usr/bin", "--env=CARGO_HOME=/cargo", "--env=CARGO_NET_OFFLINE=true", container)
        self("commit", "--rm", container, BASE)

    def build(self, tag: str, *options: str) -> None:
        """Only the first call compiles."""
        mounts = [f"--volume={output('rustc', '--print=sysroot')}:/rust:ro", f"--volume={CRATES}:/cargo/registry:ro"]
        arguments = [f"--build-arg=BASE={BASE}", "--build-arg=BUILD=try"]
        # The OCI format has no HEALTHCHECK.
        print(self("build", "--format=docker", "--layers", "--isolation=chroot", "--pull-never", f"--tag={tag}", *mounts, *arguments, *options, ROOT))


@pytest.fixture(scope="module")
def buildah() -> Iterator[Buildah]:
    output("cargo", "fetch", "--locked")
    with tempfile.TemporaryDirectory(prefix="holdfast-buildah-") as folder:
        tool = Buildah(Path(folder))
        tool.import_base()
        yield tool


@pytest.mark.parametrize("suffix", ["", "-shell", "-compose"], ids=["default", "shell", "compose"])
def test_the_broker_works_as_in_a_release(buildah: Buildah, suffix: str) -> None:
    version, options = f"test{suffix}", [f"--target=broker{suffix}"] if suffix else []
    tag, archive = f"localhost/broker:{version}", buildah.folder / f"{version}.tar"
    buildah.build(tag, *options)
    buildah("push", tag, f"docker-archive:{archive}:{tag}")
    try_in_namespaces(archive)


def test_the_operator_runs_without_root(buildah: Buildah) -> None:
    tag = "localhost/operator"
    buildah.build(tag, "--target=operator")
    user, entrypoint = buildah("inspect", "--format={{.Docker.Config.User}} {{index .Docker.Config.Entrypoint 0}}", tag).split()
    assert user == "65532:65532"
    container = buildah("from", "--pull-never", tag)
    assert "messagequeueclusters.holdfast.dev" in buildah("run", "--isolation=chroot", container, entrypoint, "crds")
