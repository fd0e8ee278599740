"""The sockets on which servers listen."""

import socket
from collections.abc import Callable

from ganger.domain.errors import GangerError


class CannotListen(GangerError):
    """Raised if a server's address is already in use, or does not belong to this machine."""


def open_listener(host: str, port: int, check: Callable[[str], None] | None = None) -> socket.socket:
    """Open a listening socket, after the callback `check` accepted its IP. Raises CannotListen."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        *_, address = socket.getaddrinfo(host or None, port, family, flags=socket.AI_PASSIVE)[0]
        if check is not None:
            check(str(address[0]))
        return socket.create_server(address, family=family, backlog=2048)
    except OSError as error:
        raise CannotListen(f"cannot listen on {host}:{port}: {error.strerror}") from error


def listener_url(listener: socket.socket, *, tls: bool = False) -> str:
    address, port = listener.getsockname()[:2]
    scheme = "https" if tls else "http"
    return f"{scheme}://[{address}]:{port}" if ":" in address else f"{scheme}://{address}:{port}"
