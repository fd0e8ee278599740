"""A branch: a log in memory that continues another log from a position, and never writes to it.

Nothing is copied. Events up to the position are read from the other log. The hash of the first new event
follows from the hash at the position.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice
from operator import attrgetter

from ganger.domain.errors import PositionConflict
from ganger.store.append import EventBatch, PendingAppends
from ganger.store.chain import LogHead, StoredEvent
from ganger.store.errors import StoreError
from ganger.store.log import (
    AppendOutcome,
    CatchUp,
    EventLog,
    ExtraWrite,
    OutcomeCheck,
    append_or_return_error,
)
from ganger.store.rows import IdempotentAppend, StreamRow
from ganger.store.snapshots import LoadedSnapshot, Snapshot, Snapshots

_time = attrgetter("at")


class Branch(EventLog):
    """An in-memory fork of an event log (`trunk`) at a given position. Not thread-safe.

    `base` is the last common event. Raises StoreError if the trunk has no such position.
    """

    def __init__(self, trunk: EventLog, position: int) -> None:
        super().__init__(trunk.store, trunk.stream)
        self.trunk = trunk
        self.base = _log_head_at_position(trunk, position)
        self._row = StreamRow(id=0, position=position, hash=self.base.hash, at_us=self.base.at)
        self._own: list[StoredEvent] = []
        self._ids: dict[str, int] = {}
        self._positions: dict[int, list[int]] = {}
        """Positions of the events about an object, by its id."""

    def is_fork(self) -> bool:
        return True

    def append_all(
        self,
        batches: Sequence[EventBatch],
        *,
        expected: int | None = None,
        check: OutcomeCheck | None = None,
        catch_up: CatchUp | None = None,
        alongside: ExtraWrite | None = None,
    ) -> list[AppendOutcome]:
        """Append the batches in memory only, with the checks of `EventLog.append_all`."""
        assert alongside is None, "a branch has no transaction"
        if expected is not None and expected != self._row.position:
            if catch_up is None:
                raise PositionConflict(self.stream, expected=expected, head=self._row.position)
            batches = catch_up()
        unwritten = PendingAppends(self.stream, self._row, self._ids, self)
        outcomes = [append_or_return_error(unwritten, batch) for batch in batches]
        if check is not None:
            check(outcomes)
        rows = unwritten.to_rows()
        self._own += (StoredEvent(*event[1:]) for event in rows.events)
        self._ids.update(unwritten.new_ids)
        for _, object_id, position in rows.subjects:
            self._positions.setdefault(object_id, []).append(position)
        self._row = unwritten.head
        return outcomes

    def read(self, after: int = 0, until: int | None = None) -> Iterator[StoredEvent]:
        own = self._branch_events_between(after, until)
        if after >= self.base.position:
            return iter(own)
        return chain(self.trunk.read(after, self._clamp_to_branch_point(until)), own)

    def events_at_positions(self, positions: Sequence[int]) -> list[StoredEvent]:
        base = self.base.position
        older = [position for position in positions if position <= base]
        found = self.trunk.events_at_positions(older) if older else []
        newer = sorted({position for position in positions if base < position <= self._row.position})
        return found + [self._event_at(position) for position in newer]

    def history(
        self,
        subject: str,
        *,
        after: int = 0,
        until: int | None = None,
        limit: int | None = None,
        newest_first: bool = False,
    ) -> Iterator[StoredEvent]:
        positions = self._positions.get(self._ids.get(subject, 0), [])
        low = bisect_right(positions, after)
        high = len(positions) if until is None else bisect_right(positions, until)
        own = [self._event_at(position) for position in positions[low:high]]
        older = self.trunk.history(
            subject,
            after=after,
            until=self._clamp_to_branch_point(until),
            limit=limit,
            newest_first=newest_first,
        )
        return self._concat_events(older, own, limit, newest_first=newest_first)

    def subjects_with_prefix(self, prefix: str) -> list[str]:
        own = (subject for subject in self._ids if subject.startswith(prefix))
        return sorted({*self.trunk.subjects_with_prefix(prefix), *own})

    def events_with_their_subject(
        self, names: Sequence[str], *, after: int = 0, until: int
    ) -> Iterator[tuple[str, StoredEvent]]:
        common = self._clamp_to_branch_point(until)
        yield from self.trunk.events_with_their_subject(names, after=after, until=common)
        for name in names:
            positions = self._positions.get(self._ids.get(name, 0), [])
            yield from ((name, self._event_at(each)) for each in positions if after < each <= until)

    def events_of_type(
        self,
        type: str,  # noqa: A002 — the word of the envelope
        *,
        after: int = 0,
        until: int | None = None,
        limit: int | None = None,
        newest_first: bool = False,
    ) -> Iterator[StoredEvent]:
        own = [event for event in self._branch_events_between(after, until) if event.type == type]
        older = self.trunk.events_of_type(
            type,
            after=after,
            until=self._clamp_to_branch_point(until),
            limit=limit,
            newest_first=newest_first,
        )
        return self._concat_events(older, own, limit, newest_first=newest_first)

    def head(self) -> LogHead:
        """Return the position, hash and time of the newest event; the branch point if none was added."""
        return LogHead(self._row.position, self._row.hash, self._row.at_us)

    def position_at(self, at: int) -> int:
        own = bisect_right(self._own, at, key=_time)
        base = self.base.position
        return base + own if own or at >= self.base.at else min(base, self.trunk.position_at(at))

    def find_idempotency_key(self, key: str) -> IdempotentAppend | None:
        """Return None: the idempotency keys of the trunk do not apply to a branch."""
        return None

    def events_after(self, after: int) -> Sequence[StoredEvent]:
        return list(self.read(after))

    def _clamp_to_branch_point(self, until: int | None) -> int:
        base = self.base.position
        return base if until is None else min(until, base)

    def _branch_events_between(self, after: int, until: int | None) -> list[StoredEvent]:
        base = self.base.position
        return self._own[max(after - base, 0) : None if until is None else max(until - base, 0)]

    def _event_at(self, position: int) -> StoredEvent:
        return self._own[position - self.base.position - 1]

    @staticmethod
    def _concat_events(
        older: Iterable[StoredEvent], own: Sequence[StoredEvent], limit: int | None, *, newest_first: bool
    ) -> Iterator[StoredEvent]:
        return islice(chain(reversed(own), older) if newest_first else chain(older, own), limit)


class BranchSnapshots(Snapshots):
    """Read-only State snapshots of a branch: one at the branch point, and the parent log's older ones."""

    def __init__(self, branch: Branch, body: bytes, *, format: int) -> None:  # noqa: A002
        trunk = branch.trunk
        super().__init__(trunk.store, trunk.stream, format=format)
        self._first = Snapshot(branch.base.position, branch.base.hash, body)

    def save(self, position: int, chain_hash: bytes, body: bytes) -> None:
        """Store no snapshot, since a branch is short enough to replay."""

    def load(self, at_or_before: int | None = None) -> LoadedSnapshot:
        if at_or_before is None or at_or_before >= self._first.position:
            return LoadedSnapshot(self._first)
        return super().load(at_or_before)


def _log_head_at_position(trunk: EventLog, position: int) -> LogHead:
    before_first = trunk.head_before_start()
    if position == before_first.position:
        return before_first
    event = trunk.get(position)
    if event is None:
        raise StoreError(f"cluster {trunk.stream!r} has no position {position}")
    return LogHead(position, event.hash, event.at)
