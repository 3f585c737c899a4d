"""Requests to the management API that RabbitMQ and Holdfast both have."""

import base64
import json
import urllib.error
import urllib.request
from typing import Any


def ask(address: str, path: str, method: str = "GET", body: Any = None, login: str = "guest:guest") -> tuple[int, Any]:
    """Returns the status of the answer, and its content if the request succeeded."""
    headers = {"authorization": f"Basic {base64.b64encode(login.encode()).decode()}", "content-type": "application/json"}
    content = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{address}/api/{path}", content, headers, method=method)
    try:
        with urllib.request.urlopen(request, timeout=30) as answer:
            return answer.status, json.loads(answer.read() or b"null")
    except urllib.error.HTTPError as error:
        return error.code, None
