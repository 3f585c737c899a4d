"""What Holdfast's queues have beyond RabbitMQ's: message groups, pauses, and the list of unacknowledged messages."""
