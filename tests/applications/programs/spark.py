# /// application
# pip = ["pyspark==4.3.0"]
# maven = ["org.apache.spark:spark-sql-kafka-0-10_2.13:4.3.0"]
# run = 'SPARK_LOCAL_IP=127.0.0.1 python "$PROGRAM"'
# input = "kafka"
# output = "kafka"
# own_offsets = true
# idle_seconds = 60
# ///
"""A structured streaming query with a checkpoint. Its limit for each batch makes it crawl through any gap in the offsets."""

import os
import signal
import threading
from pathlib import Path

from pyspark.sql import SparkSession

# Spark has the connector's other dependencies itself.
jars = [jar for name in ("*kafka*", "commons-pool2*") for jar in Path(os.environ["INSTALLED"], "jars").glob(name)]
settings = {"spark.ui.enabled": "false", "spark.driver.extraClassPath": ":".join(map(str, jars))}
spark = SparkSession.builder.master("local[1]").config(map=settings).getOrCreate()
kafka = {"kafka.bootstrap.servers": os.environ["KAFKA"]}
source = spark.readStream.format("kafka").options(**kafka, subscribe="orders", startingOffsets="earliest", maxOffsetsPerTrigger=1000)
# After the restore, the checkpoint is beyond the topic's end.
orders = source.option("failOnDataLoss", False).load()
results = orders.select("key", "value").writeStream.format("kafka").options(**kafka, topic="results", checkpointLocation="checkpoint")
query, stopping = results.trigger(processingTime="1 second").start(), threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
while not stopping.is_set():
    query.awaitTermination(1)
query.processAllAvailable()
query.stop()
