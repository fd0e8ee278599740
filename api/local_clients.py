"""Keeps an application that asks for no token to its own account and root, on its own machine.

`ganger serve` without `--auth` refuses to listen beyond loopback. Under another ASGI server, ganger does not
open the port, so the guard also looks at the two ends of each connection.
"""

import os
import sys
from ipaddress import ip_address
from typing import Final

from starlette.types import ASGIApp, Receive, Scope, Send

from ganger.api.connection_owner import connection_owner
from ganger.api.errors import error_response
from ganger.domain.errors import Forbidden

PROBE_PATHS: Final = frozenset({"/livez", "/readyz", "/healthz"})

STRANGER_KEY: Final = "ganger.stranger"
"""Is in the scope of a probe from a client that may read nothing else."""

_TEST_CLIENT: Final = "testclient"
_TEST_SERVER: Final = "testserver"
"""The names that Starlette's TestClient gives to the two ends. A network connection has addresses there."""

_PROXY_HEADERS: Final = frozenset({b"forwarded", b"x-forwarded-for", b"x-real-ip"})
_ROOT: Final = 0


class LocalClientGuard:
    """ASGI middleware that answers only the server's account, root, and a test client in the same process.

    The probes answer everyone. A refusal ends with `remedy`, which says how to let others in.
    """

    def __init__(self, app: ASGIApp, remedy: str) -> None:
        self._app = app
        self._remedy = remedy

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        answer = self._app
        if scope["type"] == "http" and (objection := _find_objection(scope)) is not None:
            if scope["path"] in PROBE_PATHS:
                scope[STRANGER_KEY] = True
            else:
                rule = "this server asks for no token, so it answers only its own account and root"
                answer = error_response(Forbidden(f"forbidden: {rule}, but {objection}: {self._remedy}"))
        await answer(scope, receive, send)


def is_from_test_client(scope: Scope) -> bool:
    """Return whether a request comes from a test client in this process, under its default host name."""
    return _host_of(scope, "server") == _TEST_SERVER and _has_local_client(scope)


def _find_objection(scope: Scope) -> str | None:
    """Return why the client is not known to be the server's account or root; None if it may come in."""
    # A proxy speaks for others. And an ASGI server may have taken the client's address from such a header.
    if any(name in _PROXY_HEADERS for name, _ in scope["headers"]):
        return "this request came through a proxy"
    server = _host_of(scope, "server")
    has_server_name = server in (_TEST_SERVER, "localhost")
    if not (has_server_name or _is_loopback(server)) or not _has_local_client(scope):
        return "this connection is not over loopback"
    is_in_process = has_server_name or scope["server"][1] is None or scope["client"][0] == _TEST_CLIENT
    if is_in_process or sys.platform != "linux":
        return None
    try:
        owner = connection_owner(scope["client"], scope["server"])
    except OSError as error:
        return f"the owner of this connection cannot be found ({error.strerror})"
    if owner is None:
        return "the owner of this connection cannot be found"
    return None if owner in (_ROOT, os.geteuid()) else f"this connection belongs to uid {owner}"


def _has_local_client(scope: Scope) -> bool:
    client = _host_of(scope, "client")
    return client == _TEST_CLIENT or _is_loopback(client)


def _host_of(scope: Scope, end: str) -> str:
    """Return the host at the `server` or `client` end of a connection; empty if it is unknown."""
    address = scope.get(end)
    return str(address[0]) if address else ""


def _is_loopback(host: str) -> bool:
    try:
        return host == "127.0.0.1" or ip_address(host).is_loopback  # parsing is slow
    except ValueError:
        return False
