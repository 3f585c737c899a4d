# /// application
# pip = ["faust-streaming==0.15.3", "aiokafka==0.13.0"]
# run = 'python "$PROGRAM" worker --without-web --loglevel=info'
# input = "kafka"
# output = "kafka"
# state_topics = ["shop-seen-changelog"]
# ///
"""Keeps a table in memory. Each start reads the changelog up to the record before its end offset."""

import os

import faust

application = faust.App("shop", broker=f"kafka://{os.environ['KAFKA']}", topic_partitions=2)
results = application.topic("results")
seen = application.Table("seen", default=list)


@application.on_rebalance_complete.connect
async def pause(_: faust.App, **_more: object) -> None:
    """Faust resumes its partitions before it seeks them. Without a pause, it may process the first records twice or out of order."""
    application.consumer.stop_flow()
    await application.consumer.wait_for_stopped_flow()


@application.agent(application.topic("orders", key_type=str))
async def count(orders: faust.Stream) -> None:
    async for key, order in orders.items():
        seen[key] = sorted({*seen[key], order["n"]})
        await results.send(key=key, value=order | {"seen": seen[key].index(order["n"]) + 1})


application.main()
