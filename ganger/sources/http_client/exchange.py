"""Sends a request in one write, and reads its whole answer with httptools, on an open connection.

This replaces `http.client`, which writes head and body separately, and parses headers as an email. For
small requests, that costs most of the cpu. urllib3 still opens the connection, and decompresses the body.
Source: RFC 9112.
"""

import io
import re
from collections.abc import Callable, Iterable
from http import HTTPStatus
from http.client import HTTPException, IncompleteRead, RemoteDisconnected
from typing import Final, NoReturn
from urllib.parse import quote

from httptools import HttpParserError, HttpParserUpgrade, HttpResponseParser
from urllib3 import HTTPHeaderDict, HTTPResponse
from urllib3.connection import port_by_scheme
from urllib3.util import parse_url

MAX_HEAD_BYTES: Final = 1 << 18
"""The limit on the headers of an answer, and on its trailers."""

_PIECE_BYTES: Final = 1 << 14  # the size of a TLS record
_HEADER_NAME: Final = re.compile(r"[-!#$%&'*+.^_`|~0-9A-Za-z]+")
_NOT_IN_HEADER_VALUE: Final = re.compile(r"[\r\n\0]")
_ALLOWED_IN_TARGET: Final = "/?%:@!$&'()*+,;=[]"
_IPV6_ZONE: Final = re.compile(r"%.*(?=])")


def host_header_value(origin: str) -> str:
    """Return the `Host` of requests to `origin`, such as `https://example.com:6443`."""
    url = parse_url(origin)
    host = _IPV6_ZONE.sub("", url.host or "")
    has_default_port = url.port in (None, port_by_scheme[url.scheme or "http"])
    return host if has_default_port else f"{host}:{url.port}"


def encode_request(method: str, target: str, headers: Iterable[tuple[str, str]], body: bytes | None) -> bytes:
    """Return the bytes of a request. Header values are in Latin-1. Raises ValueError for a bad header."""
    lines = [f"{method} {quote(target, safe=_ALLOWED_IN_TARGET)} HTTP/1.1"]
    for name, value in headers:
        if not _HEADER_NAME.fullmatch(name) or _NOT_IN_HEADER_VALUE.search(value):
            raise ValueError(f"the header {name!r} is not valid")  # its value can be a secret
        lines.append(f"{name}: {value}")
    if body is not None or method not in ("GET", "DELETE"):
        lines.append(f"Content-Length: {len(body or b'')}")
    head = "\r\n".join(lines) + "\r\n\r\n"
    return head.encode("latin-1") + (body or b"")


def read_response(receive: Callable[[int], bytes]) -> tuple[HTTPResponse, bool]:
    """Read one answer from a socket's `recv`. Return it, and whether the connection can be used again.

    Raises OSError or HTTPException if the headers do not arrive. A later failure is raised when the body is
    read, as in urllib3, so that the caller still learns of a `Retry-After`.
    """
    answer = _AnswerParser()
    body: io.BytesIO
    try:
        answer.read_from(receive)
    except (OSError, HTTPException) as error:
        if not answer.has_head:
            raise
        body = _FailedBody(error)
    else:
        body = io.BytesIO(b"".join(answer.pieces))
    reason = answer.reason.decode("latin-1")
    response = HTTPResponse(body, answer.headers, answer.status, reason=reason, preload_content=False)
    return response, answer.is_complete and answer.keeps_alive


class _FailedBody(io.BytesIO):
    def __init__(self, error: Exception) -> None:
        self._error = error

    def read(self, _size: int | None = -1, /) -> NoReturn:
        raise self._error

    read1 = read


class _AnswerParser:
    """Collects the first final answer of a connection. httptools calls the methods `on_…`."""

    def __init__(self) -> None:
        self.status = 0
        self.reason = b""
        self.headers = HTTPHeaderDict()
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
        announces_its_end = "Content-Length" in self.headers or "Transfer-Encoding" in self.headers
        if announces_its_end:
            raise IncompleteRead(b"")
        self.is_complete = True
        self.keeps_alive = False

    def on_message_begin(self) -> None:
        if self.is_complete:
            raise HTTPException("a second answer")  # stops the parser

    def on_status(self, piece: bytes) -> None:
        self.reason += piece

    def on_header(self, name: bytes, value: bytes) -> None:
        if not self.has_head:  # else it is a trailer
            self.headers.add(name.decode("latin-1"), value.decode("latin-1"))

    def on_headers_complete(self) -> None:
        self.status = self._parser.get_status_code()
        self.keeps_alive = self._parser.should_keep_alive()
        self.has_head = self.status >= HTTPStatus.OK
        if not self.has_head:  # an interim answer, such as 100 Continue
            self.reason = b""
            self.headers = HTTPHeaderDict()

    def on_body(self, piece: bytes) -> None:
        self.pieces.append(piece)
        self._bytes_without_body = 0

    def on_message_complete(self) -> None:
        self.is_complete = self.has_head
