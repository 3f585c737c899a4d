"""Ways to log in that other brokers have. Their permissions are in the table of guards."""
