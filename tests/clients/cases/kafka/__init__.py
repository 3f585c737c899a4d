"""Kafka clients and tools against three members behind a load balancer."""
