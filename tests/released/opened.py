"""Starts a broker on released data, for the `read.py` of each release.

Each release has a folder here, named after its commit. To add one, use the broker of that commit:
1. Start `holdfast-broker dev --data-dir data`, run the folder's `fill.py`, and stop the broker.
2. Pack the data with `tar -cJf dev-data.tar.xz data`.
3. Run the folder's `read.py` with an unpacked copy, and store its output as expected.json.
4. Write `manifests.yaml` with what the release added to the kinds.
5. Record its answers with broker/protocols/admin/tests/released/record.py, and add them to released.rs beside that folder.
6. Write the commit into the file LAST. Upgrade tests start from it.

Each format of the archive has a folder too. To add one:
1. Start `holdfast-broker dev --archive archive --keys-path keys`, and run the folder's `fill.py`.
2. Run `holdfast-broker archive backup` meanwhile, so that the archive has both states and entries.
3. Stop the broker some seconds after `fill.py` has ended, and pack with `tar -cJf archive.tar.xz archive`.

usage: PYTHONPATH=tests/released:tests/support python tests/released/COMMIT/read.py HOLDFAST-BROKER DATA-DIR

The data contain the broker's ports, so run this in a network namespace.
"""
import contextlib
import json
import os
import pathlib
import signal
import sys
import time

import launch
import pika

PATIENCE_SECONDS = int(os.environ.get("HOLDFAST_RELEASED_TIMEOUT", "90"))


def wait_for(what, attempt):
    end = time.monotonic() + PATIENCE_SECONDS
    while not (found := attempt()):
        if time.monotonic() > end:
            sys.exit(f"waited {PATIENCE_SECONDS} s in vain: {what}")
        time.sleep(0.1)
    return found


@contextlib.contextmanager
def opened(credentials, vhost, port=0, options=()):
    """Yields a connection to the first member, and the address of that member's management API."""
    program, data_dir = sys.argv[1:]
    description = pathlib.Path(data_dir, "dev.json")
    log = pathlib.Path(f"{description.parent}.log")

    def attempt():
        if broker.poll() is not None:
            sys.exit(f"the broker ended with code {broker.returncode}:\n{log.read_text()}")
        if not description.exists():
            return None
        member = json.loads(description.read_text())["members"][0]
        try:
            parameters = pika.URLParameters(f"amqp://{credentials}@{member['amqp']}/{vhost}?heartbeat=0")
            return pika.BlockingConnection(parameters), member["management"]
        except pika.exceptions.AMQPError:
            return None

    with launch.dev(program, description.parent, log, options, port=port) as broker:
        connection, management = wait_for("a connection", attempt)
        yield connection, management
        connection.close()
    assert broker.returncode != -signal.SIGKILL, "the broker did not shut down"
