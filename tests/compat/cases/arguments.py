"""Queue arguments that no other file here tests: types, places of leaders, modes, and unknown arguments."""

from steps import Cases, declares, get, publish, queue, typed

CASES: Cases = {
    "unknown": [queue(x_nonsense=1), queue(x_nonsense=1)],
    "unknown-without-x": [queue(nonsense="yes"), queue()],
    "unknown-again-without": [queue(x_nonsense=1), queue()],
    "unknown-again-other": [queue(x_nonsense=1), queue(x_nonsense=2)],
    "unknown-of-every-type": [
        queue(
            a=typed("b", 1),
            b=typed("s", 1),
            c=typed("l", 1),
            d=typed("d", 1.5),
            e=typed("f", 1.5),
            f=typed("T", 1),
            g=None,
            h=True,
            i=b"\0\1",
            j=[1],
            k={"a": 1},
        )
    ],
    **declares("X-Max-Length", {"in-capitals": "no number"}),
    **declares("x-queue-type", {"unknown": "nonsense", "number": 1, "empty": "", "stream": "stream", "void": None}),
    "type-undefined": [queue(x_queue_type="undefined"), queue(x_queue_type="undefined")],
    "stream-not-durable": [queue(durable=False, x_queue_type="stream")],
    "quorum-not-durable": [queue(durable=False, x_queue_type="quorum")],
    "quorum-exclusive": [queue(exclusive=True, x_queue_type="quorum")],
    "quorum-auto-delete": [queue(auto_delete=True, x_queue_type="quorum")],
    "quorum-server-named": [queue("", x_queue_type="quorum")],
    **declares("x-queue-mode", {"lazy": "lazy", "default": "default", "unknown": "nonsense", "number": 1}),
    **declares("x-queue-version", {"one": 1, "two": 2, "three": 3, "text": "2"}),
    **declares("x-queue-master-locator", {"good": "min-masters", "unknown": "nonsense", "number": 1}),
    **declares("x-queue-leader-locator", {"local": "client-local", "balanced": "balanced", "unknown": "nonsense", "number": 1}),
    **declares("x-quorum-initial-group-size", {"one": 1, "zero": 0, "negative": -1, "text": "1"}, x_queue_type="quorum"),
    "group-size-classic": [queue(x_quorum_initial_group_size=1)],
    "lazy-serves": [queue(x_queue_mode="lazy"), publish(), get()],
    **declares("x-max-age", {"classic": "1h"}),
    **declares("x-stream-max-segment-size-bytes", {"classic": 1000000}),
    **declares("x-cancel-on-ha-failover", {"queue": True}),
}
