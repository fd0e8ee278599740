"""Watches: the changes of one kind, as an API server sends them, one JSON object a line."""

from collections.abc import Iterator, Mapping
from http import HTTPStatus
from typing import Final, Literal

import msgspec

from ganger.domain.kube.kinds import POD
from ganger.domain.observing.observer import Observation
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import RequestRefused
from ganger.sources.api_server.lists import Collection
from ganger.sources.api_server.watched_pods import pod_in

WATCH_LIST_TIMEOUT_S: Final = 600

_END_OF_LIST: Final = "k8s.io/initial-events-end"


class WatchEvent(msgspec.Struct, frozen=True, gc=False):
    """A change and its resourceVersion; `seen` is None for a bookmark. `size` is in bytes."""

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
    client: ApiClient, collection: Collection, version: str, timeout_s: int, patience_s: float | None = None
) -> Iterator[WatchEvent]:
    """The changes after `version`, until the server ends the watch. Returns when it has accepted the watch.

    Raises as `ApiClient.stream`, and RequestRefused for a refusal within the stream.
    """
    return _events(
        client,
        collection,
        {"resourceVersion": version, "timeoutSeconds": timeout_s},
        in_bursts=True,
        patience_s=patience_s,
    )


def watch_list(client: ApiClient, collection: Collection) -> Iterator[WatchEvent]:
    """All objects as they are now, then a bookmark that `ends_list` (KEP-3157). Raises as `watch`."""
    query = {"sendInitialEvents": "true", "resourceVersionMatch": "NotOlderThan"}
    return _events(client, collection, {**query, "timeoutSeconds": WATCH_LIST_TIMEOUT_S})


def newest_version(client: ApiClient, collection: Collection) -> str:
    """The version that the storage of `collection` has reached. Raises as `ApiClient.get`."""
    return client.read(collection.path, _Versioned, {"limit": 1}).metadata.resource_version


def number_of_version(version: str) -> int:
    """A resourceVersion as a number to compare (KEP-5504); 0 if a server has versions of another form."""
    return int(version) if version.isdecimal() else 0


def _events(
    client: ApiClient,
    collection: Collection,
    query: Mapping[str, str | int],
    *,
    in_bursts: bool = False,
    patience_s: float | None = None,
) -> Iterator[WatchEvent]:
    path, kind = collection.path, collection.kind

    def event_in(text: bytes) -> WatchEvent:
        if kind.name == POD.name and (found := pod_in(text)) is not None:
            return WatchEvent(*found, len(text))
        line = client.decoded(text, _Line, path)
        if line.type == "ERROR":
            failure = client.decoded(line.object, _Failure, path)
            refusal = f"{client.who} ended the watch of {path} ({failure.code}): {failure.message}"
            raise RequestRefused(refusal, code=failure.code)
        if line.type == "BOOKMARK":
            mark = client.decoded(line.object, _Bookmark, path).metadata
            return WatchEvent(mark.resource_version, None, ends_list=_END_OF_LIST in (mark.annotations or ()))
        version = client.decoded(line.object, _Versioned, path).metadata.resource_version
        seen = Observation(line.type, kind.group, kind.name, line.object, version=kind.version)
        return WatchEvent(version, seen, len(text))

    query = {"watch": 1, "allowWatchBookmarks": "true", **collection.selector(watch=True), **query}
    return map(event_in, client.stream(path, query, in_bursts=in_bursts, patience_s=patience_s))
