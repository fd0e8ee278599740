"""Requests to an API server, which only read. Asked again is what a healthy server refuses for a moment.

An API server answers within 60 seconds, or closes the connection. When it has just started, it forbids for a
moment what is allowed, and names no flow schema in the answer. When it has too much to do, it says when to
come again. All of that is waited for here. What is raised is final, and says what to do about it.
"""

import gzip
import os
import ssl
import time
import zlib
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from http import HTTPStatus
from http.client import HTTPException, HTTPResponse, IncompleteRead
from typing import Final, NamedTuple, TypeVar
from urllib.parse import urlencode, urlsplit

import msgspec

from ganger.live.api_server.connection import PORTS, ApiConnection, problem_with
from ganger.live.api_server.credentials import Credentials
from ganger.live.api_server.errors import (
    BadKubeconfig,
    ClusterError,
    CredentialsFailed,
    RequestRefused,
    Unreachable,
)
from ganger.live.api_server.kubeconfig import Access
from ganger.live.api_server.proxies import proxy_for
from ganger.live.api_server.tls import tls_context

READ_TIMEOUT_S: Final = 75
"""Longer than the minute after which an API server gives up by itself."""
TRIES: Final = 10
CUT_TRIES: Final = 3
"""How often an answer may end in its middle."""
SOON_S: Final = 1.0

_JSON: Final = "application/json"
_NO_QUERY: Final[Mapping[str, str | int]] = {}

Body = TypeVar("Body")


class Reply(NamedTuple):
    """What a server answered, and when by its own clock, in microseconds."""

    body: bytes
    at: int


class _StatusBody(msgspec.Struct, frozen=True):
    """A refusal as Kubernetes writes it."""

    message: str = ""


class ApiClient:
    """Asks the API server that `access` names, over one connection.

    `pause` waits for so many seconds. No answer for longer than `patience_s` seconds is an error.
    """

    def __init__(
        self,
        access: Access,
        *,
        environment: Mapping[str, str] = os.environ,
        pause: Callable[[float], None] = time.sleep,
        patience_s: float = READ_TIMEOUT_S,
    ) -> None:
        server = access.cluster.server
        url = urlsplit(server if "://" in server else f"http://{server}")
        if url.scheme not in PORTS or not url.hostname:
            raise BadKubeconfig(f"context {access.name!r}: {server!r} is not the URL of a server")
        self.access = access
        self.who = f"the API server {server} (context {access.name!r})"
        """What messages call it."""
        self._credentials = Credentials(access)
        self._pause = pause
        self._prefix = url.path.rstrip("/")
        self._connection = ApiConnection(
            url.hostname,
            url.port or PORTS[url.scheme],
            proxy=proxy_for(url, access.cluster.proxy_url, environment),
            secured=self._context if url.scheme == "https" else None,
            server_name=access.cluster.tls_server_name or url.hostname,
            patience_s=patience_s,
        )

    def _context(self) -> ssl.SSLContext:
        return tls_context(self.access.cluster, self._credentials.certificate())

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def read(self, path: str, form: type[Body], query: Mapping[str, str | int] = _NO_QUERY) -> Body:
        """The answer to a GET as `form`. Raises as `get`."""
        return self.decoded(self.get(path, query).body, form, path)

    def decoded(self, body: bytes, form: type[Body], path: str) -> Body:
        """`body`, which answered a request for `path`, as `form`. Raises RequestRefused."""
        try:
            return msgspec.json.decode(body, type=form)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            begin = " ".join(body[:60].decode(errors="replace").split())
            raise RequestRefused(
                f"{self.who} answered {path} with something else than Kubernetes does ({begin!r}): "
                "check the server's URL in the kubeconfig",
                code=HTTPStatus.OK,
            ) from error

    def get(self, path: str, query: Mapping[str, str | int] = _NO_QUERY, *, accept: str = _JSON) -> Reply:
        """The answer to a GET. Raises RequestRefused, CredentialsFailed or Unreachable."""
        target = self._prefix + path + (f"?{urlencode(query)}" if query else "")
        cut, renewed = 0, False
        for tries_left in reversed(range(TRIES)):
            try:
                response, body = self._exchange(target, accept)
            except IncompleteRead as error:
                cut += 1
                if cut < CUT_TRIES:
                    continue
                raise Unreachable(
                    f"{self.who} closed the connection {cut} times in the middle of an answer: "
                    "check the proxies and load balancers on the way"
                ) from error
            if response.status == HTTPStatus.OK:
                return Reply(body, _time_of(response))
            if response.status == HTTPStatus.UNAUTHORIZED and not renewed and self._credentials.renew():
                renewed = True
                self.close()  # a client certificate belongs to the connection
                continue
            again_in = _again_in(response)
            if again_in is None or not tries_left:
                raise self._refusal(response, body, path)
            self._pause(again_in)
        raise AssertionError("the last try returns or raises")

    def review(self, path: str, document: bytes, form: type[Body]) -> Body:
        """The answer to the POST of a review, which stores nothing. Raises as `get`, but does not wait for a
        busy server."""
        try:
            response, body = self._exchange(self._prefix + path, _JSON, document)
        except IncompleteRead as error:
            raise Unreachable(f"{self.who} closed the connection in the middle of an answer") from error
        if response.status == HTTPStatus.UNAUTHORIZED and self._credentials.renew():
            self.close()
        if response.status not in (HTTPStatus.OK, HTTPStatus.CREATED):
            raise self._refusal(response, body, path)
        return self.decoded(body, form, path)

    def _exchange(
        self, target: str, accept: str, document: bytes | None = None
    ) -> tuple[HTTPResponse, bytes]:
        """Send a request and read its answer. Raises IncompleteRead for half an answer, else as `get`."""
        headers = [("Accept", accept), ("Accept-Encoding", "gzip"), ("User-Agent", "ganger")]
        headers += self._credentials.headers()
        reused = self._connection.sock is not None
        began = time.monotonic()
        try:
            try:
                response = self._connection.ask(target, headers, document)
            except (ConnectionError, HTTPException):
                # A server may close an idle connection just when it is asked, and says so at once.
                if not reused or time.monotonic() - began > SOON_S:
                    raise
                self.close()
                response = self._connection.ask(target, headers, document)
            try:
                body = response.read()
            except ConnectionError as error:
                raise IncompleteRead(b"") from error
            if response.headers.get("Content-Encoding") == "gzip":
                body = gzip.decompress(body)
            return response, body
        except (IncompleteRead, ClusterError):
            self.close()
            raise
        except (OSError, EOFError, HTTPException, ValueError, zlib.error) as error:
            self.close()
            raise Unreachable(f"{self.who} {problem_with(error)}") from error

    def _refusal(self, response: HTTPResponse, body: bytes, path: str) -> ClusterError:
        if response.status == HTTPStatus.UNAUTHORIZED:
            user = self.access.user_name
            if not user:
                return CredentialsFailed(f"{self.who} asks for credentials, but the context names no user")
            return CredentialsFailed(
                f"{self.who} does not accept the credentials of user {user!r}: they have expired, or are of "
                "another cluster; log in again, or get a new kubeconfig"
            )
        try:
            message = msgspec.json.decode(body, type=_StatusBody).message
        except (msgspec.DecodeError, UnicodeDecodeError):
            message = body[:200].decode(errors="replace")
        text = " ".join(message.split()) or response.reason
        return RequestRefused(f"{self.who} refused {path} ({response.status}): {text}", code=response.status)


def _again_in(response: HTTPResponse) -> float | None:
    """In how many seconds to ask again; None if the refusal is final."""
    given = response.headers.get("Retry-After")
    if response.status == HTTPStatus.TOO_MANY_REQUESTS or (given and response.status >= 500):
        return float(given) if given and given.isdecimal() else SOON_S
    has_just_started = response.headers.get("X-Kubernetes-Pf-Flowschema-Uid") == ""
    return SOON_S if response.status == HTTPStatus.FORBIDDEN and has_just_started else None


def _time_of(response: HTTPResponse) -> int:
    """The time that an answer shows, in microseconds, by the clock that the cluster's objects have."""
    try:
        moment = parsedate_to_datetime(response.headers.get("Date", ""))
    except ValueError:
        moment = datetime.now(UTC)
    return int(moment.timestamp()) * 1_000_000
