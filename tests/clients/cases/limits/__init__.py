"""The rows of docs/limits.md at ten times their limits, on a member with little memory."""

MODULES = [
    "mqtt",
    "quotas",
    "sessions",
    "kafka",
]
