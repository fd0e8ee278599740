"""Lets a long question read each event once. A query costs as much as reading some dozens of events.

The memory belongs to one block of one thread, so a later question finds new damage and a new start.
"""

from bisect import bisect, insort
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from operator import attrgetter
from typing import Any, Final, Protocol

from ganger.store.chain import CheckedEvent, StoredEvent

MAX_BYTES: Final = 32 * 2**20
"""When the lines of the events exceed this, the memory starts anew."""

_BLOCK: Final = 128
_MISSES_FOR_A_BLOCK: Final = 4
"""After so many queries for events of one block, all its events are read."""

_POSITION: Final = attrgetter("position")
_TIME: Final = attrgetter("at")

type _Fetch = Callable[[Iterable[int]], list[CheckedEvent]]


class _Log(Protocol):
    def position_before_start(self) -> int: ...

    def events_with_their_subject(
        self, names: Sequence[str], *, until: int
    ) -> Iterator[tuple[str, StoredEvent]]: ...


class ReadMemory:
    """The intact events that were read from `log`, and some facts about it."""

    def __init__(self, log: _Log) -> None:
        self.log = log
        self._events: dict[int, StoredEvent] = {}
        self._in_order: list[StoredEvent] = []
        self._bytes = 0
        self._misses: Counter[int] = Counter()
        self._facts: dict[Callable[[], Any], Any] = {}
        self._histories: dict[str, tuple[int, list[int]]] = {}
        """By subject: a position, and those of the subject's events up to it."""

    def read_ahead(self, subjects: Iterable[str], until: int) -> None:
        """Read the histories of many objects with few queries. The log must have reached `until`."""
        positions: dict[str, list[int]] = {each: [] for each in subjects}
        for subject, event in self.log.events_with_their_subject(list(positions), until=until):
            positions[subject].append(event.position)
        self._histories.update((subject, (until, each)) for subject, each in positions.items())

    def positions_of(self, subject: str, after: int, until: int | None) -> Sequence[int] | None:
        """Return the positions of a part of a history; None unless it was read ahead."""
        reach, positions = self._histories.get(subject, (-1, []))
        if until is None or until > reach:
            return None
        return positions[bisect(positions, after) : bisect(positions, until)]

    def fact[T](self, read: Callable[[], T]) -> T:
        if read not in self._facts:
            self._facts[read] = read()
        found: T = self._facts[read]
        return found

    def events_at(self, positions: Iterable[int], fetch: _Fetch) -> list[CheckedEvent]:
        """Answer as `fetch` does, and ask it only for what is missing."""
        wanted = set(positions)
        found: list[CheckedEvent] = [self._events[each] for each in wanted if each in self._events]
        if missing := wanted.difference(map(_POSITION, found)):
            found += self._keep(fetch(missing))
            self._note_misses(missing, fetch)
        return sorted(found, key=_POSITION)

    def page(self, positions: range, read: Callable[[range], list[CheckedEvent]]) -> list[CheckedEvent]:
        """Answer as `read` does, and ask it only from the first event on that is missing."""
        found: list[CheckedEvent] = []
        for position in positions:
            if position not in self._events:
                return found + self._keep(read(range(position, positions.stop)))
            found.append(self._events[position])
        return found

    def position_at(self, at: int, search: Callable[[int], int], fetch: _Fetch) -> int:
        """Answer as `search` does, and ask it unless the two events around the time are known."""
        events = self._in_order
        index = bisect(events, at, key=_TIME)
        if 0 < index < len(events) and events[index - 1].position + 1 == events[index].position:
            return max(events[index - 1].position, self.log.position_before_start())
        position = search(at)
        self._read_block(position // _BLOCK, fetch)  # that costs no more than the search
        return position

    def forget(self) -> None:
        for each in (self._events, self._in_order, self._misses, self._facts, self._histories):
            each.clear()
        self._bytes = 0

    def _note_misses(self, positions: Iterable[int], fetch: _Fetch) -> None:
        for block in {each // _BLOCK for each in positions}:
            self._misses[block] += 1
            if self._misses[block] == _MISSES_FOR_A_BLOCK:
                self._read_block(block, fetch)

    def _read_block(self, block: int, fetch: _Fetch) -> None:
        with_next = range(block * _BLOCK, (block + 1) * _BLOCK + 1)
        self._keep(fetch(each for each in with_next if each not in self._events))

    def _keep(self, found: list[CheckedEvent]) -> list[CheckedEvent]:
        for event in found:
            if isinstance(event, StoredEvent) and event.position not in self._events:
                self._events[event.position] = event
                insort(self._in_order, event, key=_POSITION)
                self._bytes += len(event.line)
        if self._bytes > MAX_BYTES:
            self.forget()
        return found


class _NoMemory:
    """Stands in for a ReadMemory outside of `remembering_reads`: each answer comes from the store."""

    def read_ahead(self, _subjects: Iterable[str], _until: int, /) -> None:
        return

    def positions_of(self, _subject: str, _after: int, _until: int | None, /) -> Sequence[int] | None:
        return None

    def fact[T](self, read: Callable[[], T]) -> T:
        return read()

    def events_at(self, positions: Iterable[int], fetch: _Fetch) -> list[CheckedEvent]:
        return fetch(positions)

    def page(self, positions: range, read: Callable[[range], list[CheckedEvent]]) -> list[CheckedEvent]:
        return read(positions)

    def position_at(self, at: int, search: Callable[[int], int], _fetch: _Fetch, /) -> int:
        return search(at)


_NO_MEMORY: Final = _NoMemory()
_MEMORY: Final[ContextVar[ReadMemory | None]] = ContextVar("read_memory", default=None)


@contextmanager
def remembering_reads(log: _Log) -> Iterator[ReadMemory]:
    """Within the block, `log` answers this thread from memory where it can. It may not notice a prune."""
    memory = ReadMemory(log)
    token = _MEMORY.set(memory)
    try:
        yield memory
    finally:
        _MEMORY.reset(token)


def memory_of(log: _Log) -> ReadMemory | _NoMemory:
    """Return what this thread remembers of `log`."""
    memory = _MEMORY.get()
    return memory if memory is not None and memory.log is log else _NO_MEMORY


def forget_reads() -> None:
    """Let the next reads see the log as it is, after one of them has failed on a prune."""
    if (memory := _MEMORY.get()) is not None:
        memory.forget()
