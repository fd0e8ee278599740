"""HTTP for every client of ganger, on urllib3: pools, proxies, TLS, compression and redirects.

A redirect is followed on the same host only, and never from https to http. `Authorization` follows it to
another port only over TLS, where the certificate proves who is there. No error has a password of a URL.

This module uses private names of urllib3, for SOCKS, to read a watch in bursts, and to borrow a connection.
Its tests fail if a release changes them.
"""

import io
import socket
import ssl
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import lru_cache, partial
from http import HTTPStatus
from http.client import HTTPException
from threading import Lock
from typing import Any, Final, NamedTuple
from urllib.parse import SplitResult, urljoin, urlsplit, urlunsplit
from weakref import WeakSet

from urllib3 import (
    BaseHTTPResponse,
    HTTPConnectionPool,
    HTTPHeaderDict,
    HTTPSConnectionPool,
    PoolManager,
    ProxyManager,
    Timeout,
)
from urllib3.connection import HTTPConnection, HTTPSConnection
from urllib3.exceptions import HTTPError
from urllib3.util.ssltransport import SSLTransport

from ganger.sources.http_client.bursts import BurstReader
from ganger.sources.http_client.exchange import (
    Headers,
    WholeResponse,
    encode_request,
    host_header_value,
    read_response,
)
from ganger.sources.http_client.socks import SOCKS_SCHEMES, connect_by_socks
from ganger.sources.http_client.urls import basic_auth_header_value, origin_of, parse_url, user_and_password
from ganger.text.url_masking import mask_secrets

CONNECT_TIMEOUT_S: Final = 10


class ProxyFailed(Exception):
    """The proxy cannot be reached, or refuses to connect to the server. `__cause__` has the reason."""


class Connections:
    """One client's connection pools, with an optional proxy and up to `size` connections per server.

    `tls` is called for each new connection, so that renewed client certificates are used. The server's
    certificate must match `server_name`, or else the URL's host.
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
            login = (
                {"Proxy-Authorization": basic_auth_header_value(*user_and_password(proxy))}
                if proxy.username
                else {}
            )
            self.pools = ProxyManager(origin_of(proxy), proxy_headers=login, maxsize=size)
        self.pools.pool_classes_by_scheme = {
            "http": partial(_PlainPool, owner=self),  # type: ignore[dict-item]
            "https": partial(_SecuredPool, owner=self, server_hostname=server_name),  # type: ignore[dict-item]
        }
        self.route_to = lru_cache(maxsize=1)(partial(_find_route, self.pools))

    def track_connection(self, connection: HTTPConnection, opened: socket.socket) -> None:
        """Register a connection for `close` and `abort`. Raises OSError if `abort` was already called."""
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
        """Shut down all sockets, so that current and later I/O fails. Safe to call from any thread."""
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
        """Open the socket, through the SOCKS proxy if one is set. Overrides a hook of urllib3."""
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
        self._owner.track_connection(
            self, self.sock.socket if isinstance(self.sock, SSLTransport) else self.sock
        )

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


class _Route(NamedTuple):
    """The way to one origin. A proxy forwards requests for http, and opens a tunnel for https."""

    pool: HTTPConnectionPool
    is_forwarded: bool
    headers: Headers
    """The headers that `urlopen` adds by itself."""


def _find_route(pools: PoolManager, origin: str) -> _Route:
    pool = pools.connection_from_url(origin)
    is_forwarded = pool.proxy is not None and origin.startswith("http:")
    for_proxy = pool.proxy_headers.items() if is_forwarded else ()
    return _Route(pool, is_forwarded, (("Host", host_header_value(origin)), *for_proxy))


class _Request(NamedTuple):
    method: str
    headers: Headers
    body: bytes | None
    patience_s: float
    repeatable: bool = False

    @property
    def connect_timeout_s(self) -> float:
        return min(CONNECT_TIMEOUT_S, self.patience_s)


type _Send[Response: (BaseHTTPResponse, WholeResponse)] = Callable[[_Route, str, _Request], Response]


def _send_by_urllib3(route: _Route, target: str, request: _Request) -> BaseHTTPResponse:
    headers = HTTPHeaderDict()
    for name, value in request.headers:
        headers.add(name, value.encode().decode("latin-1"))  # UTF-8 on the wire, as Go sends it
    return route.pool.urlopen(
        request.method,
        target,
        request.body,
        headers,
        assert_same_host=False,
        preload_content=False,
        redirect=False,
        retries=False,
        timeout=Timeout(connect=request.connect_timeout_s, read=request.patience_s),
    )


def _send_in_one_write(route: _Route, target: str, request: _Request) -> WholeResponse:
    """Borrow a connection from urllib3's pool, and use it with the module `exchange`."""
    encoded = encode_request(request.method, target, route.headers + request.headers, request.body)
    connection = route.pool._get_conn()  # closes a connection that the server has closed
    assert isinstance(connection, _PlainConnection)
    is_reusable = False
    try:
        if connection.is_closed:
            _connect(route, connection, request.connect_timeout_s)
        if connection.sock.gettimeout() != request.patience_s:  # setting it is a system call
            connection.sock.settimeout(request.patience_s)
        with suppress(BrokenPipeError, ConnectionResetError):  # a server can answer before it has read all
            connection.sock.sendall(encoded)
        response, is_reusable = read_response(connection.sock.recv)
    finally:
        if not is_reusable:
            connection.close()
        route.pool._put_conn(connection)
    return response


def _connect(route: _Route, connection: _PlainConnection, timeout_s: float) -> None:
    connection.timeout = timeout_s
    if route.pool.proxy is None or route.is_forwarded:
        connection.connect()
    else:
        route.pool._prepare_proxy(connection)  # connects, and opens the tunnel


MAX_REDIRECTS: Final = 10

_IDLE_CLOSE_WINDOW_S: Final = 1.0
_CLOSED_ERRORS: Final = (ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError, HTTPException)
_PIECE_BYTES: Final = 1 << 16
_SAME_METHOD: Final = (HTTPStatus.TEMPORARY_REDIRECT, HTTPStatus.PERMANENT_REDIRECT)


class NoAnswer(Exception):
    """A connection has failed; `cause` is the error of the socket, of TLS or of HTTP."""

    def __init__(self, cause: BaseException) -> None:
        super().__init__(type(cause).__name__)
        self.cause = cause


class NoRoute(Exception):
    """A proxy or redirect failed to reach the server. Callers put the server's name before the message."""


class Transport:
    """A thread-safe HTTP client for one server, with a pool of persistent connections.

    `proxy`, `tls` and `server_name` are as for `Connections`. A user and password in the URL of `server` are
    sent over TLS only, and only if a request has no other `Authorization`.
    """

    def __init__(
        self,
        server: SplitResult,
        *,
        proxy: SplitResult | None,
        tls: Callable[[], ssl.SSLContext],
        server_name: str | None = None,
        connections: int = 1,
    ) -> None:
        self._server = server
        self._proxy = proxy
        self._connections = Connections(proxy, tls, server_name, connections)

    def close(self) -> None:
        """Close all connections; the next request opens a new one. No other thread may be using one."""
        self._connections.close()

    def abort(self) -> None:
        """Make the current requests and all later ones fail. Safe to call from any thread."""
        self._connections.abort()

    def request(
        self,
        method: str,
        target: str,
        headers: Iterable[tuple[str, str]],
        body: bytes | None = None,
        *,
        patience_s: float,
        repeatable: bool = False,
    ) -> BaseHTTPResponse:
        """Send a request; return the response with its body unread, for `read_body` or `stream_body`.

        `target` is a path with its query, below the path of the server. `patience_s` is the read timeout in
        seconds. A request that is `repeatable` is sent again if its idle connection turns out to be closed.
        Raises NoAnswer, NoRoute.
        """
        request = _Request(method, self._with_own_headers(headers), body, patience_s, repeatable)
        return self._follow_redirects(_send_by_urllib3, target, request)

    def exchange(
        self,
        method: str,
        target: str,
        headers: Iterable[tuple[str, str]],
        body: bytes | None = None,
        *,
        patience_s: float,
    ) -> WholeResponse:
        """Like `request`, but receive the whole answer, with far less cpu. The request is never repeated."""
        request = _Request(method, self._with_own_headers(headers), body, patience_s)
        return self._follow_redirects(_send_in_one_write, target, request)

    def _with_own_headers(self, headers: Iterable[tuple[str, str]]) -> Headers:
        sent = (("User-Agent", "ganger"), *headers)
        has_login = self._server.scheme == "https" and self._server.username
        if has_login and sent == _without_authorization(sent):
            return (*sent, ("Authorization", basic_auth_header_value(*user_and_password(self._server))))
        return sent

    def _follow_redirects[Response: (BaseHTTPResponse, WholeResponse)](
        self, send: _Send[Response], target: str, request: _Request
    ) -> Response:
        path, _, query = target.partition("?")
        url = self._server._replace(path=self._server.path.rstrip("/") + path, query=query)
        for _ in range(MAX_REDIRECTS + 1):
            response = self._send_to_url(send, url, request)
            location = response.get_redirect_location()
            if not location:
                return response
            response.drain_conn()
            following = _redirect_target(url, location, request.method, response.status)
            if following.scheme != "https" and origin_of(following) != origin_of(url):
                request = request._replace(headers=_without_authorization(request.headers))
            url = following
        raise NoRoute(f"redirects more than {MAX_REDIRECTS} times: check its URL and the gateways on the way")

    def _send_to_url[Response: (BaseHTTPResponse, WholeResponse)](
        self, send: _Send[Response], url: SplitResult, request: _Request
    ) -> Response:
        if self._connections.is_aborted:
            raise NoRoute("is not asked any more")
        may_repeat, began = request.repeatable and bool(self._connections.open), time.monotonic()
        try:
            with _wrap_connection_errors():
                route = self._connections.route_to(origin_of(url))
                target = urlunsplit(("", "", url.path or "/", url.query, ""))
                return send(route, origin_of(url) + target if route.is_forwarded else target, request)
        except ProxyFailed as error:
            assert self._proxy is not None, "only a proxy fails so"
            proxy = mask_secrets(self._proxy.geturl())
            raise NoRoute(
                f"cannot be reached through the proxy {proxy}: {_describe_proxy_failure(error)}"
            ) from error
        except NoAnswer as error:
            # A server may close an idle connection just when it is asked, which shows at once.
            if not (
                may_repeat
                and isinstance(error.cause, _CLOSED_ERRORS)
                and time.monotonic() - began < _IDLE_CLOSE_WINDOW_S
            ):
                raise
        return self._send_to_url(send, url, request._replace(repeatable=False))


def read_body(response: BaseHTTPResponse | WholeResponse) -> bytes:
    """Return the whole response body, decompressed. Raises NoAnswer."""
    with _wrap_connection_errors():
        return response.read()


def stream_body(response: BaseHTTPResponse, *, burst_s: float = 0) -> Iterator[bytes]:
    """Yield the body's chunks as they arrive, or in bursts that are `burst_s` apart. Raises NoAnswer."""
    with _wrap_connection_errors(), response:
        if burst_s:
            # Only below the chunks of HTTP can one see whether more has arrived. urllib3 has no hook there.
            below = response._fp  # type: ignore[attr-defined]
            below.fp = io.BufferedReader(BurstReader(below.fp, burst_s), _PIECE_BYTES)
        while piece := response.read1(_PIECE_BYTES):
            yield piece


def _without_authorization(headers: Headers) -> Headers:
    return tuple((name, value) for name, value in headers if name.lower() != "authorization")


def _redirect_target(url: SplitResult, location: str, method: str, status: int) -> SplitResult:
    """Return the URL to which the request for `url` is redirected. Raises NoRoute if that is not allowed."""
    try:
        following = urlsplit(urljoin(origin_of(url) + url.path, location))
    except ValueError:
        following = None
    if following is None or parse_url(origin_of(following)) is None:
        raise NoRoute("redirects to something else than a URL: check the gateways on the way")
    if following.hostname != url.hostname:
        rule = "only redirects on the same host are followed"
    elif (url.scheme, following.scheme) == ("https", "http"):
        rule = "a redirect from https to http is not followed"
    elif method != "GET" and status not in _SAME_METHOD:
        rule = f"a {method} does not follow the status {status}"
    elif method != "GET" and url.query and following.query != url.query:  # it could lose its `dryRun`
        rule = f"a {method} does not follow a redirect that changes its query"
    else:
        return following
    # The path and the query are left out: those of a login page have secrets.
    raise NoRoute(
        f"redirects to {mask_secrets(origin_of(following))}, but {rule}: check its URL, or log in there"
    )


@contextmanager
def _wrap_connection_errors() -> Iterator[None]:
    try:
        yield
    except (HTTPError, HTTPException, OSError, ValueError) as error:
        raise NoAnswer(_unwrap_error(error)) from error


def _unwrap_error(error: BaseException) -> BaseException:
    """Return the error that urllib3 has wrapped in its own."""
    if not isinstance(error, HTTPError | ProxyFailed):
        return error
    inner = next((each for each in error.args if isinstance(each, Exception)), error.__cause__)
    return error if inner is None else _unwrap_error(inner)


def _describe_proxy_failure(error: ProxyFailed) -> str:
    match _unwrap_error(error):
        case ssl.SSLCertVerificationError(verify_message=message):
            return f"its certificate is not valid: {message}"
        case ssl.SSLError(reason=reason):
            return f"it cannot be asked by TLS ({reason}): check the scheme and port of its URL"
        case OSError() as cause:
            return cause.strerror or str(cause)
        case _:
            return "it does not answer as a proxy"
