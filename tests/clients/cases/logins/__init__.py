"""Ways to log in that other brokers have. Their permissions are in the table of guards."""

MODULES = ["names", "scram", "certificates", "renewals", "imports", "http_backend", "rabbitmq", "mosquitto"]
