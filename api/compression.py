"""Compresses answers with gzip for clients that accept it: pages, and JSON of some size.

Event streams and watches are sent as they are, since each of their parts must arrive at once. A page that is
sent in parts is compressed in parts. Source: k8s.io/apiserver, endpoints/handlers/responsewriters.
"""

import zlib
from collections.abc import Iterable
from typing import Final

from starlette.concurrency import run_in_threadpool
from starlette.datastructures import Headers, MutableHeaders
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from ganger.api.replies import JSON

MIN_GZIP_BYTES: Final = 14_000
"""Bytes of the shortest answer that is compressed. Shorter ones arrive in one round trip anyway: TCP begins
with ten packets."""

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
            send = _GzipSender(send).send
        await self._app(scope, receive, send)


def accepts_gzip(accepted: Iterable[str]) -> bool:
    """Whether the values of `Accept-Encoding` name gzip, with another weight than 0."""
    for each in ",".join(accepted).replace(" ", "").lower().split(","):
        coding, weighted, weight = each.partition(";q=")
        if coding == "gzip":
            return not weighted or bool(weight.strip("0."))
    return False


class _GzipSender:
    """Gzips one response, delaying its headers until the first chunk shows whether it is streamed."""

    def __init__(self, send: Send) -> None:
        self._send = send
        self._head: Message | None = None
        self._gzip: zlib._Compress | None = None

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            self._head = message
            return
        if message["type"] == "http.response.body":
            body, more = message.get("body", b""), message.get("more_body", False)
            if self._head is not None:
                await self._send_headers(self._head, len(body), more=more)
                self._head = None
            if self._gzip is not None:
                message = {
                    **message,
                    "body": await run_in_threadpool(_compress_chunk, self._gzip, body, more=more),
                }
        await self._send(message)

    async def _send_headers(self, head: Message, size: int, *, more: bool) -> None:
        """Decide from the content type and the first chunk whether to gzip, and send the headers."""
        headers = MutableHeaders(raw=list(head["headers"]))
        kind = headers.get("content-type", "").partition(";")[0]
        if kind in (_HTML, JSON) and "content-encoding" not in headers:
            headers.add_vary_header("Accept-Encoding")
            if (kind == _HTML) if more else (size >= MIN_GZIP_BYTES):
                self._gzip = zlib.compressobj(_LEVEL, wbits=_GZIP)
                headers["Content-Encoding"] = "gzip"
                del headers["content-length"]
        await self._send({**head, "headers": headers.raw})


def _compress_chunk(compressor: "zlib._Compress", body: bytes, *, more: bool) -> bytes:
    """Compress and flush, so that the client can read the whole chunk at once."""
    return compressor.compress(body) + compressor.flush(zlib.Z_SYNC_FLUSH if more else zlib.Z_FINISH)
