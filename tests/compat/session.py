"""Runs one case against one server, and records what the server sends on each channel."""

import re
import time
from collections.abc import Iterable
from typing import Any

from pika import spec
from pika.amqp_object import Method

from management import ask
from steps import Before, Connect, Drop, Manage, Octets, On, Publish, Quiet, Reply, Step, Until, Wait, WithReplyName
from wire import PATIENCE, Event, Field, Login, Wire

# Fields that are left out of transcripts: clients do not use them, or they differ in each run.
UNTOLD = {"ticket", "class_id", "method_id", "cluster_id", "server_properties", "known_hosts"}
GENERATED = re.compile(r"(amq\.gen-|amq\.ctag-|amq\.rabbitmq\.reply-to\.)[-\w.=+/]+")
QUOTED = re.compile(r"'([^']*)'")
METHODS = {(method.INDEX >> 16, method.INDEX & 0xFFFF): method.NAME.lower() for method in spec.methods.values()}
NOTHING = "(nothing comes)"
POLLING = 2000
RESIGNED = 1.5


def told(value: Any) -> str:
    """Returns a value as text, with its AMQP type if clients can see it."""
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key}: {told(value[key])}" for key in sorted(value)) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(told(each) for each in value) + "]"
    if isinstance(value, Field) and value.kind == "T" and abs(value.value - time.time()) < 86400:
        return "T:now"
    if isinstance(value, bytes) and len(value) > 200:
        return f"{len(value)} octets"
    if isinstance(value, str):
        value = GENERATED.sub(r"\1*", value)
        return repr(value) if len(value) <= 300 else f"{value[:20]!r} and so on, {len(value)} characters"
    return str(value)


def reason(text: str) -> str:
    """Returns the parts of an error's text that programs may read: the first word, and the name of a wrong argument."""
    word, _, rest = text.partition(" - ")
    named = QUOTED.search(rest) if re.match(r"(inequivalent|invalid) arg", rest) else None
    return f"{word} ({named[0]})" if named else word


def line(event: Event) -> str:
    """Returns the line of the transcript for an event."""
    if event.method is None:
        return "(the connection ends)"
    name = event.method.NAME.lower()
    fields = event.method.__dict__
    if "reply_code" in fields:
        words = [str(event.method.reply_code), reason(str(event.method.reply_text))]
        if "class_id" in fields:
            words.append("for " + METHODS.get((event.method.class_id, event.method.method_id), "nothing"))
        fields = {key: value for key, value in fields.items() if key in ("exchange", "routing_key")}
    else:
        words = []
    if isinstance(event.method, spec.Connection.Start):
        words.append(f"capabilities={told(event.method.server_properties['capabilities'])}")
    words += [f"{key}={told(value)}" for key, value in fields.items() if key not in UNTOLD and value is not None and value is not False]
    if event.properties is not None:
        given = {key: value for key, value in event.properties.__dict__.items() if value is not None}
        words += [f"{key}={told(value)}" for key, value in sorted(given.items())]
        words.append(f"body={told(event.body if len(event.body) > 200 else event.body.decode('latin-1'))}")
    return " ".join([name, *words])


class Channel:
    """One channel as the client sees it."""

    def __init__(self, connection: "Connection", number: int) -> None:
        self.connection = connection
        self.number = number
        self.lines: list[str] = []
        self.open = False
        self.used = False
        self.waited = 0
        self.published = 0
        self.unconfirmed: set[int] | None = None

    def take(self, event: Event) -> None:
        method = event.method
        if isinstance(method, spec.Basic.Ack | spec.Basic.Nack) and self.unconfirmed is not None:
            self._take_confirm(method)
            return
        self.lines.append(line(event))
        if isinstance(method, spec.Channel.Close):
            self.open = False
            self.connection.wire.send_method(self.number, spec.Channel.CloseOk())

    def _take_confirm(self, method: Any) -> None:
        """Adds a line for each message, since a server may confirm several messages together."""
        assert self.unconfirmed is not None
        word = "confirmed" if isinstance(method, spec.Basic.Ack) else "refused"
        tag = method.delivery_tag
        tags = {each for each in self.unconfirmed if each <= tag} if method.multiple else {tag} & self.unconfirmed
        self.lines += [f"{word} {each}" for each in sorted(tags)] or [f"{word} {tag}, which was not waiting"]
        self.unconfirmed -= tags


class Connection:
    """One connection with its channels. The transcript calls channel 0 `connection`."""

    def __init__(self, port: int) -> None:
        self.wire = Wire(port)
        self.channels: dict[int, Channel] = {}
        self.open = False
        self.last_reply_to = ""

    def channel(self, number: int) -> Channel:
        if number not in self.channels:
            self.channels[number] = Channel(self, number)
        return self.channels[number]

    def login(self, login: Login, *, tell: bool, seconds: float = PATIENCE) -> None:
        zero = self.channel(0)
        self.wire.send(b"AMQP\0\0\x09\x01")
        for event in self.wire.events(seconds):
            if tell and not isinstance(event.method, spec.Connection.Start):
                zero.take(event)
            match event.method:
                case spec.Connection.Start():
                    self.wire.send_method(0, login.start_ok())
                case spec.Connection.Tune():
                    self.wire.frame_max = login.frame_max or 131072
                    self.wire.send_method(0, spec.Connection.TuneOk(login.channel_max, login.frame_max, 0))
                    self.wire.send_method(0, spec.Connection.Open(login.vhost))
                case spec.Connection.OpenOk():
                    self.open = True
                    return
                case spec.Connection.Close():
                    self.wire.send_method(0, spec.Connection.CloseOk())
                    return
                case None:
                    return
        zero.lines.append(NOTHING)

    def read(self, channel: Channel, done: Any, seconds: float = PATIENCE) -> bool:
        """Reads events until `done` accepts one of this channel, or the channel is closed. False after a timeout."""
        for event in self.wire.events(seconds):
            self.take(event)
            if event.channel == channel.number and done(event):
                return True
            if not self.open or not channel.open:
                return True
        return False

    def read_any(self, count: int, seconds: float) -> None:
        """Reads `count` events of any channel."""
        for _ in range(count):
            event = next(self.wire.events(seconds), None)
            if event is not None:
                self.take(event)
            elif self.open:
                self.channel(0).lines.append(NOTHING)

    def take(self, event: Event) -> None:
        self.channel(event.channel).take(event)
        if event.properties is not None and event.properties.reply_to:
            self.last_reply_to = event.properties.reply_to
        if isinstance(event.method, spec.Connection.Close):
            self.wire.send_method(0, spec.Connection.CloseOk())
        if event.method is None or isinstance(event.method, spec.Connection.Close | spec.Connection.CloseOk):
            self.open = False
            self.wire.close()


class TooSlow(Exception):
    """A case has reached its step `Before` too late, so its transcript would show nothing."""


class Session:
    """Carries out the steps of a case on its connections."""

    def __init__(self, ports: list[int], management: str, *, hopeful: bool = True, repeatable: bool = False) -> None:
        """Connections use the ports in turn. With `hopeful=False`, the waits for answers are short.

        Only a `repeatable` session raises `TooSlow`.
        """
        self.ports = ports
        self.management = management
        self.hopeful = hopeful
        self.repeatable = repeatable
        self.began = time.monotonic()
        self.connections: dict[str, Connection] = {}

    def connect(self) -> Connection:
        return Connection(self.ports[len(self.connections) % len(self.ports)])

    def connection(self, name: str) -> Connection:
        if name not in self.connections:
            self.connections[name] = self.connect()
            self.connections[name].login(Login(), tell=False)
        return self.connections[name]

    def run(self, steps: Iterable[Step]) -> list[str]:
        """Returns the transcript, channel by channel, since servers keep no order between channels."""
        try:
            self.do(On(1, tuple(steps), ""))
            self.finish()
        finally:
            for connection in self.connections.values():
                connection.wire.close()
        return [
            f"{name}{number or 'connection'}: {text}"
            for name, connection in sorted(self.connections.items())
            for number, channel in sorted(connection.channels.items())
            for text in channel.lines
        ]

    def finish(self) -> None:
        """Waits for the last answers, and closes the connections.

        Each channel gets a harmless request. Its answer arrives after everything that the server sent before.
        """
        for connection in self.connections.values():
            for channel in list(connection.channels.values()):
                if connection.open and channel.open and channel.number:
                    self.call(channel, spec.Basic.Qos(0, 0, False), told=False)
        told = {channel: list(channel.lines) for connection in self.connections.values() for channel in connection.channels.values()}
        for connection in self.connections.values():
            if connection.open:
                self.call(connection.channel(0), spec.Connection.Close(200, "", 0, 0))
        for channel, lines in told.items():
            channel.lines = lines

    def do(self, on: On) -> None:
        connection = self.connection(on.connection)
        for step in on.steps:
            if isinstance(step, On):
                self.do(On(step.channel, step.steps, step.connection or on.connection))
            elif isinstance(step, Before):
                if self.repeatable and time.monotonic() - self.began >= step.seconds:
                    raise TooSlow
            elif isinstance(step, Connect):
                opened = self.connections[step.connection] = self.connect()
                if step.login is None:
                    opened.open = True
                else:
                    opened.login(step.login, tell=True)
            elif connection.open:
                channel = connection.channel(on.channel)
                if not channel.used and on.channel and not isinstance(step, Octets):
                    self.call(channel, spec.Channel.Open(), told=False)
                if connection.open and (channel.open or isinstance(step, Octets | spec.Channel.Open)):
                    self.step(channel, step)

    def step(self, channel: Channel, step: Step) -> None:
        connection = channel.connection
        match step:
            case Publish():
                self.publish(channel, step)
            case Reply() | WithReplyName():
                to = next((each.last_reply_to for each in self.connections.values() if each.last_reply_to), "")
                self.step(channel, Publish("", to, step.body, False, False, {}) if isinstance(step, Reply) else step.make(to))
            case Wait():
                self.wait(channel, step.count)
            case Quiet():
                connection.read(channel, lambda _: False, step.seconds)
            case Until():
                self.until(channel, step)
            case Octets():
                connection.wire.send(step.octets)
                connection.read_any(step.answers, self.patience())
            case Drop():
                self.connections[step.connection].wire.close()
                self.connections[step.connection].open = False
            case Manage():
                status, _ = ask(self.management, step.path, "DELETE" if step.body is None else "PUT", step.body)
                channel.lines.append(f"{step.path}: {status}")
            case spec.Connection.Close() | spec.Connection.UpdateSecret():
                self.call(connection.channel(0), step)
            case Method():
                self.call(channel, step)

    def call(self, channel: Channel, method: Any, *, told: bool = True) -> None:
        """Sends a method, and waits for the answer if the method has one."""
        connection = channel.connection
        if isinstance(method, spec.Channel.Open):
            channel.open = channel.used = True
            channel.published, channel.unconfirmed = 0, None
        connection.wire.send_method(channel.number, method)
        if not method.synchronous or getattr(method, "nowait", False):
            return
        before = len(channel.lines)
        answers = {method.NAME + "Ok"} | ({"Basic.GetOk", "Basic.GetEmpty"} if method.NAME == "Basic.Get" else set())

        def answered(event: Event) -> bool:
            return event.method is not None and event.method.NAME in answers

        channel.open = channel.open or channel.number == 0
        if not connection.read(channel, answered):
            channel.lines.append(f"{NOTHING} for {method.NAME.lower()}")
        elif isinstance(method, spec.Confirm.Select):
            channel.unconfirmed = channel.unconfirmed or set()
        elif isinstance(method, spec.Channel.Close):
            channel.open = False
        if not told:
            channel.lines[before:] = [text for text in channel.lines[before:] if not text.startswith(method.NAME.lower())]

    def publish(self, channel: Channel, step: Publish) -> None:
        connection = channel.connection
        method = spec.Basic.Publish(0, step.exchange, step.key, step.mandatory, step.immediate)
        connection.wire.send_content(channel.number, method, spec.BasicProperties(**step.properties), step.body)
        if channel.unconfirmed is None:
            return
        channel.published += 1
        tag, waiting = channel.published, channel.unconfirmed
        waiting.add(tag)
        if not connection.read(channel, lambda _: tag not in waiting):
            channel.lines.append(f"{NOTHING} for message {tag}")

    def wait(self, channel: Channel, count: int) -> None:
        """Waits for deliveries. Those that arrived during an earlier wait for an answer count too."""
        pushed = ("basic.deliver", "basic.return", "basic.cancel ", "connection.blocked", "(the connection", "channel.")
        channel.waited += count

        def enough(_: Event | None) -> bool:
            return sum(text.startswith(pushed) for text in channel.lines) >= channel.waited

        if not enough(None) and not channel.connection.read(channel, enough, self.patience()):
            channel.lines.append(f"{NOTHING} of {count}")

    def patience(self) -> float:
        """Waits are short after a missing answer, since the case has failed already."""
        lines = [text for connection in self.connections.values() for channel in connection.channels.values() for text in channel.lines]
        harmed = any(NOTHING in text for text in lines)
        return PATIENCE if self.hopeful and not harmed else RESIGNED

    def until(self, channel: Channel, step: Until) -> None:
        """Asks on a separate channel, whose answers are not in the transcript."""
        connection, until, pause = channel.connection, time.monotonic() + self.patience(), 0.01
        while connection.open and time.monotonic() < until:
            asking = connection.channels[POLLING] = Channel(connection, POLLING)
            self.call(asking, spec.Channel.Open())
            self.call(asking, spec.Queue.Declare(0, step.queue, passive=True))
            counted = re.search(r"message_count=(\d+)", asking.lines[-1])
            found = int(counted[1]) if counted else None
            if asking.open:
                self.call(asking, spec.Channel.Close(200, "", 0, 0))
            del connection.channels[POLLING]
            if found == step.messages:
                return
            # The pauses grow, because each request can delay the awaited event, such as the end of an unused queue.
            pause *= 1.5
            time.sleep(pause)
        if connection.open:
            channel.lines.append(f"{NOTHING}: {step.queue} never had {step.messages}")
