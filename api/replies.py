"""Responses: data as JSON, and stored events byte for byte."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

import msgspec
from fastapi.responses import Response

from ganger.store.chain import StoredEvent

JSON = "application/json"

MAX_WARNINGS: Final = 50
MAX_WARNING_CHARS: Final = 1000
MAX_TOTAL_WARNING_CHARS: Final = 4096
"""Clients refuse larger headers."""

_encode = msgspec.json.Encoder().encode


def json_reply(body: Any, *, code: int = 200, warnings: Iterable[str] = ()) -> Response:
    """Respond with `body` as JSON. Each warning becomes a header, which kubectl prints."""
    return raw_json_reply(_encode(body), code=code, warnings=warnings)


def raw_json_reply(body: bytes, *, code: int = 200, warnings: Iterable[str] = ()) -> Response:
    return add_warning_headers(Response(body, status_code=code, media_type=JSON), warnings)


def add_warning_headers(reply: Response, warnings: Iterable[str]) -> Response:
    reply.raw_headers += [(b"warning", _warning_header(text)) for text in _truncate_warnings(list(warnings))]
    return reply


def encode_log_item(event: StoredEvent) -> bytes:
    """Encode an event and its hash as JSON, embedding the stored log line unchanged."""
    return b'{"hash":"%b","event":%b}' % (event.hash.hex().encode(), event.line)


def encode_log_lines(events: Iterable[StoredEvent]) -> bytes:
    return b"".join(encode_log_item(each) + b"\n" for each in events)


def encode_log_page(events: Sequence[StoredEvent], **more: Any) -> bytes:
    """Encode events as a LogPage. Keyword arguments become its other fields."""
    return encode_event_list(events, kind="LogPage", **more)


def encode_event_list(events: Sequence[StoredEvent], **more: Any) -> bytes:
    """Encode events as a JSON object with `items`. Keyword arguments become extra fields."""
    fields = b"".join(b',"%b":%b' % (name.encode(), _encode(value)) for name, value in more.items())
    return b'{"items":[%b]%b}' % (b",".join(map(encode_log_item, events)), fields)


def _truncate_warnings(warnings: Sequence[str]) -> Iterator[str]:
    """Yield as many warnings as fit the header size limits, then a count of the omitted ones."""
    usage = MAX_TOTAL_WARNING_CHARS
    for place, text in enumerate(warnings):
        if len(text) > MAX_WARNING_CHARS:
            text = f"{text[:MAX_WARNING_CHARS]}..."
        if len(text) > usage or place == MAX_WARNINGS:
            yield f"{len(warnings) - place} more warnings"
            return
        usage -= len(text)
        yield text


def _warning_header(text: str) -> bytes:
    """The value of a Warning header (RFC 7234 §5.5) in ASCII, with the code 299, as in Kubernetes."""
    printable = "".join(each if each.isprintable() else " " for each in text)
    escaped = printable.replace("\\", "\\\\").replace('"', '\\"')
    return f'299 - "{escaped}"'.encode("ascii", "backslashreplace")
