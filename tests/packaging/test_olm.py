"""The bundle for the Operator Lifecycle Manager."""

import subprocess
from pathlib import Path

import pytest

from servers import CACHE, ROOT


@pytest.mark.slow
@pytest.mark.needs("helm", "olm")
def test_the_validators_of_the_operator_framework_accept_it(tmp_path: Path) -> None:
    subprocess.run([ROOT / "release/olm-bundle", CACHE / "bin/helm", "charts/holdfast", tmp_path / "bundle"], check=True)
    subprocess.run([CACHE / "bin/olm", tmp_path / "bundle"], check=True)
