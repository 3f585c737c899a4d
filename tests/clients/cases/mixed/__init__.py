"""MQTT and STOMP together and with other protocols: transports, browsers, HAProxy, and the comparison with RabbitMQ."""

MODULES = ["transports", "javascript", "crossing", "judged", "single", "failover"]
