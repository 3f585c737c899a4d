"""Relays messages with Qpid Proton or with RabbitMQ's client. Arguments: proton or rabbitmq, the virtual host, ports."""

import sys
from typing import Any


def with_proton(vhost: str, port: str) -> None:
    from proton.utils import BlockingConnection

    connection = BlockingConnection(f"guest:guest@127.0.0.1:{port}", virtual_host=f"vhost:{vhost}", allowed_mechs="PLAIN")
    receiver, sender = connection.create_receiver("/queues/in", credit=10), connection.create_sender("/queues/out")
    while True:
        sender.send(receiver.receive())
        receiver.accept()


def with_rabbitmq(vhost: str, port: str) -> None:
    import rabbitmq_amqp_python_client as rabbit

    environment = rabbit.Environment(f"amqp://guest:guest@127.0.0.1:{port}/{vhost}")
    consuming, publishing = environment.connection(), environment.connection()
    consuming.dial()
    publishing.dial()
    publisher, handler = publishing.publisher("/queues/out"), rabbit.AMQPMessagingHandler()

    def relay(event: Any) -> None:
        assert publisher.publish(rabbit.Message(body=bytes(event.message.body))).remote_state == rabbit.OutcomeState.ACCEPTED
        handler.delivery_context.accept(event)

    handler.on_amqp_message = relay
    consuming.consumer("/queues/in", message_handler=handler).run()


if __name__ == "__main__":
    {"proton": with_proton, "rabbitmq": with_rabbitmq}[sys.argv[1]](*sys.argv[2:4])
