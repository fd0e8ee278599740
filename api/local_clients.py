"""Keeps an application that asks for no token to the clients on its own machine.

`ganger serve` without `--auth` refuses to listen beyond loopback. Under another ASGI server, ganger does not
open the port, so it looks at the two ends of each connection.
"""

from ipaddress import ip_address
from typing import Final

from starlette.types import ASGIApp, Receive, Scope, Send

from ganger.api.errors import error_response
from ganger.domain.errors import Forbidden

_TEST_CLIENT: Final = "testclient"
_TEST_SERVER: Final = "testserver"
"""The names that Starlette's TestClient gives to the two ends. A network connection has addresses there."""

_REFUSAL: Final = (
    "this server asks for no token, so it answers only on loopback: give create_app an `auth`, which is "
    '"kubernetes", a file of tokens, or "none" to allow everything to everyone'
)


class LocalClientGuard:
    """ASGI middleware that answers only over loopback, and to a test client in the same process."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http" and not _is_local(scope):
            await error_response(Forbidden(_REFUSAL))(scope, receive, send)
            return
        await self._app(scope, receive, send)


def is_from_test_client(scope: Scope) -> bool:
    """Return whether a request comes from a test client in this process, under its default host name."""
    return _host_of(scope, "server") == _TEST_SERVER and _has_local_client(scope)


def _is_local(scope: Scope) -> bool:
    """Check the server's end too: an ASGI server may take the client's address from a header."""
    server = _host_of(scope, "server")
    is_local_server = server in (_TEST_SERVER, "localhost") or _is_loopback(server)
    return is_local_server and _has_local_client(scope)


def _has_local_client(scope: Scope) -> bool:
    client = _host_of(scope, "client")
    return client == _TEST_CLIENT or _is_loopback(client)


def _host_of(scope: Scope, end: str) -> str:
    """Return the host at the `server` or `client` end of a connection; empty if it is unknown."""
    address = scope.get(end)
    return str(address[0]) if address else ""


def _is_loopback(host: str) -> bool:
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return False
