# /// application
# pip = ["openlineage-python[kafka]==1.54.0"]
# run = 'python "$PROGRAM"'
# input = "kafka"
# output = "kafka"
# ///
"""OpenLineage only produces. This job reports a run for each order through its Kafka transport."""

import os
import signal
import sys
import uuid
from datetime import UTC, datetime

from confluent_kafka import Consumer
from openlineage.client import OpenLineageClient
from openlineage.client.event_v2 import Job, Run, RunEvent, RunState

kafka = {"bootstrap.servers": os.environ["KAFKA"]}
lineage = OpenLineageClient(config={"transport": {"type": "kafka", "topic": "results", "config": kafka}})
orders = Consumer(kafka | {"group.id": "shop", "auto.offset.reset": "earliest"})
orders.subscribe(["orders"])
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
try:
    while True:
        if (order := orders.poll(1)) and not order.error():
            job, now = Job("shop", order.value().decode()), datetime.now(UTC).isoformat()
            lineage.emit(RunEvent(eventType=RunState.COMPLETE, eventTime=now, run=Run(str(uuid.uuid4())), job=job))
finally:
    orders.close()
