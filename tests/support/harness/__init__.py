"""What the cases of all protocols share.

brokers   starts Holdfast and RabbitMQ; their ports, management API and logs; `until`, which waits
relay     a TCP relay that balances or cuts connections
dialects  blocking MQTT and STOMP clients, and members with all their listeners
providers small identity providers, and certificates for clients
volumes   members on small volumes
memory_limits  a broker in a control group
table     tests as the cells of a table
"""

HOST = "127.0.0.1"
# Seconds that a client waits for one response. `brokers.PATIENCE` is longer, since it must outlast a failover.
TIMEOUT = 30
