"""The time that a chart shows: that of the whole log, that of a gang's wait, or a part of them."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.history.history import events_of
from ganger.history.holding import SCHEDULED, AttemptInTime, attempts_among
from ganger.history.timeline import life_of, named_in_log
from ganger.history.times.moments import begins_at
from ganger.worker.cluster import Cluster

SHORTEST: Final = 2 * SECOND
"""Zooming ends at this length."""

_LEAST_BEFORE: Final = 7_200 * SECOND
"""A chart has at least so much time before a wait: then the jobs started which have the nodes."""


class TimeWindow(NamedTuple):
    """From `begin` to `end`, both included, in microseconds."""

    begin: int
    end: int

    @property
    def length(self) -> int:
        return self.end - self.begin

    def has(self, time: int) -> bool:
        return self.begin <= time <= self.end

    def extended_to(self, time: int) -> "TimeWindow":
        return TimeWindow(min(self.begin, time), max(self.end, time))

    def nearest(self, time: int) -> int:
        """`time`, or the end of the window beyond which it is."""
        return min(max(time, self.begin), self.end)

    def part(self, begin: int, length: int) -> "TimeWindow":
        """So much of this window from `begin` on. It is moved, and then cut, until it is inside."""
        length = min(max(length, SHORTEST), self.length)
        begin = min(max(begin, self.begin), self.end - length)
        return TimeWindow(begin, begin + length)


class GangInTime(NamedTuple):
    """When a gang was `created`, all its attempts, and the window that shows its wait."""

    created: int
    attempts: Sequence[AttemptInTime]
    window: TimeWindow


def until_now(cluster: Cluster) -> TimeWindow:
    """All times that a cluster can be asked about."""
    now = max(cluster.clock.now(), cluster.log.head().at)
    begins = begins_at(cluster.log)
    return TimeWindow(now if begins is None else begins, now)


def window_of_log(cluster: Cluster, possible: TimeWindow) -> TimeWindow:
    """The whole log, and a little of the time since its last event. `possible` is from `until_now`."""
    return _with_outcome(possible.begin, cluster.log.head().at, possible)


def gang_in_time(cluster: Cluster, kind: Kind, key: str, possible: TimeWindow) -> GangInTime:
    """A gang until it last started, was deleted, or the log ends. Raises NotFound if it never existed."""
    kind, key = named_in_log(cluster, kind, key)
    first, last = life_of(cluster, kind, key, None, None)
    attempts = list(attempts_among(list(events_of(cluster.log, kind, key))))
    if last is None:
        end = cluster.log.head().at
    elif attempts and attempts[-1].outcome == SCHEDULED:
        end = parse_rfc3339(attempts[-1].time)
    else:
        end = last.now
    return GangInTime(first.now, attempts, window_of_wait(first.now, end, possible))


def window_of_wait(begin: int, end: int, possible: TimeWindow) -> TimeWindow:
    """A wait, with some time before and after it."""
    return _with_outcome(possible.nearest(begin - max((end - begin) // 2, _LEAST_BEFORE)), end, possible)


def _with_outcome(begin: int, end: int, possible: TimeWindow) -> TimeWindow:
    """A window that goes on after `end`, so that the result of the last event has a width."""
    return TimeWindow(begin, possible.nearest(max(end + (end - begin) // 10, begin + SHORTEST)))
