"""urllib3's connections, with what it lacks: SOCKS, new certificates, and an end from another thread."""

import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from http.client import HTTPException
from threading import Lock
from typing import Any, Final
from urllib.parse import SplitResult
from weakref import WeakSet

from urllib3 import HTTPConnectionPool, HTTPSConnectionPool, PoolManager, ProxyManager
from urllib3.connection import HTTPConnection, HTTPSConnection
from urllib3.exceptions import HTTPError
from urllib3.util.ssltransport import SSLTransport

from ganger.sources.http_client.socks import SOCKS_SCHEMES, connect_by_socks
from ganger.sources.http_client.urls import basic_authorization, login_of, origin_of

CONNECT_TIMEOUT_S: Final = 10


class ProxyFailed(Exception):
    """The proxy cannot be reached, or refuses to lead to the server. `__cause__` says why."""


class Connections:
    """The connections of one client, through `proxy` if there is one. Up to `size` stay open for each server.

    Each new one is secured by what `tls` gives then, since a client certificate can be renewed. It expects a
    certificate for `server_name`, or else for the host of its URL.
    """

    def __init__(
        self, proxy: SplitResult | None, tls: Callable[[], ssl.SSLContext], server_name: str | None, size: int
    ) -> None:
        self.socks = proxy if proxy is not None and proxy.scheme in SOCKS_SCHEMES else None
        self.tls = tls
        self.is_aborted = False
        self.open: set[HTTPConnection] = set()
        self._lock = Lock()
        self._sockets: WeakSet[socket.socket] = WeakSet()  # an answer can outlive its connection
        if proxy is None or self.socks is not None:
            self.pools = PoolManager(maxsize=size)
        else:
            login = {"Proxy-Authorization": basic_authorization(*login_of(proxy))} if proxy.username else {}
            self.pools = ProxyManager(origin_of(proxy), proxy_headers=login, maxsize=size)
        self.pools.pool_classes_by_scheme = {
            "http": partial(_PlainPool, owner=self),  # type: ignore[dict-item]
            "https": partial(_SecuredPool, owner=self, server_hostname=server_name),  # type: ignore[dict-item]
        }

    def add(self, connection: HTTPConnection, opened: socket.socket) -> None:
        """Have `close` and `abort` end this connection. Raises OSError if `abort` came first."""
        with self._lock:
            self.open.add(connection)
            self._sockets.add(opened)
            if self.is_aborted:
                raise ConnectionAbortedError

    def close(self) -> None:
        """Close all connections; the next request opens a new one. No other thread may be using one."""
        for connection in list(self.open):
            connection.close()

    def abort(self) -> None:
        """Make all that reads or writes fail, now and later. For any thread."""
        with self._lock:
            self.is_aborted = True
            for each in self._sockets:
                with suppress(OSError):  # it has been closed
                    socket.socket.shutdown(each, socket.SHUT_RDWR)  # below TLS, which another thread uses


class _PlainConnection(HTTPConnection):
    def __init__(self, *args: Any, owner: Connections, **options: Any) -> None:
        super().__init__(*args, **options)
        self._owner = owner

    def _new_conn(self) -> socket.socket:
        """The hook that urllib3's own support of SOCKS uses."""
        if self._owner.socks is None:
            return super()._new_conn()
        timeout_s = self.timeout if isinstance(self.timeout, int | float) else CONNECT_TIMEOUT_S
        try:
            return connect_by_socks(self._owner.socks, self.host, self.port, timeout_s)
        except OSError as error:
            raise ProxyFailed from error

    def connect(self) -> None:
        try:
            super().connect()
        except (HTTPError, HTTPException, OSError) as error:
            if self.proxy is not None and not self.has_connected_to_proxy:
                raise ProxyFailed from error
            raise
        self._owner.add(self, self.sock.socket if isinstance(self.sock, SSLTransport) else self.sock)

    def close(self) -> None:
        self._owner.open.discard(self)
        super().close()


class _SecuredConnection(_PlainConnection, HTTPSConnection):
    def connect(self) -> None:
        self.ssl_context = self._owner.tls()
        self.cert_reqs = self.ssl_context.verify_mode
        if self.proxy_config is not None and self.proxy is not None and self.proxy.scheme == "https":
            # kubectl checks a proxy as it checks the server. The authorities of this machine count, too.
            for_proxy = self._owner.tls()
            for_proxy.load_default_certs()
            self.proxy_config = self.proxy_config._replace(ssl_context=for_proxy)
        super().connect()
        self.is_verified = True  # as far as the user wants it; else urllib3 warns at each request


class _PlainPool(HTTPConnectionPool):
    ConnectionCls = _PlainConnection


class _SecuredPool(HTTPSConnectionPool):
    ConnectionCls = _SecuredConnection
