"""Moves one State through a log, for all the jobs that are examined. An earlier State is costly to load."""

from collections.abc import Callable, Iterator
from typing import Final

from ganger.audit.periods.log_times import LogTimes
from ganger.audit.periods.occupancy import Occupancy
from ganger.domain import events as ev
from ganger.domain.kube.times import SECOND
from ganger.domain.reducer import fold
from ganger.domain.state.state import State
from ganger.history.times.moments import Moment
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.ownership import keep_ownership_indexes
from ganger.store.errors import DamagedEvent
from ganger.worker.cluster_view import ClusterView
from ganger.worker.folded_log import snapshot_interval
lazy from ganger.why.doors.audit import NodeUses

BURST_US: Final = SECOND
"""The events within this time belong together, such as a gang's new Pods, or the verdicts of one cycle."""

_READ_AHEAD: Final = 500
"""Events that are read beyond a position, since the next position is often near."""


class Sweep:
    """A past State of `cluster`. Each State that it returns is valid until the next call."""

    def __init__(self, cluster: ClusterView) -> None:
        self.cluster = cluster
        self.times = LogTimes(cluster.log)
        self._loaded: tuple[State, Occupancy] | None = None
        self._node_uses: NodeUses | None = None
        self._ahead: Iterator[ev.Event] = iter(())
        self._next: ev.Event | None = None

    @property
    def position(self) -> int | None:
        return None if self._loaded is None else self._loaded[0].position

    def state_at(self, position: int) -> State:
        """Fold up to `position`, or load a State if that is faster. Raises as `Cluster.state_at`."""
        if self._loaded is None:
            return self._load(position)
        state, occupancy = self._loaded
        is_far = position - state.position > 2 * snapshot_interval(state)
        if position < state.position or is_far:
            return self._load(position)
        try:
            self._fold_until(state, occupancy, position)
        except DamagedEvent:  # a snapshot may lie between the damage and `position`
            return self._load(position)
        return state

    def node_uses(self) -> NodeUses:
        """Return the uses of the nodes, which are followed from now on, until another State is loaded."""
        assert self._loaded is not None
        if self._node_uses is None:
            self._node_uses = NodeUses(self._loaded[0])
        return self._node_uses

    def fold_burst(self, until: int, follow: Callable[[ev.Event], None]) -> None:
        """Fold the next burst, or its part up to `until`, and `follow` each event. Raises DamagedEvent."""
        assert self._loaded is not None
        state, occupancy = self._loaded
        end = self._peek(state, until).at + BURST_US
        while state.position < until and (at := self._peek(state, until).at) <= end:
            # Where the sweep stops depends on the other waits, but the second of a change must not.
            # A mark at each event would make the cost grow with the square of a gang's size.
            if at // SECOND > state.at // SECOND:
                occupancy.mark()
            follow(self._fold_next(state, occupancy, until))
        occupancy.mark()

    def count_changes_of_stays(self) -> int:
        """Return how often the Pods that stay have changed since the State was loaded."""
        assert self._loaded is not None
        return len(self._loaded[1].changes)

    def changes_of_stays(self, after: int, until: int) -> Iterator[tuple[Moment, frozenset[str]]]:
        """Fold up to `until`, and yield when and where the Pods that stay have changed since `after`.

        Raises DamagedEvent. It is fastest if the sweep has stopped at `after`.
        """
        if self._loaded is None or self._loaded[0].position > until or not self._loaded[1].has_mark(after):
            self.state_at(after)
        assert self._loaded is not None
        state, occupancy = self._loaded
        self._fold_until(state, occupancy, until)
        return occupancy.changes_since(after)

    def _load(self, position: int) -> State:
        self._loaded = self._node_uses = self._next = None
        self._ahead = iter(())
        state = self.cluster.state_at(position)
        keep_ownership_indexes(state, OwnerLookup.for_cluster(self.cluster))
        self._loaded = state, Occupancy(state)
        return state

    def _fold_until(self, state: State, occupancy: Occupancy, position: int) -> None:
        while state.position < position:
            self._fold_next(state, occupancy, position)
        occupancy.mark()

    def _peek(self, state: State, until: int) -> ev.Event:
        if self._next is None:
            self._next = next(self._ahead, None)
        if self._next is None:
            self._ahead = self.cluster.read_events(state.position, until + _READ_AHEAD)
            self._next = next(self._ahead)
        return self._next

    def _fold_next(self, state: State, occupancy: Occupancy, until: int) -> ev.Event:
        event, self._next = self._peek(state, until), None
        occupancy.expect(event)
        fold(state, (event,))
        if self._node_uses is not None:
            self._node_uses.follow(event)
        return event
