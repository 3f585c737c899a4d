"""A small volume in a file. It needs root."""

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path

MIB = 1 << 20


@contextlib.contextmanager
def volume(path: Path, size_bytes: int) -> Iterator[None]:
    image = path.with_suffix(".img")
    path.mkdir()
    subprocess.run(["mkfs.ext4", "-q", "-m", "0", "-T", "largefile", image, f"{size_bytes // MIB}M"], check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["mount", "-o", "loop", image, path], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", path], check=True)
