"""Shovels, federation and migration, with a real RabbitMQ at the other end."""
