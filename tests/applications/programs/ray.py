# /// application
# pip = ["ray[data]==2.60.0", "confluent-kafka==2.16.1"]
# run = 'RAY_USAGE_STATS_ENABLED=0 python "$PROGRAM"'
# input = "kafka"
# own_offsets = true
# needs_supervisor = true
# ///
"""Repeated batch reads from the last offsets to the end. The tasks of `read_kafka` run here, since Ray's runtime looks for cloud services."""

import os
import shelve
import time

from ray.data._internal.datasource.kafka_datasource import KafkaDatasource

with shelve.open("offsets") as offsets, open("results", "a", buffering=1) as results:
    while True:
        start = {"orders": {partition: offsets.get(str(partition), 0) for partition in range(2)}}
        for task in KafkaDatasource("orders", os.environ["KAFKA"], start_offset=start, end_offset="latest").get_read_tasks(1):
            for row in (row for block in task() for row in block.to_pylist()):
                print(row["value"].decode(), file=results)
                offsets[str(row["partition"])] = row["offset"] + 1
                offsets.sync()
        time.sleep(1)
