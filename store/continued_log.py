"""Reads a log that has the events of another log up to a position, and then its own events in memory."""

from abc import ABC, abstractmethod
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import chain, islice

from ganger.store.beginnings import LogStart
from ganger.store.chain import LogHead, StoredEvent
from ganger.store.log import EventLog
lazy from ganger.store.engine import Store


class ContinuedLog(EventLog, ABC):
    """The log `trunk` up to `position`, followed by the events of a subclass. It hides later trunk events."""

    def __init__(self, trunk: EventLog, position: int) -> None:
        self.trunk = trunk
        self._branch_point = position
        self._init_stream_state(trunk.stream)

    @abstractmethod
    def head(self) -> LogHead: ...

    @abstractmethod
    def _event_at(self, position: int) -> StoredEvent:
        """Return one of its own events."""

    @abstractmethod
    def _positions_by_subject(self) -> Mapping[str, Sequence[int]]:
        """Return the ascending positions of its own events about each object."""

    @cached_property
    def store(self) -> Store:  # type: ignore[override]  # a trunk in memory opens its store on demand
        return self.trunk.store

    def is_fork(self) -> bool:
        return True

    def last_recorder_commit_time(self) -> int | None:
        return self.trunk.last_recorder_commit_time()

    def read_harm(self) -> str | None:
        return self.trunk.read_harm()

    def head_before_start(self) -> LogHead:
        return self.trunk.head_before_start()

    def read_start(self) -> LogStart | None:
        return self.trunk.read_start()

    def read(self, after: int = 0, until: int | None = None) -> Iterator[StoredEvent]:
        own = self._own_events_between(after, until)
        if after >= self._branch_point:
            return iter(own)
        return chain(self.trunk.read(after, self._clamp_to_branch_point(until)), own)

    def events_at_positions(self, positions: Sequence[int]) -> list[StoredEvent]:
        base = self._branch_point
        older = [position for position in positions if position <= base]
        found = self.trunk.events_at_positions(older) if older else []
        last = self.head().position
        newer = sorted({position for position in positions if base < position <= last})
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
        positions = self._positions_by_subject().get(subject, ())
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
        return _concat_events(older, own, limit, newest_first=newest_first)

    def subjects_with_prefix(self, prefix: str) -> list[str]:
        own = (subject for subject in self._positions_by_subject() if subject.startswith(prefix))
        return sorted({*self.trunk.subjects_with_prefix(prefix), *own})

    def events_with_their_subject(
        self, names: Sequence[str], *, after: int = 0, until: int
    ) -> Iterator[tuple[str, StoredEvent]]:
        common = self._clamp_to_branch_point(until)
        yield from self.trunk.events_with_their_subject(names, after=after, until=common)
        for name in names:
            positions = tuple(self._positions_by_subject().get(name, ()))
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
        own = [event for event in self._own_events_between(after, until) if event.type == type]
        older = self.trunk.events_of_type(
            type,
            after=after,
            until=self._clamp_to_branch_point(until),
            limit=limit,
            newest_first=newest_first,
        )
        return _concat_events(older, own, limit, newest_first=newest_first)

    def position_at(self, at: int) -> int:
        own = bisect_right(self._own_positions(), at, key=lambda position: self._event_at(position).at)
        if own:
            return self._branch_point + own
        return self._clamp_to_branch_point(self.trunk.position_at(at))

    def _clamp_to_branch_point(self, until: int | None) -> int:
        return self._branch_point if until is None else min(until, self._branch_point)

    def _own_positions(self, after: int = 0, until: int | None = None) -> range:
        head = self.head().position
        last = head if until is None else min(until, head)
        return range(max(after, self._branch_point) + 1, last + 1)

    def _own_events_between(self, after: int, until: int | None) -> list[StoredEvent]:
        return [self._event_at(position) for position in self._own_positions(after, until)]


def _concat_events(
    older: Iterable[StoredEvent], own: Sequence[StoredEvent], limit: int | None, *, newest_first: bool
) -> Iterator[StoredEvent]:
    return islice(chain(reversed(own), older) if newest_first else chain(older, own), limit)
