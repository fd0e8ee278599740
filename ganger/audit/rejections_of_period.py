"""Merges the rejections of all stages into one list, in the order of their positions."""

from collections.abc import Collection, Iterable, Iterator
from operator import attrgetter
from typing import Final

from ganger.audit.refusals.reader import RefusalReader
from ganger.domain.kube.phrase import Ref
from ganger.history.logged_rejections import LoggedRejection, RejectionReader
from ganger.history.selection import SelectedPeriod, object_events, require_schedulable
from ganger.interpreting.findings.finding import Stage
from ganger.store.chain import StoredEvent
from ganger.worker.cluster_view import ClusterView

_FIRST_STEP: Final = 2_000
_LARGEST_STEP: Final = 64_000
"""The positions that are read at once. The steps grow, since a page needs few and a count needs all."""


class RejectionsOfPeriod:
    """The rejections at some `stages` that stood in a period.

    `positions` selects a page. It can precede the period, since a rejection has the position of its start.
    """

    def __init__(
        self, cluster: ClusterView, stages: Collection[str], period: SelectedPeriod, positions: range
    ) -> None:
        self._cluster = cluster
        self._by_schedulers = RejectionReader(cluster) if Stage.SCHEDULING in stages else None
        self._by_others = RefusalReader(cluster, stages)
        self._positions = positions
        self._start = max(period.after, cluster.log.position_before_start())
        self._end = min(period.last, cluster.log.head().position)
        self._after = max(self._start, positions.start - 1)
        self._last = min(self._end, positions.stop - 1)

    def read_all(self, *, newest_first: bool) -> Iterator[LoggedRejection]:
        """Yield the rejections of all gangs. The log is read only as far as they are consumed."""
        ranges = _split_range(self._after, self._last, newest_first=newest_first)
        parts = [self._beginning_in(after, last) for after, last in ranges]
        parts.insert(len(parts) if newest_first else 0, self._begun_earlier())
        for part in parts:
            yield from self._in_order(part, newest_first=newest_first)

    def read_of_object(self, ref: Ref, *, newest_first: bool) -> list[LoggedRejection]:
        """Return the rejections of a job, a group or a Pod. Raises BadRequest or NotFound."""
        require_schedulable(ref)
        events = sorted(set(object_events(self._cluster, ref)))
        rejections = list(self._by_others.read_containing(events))
        rejections += self._by_others.read_of_related(ref, events)
        if self._by_schedulers:
            rejections += self._by_schedulers.read_containing(
                events, self._after, self._last, newest_first=False
            )
        distinct = {each.position: each for each in rejections if each.stood_in(self._start, self._end)}
        return self._in_order(distinct.values(), newest_first=newest_first)

    def read_of_event(self, event: StoredEvent) -> LoggedRejection | None:
        """Return the rejection to which an event belongs, if any."""
        rejections = list(self._by_others.read_containing([event]))
        if self._by_schedulers:
            rejections += self._by_schedulers.read_containing(
                [event], self._after, self._last, newest_first=False
            )
        return min(rejections, key=attrgetter("position"), default=None)

    def _beginning_in(self, after: int, last: int) -> Iterator[LoggedRejection]:
        if self._by_schedulers:
            yield from self._by_schedulers.read_beginning_in(after, last)
        yield from self._by_others.read_beginning_in(after, last)

    def _begun_earlier(self) -> Iterator[LoggedRejection]:
        if self._positions.start <= self._start <= self._end:
            yield from self._by_others.read_standing_at(self._start)

    def _in_order(
        self, rejections: Iterable[LoggedRejection], *, newest_first: bool
    ) -> list[LoggedRejection]:
        on_page = (each for each in rejections if each.position in self._positions)
        return sorted(on_page, key=attrgetter("position"), reverse=newest_first)


def _split_range(after: int, last: int, *, newest_first: bool) -> Iterator[tuple[int, int]]:
    step = _FIRST_STEP
    while after < last:
        if newest_first:
            yield max(after, last - step), last
            last -= step
        else:
            yield after, min(after + step, last)
            after += step
        step = min(2 * step, _LARGEST_STEP)
