"""What all rows have in common."""

import abc
import contextlib
from collections.abc import Callable
from typing import Any, ClassVar, Self, TypeVar

from cases.promises.tenant import Login, Tenant

Method = TypeVar("Method", bound=Callable[..., Any])


class RefusedError(Exception):
    """The broker has said no. A timeout is never a refusal."""


def way(*columns: str) -> Callable[[Method], Method]:
    """Marks a method as a way to the guards of these columns."""

    def marked(method: Method) -> Method:
        method.__dict__["columns"] = columns
        return method

    return marked


class Client(abc.ABC):
    """A connection. Its virtual host has the stream `log`, and the queues `q` and `other`. All topics are routed to `q`."""

    # The columns that cannot exist in this protocol, each with the reason.
    lacks: ClassVar[dict[str, str]] = {}
    # How the library reports a refusal.
    refusals: ClassVar[tuple[type[Exception], ...]] = (RefusedError,)
    # What makes its users.
    tenant: ClassVar[type[Tenant]] = Tenant

    def __init__(self, login: Login, queue: str = "q", topic: tuple[str, ...] = ("own", "a")) -> None:
        """The ways act on `queue`, or on the topic with these levels."""
        self.login, self.queue, self.topic, self.key = login, queue, "/".join(topic), ".".join(topic)
        self.ending = contextlib.ExitStack()

    def __enter__(self) -> Self:
        try:
            self.connect()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        with contextlib.suppress(*self.refusals):
            self.ending.close()

    @classmethod
    def ways(cls, column: str) -> list[Callable[[Any], Any]]:
        found = [it for base in cls.__mro__ for it in vars(base).values() if column in getattr(it, "columns", ())]
        assert found, f"{cls.__name__} has no cell for {column}: mark a way, or give the reason in `lacks`"
        return found

    def job_queue(self) -> str:
        """Where the messages with the key `job` wait for the ways that are marked `Work`.

        Such a way takes a job, publishes a result, and acknowledges the job. If it can, it does not wait for a confirm.
        """
        return "jobs"

    @abc.abstractmethod
    def connect(self) -> None: ...

    @abc.abstractmethod
    def publish(self) -> None:
        """Stores a message in the usual way, and waits for its confirm."""
