"""MQTT with Paho and Mosquitto."""
