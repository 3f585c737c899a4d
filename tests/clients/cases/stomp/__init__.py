"""STOMP with stomp.py."""

MODULES = ["stomp_cases"]
