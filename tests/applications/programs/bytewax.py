# /// application
# pip = ["bytewax[kafka]==0.21.1"]
# run = 'mkdir recovery && python -m bytewax.recovery recovery 1; exec python -m bytewax.run "$PROGRAM:flow" -r recovery -s 1 -b 0'
# input = "kafka"
# output = "kafka"
# own_offsets = true
# needs_supervisor = true
# ///
"""A dataflow that resumes at the offsets in its own recovery store."""

import os

from bytewax import operators
from bytewax.connectors.kafka import KafkaSink, KafkaSinkMessage, KafkaSource
from bytewax.dataflow import Dataflow

brokers = [os.environ["KAFKA"]]
flow = Dataflow("shop")
orders = operators.input("orders", flow, KafkaSource(brokers, ["orders"]))
operators.output("results", operators.map("copy", orders, lambda it: KafkaSinkMessage(it.key, it.value)), KafkaSink(brokers, "results"))
