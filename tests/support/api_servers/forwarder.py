"""A TCP forwarder on loopback that can lose its flows without a reset, as a load balancer in a failover."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from threading import Thread


class Forwarder:
    """Passes bytes between its own `port` and the port `target`. `flows` counts the accepted connections."""

    def __init__(self, target: int) -> None:
        self._target = target
        self._listener = socket.create_server(("127.0.0.1", 0), backlog=128)
        self.port: int = self._listener.getsockname()[1]
        self.flows = 0
        self._first_live: float = 0
        self._resets = False
        self._sockets: list[socket.socket] = []
        self._relays: list[Thread] = []
        self._accepting = Thread(target=self._accept)
        self._accepting.start()

    def drop_old_flows(self, *, resets: bool = False) -> None:
        """Pass nothing more on the open connections. With `resets`, each ends once it is used again."""
        self._first_live, self._resets = self.flows, resets

    def drop_all_flows(self) -> None:
        """Pass nothing more, on new connections either."""
        self._first_live = float("inf")

    def close(self) -> None:
        _shut_down(self._listener)
        self._accepting.join()
        _shut_down(*self._sockets)
        for thread in self._relays:
            thread.join()
        for each in (self._listener, *self._sockets):
            each.close()

    def _accept(self) -> None:
        with suppress(OSError):  # the listener was shut down
            while True:
                client, _ = self._listener.accept()
                self._sockets.append(client)
                server = socket.create_connection(("127.0.0.1", self._target))
                self._sockets.append(server)
                flow, self.flows = self.flows, self.flows + 1
                for source, target in ((client, server), (server, client)):
                    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    self._relays.append(Thread(target=self._relay, args=(flow, source, target)))
                    self._relays[-1].start()

    def _relay(self, flow: int, source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):  # either end may be gone
            while piece := source.recv(1 << 16):
                if flow >= self._first_live:
                    target.sendall(piece)
                elif self._resets:
                    break
        if flow >= self._first_live or self._resets:
            _shut_down(source, target)


@contextmanager
def forwarding(target: int) -> Iterator[Forwarder]:
    forwarder = Forwarder(target)
    try:
        yield forwarder
    finally:
        forwarder.close()


def _shut_down(*sockets: socket.socket) -> None:
    for each in sockets:
        with suppress(OSError):  # it may have ended already
            each.shutdown(socket.SHUT_RDWR)
