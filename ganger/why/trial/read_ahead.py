"""Reads the events behind the waiting jobs of a State many at a time, since each query has a fixed cost."""

from bisect import bisect_left
from collections.abc import Mapping
from functools import cached_property
from typing import Any, Final

from ganger.domain.log.events import Event
from ganger.domain.state.state import State
from ganger.worker.cluster import Cluster
from ganger.worker.object_views import manifest_in

_AT_A_TIME: Final = 200


class ReadAhead:
    """It expects questions about the attempts of the queue, and about the gangs of other systems."""

    def __init__(self, cluster: Cluster, state: State) -> None:
        self._cluster, self._state = cluster, state
        self._events: dict[int, Event] = {}

    def event(self, position: int) -> Event:
        """As `Cluster.event`."""
        if position not in self._events:
            first = bisect_left(self._expected, position) // _AT_A_TIME * _AT_A_TIME
            self._events |= self._cluster.events_at(self._expected[first : first + _AT_A_TIME])
        return self._events.get(position) or self._cluster.event(position)

    def manifest_at(self, position: int) -> Mapping[str, Any]:
        return manifest_in(self.event(position))

    @cached_property
    def _expected(self) -> list[int]:
        entities = self._state.queue.entities.values()
        attempts = {at for each in entities for at in (each.last_attempt, each.findings_at) if at}
        return sorted(attempts.union(each.manifest for each in self._state.groups.values() if each.foreign))
