"""Turns the counts of a job's Pods into periods that a reader who follows the job never has to take back.

Only the next `HINDSIGHT_US` can change what a job did at a time. So a job that has lost its Pods waits. If it
then ends soon, that wait was its *teardown*: it stays in the list, but no total counts it.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from typing import Final

import msgspec
from msgspec.structs import replace

from ganger.domain.kube.times import LATEST, SECOND
from ganger.interpreting.findings.stops import SLOW_END_US
from ganger.interpreting.workloads.lives.activity import Activity, PeriodActivity
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.interpreting.workloads.lives.pod_life import PodLife

HINDSIGHT_US: Final = 5 * SECOND
"""The time that a controller needs to report an ending or a pause, after the Pods have shown it."""


class SteadyPeriod(msgspec.Struct, gc=False):
    """A time in which a job's counts do not change. `until` is LATEST while it lasts.

    `size` is how many Pods the job wants. `is_partial` means that some of them have nodes, and others not.
    It has an `ending` if the job had ended for all that was known then. It `is_told_late` if it began with
    the deletion of a node, which counts only once a Pod has ended because of it.
    """

    since: int
    until: int
    activity: Activity
    size: int
    is_partial: bool
    ending: LifeState | None = None
    is_told_late: bool = False
    is_teardown: bool = False

    @property
    def is_wait(self) -> bool:
        """Whether totals count it as a wait."""
        return self.activity < Activity.RUNS and not self.is_teardown

    @property
    def is_at_rest(self) -> bool:
        return self.activity > Activity.RUNS


class JobPeriod(msgspec.Struct, frozen=True, array_like=True, gc=False, omit_defaults=True):
    """A whole wait, run, suspension or idle time. It lasts until the next period of its job begins."""

    since: int
    activity: PeriodActivity
    ending: LifeState | None = None
    is_teardown: bool = False

    @property
    def state(self) -> LifeState:
        return self.ending or self.activity.state


def whole_periods(steady: Iterable[SteadyPeriod]) -> list[JobPeriod]:
    """Join the periods in which a job does the same, whatever the counts of its Pods are."""
    alike = groupby(steady, lambda each: (each.activity.told_as, each.ending, each.is_teardown))
    return [JobPeriod(next(periods).since, *fields) for fields, periods in alike]


def ended_with_its_node(pod: PodLife) -> PodLife:
    """Return a Pod with the end that it really had: Kubernetes ends it a minute after its node's deletion."""
    if pod.ended is None or pod.node_lost is None or pod.node_lost >= pod.ended or pod.was_silent:
        return pod
    return replace(pod, ended=pod.node_lost)


def settled_periods(counted: Iterable[SteadyPeriod], pods: Iterable[PodLife]) -> list[SteadyPeriod]:
    """Leave out the periods without a length and those that the next seconds explain, and mark teardowns."""
    periods = list(_explained_by_next_seconds(list({each.since: each for each in counted}.values()), pods))
    run_end: int | None = None
    """The index after the last run, while the job has only waited since."""
    for index, period in enumerate(periods):
        period.until = periods[index + 1].since if index + 1 < len(periods) else LATEST
        if period.ending and run_end is not None and period.since - periods[run_end].since <= SLOW_END_US:
            for wait in periods[run_end:index]:
                wait.is_teardown = True
        if period.activity >= Activity.RUNS:
            run_end = index + 1 if period.activity is Activity.RUNS else None
    return periods


def _explained_by_next_seconds(
    periods: Sequence[SteadyPeriod], pods: Iterable[PodLife]
) -> Iterator[SteadyPeriod]:
    """If the log saw the deletion of Pods late, as after a gap of a record, the seconds count from then."""
    seen_at: dict[int, int] = {}
    told_late = set()
    for pod in pods:
        ended = ended_with_its_node(pod).ended
        if pod.ended is not None and ended is not None:
            seen = max(pod.deletion_seen_late or 0, pod.ended)
            seen_at[ended] = min(seen, seen_at.get(ended, seen))
            if ended < pod.ended:
                told_late.add(ended)
    first = 0
    while first < len(periods):
        period, last = periods[first], first
        deadline = seen_at.get(period.since, period.since) + HINDSIGHT_US
        while (
            _may_be_the_end(periods[last]) and last + 1 < len(periods) and periods[last + 1].since <= deadline
        ):
            last += 1
        is_told_late = period.since in told_late
        if _is_taken_by_a_queue(periods, first):
            yield replace(period, activity=Activity.LACKS_NODES)
        elif periods[last].is_at_rest or periods[last].ending:
            activity = Activity.IDLE if periods[last].ending else periods[last].activity
            yield replace(periods[last], since=period.since, activity=activity, is_told_late=is_told_late)
            first = last
        else:
            yield replace(period, ending=None, is_told_late=is_told_late)
        first += 1


def _may_be_the_end(period: SteadyPeriod) -> bool:
    return period.ending is not None or period.activity in (Activity.LACKS_PODS, Activity.IDLE)


def _is_taken_by_a_queue(periods: Sequence[SteadyPeriod], index: int) -> bool:
    """A new Job is suspended a moment before its Workload shows that a queue has done that, and no user."""
    if index or periods[0].activity is not Activity.SUSPENDED:
        return False
    soon = (each for each in periods if each.since <= periods[0].since + HINDSIGHT_US)
    return any(each.activity is not Activity.SUSPENDED and not each.ending for each in soon)
