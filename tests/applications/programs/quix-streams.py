# /// application
# pip = ["quixstreams==3.28.1"]
# run = 'python "$PROGRAM"'
# input = "kafka"
# output = "kafka"
# state_topics = ["changelog__shop--orders--default"]
# exactly_once = true
# needs_supervisor = true
# ///
"""Counts orders in transactions. Each start has no local state, and reads the changelog up to its end offset."""

import os
import tempfile

from quixstreams import Application, State


def count(order: dict[str, int], state: State) -> dict[str, int]:
    state.set("seen", state.get("seen", 0) + 1)
    return order | {"seen": state.get("seen")}


application = Application(
    os.environ["KAFKA"],
    consumer_group="shop",
    auto_offset_reset="earliest",
    processing_guarantee="exactly-once",
    commit_interval=1,
    state_dir=tempfile.mkdtemp(dir="."),
)
application.dataframe(application.topic("orders")).apply(count, stateful=True).to_topic(application.topic("results"))
application.run()
