"""Checks that the pages, anchors and headings of the manual that code, alerts and READMEs name exist."""

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

pytestmark = pytest.mark.ci

ROOT = Path(__file__).resolve().parents[2]
# A page, perhaps with an anchor, or with a heading in quotes before or after it.
REFERENCE = re.compile(
    r'(?:"(?P<before>[A-Z][^"]*)" in )?(?<!\w/)(?P<page>docs/(?:internals/)?[\w-]+\.md)(?:#(?P<anchor>[\w-]+)|, "(?P<after>[^"]+)")?'
)


def anchor_of(heading: str) -> str:
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def anchors(page: Path) -> set[str]:
    prose = re.sub(r"```.*?```", "", page.read_text(encoding="utf-8"), flags=re.DOTALL)
    return {anchor_of(heading) for heading in re.findall(r"^#+ (.+)$", prose, re.MULTILINE)}


def broken(text: str) -> Iterator[str]:
    unwrapped = re.sub(r"\s*\n\s*(?://[/!]?|#)?\s*", " ", text)
    for reference in REFERENCE.finditer(unwrapped):
        page = ROOT / reference["page"]
        anchor = reference["anchor"] or anchor_of(reference["before"] or reference["after"] or "")
        if not page.is_file() or (anchor and anchor not in anchors(page)):
            yield reference[0]


def test_named_pages_and_headings_exist() -> None:
    files = subprocess.check_output(["git", "grep", "-Il", r"docs/.*\.md"], cwd=ROOT, text=True).splitlines()
    complaints = [f"{file}: {it}" for file in files for it in broken((ROOT / file).read_text(encoding="utf-8"))]
    if complaints:
        pytest.fail("The manual lacks these pages or headings. Keep those that released messages name:\n" + "\n".join(complaints))


def test_the_generated_reference_is_current() -> None:
    subprocess.run([sys.executable, ROOT / "docs/site/reference"], check=True)
