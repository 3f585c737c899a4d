"""OpenWire, besides the JMS cases that all clients share."""
