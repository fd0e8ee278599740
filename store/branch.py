"""A branch: a log in memory that continues another log from a position, and never writes to it.

Nothing is copied. Events up to the position are read from the other log. The hash of the first new event
follows from the hash at the position.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

from ganger.store.append import PendingAppends
from ganger.store.chain import LogHead, StoredEvent
from ganger.store.continued_log import ContinuedLog
from ganger.store.errors import StoreError
from ganger.store.log import ExtraWrite
from ganger.store.log_reader import LogReader
from ganger.store.rows import StreamRow
from ganger.store.snapshots import LoadedSnapshot, Snapshot, Snapshots


class Branch(ContinuedLog):
    """An in-memory fork of an event log (`trunk`) at a given position. Not thread-safe.

    `base` is the last common event. Raises StoreError if the trunk has no such position.
    """

    def __init__(self, trunk: LogReader, position: int) -> None:
        super().__init__(trunk, position)
        self.base = _log_head_at_position(trunk, position)
        self._row = StreamRow(id=0, position=position, hash=self.base.hash, at_us=self.base.at)
        self._own: list[StoredEvent] = []
        self._ids: dict[str, int] = {}
        self._subjects: dict[int, str] = {}
        self._positions: dict[str, list[int]] = {}

    @contextmanager
    def transaction(self, alongside: ExtraWrite | None = None) -> Iterator[PendingAppends]:
        """Append as `EventLog.transaction` does, in memory. Idempotency keys are not remembered."""
        assert alongside is None, "a branch has no database"
        unwritten = PendingAppends(self.stream, self._row, self._ids, lambda _key: None)
        yield unwritten
        rows = unwritten.to_rows()
        self._own += (StoredEvent(*event[1:]) for event in rows.events)
        self._ids.update(unwritten.new_ids)
        self._subjects.update((object_id, subject) for subject, object_id in unwritten.new_ids.items())
        for _, object_id, position in rows.subjects:
            self._positions.setdefault(self._subjects[object_id], []).append(position)
        self._row = unwritten.head

    def head(self) -> LogHead:
        """Return the position, hash and time of the newest event; the branch point if none was added."""
        return LogHead(self._row.position, self._row.hash, self._row.at_us)

    def _event_at(self, position: int) -> StoredEvent:
        return self._own[position - self.base.position - 1]

    def _positions_by_subject(self) -> Mapping[str, Sequence[int]]:
        return self._positions


class BranchSnapshots(Snapshots):
    """Read-only State snapshots of a branch: one at the branch point, and the parent log's older ones."""

    def __init__(self, branch: Branch, body: bytes, *, format: int) -> None:  # noqa: A002
        self._has_older = branch.has_store
        if branch.has_store:
            super().__init__(branch.store, branch.stream, format=format)
        self._first = Snapshot(branch.base.position, branch.base.hash, body)

    def save(self, position: int, chain_hash: bytes, body: bytes) -> None:
        """Store no snapshot, since a branch is short enough to replay."""

    def load(self, at_or_before: int | None = None) -> LoadedSnapshot:
        if at_or_before is None or at_or_before >= self._first.position:
            return LoadedSnapshot(self._first)
        return super().load(at_or_before) if self._has_older else LoadedSnapshot(None)


def _log_head_at_position(trunk: LogReader, position: int) -> LogHead:
    before_first = trunk.head_before_start()
    if position == before_first.position:
        return before_first
    event = trunk.get(position)
    if event is None:
        raise StoreError(f"cluster {trunk.stream!r} has no position {position}")
    return LogHead(position, event.hash, event.at)
