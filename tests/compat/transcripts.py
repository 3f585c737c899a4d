"""Loads the cases, and runs them against one server. Both need `wire.typed_fields`."""

import contextlib
import copy
import dataclasses
import fnmatch
import re
import runpy
import sys
import time
from collections.abc import Container, Iterable
from pathlib import Path

from pika import spec
from pika.amqp_object import Method

from management import ask
from servers import say
from session import Channel, Session, TooSlow
from steps import Manage, On, Step
from wire import PATIENCE

HERE = Path(__file__).resolve().parent
REPEATS = 4


def load_cases(patterns: list[str], *, transient: bool) -> dict[str, list[Step]]:
    """Returns the chosen cases by `group/name`. A pattern is a group or a case, and may have wildcards."""
    cases = {}
    for file in sorted((HERE / "cases").glob("*.py")):
        for name, steps in runpy.run_path(str(file))["CASES"].items():
            cases[f"{file.stem}/{name}"] = steps
    if transient:
        cases = {name: not_durable(steps) for name, steps in cases.items() if not re.search("quorum|stream", repr(steps))}
    if not patterns:
        return cases
    chosen = {name: steps for name, steps in cases.items() if any(fnmatch.fnmatch(name, p) or fnmatch.fnmatch(name, f"{p}/*") for p in patterns)}
    if not chosen:
        sys.exit(f"compat: no case is named {' or '.join(patterns)}; groups: {', '.join(sorted({name.split('/')[0] for name in cases}))}")
    return chosen


def not_durable(steps: Iterable[Step]) -> list[Step]:
    """Returns the same steps with queues that are not durable, since Holdfast stores these in another way."""
    changed = []
    for step in steps:
        if isinstance(step, On):
            step = dataclasses.replace(step, steps=tuple(not_durable(step.steps)))
        elif isinstance(step, spec.Queue.Declare):
            step = copy.copy(step)
            step.durable = False
        changed.append(step)
    return changed


def declared(steps: list[Step] | tuple[Step, ...]) -> set[tuple[str, str]]:
    """The objects that a case may leave behind."""
    names = set()
    for step in steps:
        if isinstance(step, On):
            names |= declared(step.steps)
        elif isinstance(step, Manage):
            names.add(("managed", step.path))
        elif isinstance(step, spec.Queue.Declare) and step.queue:
            names.add(("queue", step.queue))
        elif isinstance(step, spec.Exchange.Declare) and step.exchange and not step.exchange.startswith("amq."):
            names.add(("exchange", step.exchange))
    return names


class Cleaner:
    """Deletes what cases leave behind, on one connection."""

    def __init__(self, ports: list[int], management: str) -> None:
        self.session = Session(ports, management)
        self.connection = self.session.connection("")

    def clean(self, names: set[tuple[str, str]]) -> None:
        for kind, name in sorted(names):
            if kind == "managed":
                ask(self.session.management, name, "DELETE")
                continue
            until = time.monotonic() + PATIENCE
            while not self.delete(spec.Queue.Delete(0, name) if kind == "queue" else spec.Exchange.Delete(0, name)):
                if time.monotonic() > until:
                    raise RuntimeError(f"cannot delete {kind} {name}")
                time.sleep(0.01)

    def delete(self, method: Method) -> bool:
        """False if an exclusive queue is locked, because the server has not noticed the end of its connection yet."""
        channel = self.connection.channels[1] = Channel(self.connection, 1)
        self.session.call(channel, spec.Channel.Open())
        self.session.call(channel, method)
        if channel.open:
            self.session.call(channel, spec.Channel.Close(200, "", 0, 0))
        return "RESOURCE_LOCKED" not in channel.lines[1]


def run_case(steps: list[Step], cleaner: Cleaner, *, hopeful: bool) -> list[str]:
    """The transcript of one case on the cleaner's server. The last attempt counts, however slow it is."""

    def attempt(*, repeatable: bool) -> list[str]:
        try:
            return Session(cleaner.session.ports, cleaner.session.management, hopeful=hopeful, repeatable=repeatable).run(steps)
        finally:
            cleaner.clean(declared(steps))

    for _ in range(REPEATS):
        with contextlib.suppress(TooSlow):
            return attempt(repeatable=True)
    return attempt(repeatable=False)


def run_all(name: str, ports: list[int], management: str, cases: dict[str, list[Step]], hopeless: Container[str] = ()) -> dict[str, list[str]]:
    """The transcript of each case."""
    started, transcripts, cleaner = time.monotonic(), {}, Cleaner(ports, management)
    # With --keep, the server may still have the queues and exchanges of an earlier run that was interrupted.
    cleaner.clean({name for steps in cases.values() for name in declared(steps)})
    for case, steps in cases.items():
        begun = time.monotonic()
        try:
            transcripts[case] = run_case(steps, cleaner, hopeful=case not in hopeless)
        except Exception as error:
            raise RuntimeError(f"{case} on {name}: {error!r}") from error
        if time.monotonic() - begun > 5:
            say(f"{name} took {time.monotonic() - begun:.0f} s for {case}")
    say(f"{name}: {len(cases)} cases in {time.monotonic() - started:.0f} s")
    return transcripts
