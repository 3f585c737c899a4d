"""Fails if a release was added to tests/released only in part."""

import json

from stages import ROOT

RELEASED = ROOT / "tests/released"
RECORDED = ROOT / "broker/protocols/admin/tests/released"
LAST = (RELEASED / "LAST").read_text().strip()
# Its responses were never recorded.
FIRST = "08a7e79"


def machine_version(release: str) -> int:
    return json.loads((RECORDED / f"{release}.json").read_text())["GET /v1/health"]["machineVersion"]


def test_upgrades_start_from_the_newest_release() -> None:
    releases = {it.parent.name for it in RELEASED.glob("*/dev-data.tar.xz")} - {FIRST}
    assert LAST in releases
    assert machine_version(LAST) == max(map(machine_version, releases)), "update tests/released/LAST"


def test_the_architecture_names_the_last_released_machine_version() -> None:
    page = " ".join((ROOT / "docs/internals/architecture.md").read_text().split())
    assert f"to {machine_version(LAST)} are released" in page
