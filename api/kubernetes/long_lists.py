"""Lists without a `limit`. One that is longer than a page is sent page by page, as one JSON document.

If a later page cannot be read, the connection is closed before the document ends. Source: KEP-5116.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from itertools import chain
from typing import Any, Final

import msgspec
from fastapi import Request
from fastapi.responses import Response

from ganger.api.answer_parts import LIST_THREADS, AnswerInParts
from ganger.api.compression import COMPRESSIBLE
from ganger.api.kubernetes.listing import ListPage
from ganger.api.kubernetes.reading import OpenList, page_to_list_body
from ganger.api.kubernetes.resource import Resource
from ganger.api.replies import JSON, json_reply, raw_json_reply
from ganger.api.tenants.answers import redact_streamed_json
from ganger.api.unread_answers import HELD_BYTES
from ganger.store.page_size import take_page

_BYTES_OF_A_RECORD: Final = 300
_END: Final = b"]}"


def whole_list_reply(
    request: Request,
    resource: Resource,
    opened: OpenList,
    form: Callable[[dict[str, Any]], dict[str, Any]] = dict,
) -> Response:
    """Respond with all objects from `opened.page` on. `form` converts a list, such as to a table."""
    lister, candidates, first, view = opened
    if first.resume is None:
        return json_reply(form(page_to_list_body(first, resource)))

    def encode(page: ListPage) -> tuple[bytes, bytes]:
        """Return the text of the document up to its first item, and that of the items."""
        listed = page_to_list_body(replace(page, resume=None, remaining=None), resource)
        body = redact_streamed_json(request.scope, form(listed))
        field = "rows" if "rows" in body else "items"
        items = msgspec.json.encode(body.pop(field))[1:-1]
        return msgspec.json.encode(body | {field: []}).removesuffix(_END), items

    def encode_further_items(page: ListPage) -> bytes:
        return b"," + encode(page)[1] if page.items else b""

    def parts(beginning: bytes, after: str) -> Iterator[bytes]:
        with count_as_held(request, candidates._replace(state=view.state).object_count):
            yield beginning
            del beginning
            yield from lister.pages(candidates, encode_further_items, after)
        yield _END

    return AnswerInParts(
        LIST_THREADS.iterate(parts(b"".join(encode(first)), first.resume.key)),
        headers=COMPRESSIBLE,
        media_type=JSON,
    )


def json_reply_in_parts(parts: Iterator[bytes]) -> Response:
    """Respond with a JSON document. Its first page is read at once, and the rest as the client takes it."""
    page: list[bytes] = take_page(parts, len)
    first = b"".join(page)
    if (following := next(parts, None)) is None:
        return raw_json_reply(first)
    return AnswerInParts(
        LIST_THREADS.iterate(chain(iter([first + following]), parts)), headers=COMPRESSIBLE, media_type=JSON
    )


@contextmanager
def count_as_held(request: Request, objects: int) -> Iterator[None]:
    """Within the block, count the records of so many objects as a part of the request's unread answer."""
    setattr(request.state, HELD_BYTES, objects * _BYTES_OF_A_RECORD)
    try:
        yield
    finally:
        setattr(request.state, HELD_BYTES, 0)
