"""What the archive tells of messages, and their replay."""
