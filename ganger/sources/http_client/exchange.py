"""Sends a request in one write, and reads its whole answer with httptools, on an open connection.

This replaces `http.client`, which writes head and body separately, and parses headers as an email. For
small requests, that costs most of the cpu. urllib3 still opens the connection, and decompresses the body.
Source: RFC 9112.

A dry run of a binding takes 190 µs of CPU time here, and 480 µs with urllib3. pycurl and pyreqwest are hardly
faster, and have their own TLS and proxy code, which would have to accept the same kubeconfigs.
"""

import io
import re
from collections.abc import Callable
from functools import lru_cache
from http import HTTPStatus
from http.client import HTTPException, IncompleteRead, RemoteDisconnected
from typing import Final, NamedTuple
from urllib.parse import quote

from httptools import HttpParserError, HttpParserUpgrade, HttpResponseParser
from urllib3 import HTTPResponse
from urllib3.connection import port_by_scheme
from urllib3.util import parse_url

MAX_HEAD_BYTES: Final = 1 << 18
"""The limit on the headers of an answer, and on its trailers."""

_PIECE_BYTES: Final = 1 << 14  # the size of a TLS record
_HEADER_NAME: Final = re.compile(r"[-!#$%&'*+.^_`|~0-9A-Za-z]+")
_NOT_IN_HEADER_VALUE: Final = re.compile(r"[\r\n\0]")
_ALLOWED_IN_TARGET: Final = "/?%:@!$&'()*+,;=[]"
_IPV6_ZONE: Final = re.compile(r"%.*(?=])")

Headers = tuple[tuple[str, str], ...]
"""The names and values of a request's headers. A name can repeat."""


class WholeResponse(NamedTuple):
    """An answer that has been received. Its methods are those of urllib3's responses."""

    status: int
    headers: dict[str, str]
    """By name in lower case. The values of a repeated header are joined by commas."""
    content: bytes
    failure: Exception | None
    """Why the body is incomplete. It is raised only by `read`, so that a `Retry-After` is still seen."""

    def read(self) -> bytes:
        """Return the body, decompressed. Raises OSError, HTTPException, or an error of urllib3."""
        if self.failure is not None:
            raise self.failure
        if encoding := self.headers.get("content-encoding"):
            return HTTPResponse(io.BytesIO(self.content), {"Content-Encoding": encoding}).data
        return self.content

    def get_redirect_location(self) -> str | None:
        return self.headers.get("location") if self.status in HTTPResponse.REDIRECT_STATUSES else None

    def drain_conn(self) -> None:
        """Do nothing, since nothing is left on the connection."""


def host_header_value(origin: str) -> str:
    """Return the `Host` of requests to `origin`, such as `https://example.com:6443`."""
    url = parse_url(origin)
    host = _IPV6_ZONE.sub("", url.host or "")
    has_default_port = url.port in (None, port_by_scheme[url.scheme or "http"])
    return host if has_default_port else f"{host}:{url.port}"


def encode_request(method: str, target: str, headers: Headers, body: bytes | None) -> bytes:
    """Return the bytes of a request. Raises ValueError for a header that is not valid."""
    line = f"{method} {quote(target, safe=_ALLOWED_IN_TARGET)} HTTP/1.1\r\n".encode()
    if body is None and method in ("GET", "DELETE"):
        return b"%b%b\r\n" % (line, _encode_headers(headers))
    content = body or b""
    return b"%b%bContent-Length: %d\r\n\r\n%b" % (line, _encode_headers(headers), len(content), content)


@lru_cache(maxsize=8)  # they differ only by content type, until a token is renewed
def _encode_headers(headers: Headers) -> bytes:
    for name, value in headers:
        if not _HEADER_NAME.fullmatch(name) or _NOT_IN_HEADER_VALUE.search(value):
            raise ValueError(f"the header {name!r} is not valid")  # its value can be a secret
    if all(name.lower() != "accept-encoding" for name, _ in headers):
        headers += (("Accept-Encoding", "identity"),)
    return "".join(f"{name}: {value}\r\n" for name, value in headers).encode()


def read_response(receive: Callable[[int], bytes]) -> tuple[WholeResponse, bool]:
    """Read one answer from a socket's `recv`. Return it, and whether the connection can be used again.

    Raises OSError or HTTPException if the headers do not arrive.
    """
    answer = _AnswerParser()
    failure = None
    try:
        answer.read_from(receive)
    except (OSError, HTTPException) as error:
        if not answer.has_head:
            raise
        failure = error
    response = WholeResponse(answer.status, answer.headers, b"".join(answer.pieces), failure)
    return response, answer.is_complete and answer.keeps_alive


class _AnswerParser:
    """Collects the first final answer of a connection. httptools calls the methods `on_…`."""

    def __init__(self) -> None:
        self.status = 0
        self.headers: dict[str, str] = {}
        self.pieces: list[bytes] = []
        self.has_head = False
        self.is_complete = False
        self.keeps_alive = False
        self._bytes_without_body = 0
        self._parser = HttpResponseParser(self)

    def read_from(self, receive: Callable[[int], bytes]) -> None:
        """Read until the answer is complete. Raises OSError, HTTPException."""
        try:
            while not self.is_complete:
                if piece := receive(_PIECE_BYTES):
                    self._parse(piece)
                else:
                    self._end_with_connection()
        finally:
            del self._parser  # it refers to this object, so only the garbage collector would free both

    def _parse(self, piece: bytes) -> None:
        self._bytes_without_body += len(piece)
        try:
            self._parser.feed_data(piece)
        except (HttpParserError, HttpParserUpgrade) as error:
            if not self.is_complete:
                raise HTTPException(f"the answer is not valid HTTP: {error}") from error
            self.keeps_alive = False  # more has come than was asked for
        if self._bytes_without_body > MAX_HEAD_BYTES:
            raise HTTPException(f"the answer has more than {MAX_HEAD_BYTES} bytes of headers")

    def _end_with_connection(self) -> None:
        if not self.has_head:
            raise RemoteDisconnected("the connection was closed without an answer")
        announces_its_end = "content-length" in self.headers or "transfer-encoding" in self.headers
        if announces_its_end:
            raise IncompleteRead(b"")
        self.is_complete = True
        self.keeps_alive = False

    def on_message_begin(self) -> None:
        if self.is_complete:
            raise HTTPException("a second answer")  # stops the parser

    def on_header(self, name: bytes, value: bytes) -> None:
        if self.has_head:  # a trailer
            return
        key, text = name.decode("latin-1").lower(), value.decode("latin-1")
        self.headers[key] = f"{self.headers[key]}, {text}" if key in self.headers else text

    def on_headers_complete(self) -> None:
        self.status = self._parser.get_status_code()
        self.keeps_alive = self._parser.should_keep_alive()
        self.has_head = self.status >= HTTPStatus.OK
        if not self.has_head:  # an interim answer, such as 100 Continue
            self.headers.clear()

    def on_body(self, piece: bytes) -> None:
        self.pieces.append(piece)
        self._bytes_without_body = 0

    def on_message_complete(self) -> None:
        self.is_complete = self.has_head
