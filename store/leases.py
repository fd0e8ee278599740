"""Leases: one active worker per stream, and an epoch that fences off earlier workers.

Each acquisition increases the stream's epoch by one. An append with an older epoch is refused in its own
transaction. So a worker that was paused during a takeover cannot write. A store that goes back gives an epoch
out twice, so a heartbeat and a release compare the holder, too.

A lease has no end time, since clocks differ. A process with leases writes a new number into its row of
`workers` every few seconds, its heartbeat. Another process takes over if the number has not changed for long
enough by its own steady clock. Leader election in Kubernetes works the same way.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from random import getrandbits

from sqlalchemy import Connection, bindparam, delete, exists, select, text, update

from ganger.store.engine import Store
from ganger.store.errors import LeaseHeld, StaleEpoch
from ganger.store.tables import recorder_pages, streams, workers

UNSETTLED = 0
"""The position that is stored for a stream that still has work left."""


@dataclass(frozen=True, slots=True)
class Lease:
    """A process's exclusive right to commit to a stream, with the epoch that fences earlier holders."""

    stream: str
    holder: str
    epoch: int


@dataclass(frozen=True, slots=True)
class LeaseStatus:
    """A stream with its head, the epoch of its lease, and the process that holds it, if any."""

    stream: str
    position: int
    epoch: int
    holder: str | None
    beat: int | None


_UPSERT_HEARTBEAT = text(
    "INSERT INTO workers (name, beat) VALUES (:name, :beat)"
    " ON CONFLICT (name) DO UPDATE SET beat = excluded.beat"
)
_RELEASE_LEASE = (
    update(streams)
    .where(streams.c.name == bindparam("stream"), streams.c.lease_epoch == bindparam("epoch"))
    .where(streams.c.lease_holder == bindparam("holder"))
    .values(lease_epoch=streams.c.lease_epoch + 1, lease_holder=None, settled=bindparam("until"))
)


_LEASE_STATUSES = select(
    streams.c.name, streams.c.position, streams.c.lease_epoch, streams.c.lease_holder, workers.c.beat
).join_from(streams, workers, workers.c.name == streams.c.lease_holder, isouter=True)


def leases_of_streams_with_work(store: Store) -> list[LeaseStatus]:
    """Return the lease status of each stream with events that a scheduler may still have to handle.

    Streams recorded from a real cluster are left out: their lease is for that cluster's scheduler.
    """
    is_recorded = exists().where(recorder_pages.c.stream_id == streams.c.id)
    query = _LEASE_STATUSES.where(streams.c.position != streams.c.settled, ~is_recorded)
    with store.read_transaction() as connection:
        return [LeaseStatus(*row) for row in connection.execute(query)]


def read_lease_status(store: Store, stream: str) -> LeaseStatus | None:
    """Return the epoch, holder and heartbeat of the stream's lease; None if there is no such stream."""
    with store.read_transaction() as connection:
        row = connection.execute(_LEASE_STATUSES.where(streams.c.name == stream)).one_or_none()
    return None if row is None else LeaseStatus(*row)


def acquire(store: Store, stream: str, holder: str, *, abandoned: int | None = None) -> Lease:
    """Take the lease of `stream`, with a new epoch. Raises LeaseHeld if another process holds it.

    `abandoned` is the epoch of a lease whose process is known to have ended.
    """
    with store.write_transaction() as connection:
        row = store.backend.lock_stream(connection, stream)
        other = _read_lease_holder(connection, stream)
        if other not in (None, holder) and row.lease_epoch != abandoned:
            raise LeaseHeld(stream, holder=other)
        lease = Lease(stream, holder, row.lease_epoch + 1)
        connection.execute(
            update(streams)
            .where(streams.c.name == stream)
            .values(lease_epoch=lease.epoch, lease_holder=holder)
        )
        _upsert_heartbeat(connection, holder)
        if other is not None:
            _delete_unused_heartbeat(connection, other)
    return lease


def write_heartbeat(store: Store, holder: str) -> None:
    with store.write_transaction() as connection:
        _upsert_heartbeat(connection, holder)


def renew(store: Store, lease: Lease) -> None:
    """Write the heartbeat of the holder of `lease`. Raises StaleEpoch if it has lost the lease."""
    with store.write_transaction() as connection:
        current = store.backend.lock_stream(connection, lease.stream).lease_epoch
        if current != lease.epoch or _read_lease_holder(connection, lease.stream) != lease.holder:
            raise StaleEpoch(lease.stream, epoch=lease.epoch, current=current)
        _upsert_heartbeat(connection, lease.holder)


def release(store: Store, leases: Mapping[Lease, int]) -> None:
    """Release the leases of one process, so that others need not wait. Lost leases are not changed.

    `leases` maps each lease to the position up to which no event of its stream needs work, now or later; or
    to `UNSETTLED` if work is left.
    """
    if not leases:
        return
    with store.write_transaction() as connection:
        connection.execute(
            _RELEASE_LEASE,
            [
                {"stream": lease.stream, "epoch": lease.epoch, "holder": lease.holder, "until": position}
                for lease, position in leases.items()
            ],
        )
        for holder in {lease.holder for lease in leases}:
            _delete_unused_heartbeat(connection, holder)


def mark_as_settled(connection: Connection, stream: str) -> None:
    """Let no server work on the stream until its log grows."""
    connection.execute(update(streams).where(streams.c.name == stream).values(settled=streams.c.position))


def is_settled(connection: Connection, stream: str) -> bool:
    query = select(streams.c.settled == streams.c.position).where(streams.c.name == stream)
    return bool(connection.scalar(query))


def _read_lease_holder(connection: Connection, stream: str) -> str | None:
    return connection.execute(select(streams.c.lease_holder).where(streams.c.name == stream)).scalar()


def _upsert_heartbeat(connection: Connection, holder: str) -> None:
    connection.execute(_UPSERT_HEARTBEAT, {"name": holder, "beat": getrandbits(62)})


def _delete_unused_heartbeat(connection: Connection, holder: str) -> None:
    """Delete the heartbeat of a process without leases. Its next heartbeat would add it again."""
    connection.execute(
        delete(workers).where(workers.c.name == holder, ~exists().where(streams.c.lease_holder == holder))
    )
