"""Reading request bodies: size, format, and whether the object fits the path."""

import asyncio
import json
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import Any

import msgspec
from fastapi import Request
from starlette.requests import ClientDisconnect

from ganger.api.body_turns import MAX_BODY_BYTES, SMALL_BODY_BYTES, body_turn_of
from ganger.api.cross_site import is_from_browser
from ganger.api.errors import RequestEntityTooLarge, UnsupportedMediaType, bad_value_error
from ganger.api.protobuf import PROTOBUF, UnknownKind, read_protobuf
from ganger.domain.errors import BadRequest
from ganger.domain.events.envelope import TOO_DEEP
from ganger.domain.kube.kinds import Kind
from ganger.interpreting.admission.documents import count_json_collections, parse_json_value, read_documents

MAX_COLLECTIONS = 200_000
"""Most objects and lists in a body. An empty one has two bytes, and needs hundreds during admission."""

MAX_YAML_VALUES = 50_000
"""Most values of a body in YAML, which takes fifty times as long to read as JSON."""

_READERS = ThreadPoolExecutor(2, "bodies")
"""Threads that read large bodies and YAML. Only one thread computes at a time, so more would not be
faster."""

_JSON = "application/json"
MEDIA_TYPES = (_JSON, "application/yaml")


async def parse_body_object(request: Request) -> dict[str, Any] | None:
    """The one object in the body, parsed in its turn. Raises as `read_body_in_turn` and `parse_object`."""
    return await parse_object(request, await read_body_in_turn(request))


async def parse_object(request: Request, body: bytes) -> dict[str, Any] | None:
    """The one object in the `body` of `request`; None if the body is empty.

    Raises RequestEntityTooLarge, UnsupportedMediaType, and BadRequest with line and column.
    """
    if not body.strip():
        return None
    media_type = media_type_of(request)
    if not media_type and not is_from_browser(request.headers):  # the official Python client sends none
        media_type = _JSON
    if media_type == PROTOBUF:
        with suppress(UnknownKind):
            read = partial(read_protobuf, body)
            return read() if len(body) < SMALL_BODY_BYTES else await read_in_thread(read)
    if media_type not in MEDIA_TYPES:
        raise media_type_error(MEDIA_TYPES, f" (got {media_type or 'no Content-Type'})")
    if media_type == _JSON and len(body) < SMALL_BODY_BYTES:
        return _decode_body(body, media_type)
    return await read_in_thread(partial(_decode_body, body, media_type))


async def read_in_thread[Parsed](read: Callable[[], Parsed]) -> Parsed:
    """Call `read`, which parses a large or slow body, without making the event loop wait."""
    return await asyncio.get_running_loop().run_in_executor(_READERS, read)


def json_size(value: Any) -> int:
    """Return the bytes that `value` has as compact JSON."""
    return len(msgspec.json.encode(value))


async def read_manifest(request: Request, kind: Kind, api_version: str) -> dict[str, Any]:
    """Parse the request's manifest, filling in a missing `kind` or `apiVersion`. Raises BadRequest."""
    manifest = await parse_body_object(request)
    if manifest is None:
        raise BadRequest("body: Required value: the request has no object")
    ensure_type_meta(manifest, kind, api_version)
    return manifest


def ensure_type_meta(manifest: dict[str, Any], kind: Kind, api_version: str) -> None:
    """Fill in a manifest's missing apiVersion and kind. Raises BadRequest if they differ from the URL's."""
    for field, expected in (("apiVersion", api_version), ("kind", kind.name)):
        found = manifest.get(field)
        if found is None:  # as in all other fields, null is as absent
            manifest[field] = expected
        elif found != expected:
            raise bad_value_error(field, found, f"this path is for {api_version} {kind.name}")


def media_type_of(request: Request) -> str:
    """The media type of the body, in lower case, without parameters; empty if the request names none."""
    return request.headers.get("content-type", "").partition(";")[0].strip().lower()


def media_type_error(accepted: Iterable[str], why: str = "") -> UnsupportedMediaType:
    """Build the 415 error that lists the accepted media types, with an optional explanation."""
    return UnsupportedMediaType(
        "the body of the request was in an unknown format - accepted media types include:"
        f" {', '.join(accepted)}{why}"
    )


async def read_body_in_turn(request: Request) -> bytes:
    """Return the bytes of the body once they may be parsed. Raises RequestEntityTooLarge, TooManyRequests."""
    body = await read_body(request)
    # YAML can expand, and an update also works on the stored object.
    is_whole_object = request.method == "POST" and media_type_of(request) == _JSON
    await body_turn_of(request).wait(
        len(body) if is_whole_object or len(body) < SMALL_BODY_BYTES else MAX_BODY_BYTES
    )
    return body


async def read_body(request: Request) -> bytes:
    """The bytes of the body. Raises RequestEntityTooLarge, TooManyRequests."""
    length = request.headers.get("content-length", "0")
    if length.isdecimal() and int(length) > MAX_BODY_BYTES:
        raise _too_large_error()
    body, turn = bytearray(), body_turn_of(request)
    try:
        async for chunk in request.stream():
            body += chunk
            if len(body) > MAX_BODY_BYTES:
                raise _too_large_error()
            turn.count_received(len(chunk))
    except ClientDisconnect as error:
        raise BadRequest("body: the connection ended before it") from error
    return bytes(body)


def check_collections(body: bytes) -> None:
    """Raise RequestEntityTooLarge if a body that is JSON has more than `MAX_COLLECTIONS`."""
    if len(body) > MAX_COLLECTIONS and count_json_collections(body) > MAX_COLLECTIONS:
        raise RequestEntityTooLarge(
            f"Request entity too large: limit is {MAX_COLLECTIONS} objects and lists in one body"
        )


def _decode_body(body: bytes, media_type: str) -> dict[str, Any]:
    check_collections(body)  # JSON is also read as such if it is sent as YAML
    if media_type == _JSON:
        _check_json(body)
    documents = read_documents(body, "body", most_of_yaml=MAX_YAML_VALUES)
    if len(documents) != 1:
        raise BadRequest(f"body: must be one object, not {len(documents)}")
    if media_type != _JSON and json_size(documents[0].value) > MAX_BODY_BYTES:  # aliases repeat their text
        raise _too_large_error()
    return documents[0].value


def _check_json(body: bytes) -> None:
    """Raise BadRequest unless the body is strict JSON, since the later parser also accepts YAML."""
    try:
        msgspec.json.decode(body, type=msgspec.Raw)
    except msgspec.DecodeError as error:
        if (fault := _describe_json_error(body)) is None:
            parse_json_value(body, "body")  # Python accepts more than JSON: this names the fault
        raise BadRequest(f"body: {fault or error}") from error
    except RecursionError as error:
        raise BadRequest(f"body: {TOO_DEEP}") from error


def _describe_json_error(body: bytes) -> str | None:
    """Describe the syntax error in `body`; None if Python's JSON reader accepts it."""
    try:
        json.loads(body)
    except json.JSONDecodeError as error:
        return f"line {error.lineno}, column {error.colno}: {error.msg}"
    except RecursionError:
        return TOO_DEEP
    except ValueError as error:
        return f"not JSON: {error}"
    return None


def _too_large_error() -> RequestEntityTooLarge:
    return RequestEntityTooLarge(f"Request entity too large: limit is {MAX_BODY_BYTES}")
