"""Requests to an API server, which change nothing: each is a GET, a review or a dry run.

An API server answers within 60 seconds, or closes the connection. When it has just started, it forbids for a
moment what is allowed, and names no flow schema in the answer. When it has too much to do, it sends a
Retry-After. All of that is waited for here. What is raised is final, and has advice.
"""

import io
import math
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing
from email.utils import parsedate_to_datetime
from functools import partial
from http import HTTPStatus
from http.client import IncompleteRead
from itertools import filterfalse
from typing import Final, NamedTuple
from urllib.parse import urlencode

import msgspec
from urllib3 import BaseHTTPResponse

from ganger.sources.api_server.errors import (
    ClusterError,
    CredentialsFailed,
    RequestRefused,
    StreamStalled,
    Unreachable,
    describe_connection_error,
)
from ganger.sources.api_server.kubeconfig import ClusterAccess
from ganger.sources.api_server.link import ServerConnection, ServerLink, is_login_refused, warnings_of
from ganger.sources.http_client.exchange import WholeResponse
from ganger.sources.http_client.transport import NoAnswer, NoRoute, read_body, stream_body
from ganger.text.url_masking import mask_secrets

READ_TIMEOUT_S: Final = 75
"""Longer than the minute after which an API server gives up by itself."""
MAX_SILENCE_S: Final = 45
"""After so long without a byte, a connection counts as dead, as by the health check of client-go. That holds
for watches, and for small requests."""
MAX_TRIES: Final = 10
MAX_INCOMPLETE_READS: Final = 3
DEFAULT_RETRY_AFTER_S: Final = 1.0
SERVER_TIME_TIMEOUT_S: Final = 3

_JSON: Final = "application/json"
_NO_QUERY: Final[Mapping[str, str | int]] = {}


class Reply(NamedTuple):
    """A server's response, and its time by the server's clock, in microseconds."""

    body: bytes
    at: int
    warnings: tuple[str, ...] = ()


class _RequestBody(NamedTuple):
    method: str
    body: bytes
    media_type: str = _JSON
    is_review: bool = False


class _StatusBody(msgspec.Struct, frozen=True):
    """The Kubernetes `Status` object in the body of an error response."""

    message: str = ""


class ApiClient:
    """A read-only client of one Kubernetes API server, over one connection.

    Clients that are given the same ServerLink share it. `pause` is the sleep function between retries.
    `patience_s` is the read timeout in seconds; the `patience_s` of a request can only shorten it. The user's
    `--request-timeout` replaces both.
    """

    def __init__(
        self,
        server: ClusterAccess | ServerLink,
        *,
        pause: Callable[[float], None] = time.sleep,
        patience_s: float = READ_TIMEOUT_S,
    ) -> None:
        self.link = server if isinstance(server, ServerLink) else ServerLink(server)
        self.access = access = self.link.access
        self.who = f"the API server {mask_secrets(access.cluster.server)} (context {access.name!r})"
        """The name of the server in messages."""
        self._patience_s = patience_s
        self._pause = pause
        self._connection = ServerConnection(self.link)

    def close(self) -> None:
        self._connection.transport.close()

    def clone(self) -> ApiClient:
        """A client for another thread: the same link, and a connection of its own."""
        return ApiClient(self.link, pause=self._pause, patience_s=self._patience_s)

    def abort(self) -> None:
        """Make the current request and all later ones fail. Safe to call from any thread."""
        self._connection.transport.abort()

    def get_and_decode[Body](
        self,
        path: str,
        form: type[Body],
        query: Mapping[str, str | int] = _NO_QUERY,
        *,
        patience_s: float = math.inf,
        tries: int = MAX_TRIES,
    ) -> Body:
        """Send a GET, and decode the JSON response as the type `form`. Raises as `get`."""
        _, body = self._request_with_retries(path, query, _JSON, patience_s=patience_s, tries=tries)
        return self.decode_body(body, form, path)

    def decode_body[Body](self, body: bytes | msgspec.Raw, form: type[Body], path: str) -> Body:
        """Decode the JSON response for `path` as the type `form`. Raises RequestRefused."""
        try:
            return msgspec.json.decode(body, type=form)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            begin = " ".join(bytes(body)[:60].decode(errors="replace").split())
            raise RequestRefused(
                f"{self.who} answered {path} with something else than Kubernetes does ({begin!r}): "
                "check the server's URL in the kubeconfig",
                code=HTTPStatus.OK,
            ) from error

    def get(
        self,
        path: str,
        query: Mapping[str, str | int] = _NO_QUERY,
        *,
        accept: str = _JSON,
        patience_s: float = math.inf,
    ) -> Reply:
        """Send a GET. Raises RequestRefused, CredentialsFailed or Unreachable."""
        return _build_reply(*self._request_with_retries(path, query, accept, patience_s=patience_s))

    def dry_run(
        self, method: str, path: str, body: object, query: Mapping[str, str], media_type: str = _JSON
    ) -> Reply:
        """Send `body` as JSON, and return what the server would have stored. Raises as `get`."""
        return _build_reply(
            *self._request_with_retries(
                path, query, _JSON, _RequestBody(method, msgspec.json.encode(body), media_type)
            )
        )

    def post_auth_review[Body](self, path: str, document: bytes, form: type[Body]) -> Body:
        """POST a token or access review; return the decoded response. Raises as `get`, with no retry."""
        _, body = self._request_with_retries(
            path, _NO_QUERY, _JSON, _RequestBody("POST", document, is_review=True), tries=1
        )
        return self.decode_body(body, form, path)

    def server_time(self) -> int | None:
        """Return the server's time in microseconds from its Date header; None if that is missing.

        Uses a new connection, since an old one is dead after the machine has slept. Raises as `get`.
        """
        with closing(ApiClient(self.link, patience_s=SERVER_TIME_TIMEOUT_S)) as client:
            try:
                return _parse_date_header(client._request_once("/version", _NO_QUERY, _JSON)[0])
            except IncompleteRead as error:
                raise Unreachable(f"{self.who} closed the connection in the middle of an answer") from error

    def stream_lines(
        self,
        path: str,
        query: Mapping[str, str | int],
        *,
        burst_s: float = 0,
        patience_s: float = math.inf,
    ) -> Iterator[bytes]:
        """Send a GET, and return an iterator over the response's lines, with their line ends.

        Returns once the headers have arrived. A line may be delayed by up to `burst_s` seconds, to save
        cpu. Raises as `get`; iterating raises Unreachable or StreamStalled. Call `close` if you stop reading
        early.
        """
        response, _ = self._request_with_retries(path, query, _JSON, streams=True, patience_s=patience_s)
        return self._read_lines(response, burst_s=burst_s)

    def _read_lines(self, response: BaseHTTPResponse, *, burst_s: float) -> Iterator[bytes]:
        rest = b""
        try:
            with self._connection.awaiting_answer():
                for piece in stream_body(response, burst_s=burst_s):
                    lines = io.BytesIO(rest + piece).readlines()  # five times as fast as `split`
                    rest = b"" if piece.endswith(b"\n") else lines.pop()
                    yield from filterfalse(bytes.isspace, lines)
        except NoAnswer as error:
            if isinstance(error.cause, TimeoutError):
                raise StreamStalled(
                    f"{self.who} has stopped sending: check the proxies on the way"
                ) from error
            raise Unreachable(f"{self.who} closed the connection in the middle of a watch") from error

    def _request_with_retries(
        self,
        path: str,
        query: Mapping[str, str | int],
        accept: str,
        sent: _RequestBody | None = None,
        *,
        streams: bool = False,
        patience_s: float = math.inf,
        tries: int = MAX_TRIES,
    ) -> tuple[BaseHTTPResponse, bytes]:
        """Return the first successful response, and its body unless it `streams`."""
        ask = partial(self._request_once, path, query, accept, sent, streams=streams, patience_s=patience_s)
        cut, renewed = 0, False
        for tries_left in reversed(range(tries)):
            try:
                response, body = ask()
                if is_login_refused(response.status, body) and not renewed and self._connection.renew_login():
                    renewed = True
                    response, body = ask()
            except IncompleteRead as error:
                cut += 1
                if cut < MAX_INCOMPLETE_READS and tries_left:
                    continue
                times = f" {cut} times" if cut > 1 else ""
                raise Unreachable(
                    f"{self.who} closed the connection{times} in the middle of an answer: "
                    "check the proxies and load balancers on the way"
                ) from error
            if response.status == HTTPStatus.OK or (sent and response.status == HTTPStatus.CREATED):
                return response, body
            again_in = retry_after_seconds(response)
            if again_in is None or not tries_left:
                raise self._error_for_response(response, body, path)
            self._pause(again_in)
        raise AssertionError("the last try returns or raises")

    def _request_once(
        self,
        path: str,
        query: Mapping[str, str | int],
        accept: str,
        sent: _RequestBody | None = None,
        *,
        streams: bool = False,
        patience_s: float = math.inf,
    ) -> tuple[BaseHTTPResponse, bytes]:
        """Send a request and read its answer. Raises IncompleteRead for half an answer, else as `get`.

        Adds `dryRun=All` to every write except auth reviews, so that no caller can change the cluster.
        """
        method, document = ("GET", None) if sent is None else sent[:2]
        query = query if sent is None or sent.is_review else {**query, "dryRun": "All"}
        target = path + (f"?{urlencode(query)}" if query else "")
        headers = [("Accept", accept), ("Accept-Encoding", "identity" if streams else "gzip")]
        headers += [] if sent is None else [("Content-Type", sent.media_type)]
        headers += self._connection.prepare_request()
        patience_s = min(patience_s, self._patience_s)
        if not streams:  # a watch is silent for as long as nothing changes
            patience_s = self.access.request_timeout_s or patience_s
        response = None
        try:
            with self._connection.awaiting_answer():
                response = self._connection.transport.request(
                    method, target, headers, document, patience_s=patience_s, repeatable=True
                )
                self.link.report_warnings(response)
                return response, b"" if streams and response.status == HTTPStatus.OK else read_body(response)
        except NoRoute as error:
            raise Unreachable(f"{self.who} {error}") from error
        except NoAnswer as error:
            if response is not None and isinstance(error.cause, IncompleteRead | ConnectionError):
                raise IncompleteRead(b"") from error
            raise Unreachable(f"{self.who} {describe_connection_error(error.cause)}") from error

    def _error_for_response(self, response: BaseHTTPResponse, body: bytes, path: str) -> ClusterError:
        withheld = "credentials are sent over TLS only: give the server an https:// URL in the kubeconfig"
        if is_login_refused(response.status, body):
            if self.link.credentials.are_withheld:
                return CredentialsFailed(f"{self.who} asks for credentials, but {withheld}")
            user = self.access.user_name
            if not user:
                return CredentialsFailed(f"{self.who} asks for credentials, but the context names no user")
            if user == "--token":
                return CredentialsFailed(
                    f"{self.who} does not accept the token of --token: "
                    "it has expired, or is of another cluster"
                )
            return CredentialsFailed(
                f"{self.who} does not accept the credentials of user {user!r}: they have expired, or are of "
                "another cluster; log in again, or get a new kubeconfig"
            )
        try:
            message = msgspec.json.decode(body, type=_StatusBody).message
        except msgspec.DecodeError, UnicodeDecodeError:
            message = body[:200].decode(errors="replace")
        text = " ".join(message.split()) or response.reason or ""
        if response.status == HTTPStatus.FORBIDDEN and self.link.credentials.are_withheld:
            text = f"{text}; {withheld}"
        refused = f"{self.who} refused {path} ({response.status})"
        return RequestRefused(f"{refused}: {text}", code=response.status, words=text)


def _build_reply(response: BaseHTTPResponse, body: bytes) -> Reply:
    return Reply(body, _parse_date_header(response) or int(time.time()) * 1_000_000, warnings_of(response))


def retry_after_seconds(response: BaseHTTPResponse | WholeResponse) -> float | None:
    """Return the seconds to wait before retrying after an error response; None if it is final."""
    header = response.headers.get("retry-after")
    if response.status == HTTPStatus.TOO_MANY_REQUESTS or (header and response.status >= 500):
        return float(header) if header and header.isdecimal() else DEFAULT_RETRY_AFTER_S
    has_just_started = response.headers.get("x-kubernetes-pf-flowschema-uid") == ""
    return DEFAULT_RETRY_AFTER_S if response.status == HTTPStatus.FORBIDDEN and has_just_started else None


def _parse_date_header(response: BaseHTTPResponse) -> int | None:
    """Return the response's Date header in microseconds; None if it is missing or invalid."""
    try:
        moment = parsedate_to_datetime(response.headers.get("Date", ""))
    except ValueError:
        return None
    return int(moment.timestamp()) * 1_000_000
