"""What clients see after a change through the management API: policies and users."""

import base64
import hashlib
from typing import Any

from steps import Cases, Connect, Manage, Quiet, Step, bind, exchange, get, put, queue
from wire import Login

TYPES: dict[str, dict[str, Any]] = {"": {}, "quorum-": {"x_queue_type": "quorum"}}
TUNING: dict[str, dict[str, Any]] = {
    "in-memory-limits": {"max_in_memory_length": 0, "max_in_memory_bytes": 0},
    "group-size": {"target_group_size": 1},
    "keys-of-streams": {"max_age": "7D", "stream_max_segment_size_bytes": 1000000},
}


def policy(**definition: Any) -> Manage:
    """Sets the only policy of the queue `policed`."""
    keys = {key.replace("_", "-"): value for key, value in definition.items()}
    return Manage("policies/%2F/policed", {"pattern": "^policed$", "apply-to": "queues", "definition": keys})


def rescue(alternate: Any, *, name: str = "rescue", pattern: str = "^e$", **more: Any) -> Manage:
    """Sets a policy that gives the exchange `e` an alternate exchange."""
    return Manage(f"policies/%2F/{name}", {"pattern": pattern, "definition": {"alternate-exchange": alternate}, **more})


def lost(to: str = "@e", key: str = "nowhere") -> Step:
    """Publishes a message that `e` cannot route. It comes back if no other exchange takes it."""
    return put(to, "m", key=key, mandatory=True)


def imported(algorithm: str, password: str = "secret", end: str = "") -> list[Step]:
    """Creates a user with a hash of the password `secret`, and logs in."""
    salt = b"salt"
    hashed = base64.b64encode(salt + hashlib.new(algorithm, salt + b"secret").digest()).decode() + end
    return [
        Manage("users/imported", {"password_hash": hashed, "hashing_algorithm": f"rabbit_password_hashing_{algorithm}", "tags": ""}),
        Manage("permissions/%2F/imported", {"configure": ".*", "write": ".*", "read": ".*"}),
        Connect("new", Login("imported", password)),
    ]


CASES: Cases = {
    **{
        f"{kind}time-to-live-{name}": steps
        for kind, more in TYPES.items()
        for name, steps in {
            "set-while-messages-wait": [queue("policed", **more), put("policed", "a"), policy(message_ttl=50), Quiet(0.5), get("policed")],
            "shorter-while-messages-wait": [
                policy(message_ttl=60000),
                queue("policed", **more),
                put("policed", "a"),
                policy(message_ttl=50),
                Quiet(0.5),
                get("policed"),
            ],
            "removed-while-messages-wait": [
                policy(message_ttl=1500),
                queue("policed", **more),
                put("policed", "a"),
                policy(max_length=10),
                Quiet(2.0),
                get("policed"),
            ],
        }.items()
    },
    **{
        f"alternate-{name}": [
            exchange("f", "fanout"),
            exchange("g", "fanout"),
            queue("qf"),
            queue("qg"),
            bind("qf", "f"),
            bind("qg", "g"),
            *steps,
            get("qf"),
            get("qg"),
        ]
        for name, steps in {
            "set-for-present-exchange": [exchange(), rescue("f"), lost()],
            "set-for-later-exchange": [rescue("f"), exchange(), lost()],
            "set-for-exchanges": [exchange(), rescue("f", **{"apply-to": "exchanges"}), lost()],
            "set-for-queues": [exchange(), rescue("f", **{"apply-to": "queues"}), lost()],
            "changed": [exchange(), rescue("f"), lost(), rescue("g"), lost()],
            "removed": [exchange(), rescue("f"), Manage("policies/%2F/rescue"), lost()],
            "missing": [exchange(), rescue("missing"), lost()],
            "no-text": [exchange(), rescue(5), lost()],
            "and-argument": [exchange(alternate_exchange="g"), rescue("f"), lost()],
            "and-missing-argument": [exchange(alternate_exchange="missing"), rescue("f"), lost()],
            "higher-priority": [exchange(), rescue("f", priority=1), rescue("g", name="other", priority=2), lost()],
            "higher-priority-without-key": [
                exchange(),
                rescue("f", priority=1),
                Manage("policies/%2F/other", {"pattern": "^e$", "priority": 2, "definition": {"max-length": 5}}),
                lost(),
            ],
            "of-predeclared-exchange": [rescue("f", pattern="^amq.direct$"), lost("@amq.direct")],
            "of-default-exchange": [rescue("f", pattern="^$"), lost("nowhere", "")],
            "of-operator-policy": [
                exchange(),
                Manage("operator-policies/%2F/rescue", {"pattern": "^e$", "apply-to": "queues", "definition": {"alternate-exchange": "f"}}),
                lost(),
            ],
        }.items()
    },
    **{f"user-with-hash-{algorithm}": imported(algorithm) for algorithm in ("md5", "sha256", "sha512")},
    "user-with-hash-and-wrong-password": imported("sha256", "other"),
    "user-with-hash-and-line-end": imported("sha256", end="\n"),
    "user-with-permissions": [
        Manage("users/whole", {"password": "secret", "tags": "", "permissions": {"/": {"configure": ".*", "write": ".*", "read": ".*"}}}),
        Connect("new", Login("whole", "secret")),
    ],
    "limit-beside-sync-batch-size": [
        policy(max_length=1, ha_mode="all", ha_sync_batch_size=50),
        queue("policed"),
        put("policed", "a", "b"),
        get("policed"),
    ],
    **{
        f"limit-beside-{name}": [policy(max_length=1, **more), queue("policed", x_queue_type="quorum"), put("policed", "a", "b"), get("policed")]
        for name, more in TUNING.items()
    },
}
