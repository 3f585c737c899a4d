"""MQTT and STOMP together and with other protocols: transports, browsers, HAProxy, and the comparison with RabbitMQ."""
