"""A real RabbitMQ and Holdfast ask one service about the same clients."""

import pytest

import servers
from cases.logins.case import Case
from cases.promises.protocols import Amqp, Amqp1, Http, Mqtt, Stomp
from cases.promises.tenant import Login
from harness import HOST, brokers
from harness.providers import ENDPOINTS, AuthService, Request

pytestmark = [pytest.mark.slow, pytest.mark.needs("micromamba")]

PLUGINS = "rabbitmq_auth_backend_http", "rabbitmq_mqtt", "rabbitmq_stomp"


def amqp(login: Login) -> None:
    with Amqp(login) as client:
        client.channel.queue_declare("q", durable=True)
        client.channel.basic_publish("", "q", b"m")
        for step in client.bind, client.publish, client.bind_exchange, client.get, client.purge, client.alternate_exchange:
            step()


def amqp1(login: Login) -> None:
    with Amqp1(login) as client:
        client.publish()
        client.consume()


def mqtt(login: Login) -> None:
    client = Mqtt(login)
    with client.ending:
        client.connect("device 1", expiry=60)
        client.subscribe("own/+")
        client.publish()


def mqtt_with_dots_and_qos_0(login: Login) -> None:
    client = Mqtt(login)
    with client.ending:
        client.connect("device.2")
        client.paho.subscribe("users/ann@example.com/+", 0)
        client.response()
        client.send("users/ann@example.com/a", "m")


def stomp(login: Login) -> None:
    with Stomp(login) as client:
        client.publish()
        client.consume()


def management(login: Login) -> None:
    Http(login).declare()


def summary(request: Request) -> str:
    return f"{request.method} {request.headers.get('content-type')} {request.endpoint} {sorted(request.form.items())}"


class SameRequests(Case):
    maxDiff = None

    def compare(self, method: str) -> None:
        service = self.enterContext(AuthService(lambda request: "allow management own" if request.endpoint == "user" else "allow"))
        ports = {name: servers.free_port() for name in ("mqtt", "stomp")}
        settings = ["auth_backends.1 = internal", "auth_backends.2 = http", f"auth_http.http_method = {method.lower()}"]
        settings += [f"auth_http.{name}_path = {service.url}/{name}" for name in ENDPOINTS]
        settings += [f"{name}.listeners.tcp.1 = {HOST}:{port}" for name, port in ports.items()]
        rabbit = brokers.rabbitmq(method.lower(), PLUGINS, "\n".join(settings) + "\n")
        ports |= {"amqp": rabbit.port, "management": int(rabbit.management.rpartition(":")[2])}
        self.start(http=service.settings(method=method, cacheSeconds=0))
        vhost = self.vhost(rabbit, self.cluster)
        for client in amqp, amqp1, mqtt, mqtt_with_dots_and_qos_0, stomp, management:
            with self.subTest(client.__name__):
                asked = []
                for listeners in ports, self.cluster.listeners():
                    service.requests.clear()
                    client(Login(listeners, vhost, "ann & co", "a+b=c%"))
                    if client is management:
                        # The one known difference: RabbitMQ adds the virtual host of the path to the login.
                        for login in (it for it in service.requests if it.endpoint == "user"):
                            login.form.pop("vhost", None)
                    asked.append({summary(it) for it in service.requests if it.form.get("vhost", vhost) == vhost and it.form["username"] != "guest"})
                self.assertEqual(*asked)

    def test_get(self) -> None:
        self.compare("GET")

    def test_post(self) -> None:
        self.compare("POST")
