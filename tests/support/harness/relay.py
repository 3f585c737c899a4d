"""A TCP relay on loopback, with which a case cuts the way between two brokers, or balances clients over members."""

import collections
import contextlib
import socket
import threading
from collections.abc import Callable


class Relay(contextlib.AbstractContextManager["Relay"]):
    """Connections to `self.port` go on to the ports `targets` in turn, from the address `source`."""

    def __init__(self, *targets: int, source: str = "127.0.0.1") -> None:
        self.targets, self.source = collections.deque(targets), source
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listener.getsockname()[1]
        self.sockets: list[socket.socket] = []
        self.is_cut = False
        self.is_barred: Callable[[int], bool] | None = None
        self.lock = threading.Lock()
        threading.Thread(target=self._accept, daemon=True).start()

    def cut(self) -> None:
        """Ends all connections, and each new one until `heal`."""
        with self.lock:
            self.is_cut = True
            for each in self.sockets:
                with contextlib.suppress(OSError), each:
                    each.shutdown(socket.SHUT_RDWR)
            self.sockets.clear()

    def cut_from(self, is_barred: Callable[[int], bool]) -> None:
        """The same for the connections whose source port is barred."""
        with self.lock:
            self.is_barred = is_barred
            for near in self.sockets[::2]:
                with contextlib.suppress(OSError):
                    if is_barred(near.getpeername()[1]):
                        near.shutdown(socket.SHUT_RDWR)

    def heal(self) -> None:
        with self.lock:
            self.is_cut, self.is_barred = False, None

    def __exit__(self, *_: object) -> None:
        self.cut()
        with self.listener:
            self.listener.shutdown(socket.SHUT_RDWR)

    def _connect(self) -> socket.socket | None:
        """Connects to the next target that is up."""
        for target in list(self.targets):
            self.targets.rotate(-1)
            with contextlib.suppress(OSError):
                return socket.create_connection(("127.0.0.1", target), source_address=(self.source, 0))
        return None

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                near, (_, port) = self.listener.accept()
                with self.lock:
                    far = None if self.is_cut or (self.is_barred and self.is_barred(port)) else self._connect()
                    if not far:
                        near.close()
                        continue
                    self.sockets += [near, far]
                    for each in near, far:
                        each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=self._serve, args=(near, far), daemon=True).start()

    def _serve(self, near: socket.socket, far: socket.socket) -> None:
        """Closes both sockets once both directions have ended."""
        back = threading.Thread(target=self._copy, args=(far, near), daemon=True)
        back.start()
        self._copy(near, far)
        back.join()
        with self.lock, near, far:
            self.sockets = [each for each in self.sockets if each not in (near, far)]

    @staticmethod
    def _copy(source: socket.socket, destination: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while received := source.recv(1 << 16):
                destination.sendall(received)
        with contextlib.suppress(OSError):
            destination.shutdown(socket.SHUT_WR)
