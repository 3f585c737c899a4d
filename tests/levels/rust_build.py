"""Compiles the build of `make test`, and finds its binaries."""

import json
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from plan import COMPILE
from stages import ROOT


@dataclass(frozen=True)
class Binary:
    path: Path
    # The folder of its Cargo.toml, where Cargo runs tests.
    package: Path
    is_test: bool

    def tests(self) -> list[str]:
        lines = subprocess.check_output([self.path, "--list"], text=True).splitlines() if self.is_test else []
        return [line.removesuffix(": test") for line in lines if line.endswith(": test")]


def build() -> list[Binary]:
    command = [*COMPILE.command.split(), "--message-format=json-render-diagnostics"]
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode:
        sys.exit(f"{COMPILE.command} failed")
    messages = map(json.loads, done.stdout.splitlines())
    return [Binary(Path(it["executable"]), Path(it["manifest_path"]).parent, it["profile"]["test"]) for it in messages if it.get("executable")]
