"""Says when a recorder was reading its cluster."""

from typing import Final

from ganger.audit.periods.log_times import LogTimes
from ganger.domain import events as ev
from ganger.domain.kube.times import SECOND
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import LogReader

MAX_LIST_US: Final = 60 * SECOND
"""A recorder's first read of a cluster goes on as long as another kind is listed within this time."""

_MARKS_OF_LISTS: Final = (ev.ClusterObserved.__name__, ev.KindListed.__name__)


class RecordedLists:
    """The times in which a recorder was reading the cluster. Until their end, a State is incomplete."""

    def __init__(self, log: LogReader) -> None:
        self._log = log
        self._times = LogTimes(log)
        self._ends: dict[int, int] = {}

    def end_at(self, at: int) -> int:
        """Return the position at which the lists end that a recorder was reading at a time."""
        if at not in self._ends:
            end = self._times.position_at(at)
            earlier = self._marks_between(at - MAX_LIST_US, at)
            later = self._marks_between(at, earlier[-1].at + MAX_LIST_US) if earlier else []
            listed = [each for each in later if each.type == ev.KindListed.__name__]
            self._ends[at] = self.end_at(listed[-1].at) if listed else end
        return self._ends[at]

    def start_at(self, at: int) -> int | None:
        """Return since when a recorder has been reading, if it may still be at it at a time."""
        start = None
        while marks := self._marks_between(at - MAX_LIST_US, at):
            start = marks[0].at
            at = start - 1
        return start

    def _marks_between(self, after: int, until: int) -> list[StoredEvent]:
        """Return the events between two times which show that a recorder reads."""
        first, last = map(self._times.position_at, (after, until))
        events = self._log.history(ev.CLUSTER, after=first, until=last) if first < last else ()
        return [each for each in events if each.type in _MARKS_OF_LISTS]
