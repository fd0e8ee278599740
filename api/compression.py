"""Compresses answers with gzip for clients that accept it: pages, and JSON of some size.

Event streams and watches are sent as they are, since each of their parts must arrive at once. A page or a
list that is sent in parts is compressed in parts.
Source: k8s.io/apiserver, endpoints/handlers/responsewriters.
"""

import zlib
from collections.abc import Iterable
from typing import Any, Final

from starlette.concurrency import run_in_threadpool
from starlette.datastructures import Headers, MutableHeaders
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from ganger.api.replies import JSON
from ganger.api.unread_answers import UNCOMPRESSED_BYTES

MIN_GZIP_BYTES: Final = 14_000
"""Bytes of the shortest answer that is compressed. Shorter ones arrive in one round trip anyway: TCP begins
with ten packets."""

COMPRESSIBLE: Final = {"Vary": "Accept-Encoding"}
"""The headers by which a JSON document in parts differs from a watch."""

_HTML: Final = "text/html"
_LEVEL: Final = 1
"""As in Kubernetes: higher levels take much longer and save little."""

_GZIP: Final = 16 + zlib.MAX_WBITS
"""For zlib: with the header of gzip."""


class GzipMiddleware:
    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http" and accepts_gzip(Headers(scope=scope).getlist("accept-encoding")):
            send = _GzipSender(send, scope.setdefault("state", {})).send
        await self._app(scope, receive, send)


def accepts_gzip(accepted: Iterable[str]) -> bool:
    """Whether the values of `Accept-Encoding` name gzip, with another weight than 0."""
    for each in ",".join(accepted).replace(" ", "").lower().split(","):
        coding, weighted, weight = each.partition(";q=")
        if coding == "gzip":
            return not weighted or bool(weight.strip("0."))
    return False


class _GzipSender:
    """Gzips one response. Its headers alone decide whether to do so, since a stream has no known length."""

    def __init__(self, send: Send, state: dict[str, Any]) -> None:
        self._send = send
        self._state = state
        self._gzip: zlib._Compress | None = None

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            await self._send_headers(message)
            return
        if message["type"] == "http.response.body" and self._gzip is not None:
            more = message.get("more_body", False)
            body = await run_in_threadpool(_compress_chunk, self._gzip, message.get("body", b""), more=more)
            self._state[UNCOMPRESSED_BYTES] = len(message.get("body", b""))
            message = {**message, "body": body}
        await self._send(message)

    async def _send_headers(self, head: Message) -> None:
        """Decide from the content's type and length whether to gzip, and send the headers."""
        headers = MutableHeaders(raw=list(head["headers"]))
        kind = headers.get("content-type", "").partition(";")[0]
        if kind in (_HTML, JSON) and "content-encoding" not in headers:
            is_document = headers.get("vary") == COMPRESSIBLE["Vary"]
            if not is_document:
                headers.add_vary_header("Accept-Encoding")
            is_in_parts = "content-length" not in headers and (kind == _HTML or is_document)
            is_long = int(headers.get("content-length", 0)) >= MIN_GZIP_BYTES
            if is_in_parts or is_long:
                self._gzip = zlib.compressobj(_LEVEL, wbits=_GZIP)
                headers["Content-Encoding"] = "gzip"
                del headers["content-length"]
        await self._send({**head, "headers": headers.raw})


def _compress_chunk(compressor: zlib._Compress, body: bytes, *, more: bool) -> bytes:
    """Compress and flush, so that the client can read the whole chunk at once."""
    return compressor.compress(body) + compressor.flush(zlib.Z_SYNC_FLUSH if more else zlib.Z_FINISH)
