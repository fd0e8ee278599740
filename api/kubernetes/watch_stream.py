"""Watches: the changes of a list, sent as the log grows.

One reader reads the log for all clients of a cluster and buffers the newest changes. Each client gets those
that it selects, as fast as it reads. A client that begins at an older position, or is too slow, reads the log
by itself until it has caught up. Source: k8s.io/apiserver, storage/cacher; KEP-3157.

The reader has a State of its own. If the worker fed the watches, each commit would wait for the rendering,
and the decisions of one transaction would appear as one change.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import aclosing
from typing import Any, Final

import msgspec
from starlette.concurrency import run_in_threadpool

from ganger.api.kubernetes.change_buffer import ChangeBuffer, weigh_changes
from ganger.api.kubernetes.listing import Selection, matches_selection
from ganger.api.kubernetes.media_types import only_metadata
from ganger.api.kubernetes.resource import Resource
from ganger.api.log_stream import RETRY_S, TRANSIENT_ERRORS, LogGrowthWaiter
from ganger.domain.errors import Expired, GangerError
from ganger.history.changes import ChangeReader, ObjectVersions
from ganger.store.errors import StoreWentBack
from ganger.worker.cluster_view import ClusterView
from ganger.worker.error_status import status_body

PAGE: Final = 500
"""Events that are read in one query."""

MAX_LAGGING_CLIENTS: Final = 8
"""Most clients that may read the log by themselves, since each needs its own State. Others get 410 and must
list again."""

BOOKMARK_S: Final = 60.0
"""Seconds between bookmarks."""

INITIAL_EVENTS_END: Final = "k8s.io/initial-events-end"

_encode = msgspec.json.Encoder().encode


class _Cursor:
    """How far a client is: it has all changes up to `position`, and `further` ones of the next event."""

    def __init__(self, position: int) -> None:
        self.position = position
        self.further = 0

    def advance(self, changes: Sequence[ObjectVersions], position: int) -> ChangeBatch:
        """Move behind the next `changes`, with which the client has all up to `position`."""
        if position > self.position:
            self.position, self.further = position, 0
        self.further += sum(each.position > position for each in changes)
        return ChangeBatch(tuple(changes), position)


class WatchBroadcaster:
    """Reads a cluster's newest changes once and buffers them for all watches. For one event loop."""

    def __init__(self, cluster: ClusterView, tail: LogGrowthWaiter) -> None:
        self._cluster = cluster
        self._seen = cluster.log.seen
        self._tail = tail
        self._watching = 0
        self._behind = 0
        self._changes: ChangeReader | None = None
        self._reading: asyncio.Future[None] | None = None
        self._buffer = ChangeBuffer(0)
        self._head_at_opening = 0
        """No watch times out before it has the changes up to this position."""

    async def follow_changes(
        self, position: int, every_s: float, until: float
    ) -> AsyncGenerator[ChangeBatch]:
        """Yield batches of the changes after a log position, until a deadline or server shutdown.

        `until` is in the event loop's time. When idle, yields an empty batch every `every_s` seconds. Raises
        Expired if changes are no longer available, as for a slow client. Waits out store outages.
        """
        cursor = _Cursor(position)
        while not self._tail.closed:
            try:
                async with aclosing(self._follow_until_error(cursor, every_s, until)) as progresses:
                    async for progress in progresses:
                        self._seen.raise_if_rewound()
                        yield progress
                break
            except TRANSIENT_ERRORS:
                await asyncio.sleep(RETRY_S)
            except StoreWentBack as error:
                raise Expired(str(error)) from error
        if self._seen.loss is not None:  # the client must list again: its position may exist once more
            raise Expired(self._seen.loss)

    async def _follow_until_error(
        self, cursor: _Cursor, every_s: float, until: float
    ) -> AsyncGenerator[ChangeBatch]:
        self._watching += 1
        try:
            while cursor.further or not self._tail.closed:
                if self._changes is None:
                    await self._await_shared_read(cursor.position)
                if cursor.position < self._buffer.begins:
                    async with aclosing(self._read_older_changes_from_log(cursor)) as progresses:
                        async for progress in progresses:
                            yield progress
                elif cursor.position < self._buffer.ends:
                    yield cursor.advance(*self._buffer.batch_after(cursor.position, cursor.further))
                elif cursor.further or cursor.position < self._head_at_opening:
                    await self._await_shared_read(cursor.position)
                else:
                    left = until - asyncio.get_running_loop().time()
                    if left <= 0:
                        return
                    if await self._tail.wait(cursor.position, min(every_s, left)):
                        await self._await_shared_read(cursor.position)
                    else:
                        yield ChangeBatch((), cursor.position)
        finally:
            self._watching -= 1
            if not self._watching:
                self._changes = None
                self._buffer = ChangeBuffer(self._buffer.ends)

    async def _await_shared_read(self, position: int) -> None:
        """Wait for the next page of events to be buffered, in one read that all waiting clients share."""
        if self._reading is None or self._reading.done():
            self._reading = asyncio.ensure_future(self._read_next_page(position))
        await asyncio.shield(self._reading)

    async def _read_next_page(self, position: int) -> None:
        changes = self._changes
        if changes is None:
            opened, self._head_at_opening = await run_in_threadpool(self._open_reader, position)
            changes = opened
            self._changes, self._buffer = changes, ChangeBuffer(changes.position)
        buffer = self._buffer
        try:
            new = await run_in_threadpool(lambda: weigh_changes(changes.read(PAGE)))
        except GangerError:
            self._changes = None  # it may be ahead of the buffered changes
            raise
        buffer.add(new, changes.position)

    def _open_reader(self, position: int) -> tuple[ChangeReader, int]:
        """Return a reader at `position`, but at most a page behind so no client waits long, and the head."""
        head = self._cluster.log.head().position
        return ChangeReader(self._cluster, max(position, head - PAGE)), head

    async def _read_older_changes_from_log(self, cursor: _Cursor) -> AsyncGenerator[ChangeBatch]:
        if self._behind >= MAX_LAGGING_CLIENTS:
            raise version_too_old_error(cursor.position, self._buffer.begins)
        self._behind += 1
        try:
            changes = await run_in_threadpool(ChangeReader, self._cluster, cursor.position)
            known = cursor.further
            while (missing := self._buffer.begins - changes.position) > 0:
                if self._tail.closed and not cursor.further:
                    return
                new = await run_in_threadpool(changes.read, min(PAGE, missing))
                yield cursor.advance(new[known:], changes.position)
                known = max(known - len(new), 0)
            yield ChangeBatch((), cursor.position)  # so that a quiet watch does not keep the last page
        finally:
            self._behind -= 1


class ChangeBatch(msgspec.Struct, frozen=True):
    """A batch of object changes for a watch, and the log position up to which it is complete."""

    changes: tuple[ObjectVersions, ...]
    position: int


def version_too_old_error(position: int, oldest: int) -> Expired:
    return Expired(f"too old resource version: {position} ({oldest})")


Form = Callable[[Sequence[Mapping[str, Any]]], Sequence[Mapping[str, Any]]]


ObjectChange = tuple[str, Mapping[str, Any]]
"""ADDED, MODIFIED or DELETED, and the object."""


class Watch(msgspec.Struct, frozen=True, kw_only=True):
    """A watch of one client, which ends after `timeout_s` seconds.

    `form` converts objects to what the client gets; None: they are sent as they are. It may be slow.
    """

    resource: Resource
    selection: Selection
    bookmarks: bool
    timeout_s: float
    form: Form | None = None
    has_only_metadata: bool = False


async def watch_event_lines(
    broadcast: WatchBroadcaster, wanted: Watch, position: int
) -> AsyncGenerator[bytes]:
    """Yield a watch's events as JSON lines until it times out. An error ends it with an ERROR event."""
    now = asyncio.get_running_loop().time
    until, due = now() + wanted.timeout_s, now() + BOOKMARK_S
    try:
        async with aclosing(broadcast.follow_changes(position, BOOKMARK_S, until)) as progresses:
            async for progress in progresses:
                changes = list(_selected_changes(progress.changes, wanted.selection))
                if changes and wanted.form is not None:
                    yield await run_in_threadpool(encode_watch_events, changes, wanted)
                elif changes:
                    yield encode_watch_events(changes, wanted)
                if wanted.bookmarks and now() >= due:
                    due = now() + BOOKMARK_S
                    yield encode_bookmark(wanted, progress.position)
    except GangerError as error:
        yield encode_watch_error(error)


def _selected_changes(changes: Iterable[ObjectVersions], selection: Selection) -> Iterator[ObjectChange]:
    for change in changes:
        if change.kind != selection.kind.name:
            continue
        before, after = change.before, change.after
        was = before is not None and matches_selection(selection, before)
        if after is not None and matches_selection(selection, after):
            yield "MODIFIED" if was else "ADDED", after
        elif before is not None and was:
            yield "DELETED", _with_resource_version(before, change.position)


def encode_watch_events(changes: Sequence[ObjectChange], wanted: Watch) -> bytes:
    """Encode each change as a line of JSON."""
    objects: Sequence[Mapping[str, Any]] = [wanted.resource.from_stored(manifest) for _, manifest in changes]
    if wanted.form is not None:
        objects = wanted.form(objects)
    return b"".join(_encode_event(kind, shown) for (kind, _), shown in zip(changes, objects, strict=True))


def encode_bookmark(wanted: Watch, position: int, annotations: Mapping[str, str] | None = None) -> bytes:
    """Encode a BOOKMARK line: all changes up to `position` were sent."""
    metadata: dict[str, Any] = {"resourceVersion": str(position), "creationTimestamp": None}
    if annotations:
        metadata["annotations"] = annotations
    mark = wanted.resource.with_type_meta({"metadata": metadata})
    return _encode_event("BOOKMARK", only_metadata(mark) if wanted.has_only_metadata else mark)


def encode_watch_error(error: GangerError) -> bytes:
    return _encode_event("ERROR", status_body(error))


def _encode_event(kind: str, shown: Mapping[str, Any]) -> bytes:
    return _encode({"type": kind, "object": shown}) + b"\n"


def _with_resource_version(manifest: Mapping[str, Any], position: int) -> dict[str, Any]:
    return {**manifest, "metadata": {**manifest["metadata"], "resourceVersion": str(position)}}
