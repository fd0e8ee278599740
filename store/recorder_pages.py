"""Stores what a recorder needs to resume, in pages that are committed together with its events.

The pages also fence. A recorder takes over by adding an empty page, whose number is its epoch from then on.
It may write only while the newest page has its epoch. So a restart never waits for a lease to run out.
A recorder that also schedules must hold the lease of the stream, too.

The log cannot replace the pages. It lacks the owners of gangs, the resourceVersions, and Events about objects
that have not arrived yet.
"""

from collections.abc import Iterator
from typing import Final

import zstandard
from sqlalchemy import Connection, bindparam, delete, insert, select

from ganger.domain.errors import Forbidden
from ganger.store.engine import Store
from ganger.store.errors import StaleEpoch, StoreWentBack
from ganger.store.tables import recorder_pages as pages

_OF_STREAM: Final = pages.c.stream_id == bindparam("stream")
_NEWEST: Final = (
    select(pages.c.number, pages.c.epoch, pages.c.at_us)
    .where(_OF_STREAM)
    .order_by(pages.c.number.desc())
    .limit(1)
)
_BODIES: Final = select(pages.c.body).where(_OF_STREAM).order_by(pages.c.number)
_ADD: Final = insert(pages)


class RecorderResumeState:
    """The saved state from which a cluster recorder resumes, stored as numbered pages.

    Methods raise Forbidden once another recorder has taken over, StaleEpoch if `lease_epoch` is given and
    outdated, and StoreWentBack if a committed page is gone, because the next page would build on it.
    """

    def __init__(self, store: Store, stream: str, lease_epoch: int | None = None) -> None:
        self._lease_epoch = lease_epoch
        self._store = store
        self._stream = stream
        self._stream_id = 0
        self._epoch = 0
        self._added = self._committed = 0
        self._compress = zstandard.ZstdCompressor(level=1, write_checksum=True).compress

    def mark_stream_recorded(self, connection: Connection, *, at: int) -> None:
        """Mark the stream as recorded from a real cluster, in the transaction of its first event."""
        self._lock_stream(connection)
        self._insert_page(connection, 0, at, b"")

    def fence_earlier_recorders(self) -> int:
        """Take over the stream, so that earlier recorders cannot write; return the time of the last save.

        Raises Forbidden if no recorder has written this stream.
        """
        with self._store.write_transaction() as connection:
            self._lock_stream(connection)
            newest = connection.execute(_NEWEST, {"stream": self._stream_id}).one_or_none()
            if newest is None:
                raise Forbidden(
                    f"cluster {self._stream!r} was imported or forked, and a recorder cannot continue it: "
                    "choose another name with --cluster"
                )
            self._epoch = newest.number + 1
            self._insert_page(connection, self._epoch, newest.at_us, b"")
        self._committed = self._epoch
        return int(newest.at_us)

    def read_pages(self) -> Iterator[bytes]:
        """Return the saved pages in order, decompressed, first waiting for any write still in flight."""
        with self._store.write_transaction() as connection:
            self._lock_stream(connection)
            self._next_page_number(connection)
            bodies = connection.execute(_BODIES, {"stream": self._stream_id}).scalars().all()
        return map(zstandard.ZstdDecompressor().decompress, filter(None, bodies))

    def add_page(self, connection: Connection, *, body: bytes, complete: bool, at: int) -> None:
        """Save a page of state under the caller's stream lock. A `complete` page replaces all others."""
        if self._lease_epoch is not None:
            self._lock_stream(connection)
        number = self._added = self._next_page_number(connection)
        if complete:
            connection.execute(delete(pages).where(_OF_STREAM), {"stream": self._stream_id})
        self._insert_page(connection, number, at, self._compress(body))

    def mark_last_page_committed(self) -> None:
        self._committed = self._added

    def _lock_stream(self, connection: Connection) -> None:
        row = self._store.backend.lock_stream(connection, self._stream)
        if self._lease_epoch is not None and self._lease_epoch != row.lease_epoch:
            raise StaleEpoch(self._stream, epoch=self._lease_epoch, current=row.lease_epoch)
        self._stream_id = row.id

    def _next_page_number(self, connection: Connection) -> int:
        newest = connection.execute(_NEWEST, {"stream": self._stream_id}).one_or_none()
        if newest is None or newest.number < self._committed:
            raise StoreWentBack("it lacks the resourceVersions that were written last")
        if newest.epoch != self._epoch:
            raise Forbidden(
                f"another recorder has taken over cluster {self._stream!r}: run only one for each"
            )
        return int(newest.number) + 1

    def _insert_page(self, connection: Connection, number: int, at: int, body: bytes) -> None:
        row = {
            "stream_id": self._stream_id,
            "number": number,
            "epoch": self._epoch,
            "at_us": at,
            "body": body,
        }
        connection.execute(_ADD, row)
