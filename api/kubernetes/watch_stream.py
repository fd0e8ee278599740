"""Watches: the changes of a list, sent as the log grows.

One reader reads the log for all clients of a cluster and buffers the newest changes. Each client gets those
that it selects, as fast as it reads. A client that begins at an older position, or is too slow, reads the log
by itself until it has caught up. Source: k8s.io/apiserver, storage/cacher; KEP-3157.
"""

import asyncio
from bisect import bisect_right
from collections.abc import AsyncGenerator, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import aclosing
from typing import Any, Final, TypeAlias

import msgspec
from starlette.concurrency import run_in_threadpool

from ganger.api.kubernetes.listing import Selection, matches_selection
from ganger.api.kubernetes.resource import Resource
from ganger.api.log_stream import RETRY_S, TRANSIENT_ERRORS, LogGrowthWaiter
from ganger.domain.errors import Expired, GangerError
from ganger.history.changes import ChangeReader, ObjectVersions
from ganger.store.errors import StoreWentBack
from ganger.worker.cluster import Cluster
from ganger.worker.error_status import status_body

PAGE: Final = 500
"""Events that are read in one query."""

BUFFERED_CHANGES: Final = 2_000
"""Changes that are buffered for slower clients."""

MAX_LAGGING_CLIENTS: Final = 8
"""Most clients that may read the log by themselves, since each needs its own State. Others get 410 and must
list again."""

BOOKMARK_S: Final = 60.0
"""Seconds between bookmarks."""

INITIAL_EVENTS_END: Final = "k8s.io/initial-events-end"

_encode = msgspec.json.Encoder().encode


class WatchBroadcaster:
    """Reads a cluster's newest changes once and buffers them for all watches. For one event loop."""

    def __init__(self, cluster: Cluster, tail: LogGrowthWaiter) -> None:
        self._cluster = cluster
        self._seen = cluster.log.seen
        self._tail = tail
        self._watching = 0
        self._behind = 0
        self._changes: ChangeReader | None = None
        self._reading: asyncio.Future[None] | None = None
        self._kept: list[ObjectVersions] = []
        self._begins = self._ends = 0
        """The positions between which all changes are buffered."""

    async def follow_changes(
        self, position: int, every_s: float, until: float
    ) -> AsyncGenerator["ChangeBatch"]:
        """Yield batches of the changes after a log position, until a deadline or server shutdown.

        `until` is in the event loop's time. When idle, yields an empty batch every `every_s` seconds. Raises
        Expired if changes are no longer available, as for a slow client. Waits out store outages.
        """
        while not self._tail.closed:
            try:
                async with aclosing(self._follow_until_error(position, every_s, until)) as progresses:
                    async for progress in progresses:
                        self._seen.raise_if_rewound()
                        position = progress.position
                        yield progress
                break
            except TRANSIENT_ERRORS:
                await asyncio.sleep(RETRY_S)
            except StoreWentBack as error:
                raise Expired(str(error)) from error
        if self._seen.loss is not None:  # the client must list again: its position may exist once more
            raise Expired(self._seen.loss)

    async def _follow_until_error(
        self, position: int, every_s: float, until: float
    ) -> AsyncGenerator["ChangeBatch"]:
        self._watching += 1
        try:
            while not self._tail.closed:
                if self._changes is None:
                    await self._await_shared_read(position)
                if position < self._begins:
                    async for progress in self._read_older_changes_from_log(position):
                        position = progress.position
                        yield progress
                elif position < self._ends:
                    progress = self._buffered_changes_after(position)
                    position = progress.position
                    yield progress
                else:
                    left = until - asyncio.get_running_loop().time()
                    if left <= 0:
                        return
                    if await self._tail.wait(position, min(every_s, left)):
                        await self._await_shared_read(position)
                    else:
                        yield ChangeBatch((), position)
        finally:
            self._watching -= 1
            if not self._watching:
                self._changes = None
                self._kept = []
                self._begins = self._ends

    def _buffered_changes_after(self, position: int) -> "ChangeBatch":
        first = bisect_right(self._kept, position, key=lambda change: change.position)
        return ChangeBatch(tuple(self._kept[first:]), self._ends)

    async def _await_shared_read(self, position: int) -> None:
        """Wait for the next page of events to be buffered, in one read that all waiting clients share."""
        if self._reading is None or self._reading.done():
            self._reading = asyncio.ensure_future(self._read_next_page(position))
        await asyncio.shield(self._reading)

    async def _read_next_page(self, position: int) -> None:
        changes = self._changes
        if changes is None:
            changes = await run_in_threadpool(self._open_reader, position)
            self._changes, self._kept = changes, []
            self._begins = self._ends = changes.position
        try:
            new = await run_in_threadpool(changes.read, PAGE)
        except GangerError:
            self._changes = None  # it may be ahead of the buffered changes
            raise
        self._kept += new
        self._ends = changes.position
        if len(self._kept) > 2 * BUFFERED_CHANGES:
            self._begins = self._kept[-BUFFERED_CHANGES - 1].position
            first = bisect_right(self._kept, self._begins, key=lambda change: change.position)
            del self._kept[:first]

    def _open_reader(self, position: int) -> ChangeReader:
        """Open a reader at `position`, but at most a page behind the head, so no client waits long."""
        return ChangeReader(self._cluster, max(position, self._cluster.log.head().position - PAGE))

    async def _read_older_changes_from_log(self, position: int) -> AsyncGenerator["ChangeBatch"]:
        if self._behind >= MAX_LAGGING_CLIENTS:
            raise version_too_old_error(position, self._begins)
        self._behind += 1
        try:
            changes = await run_in_threadpool(ChangeReader, self._cluster, position)
            while changes.position < self._begins and not self._tail.closed:
                new = await run_in_threadpool(changes.read, min(PAGE, self._begins - changes.position))
                yield ChangeBatch(tuple(new), changes.position)
        finally:
            self._behind -= 1


class ChangeBatch(msgspec.Struct, frozen=True):
    """A batch of object changes for a watch, and the log position up to which it is complete."""

    changes: tuple[ObjectVersions, ...]
    position: int


def version_too_old_error(position: int, oldest: int) -> Expired:
    return Expired(f"too old resource version: {position} ({oldest})")


Form: TypeAlias = Callable[[Sequence[Mapping[str, Any]]], Sequence[Mapping[str, Any]]]


ObjectChange: TypeAlias = tuple[str, Mapping[str, Any]]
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
                    yield encode_bookmark(wanted.resource, progress.position)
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


def encode_bookmark(resource: Resource, position: int, annotations: Mapping[str, str] | None = None) -> bytes:
    """Encode a BOOKMARK line: all changes up to `position` were sent."""
    metadata: dict[str, Any] = {"resourceVersion": str(position), "creationTimestamp": None}
    if annotations:
        metadata["annotations"] = annotations
    return _encode_event("BOOKMARK", resource.with_type_meta({"metadata": metadata}))


def encode_watch_error(error: GangerError) -> bytes:
    return _encode_event("ERROR", status_body(error))


def _encode_event(kind: str, shown: Mapping[str, Any]) -> bytes:
    return _encode({"type": kind, "object": shown}) + b"\n"


def _with_resource_version(manifest: Mapping[str, Any], position: int) -> dict[str, Any]:
    return {**manifest, "metadata": {**manifest["metadata"], "resourceVersion": str(position)}}
