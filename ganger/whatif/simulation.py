"""Runs the two forks of a what-if: along the later events of the log, and then until nothing is due.

One fork has the change, and the other does not. The log itself is no baseline, since any simulation differs
from it in timing, which would hide the effect of the change. Neither clock advances until both forks have
done all that is due, so at a deadline both have come equally far.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.queue.queue import Lane
from ganger.domain.state.state import State
from ganger.interpreting.describing.figures.references import LogMoment
from ganger.store.chain import LogHead
from ganger.store.errors import DamagedEvent
from ganger.store.skipped_damage import skip_or_raise
from ganger.whatif.answer import ComparedWithLog, MovedPod
from ganger.whatif.drain import Drain
from ganger.whatif.forking.forks import (
    AttemptSchedule,
    Fork,
    attempt_schedule_of,
    run_forks_in_lockstep,
)
from ganger.worker.cluster_view import ClusterView


class SimulationEnd(NamedTuple):
    """`is_in_time` is False after the deadline. `recorded` is None for forks of the log's last position."""

    is_in_time: bool
    recorded: ComparedWithLog | None = None
    damage: DamagedEvent | None = None


class Simulation(NamedTuple):
    """The forks without and with the change. `late` tells whether the deadline has passed."""

    parent: ClusterView
    forks: Sequence[Fork]
    drain: Drain
    late: Callable[[], bool]

    def run(self, head: LogHead, until: int | None) -> SimulationEnd:
        """Repeat the log up to `head`, and go on until the time `until`; for None, until nothing is due.

        The requests after a damaged event cannot be repeated, so the simulation ends before that event.
        """
        without = self.forks[0]
        first, last = without.branch.base.position, head.position
        if first >= last:
            return SimulationEnd(self._run_until(until))
        pace = attempt_schedule_of(self.parent, first, last)
        stop = head.at if until is None else min(head.at, until)
        is_in_time = self._run_until(stop, pace, lambda: without.requests.damage is not None)
        damage = self._damage_until(until)
        if damage is not None:
            skip_or_raise(damage)
            last = damage.position - 1
            stop = until = max(self.parent.state_at(last).at, without.clock.now())
        is_in_time = is_in_time and self._run_until(stop, pace)
        recorded = _compare_with_log(self.parent, self.forks, stop, last)
        return SimulationEnd(is_in_time and self._run_until(until), recorded, damage)

    def _damage_until(self, until: int | None) -> DamagedEvent | None:
        """A fork reads one request ahead, so it can find damage that lies after the end of the simulation."""
        damage = self.forks[0].requests.damage
        if damage is None or (until is not None and self.parent.log.position_at(until) < damage.position):
            return None
        return self.parent.with_unreadable_span(damage)

    def _run_until(
        self,
        until: int | None,
        pace: AttemptSchedule | None = None,
        should_pause: Callable[[], bool] = lambda: False,
    ) -> bool:
        """Run the forks, evicting Pods whenever the drain can proceed; return False on timeout."""

        def should_stop() -> bool:
            return self.drain.can_evict_now() or should_pause()

        self.drain.evict_allowed_pods()
        while run_forks_in_lockstep(
            self.forks, pace=pace, until=until, is_past_deadline=self.late, should_stop=should_stop
        ):
            if not self.drain.evict_allowed_pods():
                return True
        return False


def _compare_with_log(parent: ClusterView, forks: Sequence[Fork], stop: int, last: int) -> ComparedWithLog:
    """Compare the unchanged fork with the log of `parent` at the time `stop`, up to the position `last`."""
    without, changed = forks
    position = min(parent.log.position_at(stop), last)
    log = parent.state_at(position)
    return ComparedWithLog(
        until=LogMoment(position=position, time=rfc3339_micro(stop)),
        requests=len(without.requests.made),
        dropped=len(without.requests.made - changed.requests.made),
        elsewhere=tuple(_pods_moved_from_logged_node(log, without.state, stop)),
        without_end=tuple(
            sorted({key for fork in forks for key in fork.requests.pods_with_unknown_run_time})
        ),
    )


def _pods_moved_from_logged_node(log: State, again: State, now: int) -> Iterator[MovedPod]:
    """Yield the Pods whose node in the replay differs from the log; skips untried and terminating Pods."""
    for key, pod in sorted(log.pods.items()):
        if pod.deletion is not None or log.lane_of(pod, now) is Lane.ACTIVE:
            continue
        here = again.pods.get(key)
        node = None if here is None else here.node
        if node != pod.node:
            yield MovedPod(pod=key, log=pod.node, again=node)
