"""Publishes a release with a key, and verifies it with the commands of the manual.

All runs in a network namespace that has only loopback and a registry, so no transparency log can take part.
"""

import json
import os
import re
import shutil
import subprocess
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest

from engines import Engine, namespaces
from servers import CACHE, ROOT
from test_image import wait_for
from test_release import make_release, prepare

pytestmark = [pytest.mark.slow, pytest.mark.needs("root", "tools", "helm", "busybox", "cosign", "registry")]

ADDRESS = "127.0.0.1:5000"
REGISTRY = f"{ADDRESS}/holdfast"
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
PUBLISH = "make publish FOLDERS=made PLAIN_HTTP=1"
# The SBOM is not under test. Its file is named by the last argument.
FAKE_SYFT = '#!/bin/bash\noutput=${!#}\necho {} >"${output#*=}"\n'


class Site:
    """A checkout with a release, a registry, and the key pairs `cosign` and `stranger`."""

    def __init__(self, host: Engine) -> None:
        self.host, self.folder = host, host.folder
        self.downloads = self.folder / "target/dist/assets"
        tools = [self.folder / "bin", CACHE / "cosign/bin", CACHE / "bin", os.environ["PATH"], CACHE / "registry/usr/bin"]
        host.variables |= {"PATH": ":".join(map(str, tools)), "COSIGN_PASSWORD": "secret"}
        # With another HOME, rustup would download a compiler when the Makefile asks for its target.
        host.variables |= {"RUSTUP_HOME": str(Path.home() / ".rustup")} | {key: it for key, it in os.environ.items() if key.startswith("RUSTUP_")}

    def attempt(self, script: str, folder: Path | None = None) -> subprocess.CompletedProcess[str]:
        return self.host.attempt("env", f"--chdir={folder or self.folder}", "bash", "-ec", script)

    def run(self, script: str, folder: Path | None = None) -> str:
        done = self.attempt(script, folder)
        assert done.returncode == 0, f"{script} ended with {done.returncode}: {done.stdout}{done.stderr}"
        return done.stdout

    def start_registry(self) -> None:
        settings = {"version": "0.1", "storage": {"inmemory": {}}, "http": {"addr": ADDRESS}}
        (self.folder / "registry.yaml").write_text(json.dumps(settings))
        self.run("docker-registry serve registry.yaml >registry.log 2>&1 &")
        wait_for("the registry", lambda: self.attempt(f"curl --fail http://{ADDRESS}/v2/").returncode == 0)


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    with namespaces() as host:
        site = Site(host)
        prepare(site.folder)
        make_release(site.folder, f"REGISTRY={REGISTRY}", "RELEASE=made")
        (site.folder / "bin").mkdir()
        (site.folder / "bin/syft").write_text(FAKE_SYFT)
        (site.folder / "bin/syft").chmod(0o755)
        site.start_registry()
        site.run("cosign generate-key-pair; cosign generate-key-pair --output-key-prefix stranger")
        site.run(f"make release-assets FOLDERS=made SIGN=cosign.key; {PUBLISH} SIGN=cosign.key")
        yield site


@pytest.fixture
def downloads(site: Site, tmp_path: Path) -> Path:
    shutil.copytree(site.downloads, tmp_path, dirs_exist_ok=True)
    shutil.copy(site.folder / "cosign.pub", tmp_path)
    return tmp_path


def manual() -> tuple[str, str, str]:
    """The keyless signer, the one with a key, and the commands that verify."""
    section = (ROOT / "docs/install.md").read_text().partition("## Verify signatures\n")[2].partition("\n## ")[0]
    keyless, with_key, commands = re.findall(r"```\n(.*?)```", section, re.DOTALL)
    return keyless, with_key, re.sub(r"registry\.example/holdfast(\S+):\S+", rf"{REGISTRY}\1:{VERSION}", commands)


def verify(site: Site, downloads: Path) -> subprocess.CompletedProcess[str]:
    _, signer, commands = manual()
    return site.attempt(signer + commands, downloads)


def verify_image(site: Site, name: str, key: str = "cosign.pub") -> subprocess.CompletedProcess[str]:
    return site.attempt(f'{manual()[1].replace("cosign.pub", key)}cosign verify "${{signer[@]}}" {name}')


def test_the_commands_of_the_manual_accept_the_release(site: Site, downloads: Path) -> None:
    done = verify(site, downloads)
    assert done.returncode == 0, done.stderr
    assert "install.yaml: OK" in done.stdout
    assert done.stdout.count('"docker-manifest-digest":"sha256:') == 3


def test_each_tag_is_signed(site: Site) -> None:
    tags = json.loads(site.run(f"skopeo list-tags --tls-verify=false docker://{REGISTRY}/broker"))["Tags"]
    released = [tag for tag in tags if tag.startswith(VERSION)]
    assert len(released) == 6, "three images, each as a list and for one architecture"
    for tag in released:
        done = verify_image(site, f"{REGISTRY}/broker:{tag}")
        assert done.returncode == 0, done.stderr


@pytest.mark.parametrize(("after", "error"), [("", "did NOT match"), ("sha256sum install.yaml >SHA256SUMS", "invalid signature")])
def test_a_changed_file_is_rejected(site: Site, downloads: Path, after: str, error: str) -> None:
    site.run(f"echo changed >>install.yaml; {after}", downloads)
    done = verify(site, downloads)
    assert done.returncode and error in done.stderr, done.stderr


def test_another_key_is_rejected(site: Site, downloads: Path) -> None:
    shutil.copy(site.folder / "stranger.pub", downloads / "cosign.pub")
    done = verify(site, downloads)
    assert done.returncode and "signature" in done.stderr, done.stderr
    done = verify_image(site, f"{REGISTRY}/operator:{VERSION}", "stranger.pub")
    assert done.returncode and "no matching" in done.stderr, done.stderr


def test_an_unsigned_image_is_rejected(site: Site) -> None:
    name = f"{REGISTRY}/operator:unsigned"
    site.run(f"release/image /bin/false -o unsigned.tar -t {name}; skopeo copy --dest-tls-verify=false docker-archive:unsigned.tar docker://{name}")
    done = verify_image(site, name)
    assert done.returncode and "no signatures found" in done.stderr, done.stderr


def test_a_tag_that_was_moved_to_another_signed_image_is_rejected(site: Site, downloads: Path) -> None:
    def copy(source: str, target: str) -> None:
        images = " ".join(f"docker://{REGISTRY}/broker:{tag}" for tag in [source, target])
        site.run(f"skopeo copy --all --preserve-digests --src-tls-verify=false --dest-tls-verify=false {images}")

    copy(VERSION, "genuine")
    copy(f"{VERSION}-compose", VERSION)
    done = verify(site, downloads)
    copy("genuine", VERSION)
    assert done.returncode and "annotation" in done.stderr, done.stderr


def test_nothing_is_pushed_with_a_wrong_password(site: Site) -> None:
    def writes() -> int:
        return (site.folder / "registry.log").read_text().count('"PUT ')

    before = writes()
    done = site.attempt(f"COSIGN_PASSWORD=wrong {PUBLISH} SIGN=cosign.key")
    assert done.returncode and "cannot use the key cosign.key" in done.stderr, done.stderr
    assert writes() == before > 0


def test_cosign_knows_the_options_of_the_keyless_signer(site: Site) -> None:
    """It cannot do more without Sigstore's services. An unknown option would fail before --help."""
    for command in ["verify", "verify-blob"]:
        site.run(f'{manual()[0]}cosign {command} "${{signer[@]}}" --help')
