"""The limit on the parts of a request that are not its body: request line, headers and trailers.

The parser stores a header until it ends, and has no limit of its own. So the bytes are counted before the
parser gets them. The count starts again at the end of the headers, at each part of a body, and at the end of
a request. The rest of that piece of data is not counted, so trailers and the headers of a pipelined request
can reach twice the limit.
"""

from typing import Any, Final

from uvicorn.protocols.http.httptools_impl import STATUS_LINE, HttpToolsProtocol, RequestResponseCycle

from ganger.api.errors import RequestHeaderFieldsTooLarge, error_response

MAX_HEADER_BYTES: Final = 128 * 1024


class HeaderLimitedConnection(HttpToolsProtocol):
    """uvicorn's HTTP connection, which answers 431 to more than `MAX_HEADER_BYTES` outside of a body.

    After that answer it discards what it receives. Closing at once would reset the connection, and a client
    that is still sending would not see the answer. `TimeLimitedConnection` closes it later.
    """

    def __init__(self, **given: Any) -> None:
        super().__init__(**given)
        self._allowed_bytes = MAX_HEADER_BYTES
        self._is_in_body = False
        self._is_refused = False

    def data_received(self, data: bytes | memoryview) -> None:
        while data and not self._is_refused and not self.transport.is_closing():
            piece, data = data[: self._allowed_bytes], data[self._allowed_bytes :]
            self._allowed_bytes -= len(piece)
            super().data_received(piece)
            if not self._allowed_bytes:
                self._refuse()

    def on_headers_complete(self) -> None:
        self._allowed_bytes = MAX_HEADER_BYTES
        self._is_in_body = True
        super().on_headers_complete()

    def on_body(self, body: bytes) -> None:
        self._allowed_bytes = MAX_HEADER_BYTES
        super().on_body(body)

    def on_message_complete(self) -> None:
        self._allowed_bytes = MAX_HEADER_BYTES
        self._is_in_body = False
        super().on_message_complete()

    def _refuse(self) -> None:
        self._is_refused = True
        if not self._can_answer_now():
            self.transport.close()
            return
        if self._is_in_body:  # the application has the request, and must neither finish nor answer it
            self.cycle.disconnected = True
            self.cycle.message_event.set()
        self.flow.resume_reading()
        self.transport.write(_encode_refusal())

    def _can_answer_now(self) -> bool:
        """Return whether all earlier requests are answered, and the answer to this request has not begun."""
        if self.transport.is_closing():
            return False
        if self._is_in_body:
            return not self.pipeline and not self.cycle.response_started
        previous: RequestResponseCycle | None = self.cycle
        return previous is None or previous.response_complete


def _encode_refusal() -> bytes:
    message = f"the request line and headers, or the trailers, are too large: limit is {MAX_HEADER_BYTES}"
    reply = error_response(RequestHeaderFieldsTooLarge(message))
    headers = b"".join(b"%b: %b\r\n" % header for header in reply.raw_headers)
    return b"%b%bconnection: close\r\n\r\n%b" % (STATUS_LINE[reply.status_code], headers, bytes(reply.body))
