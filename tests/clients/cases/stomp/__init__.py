"""STOMP with stomp.py."""
