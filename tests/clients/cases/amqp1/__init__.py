"""AMQP 1.0 and JMS clients."""

MODULES = ["proton_cases", "libraries", "failover"]
