"""Creates a compacted topic with two partitions, or checks it after a SuperStream has added a third.

The end-to-end case `kafka` runs it, with `step`, `address`, `username`, `password` and `topic` as JSON on standard input.
"""

import json
import sys
import time

from confluent_kafka.admin import AdminClient, NewTopic


def main() -> None:
    given = json.load(sys.stdin)
    topic = given["topic"]
    admin = AdminClient({
        "bootstrap.servers": given["address"],
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "PLAIN",
        "sasl.username": given["username"],
        "sasl.password": given["password"],
    })
    if given["step"] == "create":
        admin.create_topics([NewTopic(topic, 2, config={"cleanup.policy": "compact"})])[topic].result(60)
        return
    # This member may not have the new partition yet.
    deadline = time.monotonic() + 60
    while (count := len(admin.list_topics(timeout=60).topics[topic].partitions)) != 3:
        if time.monotonic() > deadline:
            sys.exit(f"{topic} has {count} partitions instead of 3")
        time.sleep(0.2)


if __name__ == "__main__":
    main()
