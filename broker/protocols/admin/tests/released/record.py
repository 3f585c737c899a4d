"""Prints a released broker's answers to the calls that have a result. Store them here as COMMIT.json.

usage: python record.py HOLDFAST-BROKER NEW-DIRECTORY
"""
import json
import pathlib
import ssl
import subprocess
import sys
import time
import urllib.request
from typing import Any

import pika

program, data = sys.argv[1], pathlib.Path(sys.argv[2])
answers: dict[str, Any] = {}


def ask(method: str, path: str, body: object = None, member: int = 0) -> Any:
    """Repeats the call until it succeeds, since the members may still be starting."""
    for _ in range(600):
        try:
            address = json.loads((data / "dev.json").read_text())["members"][member]["admin"]
            tls = ssl.create_default_context(cafile=data / "certificates/ca.crt")
            tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
            tls.load_cert_chain(data / "certificates/admin.crt", data / "certificates/admin.key")
            sent = None if body is None else json.dumps(body).encode()
            request = urllib.request.Request(f"https://{address}{path}", sent, method=method)
            answer = answers[f"{method} {path.split('?')[0]}"] = json.load(urllib.request.urlopen(request, context=tls))
            return answer
        except OSError as error:
            why = error
            time.sleep(0.1)
    sys.exit(f"{method} {path}: {why}")


broker = subprocess.Popen([program, "dev", "--port", "0", "--data-dir", data], stdout=subprocess.DEVNULL)
try:
    while not all(ask("GET", "/v1/health", member=member)["ready"] for member in range(3)):
        time.sleep(0.1)
    amqp = json.loads((data / "dev.json").read_text())["members"][0]["amqp"]
    with pika.BlockingConnection(pika.URLParameters(f"amqp://{amqp}")) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("orders", durable=True)
        channel.basic_publish("", "orders", b"one")
    ask("PUT", "/v1/policies/%2F/all", {"pattern": ".*", "definition": {"ha-mode": "all"}})
    for listed in ["members", "users", "policies", "groups", "queues", "restore"]:
        ask("GET", f"/v1/{listed}")
    ask("POST", "/v1/backup/barriers", {"id": "monday"})
    ask("GET", "/v1/backup/barriers")
    ask("POST", "/v1/recovery/queues/plan", {})
    ask("GET", "/v1/rebalance", member=int(ask("GET", "/v1/health")["metadataLeader"][-1]))
    ask("POST", "/v1/drain-leaders", {})
    ask("POST", "/v1/recovery/freeze", {"seconds": 60, "evenWithMajority": True})
    ask("POST", "/v1/recovery/plan", {"found": [ask("GET", "/v1/recovery/survey")]})
    del answers["GET /v1/recovery/survey"]
    ask("POST", "/v1/recovery/freeze", {"seconds": 0})
finally:
    broker.terminate()
    broker.wait()
print("{\n" + ",\n".join(f"{json.dumps(call)}: {json.dumps(answer)}" for call, answer in answers.items()) + "\n}")
