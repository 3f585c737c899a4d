"""Limits the CPU of processes as Kubernetes does, with a cgroup for each. It needs root."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

ROOT = Path("/sys/fs/cgroup")
IS_V2 = (ROOT / "cgroup.controllers").exists()
PARENT = ROOT if IS_V2 else ROOT / "cpu"
PERIOD_US = 100_000


def check() -> None:
    if not os.access(PARENT, os.W_OK):
        raise OSError(f"cannot create cgroups in {PARENT}: run this as root")
    if IS_V2 and "cpu" not in (PARENT / "cgroup.subtree_control").read_text().split():
        raise OSError(f"cgroups cannot limit CPU here: write +cpu to {PARENT}/cgroup.subtree_control")


def group_of(pid: int, controller: str = "cpu") -> Path:
    rows = (line.split(":", 2) for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines())
    hierarchy = "" if IS_V2 else controller
    return next(ROOT / hierarchy / path.lstrip("/") for _, controllers, path in rows if hierarchy in controllers.split(","))


def move(pid: int, group: Path) -> None:
    with contextlib.suppress(ProcessLookupError):
        (group / "cgroup.procs").write_text(str(pid))


@contextlib.contextmanager
def limited(pids: list[int], cores: float) -> Iterator[None]:
    """Each process may use this many cores. A high weight makes sure that it gets them on a busy machine."""
    quota_us = round(cores * PERIOD_US)
    v1 = {"cpu.cfs_period_us": PERIOD_US, "cpu.cfs_quota_us": quota_us, "cpu.shares": 100_000}
    v2 = {"cpu.max": f"{quota_us} {PERIOD_US}", "cpu.weight": 10_000}
    with contextlib.ExitStack() as ending:
        for pid in pids:
            before = group_of(pid)
            # In v2, a cgroup with processes cannot have limited children.
            group = (PARENT if IS_V2 else before) / f"holdfast-bench-{pid}"
            group.mkdir()
            ending.callback(group.rmdir)
            for name, value in (v2 if IS_V2 else v1).items():
                (group / name).write_text(str(value))
            ending.callback(move, pid, before)
            move(pid, group)
        yield
