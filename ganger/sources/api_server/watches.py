"""Watches: the changes of one kind, as an API server sends them, one JSON object a line."""

import math
from collections.abc import Iterator, Mapping
from http import HTTPStatus
from typing import Final, Literal

import msgspec

# The subclasses change the types of those parts.
# mypy: disable-error-code="assignment"
from msgspec import Raw

from ganger.domain.kube.kinds import POD
from ganger.domain.objects import DISRUPTION_TARGET
from ganger.interpreting.observing.observer import PARSE_ERRORS, Change, Observation
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    NULL,
    LazyPod,
    TrimmedCondition,
    TrimmedMetadata,
    TrimmedPodStatus,
)
from ganger.sources.api_server.client import MAX_SILENCE_S, ApiClient
from ganger.sources.api_server.errors import RequestRefused
from ganger.sources.api_server.lists import Collection
from ganger.sources.http_client.bursts import PAUSE_S

WATCH_LIST_TIMEOUT_S: Final = 600
WATCH_TIMEOUTS_S: Final = range(30, 40)
"""Below `MAX_SILENCE_S`, and the minute after which load balancers close idle connections."""

_END_OF_LIST: Final = "k8s.io/initial-events-end"


class WatchEvent(msgspec.Struct, frozen=True, gc=False):
    """One watch event with its resourceVersion and size in bytes. `seen` is None for a bookmark."""

    version: str
    seen: Observation | None
    size: int = 0
    ends_list: bool = False


class _Line(msgspec.Struct, frozen=True, gc=False):
    type: Literal["ADDED", "MODIFIED", "DELETED", "BOOKMARK", "ERROR"]
    object: msgspec.Raw


class _VersionMeta(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    resource_version: str


class _Versioned(msgspec.Struct, frozen=True, gc=False):
    metadata: _VersionMeta


class _BookmarkMeta(_VersionMeta, frozen=True):
    annotations: dict[str, str] | None = None


class _Bookmark(msgspec.Struct, frozen=True):
    metadata: _BookmarkMeta


class _Failure(msgspec.Struct, frozen=True):
    code: int = HTTPStatus.INTERNAL_SERVER_ERROR
    message: str = ""


def watch(
    client: ApiClient,
    collection: Collection,
    version: str,
    timeout_s: int,
    patience_s: float = MAX_SILENCE_S,
    burst_s: float = PAUSE_S,
) -> Iterator[WatchEvent]:
    """Start a watch from a resourceVersion; once it is accepted, return an iterator over its events.

    Raises as `ApiClient.stream_lines`, and RequestRefused for a refusal within the stream.
    """
    return _stream_watch_events(
        client,
        collection,
        {"resourceVersion": version, "timeoutSeconds": timeout_s},
        burst_s=burst_s,
        patience_s=patience_s,
    )


def watch_list(client: ApiClient, collection: Collection) -> Iterator[WatchEvent]:
    """Stream all current objects, then a bookmark that marks their end (KEP-3157). Raises as `watch`."""
    query = {"sendInitialEvents": "true", "resourceVersionMatch": "NotOlderThan"}
    return _stream_watch_events(client, collection, {**query, "timeoutSeconds": WATCH_LIST_TIMEOUT_S})


def fetch_resource_version(client: ApiClient, collection: Collection, patience_s: float = math.inf) -> str:
    """Return the collection's current resourceVersion. Raises as `ApiClient.get`."""
    page = client.get_and_decode(collection.path, _Versioned, {"limit": 1}, patience_s=patience_s)
    return page.metadata.resource_version


def parse_resource_version(version: str) -> int:
    """Return a resourceVersion as a comparable number (KEP-5504); 0 if it is not numeric."""
    return int(version) if version.isdecimal() else 0


def _stream_watch_events(
    client: ApiClient,
    collection: Collection,
    query: Mapping[str, str | int],
    *,
    burst_s: float = 0,
    patience_s: float = MAX_SILENCE_S,
) -> Iterator[WatchEvent]:
    path, kind = collection.path, collection.kind

    def parse_event(text: bytes) -> WatchEvent:
        if kind.name == POD.name and (found := parse_pod_watch_line(text)) is not None:
            return WatchEvent(*found, len(text))
        line = client.decode_body(text, _Line, path)
        if line.type == "ERROR":
            failure = client.decode_body(line.object, _Failure, path)
            refusal = f"{client.who} ended the watch of {path} ({failure.code}): {failure.message}"
            raise RequestRefused(refusal, code=failure.code)
        if line.type == "BOOKMARK":
            mark = client.decode_body(line.object, _Bookmark, path).metadata
            return WatchEvent(mark.resource_version, None, ends_list=_END_OF_LIST in (mark.annotations or ()))
        version = client.decode_body(line.object, _Versioned, path).metadata.resource_version
        seen = Observation(line.type, kind.group, kind.name, line.object, version=kind.version)
        return WatchEvent(version, seen, len(text))

    query = {"watch": 1, "allowWatchBookmarks": "true", **collection.field_selector(watch=True), **query}
    return map(parse_event, client.stream_lines(path, query, burst_s=burst_s, patience_s=patience_s))


# Reads the line of a watch for Pods in one pass.
#
# To skip JSON is not much faster than to decode it. So the object, its version and its trimmed fields are not
# looked for one after the other. Parts that are equal for all Pods of a template stay in bytes: `EncodedPod`
# decodes them once for the template. Conditions are decoded only if they can have a verdict.


_OBJECT: Final = b',"object":'
_END: Final = b"}\n"
_CHANGES: Final[dict[bytes, Change]] = {
    b'{"type":"ADDED"': "ADDED",
    b'{"type":"MODIFIED"': "MODIFIED",
    b'{"type":"DELETED"': "DELETED",
}


class _WatchedMetadata(TrimmedMetadata, kw_only=True):
    resource_version: str | None = None


class _WatchedStatus(TrimmedPodStatus):
    conditions: Raw = None  # not NULL: a manifest leaves out only the default


class _WatchedPod(LazyPod, kw_only=True):
    metadata: _WatchedMetadata
    status: _WatchedStatus = msgspec.field(default_factory=_WatchedStatus)


_decode: Final = msgspec.json.Decoder(_WatchedPod).decode
_decode_conditions: Final = msgspec.json.Decoder(list[TrimmedCondition] | None).decode


def parse_pod_watch_line(line: bytes) -> tuple[str, Observation] | None:
    """Parse a Pod's watch event in one pass into its resourceVersion and Observation; None on failure."""
    split = line.find(_OBJECT)
    change = _CHANGES.get(line[:split])
    if change is None or not line.endswith(_END):
        return None
    body = Raw(memoryview(line)[split + len(_OBJECT) : -len(_END)])
    try:
        pod = _decode(body)
        conditions = str(pod.status.conditions or NULL, "utf-8")
        has_verdicts = not pod.spec.node_name or DISRUPTION_TARGET in conditions
        pod.status.conditions = _decode_conditions(conditions) if has_verdicts else None
    except PARSE_ERRORS:
        return None
    version, pod.metadata.resource_version = pod.metadata.resource_version, None  # the log does not store it
    return None if version is None else (version, Observation(change, POD.group, POD.name, body, pod))
