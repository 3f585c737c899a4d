"""Starts a broker on released data, for the `read.py` of each release.

Each release has a folder here, named after its commit. To add one, use the broker of that commit:
1. List the stored forms that are new, from the constants of the release's machine version in broker/state/machines/src/version.rs.
2. Write a `fill.py` that stores each form twice: before a checkpoint and the archive's last base, and after them. d39507ab is a model.
3. Run it as its docstring says. It must leave dev-data.tar.xz with `data`, and archive.tar.xz with `archive` and `keys`.
4. Check with `holdfast-broker journal inspect data/dev-0` that the checkpoints are where you meant them to be.
5. Run the folder's `read.py` with an unpacked copy, check its output, and store that as expected.json. A cluster that is restored
   from the archive must give the same, on any date. broker/program/node/tests/processes/only_in_ci/released_formats.rs tests both.
6. Write `manifests.yaml` with what the release added to the kinds.
7. Record the admin API's responses with broker/protocols/admin/tests/released/record.py, and add them to released.rs beside that folder.
8. Write the commit into the file LAST. Upgrade tests start from it.
9. Name the machine version as released in docs/internals/architecture.md, "Upgrades".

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
