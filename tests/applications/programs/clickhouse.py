# /// application
# pip = ["chdb-core==26.12.0"]
# run = 'python "$PROGRAM"'
# input = "kafka"
# output = "kafka"
# ///
"""Copies between two tables of the engine Kafka, in the embedded build of ClickHouse."""

import importlib.util
import os
import signal
import sys

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
# `import chdb` starts and stops the engine once, after which it creates no table of this kind.
sys.path += importlib.util.find_spec("chdb").submodule_search_locations
database = importlib.import_module("_chdb").connect(":memory:")
for topic in "orders", "results":
    engine = f"Kafka('{os.environ['KAFKA']}', '{topic}', 'shop', 'JSONEachRow') SETTINGS kafka_commit_on_select = 1"
    database.query(f"CREATE TABLE {topic} (n UInt32) ENGINE = {engine}")
while not signal.sigtimedwait([signal.SIGTERM], 0.5):
    database.query("INSERT INTO results SELECT n FROM orders SETTINGS stream_like_engine_allow_direct_select = 1")
database.close()
