# /// application
# pip = ["flower==2.2.0", "celery==5.7.0"]
# run = '''
#   FLOWER_UNAUTHENTICATED_API=true celery --app=shop flower --address=127.0.0.1 --port="$HTTP_PORT" --broker-api="$MANAGEMENT_URL/api/" &
#   exec celery --app=shop worker --pool=threads --concurrency=2 --task-events --loglevel=info'''
# send = 'python "$PROGRAM" "$@"'
# input = "amqp"
# ///
"""A Celery task that is done only once Flower shows it, and shows the length of its queue."""

import json
import os
import sys
import urllib.request
from typing import Any

from celery import Celery, Task

application = Celery("shop", broker=os.environ["AMQP_URL"])
application.conf.update(task_default_queue="orders", task_acks_late=True, broker_transport_options={"confirm_publish": True})


def flower(path: str) -> Any:
    with urllib.request.urlopen(f"http://127.0.0.1:{os.environ['HTTP_PORT']}/api/{path}", timeout=60) as response:
        return json.load(response)


@application.task(bind=True, autoretry_for=[OSError, AssertionError], max_retries=None, default_retry_delay=1)
def process(task: Task, order: str) -> None:
    assert flower(f"task/info/{task.request.id}")["args"]
    assert any(it["name"] == "orders" and "messages" in it for it in flower("queues/length")["active_queues"])
    with open("results", "a") as results:
        print(order, file=results)


if __name__ == "__main__":
    for order in sys.argv[1:]:
        process.delay(order)
