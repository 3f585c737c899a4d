"""What the kernel counts of processes and of the disk, and the metrics of members."""

import os
import re
import ssl
import time
import urllib.request
from dataclasses import dataclass
from pathlib import Path
from typing import Any

TICKS_PER_S = os.sysconf("SC_CLK_TCK")
SECTOR_BYTES = 512


def cpu_seconds(task: Path) -> float:
    # User and system time are the 12th and 13th field after the program's name.
    fields = (task / "stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / TICKS_PER_S


def process_seconds(pids: list[int]) -> float:
    """More exact than `cpu_seconds`. The clocks are those of clock_getcpuclockid(3)."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def cpu_percent(pids: list[int], seconds: float) -> float:
    """Waits, and returns how much of a core these processes have taken meanwhile."""
    before = process_seconds(pids)
    time.sleep(seconds)
    return 100 * (process_seconds(pids) - before) / seconds


def core_thread(pid: int) -> Path | None:
    """Only members of Holdfast have one."""
    for task in Path(f"/proc/{pid}/task").iterdir():
        try:
            if (task / "comm").read_text() == "core\n":
                return task
        except (FileNotFoundError, ProcessLookupError):  # The thread has ended meanwhile.
            continue
    return None


def resident_mib(pids: list[int]) -> float:
    return sum(int(Path(f"/proc/{pid}/statm").read_text().split()[1]) for pid in pids) * os.sysconf("SC_PAGESIZE") / (1 << 20)


def peak_resident_mib(pids: list[int]) -> float:
    return sum(int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0]) for pid in pids) / 1024


def bytes_from_disk(pids: list[int]) -> int:
    return sum(int(Path(f"/proc/{pid}/io").read_text().split("read_bytes:")[1].split()[0]) for pid in pids)


def bytes_read(pid: int, threads: str) -> int:
    """By the threads whose names begin like this, also from the page cache."""
    counts = []
    for task in Path(f"/proc/{pid}/task").iterdir():
        try:
            if (task / "comm").read_text().startswith(threads):
                counts.append(int((task / "io").read_text().split("rchar:")[1].split()[0]))
        except (FileNotFoundError, ProcessLookupError):  # The thread has ended meanwhile.
            continue
    assert counts, f"the member has no thread {threads}"
    return sum(counts)


def fetch(url: str, tls: ssl.SSLContext | None = None) -> bytes:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
    with opener.open(url, timeout=30) as answer:
        return bytes(answer.read())


def metric(members: list[dict[str, Any]], name: str) -> float:
    """The sum over these members of dev.json."""
    values = [value for it in members for value in re.findall(rf"^{name} (\S+)$", fetch(f"http://{it['http']}/metrics").decode(), re.MULTILINE)]
    assert len(values) == len(members), f"the members lack the metric {name}"
    return sum(map(float, values))


def device(folder: Path) -> list[str]:
    """The line of /proc/diskstats for the device of this folder."""
    number = folder.stat().st_dev
    for fields in map(str.split, Path("/proc/diskstats").read_text().splitlines()):
        if (int(fields[0]), int(fields[1])) == (os.major(number), os.minor(number)):
            return fields
    raise OSError(f"{folder} is on no device of /proc/diskstats: give a --folder on ext4 or XFS")


@dataclass(frozen=True)
class Reading:
    """Counters that only grow. CPU times are in seconds."""

    time: float
    members: float
    core_threads: list[float]
    client: float
    machine: float
    writes: int
    written_bytes: int

    @classmethod
    def take(cls, members: list[int], client: int, folder: Path) -> "Reading":
        disk = device(folder)
        user, nice, system, _idle, _waiting, *interrupts_and_stolen = map(int, Path("/proc/stat").read_text().split()[1:9])
        return cls(
            time=time.monotonic(),
            members=sum(cpu_seconds(Path(f"/proc/{pid}")) for pid in members),
            core_threads=[cpu_seconds(thread) for thread in map(core_thread, members) if thread],
            client=cpu_seconds(Path(f"/proc/{client}")),
            machine=(user + nice + system + sum(interrupts_and_stolen)) / TICKS_PER_S,
            writes=int(disk[7]),
            written_bytes=int(disk[9]) * SECTOR_BYTES,
        )
