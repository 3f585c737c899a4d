"""MQTT with Paho and Mosquitto."""

MODULES = ["mqtt_cases", "mqtt_users", "exactly_once", "moves", "bridge", "backups", "lost_retained"]
