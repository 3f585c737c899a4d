"""Runs the programs in `java`."""

import servers

INSTALLED = servers.CACHE / "openwire"


def java(*words: str, is_optimised: bool = False) -> list[str]:
    quick_start = [] if is_optimised else ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
    return ["java", *quick_start, "-cp", f"{INSTALLED}/classes:{INSTALLED}/lib/*", *words]


def failover_url(ports: list[int], options: str = "") -> str:
    return f"failover:({','.join(f'tcp://127.0.0.1:{port}' for port in ports)})?maxReconnectDelay=500{options}"
