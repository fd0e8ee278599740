"""Whether any waiting entity of a class could be exempt from a hold by its deadline or by its owner.

Few entities are, so the search for the next attempt should not ask each. The end of an entity that starts at
`now` only moves later with time. So an end that was computed earlier is a lower bound, and a heap of these
bounds has at its top the only entities that could end in time.
"""

from collections.abc import Iterator
from heapq import heappop, heappush
from typing import Final, NamedTuple

from ganger.domain.state.deadlines import latest_end, limits_revision
from ganger.domain.state.demand_classes import DemandClass
from ganger.domain.state.objects import Pod
from ganger.domain.state.queue import Entity
from ganger.domain.state.refused import Demand
from ganger.domain.state.state import State

_SPARE_ENTRIES: Final = 64


def backfillers(state: State, now: int) -> "Backfillers":
    """The index of `state`, up to date. It begins anew when a Job or a Workload with a limit changes."""
    found = state.remembered(backfillers, limits_revision(state), Backfillers)
    found.catch_up(state, now)
    return found


class _OfClass(NamedTuple):
    ends: list[tuple[int, int, str]]
    """A heap of the entities with a deadline: a lower bound for the end, the version, and the name."""
    owned: dict[str, int]
    """The versions of the entities whose Pods are all owned by other Pods."""


class Backfillers:
    """A class is read at the first question about it. An entry counts only with its entity's version."""

    def __init__(self) -> None:
        self._classes: dict[Demand, _OfClass] = {}
        self._now = self._version = self._entries = 0

    def catch_up(self, state: State, now: int) -> None:
        queue = state.queue
        if now < self._now or self._entries > 2 * len(queue.entities) + _SPARE_ENTRIES:
            self._classes, self._entries = {}, 0
        self._now = now
        for name in queue.changed_since(self._version) if self._classes else ():
            if (of_class := queue.classes.class_of(name)) and of_class.rounded in self._classes:
                self._add(state, self._classes[of_class.rounded], name)
        self._version = queue.newest_version

    def any_ends_by(self, state: State, of_class: DemandClass, moment: int) -> bool:
        """Whether an entity of the class must have ended by `moment` if it starts now."""
        ends = self._read(state, of_class).ends
        while ends and ends[0][0] <= moment:
            _, version, name = ends[0]
            is_current = state.queue.version_of(name) == version
            end = latest_end(state, _pods_of(state, name), self._now) if is_current else None
            if end is not None and end <= moment:
                return True
            heappop(ends)
            if end is not None:
                heappush(ends, (end, version, name))
        return False

    def owned(self, state: State, of_class: DemandClass) -> Iterator[Entity]:
        """The entities of the class whose Pods are all owned by other Pods."""
        queue, owned = state.queue, self._read(state, of_class).owned
        for name in [name for name, version in owned.items() if queue.version_of(name) != version]:
            del owned[name]
        return map(queue.entities.__getitem__, owned)

    def _read(self, state: State, of_class: DemandClass) -> _OfClass:
        if (found := self._classes.get(of_class.rounded)) is None:
            found = self._classes[of_class.rounded] = _OfClass([], {})
            self._entries += 1
            for name in of_class.names():
                self._add(state, found, name)
        return found

    def _add(self, state: State, to: _OfClass, name: str) -> None:
        pods, version = _pods_of(state, name), state.queue.version_of(name)
        if (end := latest_end(state, pods, self._now)) is not None:
            heappush(to.ends, (end, version, name))
            self._entries += 1
        if all(pod.owner is not None for pod in pods):
            to.owned[name] = version
            self._entries += end is None


def _pods_of(state: State, name: str) -> list[Pod]:
    return [pod for pod in state.pending_of(state.queue.entities[name]) if pod.deletion is None]
