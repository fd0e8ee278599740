"""Reads a log that has the events of another log up to a position, and then its own events in memory."""

from abc import ABC, abstractmethod
from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import chain, islice

from ganger.store.beginnings import LogStart
from ganger.store.chain import CheckedEvent, LogHead, StoredEvent
from ganger.store.log_reader import LogReader


class ContinuedLog(LogReader, ABC):
    """The log `trunk` up to `position`, followed by the events of a subclass. It hides later trunk events."""

    def __init__(self, trunk: LogReader, position: int) -> None:
        self.trunk = trunk
        self._branch_point = position
        self._init_stream_state(trunk.stream)
        self.has_store = trunk.has_store
        if trunk.has_store:
            self.store = trunk.store

    @abstractmethod
    def head(self) -> LogHead: ...

    @abstractmethod
    def _event_at(self, position: int) -> StoredEvent:
        """Return one of its own events."""

    @abstractmethod
    def _positions_by_subject(self) -> Mapping[str, Sequence[int]]:
        """Return the ascending positions of its own events about each object."""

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
        older = self.trunk.read(after, self._clamp_to_trunk(until)) if after < self._branch_point else ()
        return chain(older, self._own_events_between(after, until))

    def scan(self, after: int = 0, until: int | None = None) -> Iterator[CheckedEvent]:
        older = self.trunk.scan(after, self._clamp_to_trunk(until)) if after < self._branch_point else ()
        return chain(older, self._own_events_between(after, until))

    def events_at_positions(self, positions: Sequence[int]) -> list[StoredEvent]:
        older = [position for position in positions if position <= self._branch_point]
        return [*(self.trunk.events_at_positions(older) if older else ()), *self._own_events_at(positions)]

    def scan_positions(self, positions: Sequence[int]) -> list[CheckedEvent]:
        older = [position for position in positions if position <= self._branch_point]
        return [*(self.trunk.scan_positions(older) if older else ()), *self._own_events_at(positions)]

    def line_sizes(self, positions: Iterable[int]) -> Counter[int]:
        return self.trunk.line_sizes(position for position in positions if position <= self._branch_point)

    def subjects_with_prefix(self, prefix: str) -> list[str]:
        own = (subject for subject in self._positions_by_subject() if subject.startswith(prefix))
        return sorted({*self.trunk.subjects_with_prefix(prefix), *own})

    def search_object_keys(
        self, kind: str, part: str, *, page: int, namespace: str | None = None, newest_first: bool = False
    ) -> Iterator[str]:
        search = self.trunk.search_object_keys
        return search(kind, part, page=page, namespace=namespace, newest_first=newest_first)

    def events_with_their_subject(
        self, names: Sequence[str], *, after: int = 0, until: int
    ) -> Iterator[tuple[str, StoredEvent]]:
        common = self._clamp_to_trunk(until)
        yield from self.trunk.events_with_their_subject(names, after=after, until=common)
        for name in names:
            positions = tuple(self._positions_by_subject().get(name, ()))
            yield from ((name, self._event_at(each)) for each in positions if after < each <= until)

    def position_at(self, at: int) -> int:
        own = bisect_right(self._own_positions(), at, key=lambda position: self._event_at(position).at)
        if own:
            return self._branch_point + own
        return self._clamp_to_trunk(self.trunk.position_at(at))

    def _scan_matching_events(
        self, what: dict[str, str], after: int, until: int | None, limit: int | None, newest_first: bool
    ) -> Iterator[StoredEvent]:
        read_trunk: Callable[..., Iterator[StoredEvent]]
        if "subject" in what:
            read_trunk, name = self.trunk.history, what["subject"]
            wanted = self._own_positions(after, until)
            positions = self._positions_by_subject().get(name, ())
            own = [self._event_at(position) for position in positions if position in wanted]
        else:
            read_trunk, name = self.trunk.events_of_type, what["type"]
            own = [event for event in self._own_events_between(after, until) if event.type == name]
        common = self._clamp_to_trunk(until)
        older = read_trunk(name, after=after, until=common, limit=limit, newest_first=newest_first)
        return islice(chain(reversed(own), older) if newest_first else chain(older, own), limit)

    def _clamp_to_trunk(self, until: int | None) -> int:
        return self._branch_point if until is None else min(until, self._branch_point)

    def _own_positions(self, after: int = 0, until: int | None = None) -> range:
        head = self.head().position
        last = head if until is None else min(until, head)
        return range(max(after, self._branch_point) + 1, last + 1)

    def _own_events_between(self, after: int, until: int | None) -> list[StoredEvent]:
        return [self._event_at(position) for position in self._own_positions(after, until)]

    def _own_events_at(self, positions: Iterable[int]) -> list[StoredEvent]:
        own = self._own_positions()
        return [self._event_at(position) for position in sorted(set(positions)) if position in own]
