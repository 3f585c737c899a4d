"""An application is one file in programs/. The first comment in it, between `/// application` and `///`, has these fields in TOML."""

import dataclasses
import os
import re
import tomllib
from pathlib import Path

PROGRAMS = Path(__file__).resolve().with_name("programs")
CACHE = Path(os.environ.get("HOLDFAST_CACHE") or Path.home() / ".cache/holdfast")
HEADER = re.compile(r"^(?:#|//) /// application\n(.*?)^(?:#|//) ///$", re.MULTILINE | re.DOTALL)


@dataclasses.dataclass(frozen=True)
class Application:
    file: Path
    # Bash runs this in a new folder. `Deployment.variables` lists what it can use.
    run: str
    # How orders reach the application, and where its results appear: keys of `INPUTS` and `OUTPUTS`.
    input: str
    output: str = "file"
    # For an application with its own message format: a command that sends the orders in its arguments.
    send: str = ""

    # What to install, each with its version. A program in Go has its versions in go.mod.
    conda: list[str] = dataclasses.field(default_factory=list)
    debian: list[str] = dataclasses.field(default_factory=list)
    maven: list[str] = dataclasses.field(default_factory=list)
    npm: list[str] = dataclasses.field(default_factory=list)
    pip: list[str] = dataclasses.field(default_factory=list)

    # The broker's setting `rabbitmqCompatibility`.
    rabbitmq_compatibility: str = ""
    # The queue with the orders.
    queue: str = "orders"
    first_orders: int = 10
    # No order may be processed twice.
    exactly_once: bool = False
    # Each result has `seen`, the number of orders with its key so far. The application keeps that in these topics.
    state_topics: list[str] = dataclasses.field(default_factory=list)
    # It keeps its offsets in its own files, so a restore does not rewind it.
    own_offsets: bool = False
    # It exits when it loses its connection, and is started again as in Kubernetes.
    needs_supervisor: bool = False
    # It must repeat nothing while the restored topic is idle for this long.
    idle_seconds: int = 0

    @property
    def name(self) -> str:
        return self.file.stem

    @property
    def installed(self) -> Path:
        return CACHE / "applications" / self.name

    @staticmethod
    def read(file: Path) -> "Application":
        header = HEADER.search(file.read_text())
        if not header:
            raise ValueError(f"{file} lacks the comment `/// application`")
        return Application(file, **tomllib.loads(re.sub(r"(?m)^(#|//) ?", "", header[1])))


ALL = {file.stem: Application.read(file) for file in sorted(PROGRAMS.iterdir()) if file.is_file()}
