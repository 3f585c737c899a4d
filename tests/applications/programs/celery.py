# /// application
# pip = ["celery==5.7.0"]
# run = 'python "$PROGRAM" worker --pool=solo --loglevel=info'
# send = 'python "$PROGRAM" send "$@"'
# input = "amqp"
# ///
"""A worker that acknowledges each task once it is done."""

import os
import sys

from celery import Celery

application = Celery("shop", broker=os.environ["AMQP_URL"])
application.conf.update(task_default_queue="orders", task_acks_late=True, broker_transport_options={"confirm_publish": True})


@application.task
def process(order: str) -> None:
    with open("results", "a") as results:
        print(order, file=results)


if sys.argv[1] == "send":
    for order in sys.argv[2:]:
        process.delay(order)
else:
    application.worker_main(sys.argv[1:])
