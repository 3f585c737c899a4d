"""JMS cases that real ActiveMQ judges too."""
