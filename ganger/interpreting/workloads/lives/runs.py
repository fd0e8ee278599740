"""Turns the lives of a job's Pods into the job's runs, with their size, waits and stops.

The Pods are counted at each time at which a count changes. A Pod that has succeeded counts as running.
`standings.py` then settles these counts into the periods that every view shows.

1. A job waits from its creation until the Pods that it needs run at the same time. While a user has suspended
   it, it does not wait.
2. It then runs until it falls below what it needs, or has no running Pod. Without a minimum, it does not
   need the Pods that it wants after scaling up, and the Pod of a further completion only needs a node.
   But a gang whose minCount grows with its job needs them all.
   A service that loses some of its Pods without a stop, as in a rollout, goes on running.
3. After that it waits again.
4. It ends as its status reports. Otherwise its Pods tell: it has succeeded if those that it needs have, and
   none is left but spare Pods that do not run, and that no controller needs. It has failed if a Pod has, and
   the others have ended by themselves. Else it ends with the deletion of its objects. A group that has lost
   all its Pods waits, unless an owner decides for it.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from itertools import groupby, takewhile
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.times import LATEST, SECOND
from ganger.interpreting.findings.stops import SLOW_END_US, Stop
from ganger.interpreting.workloads.lives.activity import Activity
from ganger.interpreting.workloads.lives.counts import (
    ACTIVE,
    COUNTERS,
    DEMAND,
    RUNNING,
    SUCCEEDED,
    TREE_SHORT,
    TREE_UNBOUND,
    count_changes,
)
from ganger.interpreting.workloads.lives.demand import DatedDemand
from ganger.interpreting.workloads.lives.ending import Ending, LifeState
from ganger.interpreting.workloads.lives.members import members_of
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.interpreting.workloads.lives.standings import SteadyPeriod, ended_with_its_node, settled_periods
from ganger.interpreting.workloads.lives.trees import GroupMinimum

ONE_POD_IS_ENOUGH: Final = (DatedDemand(needs=1),)

_REACTION_US: Final = 60 * SECOND
"""A run that ends so soon after a stop has ended because of that stop."""
_FIRST_PODS_US: Final = 2 * SECOND
"""Pods that were created so soon after their job have replaced no others."""


class Run(NamedTuple):
    """A time in which a job ran. `ended` is LATEST while it lasts.

    `size` is the most Pods that the job wanted at once in the run. `waited` is the length of the waits since
    the run before. `stops` are those in the run, including the stop that ended it.
    """

    started: int
    ended: int
    size: int
    waited: int
    stops: tuple[Stop, ...]

    def continued_by(self, later: Run) -> Run:
        return self._replace(
            ended=later.ended, size=max(self.size, later.size), stops=self.stops + later.stops
        )


class JobLife(NamedTuple):
    """A job's periods, which follow each other without a gap.

    `bound` is when the Pods that it needs first had nodes, and `started` when they first ran. `counts` are
    its periods before they were settled, of which some have no length. Before the time `known_since`, it
    may have had Pods whose events were pruned.
    """

    periods: Sequence[SteadyPeriod]
    bound: int | None
    started: int | None
    stops: Sequence[Stop]
    counts: Sequence[SteadyPeriod] = ()
    known_since: int = 0

    @property
    def ending(self) -> Ending | None:
        """Return how the job has ended. It is dated to when the job last wanted Pods."""
        state, over = self.periods[-1].ending if self.periods else None, self.over
        return None if state is None or over is None else Ending(over, state)

    @property
    def state(self) -> LifeState:
        if self.ending is not None:
            return self.ending.state
        if not self.periods:
            return LifeState.UNKNOWN
        if self.periods[-1].is_wait:
            return LifeState.WAITING
        return LifeState.RUNNING if self.periods[-1].activity is Activity.RUNS else LifeState.SUSPENDED

    @property
    def over(self) -> int | None:
        """Return since when the job wants no Pods any more; None if it does."""
        idle = takewhile(
            lambda each: each.activity is Activity.IDLE or each.is_teardown, reversed(self.periods)
        )
        return min((each.since for each in idle), default=None)

    @property
    def waits_since(self) -> int | None:
        """Return when the job's present wait began; None if it does not wait."""
        waits = takewhile(lambda each: each.is_wait, reversed(self.periods))
        return min((each.since for each in waits), default=None)

    def runs(self) -> list[Run]:
        """Return the runs, also those that a stop has ended in the instant in which they began."""
        runs: list[Run] = []
        pause: list[SteadyPeriod] = []
        first_stop = 0
        for is_run, group in groupby(
            self.counts, lambda each: each.activity is Activity.RUNS and not each.ending
        ):
            periods = list(group)
            if not is_run:
                pause = periods
                continue
            started = periods[0].since
            ended = periods[-1].until
            # A stop in whole seconds can seem older than the short run that it has ended.
            earliest = started - SECOND if ended - started < SECOND else started
            first_stop = bisect_left(self.stops, earliest, lo=first_stop, key=_time_of)
            stops = self.stops[first_stop : bisect_right(self.stops, ended + SECOND, key=_time_of)]
            first_stop += len(stops)
            waited = length_of(each for each in pause if each.is_wait)
            run = Run(started, ended, max(each.size for each in periods), waited, tuple(stops))
            if runs and _outlasts(runs[-1], pause):
                run = runs.pop().continued_by(run)
            runs.append(run)
        return runs

    def waits_after_stops(self) -> Iterator[tuple[int, int]]:
        """Yield the beginning and the end of each wait from a stop on. All are after the first start."""
        first_stop = 0
        for is_wait, group in groupby(self.periods, lambda each: each.is_wait):
            periods = list(group)
            since = periods[0].since
            until = periods[-1].until
            if not is_wait or since == until:
                continue
            first_stop = bisect_left(self.stops, since - _REACTION_US, lo=first_stop, key=_time_of)
            stops = self.stops[first_stop : bisect_left(self.stops, until, key=_time_of)]
            first_stop += len(stops)
            if stops and self.started is not None and since >= self.started:
                yield max(stops[0].at, since), until

    def stops_with_run_times(self, seen_since: int, *, is_complete: bool) -> Iterator[Stop]:
        """Yield the stops, each with the time since the job's last start or stop.

        Unless the source `is_complete`, the runs may lack Pods. Then they can only shorten the estimate of
        a stop outside of them, or before `seen_since`, when the log first saw the job.
        """
        run_times = {}
        for run in self.runs():
            since = run.started
            for stop in run.stops:
                run_times[stop] = max(stop.at - since, 0)
                since = stop.at
        for stop in self.stops:
            if stop.ran_for is None:
                yield stop
            elif is_complete or (stop in run_times and stop.at > seen_since):
                yield replace(stop, ran_for=run_times.get(stop))
            else:
                yield replace(stop, ran_for=min(stop.ran_for, run_times.get(stop, LATEST)))


def _outlasts(run: Run, pause: Sequence[SteadyPeriod]) -> bool:
    """Whether a job kept some nodes in a pause, and was not stopped, as when a node was silent for a time."""
    was_stopped = bool(run.stops) and run.stops[-1].at >= run.ended - _REACTION_US
    return not was_stopped and all(each.is_partial or each.activity is Activity.STARTS for each in pause)


def length_of(periods: Iterable[SteadyPeriod], now: int = LATEST) -> int:
    return sum(max(min(each.until, now) - each.since, 0) for each in periods)


def _time_of(stop: Stop) -> int:
    return stop.at


def are_first_pods(pods: Sequence[PodLife], created: int, wanted: int) -> bool:
    """Whether Pods that were seen late prove that their job, which is as old as `created`, had no others.

    The object of a Pod that has failed or is being deleted does not always show whether that Pod has run.
    """
    if any(pod.node and pod.ended is not None and pod.started is None for pod in pods):
        return False
    return 0 < wanted <= len(pods) and all(pod.created <= created + _FIRST_PODS_US for pod in pods)


def job_life(
    pods: Sequence[PodLife],
    demands: Sequence[DatedDemand],
    stops: Sequence[Stop] = (),
    *,
    created: int,
    minimums: Sequence[GroupMinimum] = (),
    reported: Ending | None = None,
    ran: int | None = None,
    started_by: int | None = None,
) -> JobLife:
    """Return the life of a job. The first of its `demands` holds from its creation on.

    `reported` is how its own object succeeded, failed or was deleted. `ran` is the start that its status
    reports, which counts if too few of its Pods are known. `started_by` is a start that counts in any case.
    """
    if pods and pods[0].is_daemon:
        demands = ONE_POD_IS_ENOUGH
    if demands and demands[-1].has_controller:  # its own object says what it needs
        minimums = ()
    ended = list(map(ended_with_its_node, pods))
    changes = count_changes(ended, demands, minimums, created)
    sweep = _Sweep(pods, demands, stops, started_by)
    for at, change in _in_order(changes, created, started_by, None if reported is None else reported.at):
        sweep.add_period(at, change, reported)
    again = partial(job_life, pods, demands, stops, created=created, minimums=minimums)
    if sweep.started is None and ran is not None:
        first = min((pod.started for pod in pods if pod.started is not None), default=ran)
        return again(reported=reported, started_by=first)
    if reported is not None and sweep.started is not None and 0 < sweep.started - reported.at <= SECOND:
        return again(
            reported=reported._replace(at=sweep.started), started_by=started_by
        )  # it has whole seconds
    return JobLife(settled_periods(sweep.periods, pods), sweep.bound, sweep.started, stops, sweep.periods)


def _in_order(
    changes: dict[int, list[int]], created: int, *further_times: int | None
) -> Iterator[tuple[int, list[int]]]:
    for at in further_times:
        if at is not None:
            changes.setdefault(2 * max(at, created), [0] * len(COUNTERS))
    return ((moment // 2, changes[moment]) for moment in sorted(changes))


class _Success(NamedTuple):
    """When the Pods that a job needs had succeeded, and none ran. `lost_spares`: others ended last."""

    at: int
    lost_spares: bool


class _Sweep:
    """Decides what a job does at each moment, in the order of time."""

    def __init__(
        self,
        pods: Sequence[PodLife],
        demands: Sequence[DatedDemand],
        stops: Sequence[Stop],
        started_by: int | None,
    ) -> None:
        self.bound: int | None = None
        self.started: int | None = None
        self._pods = pods
        self._has_owned_pods = any(pod.owner for pod in pods)
        self._demands = demands or (DatedDemand(),)
        self._stops = stops
        self._started_by = LATEST if started_by is None else started_by
        self._counts = [0] * len(COUNTERS)
        self._first_size = 0
        self._most_done = 0
        """The most Pods that have run or succeeded at once."""
        self.periods: list[SteadyPeriod] = []
        self._emptied = 0
        """When its last active Pod ended."""
        self._success: _Success | None = None
        self._later_pods = 0
        """The Pods that were created after its success. If they are enough, they begin another round."""

    def add_period(self, at: int, changes: Sequence[int], reported: Ending | None) -> None:
        self._counts = [count + change for count, change in zip(self._counts, changes, strict=True)]
        active, bound, running, succeeded, *_ = self._counts
        demand = self._demand
        self._most_done = max(self._most_done, running + succeeded)
        if self.started is None:
            self._note_first_steps(at, self._needed_pods(demand))
        needed = self._needed_pods(demand)
        self._note_success(at, changes, demand, needed)
        has_nodes = self._have_nodes(needed) and not self._lacks_node_for_next_completion(demand)
        if running and has_nodes and self._run_or_have_succeeded(needed):
            activity = Activity.RUNS
        elif running and demand.is_service and self._is_rollout(at):
            self._most_done = running + succeeded
            activity = Activity.RUNS
        elif self._success is not None and min(active, self._later_pods) < needed and not demand.is_paused:
            activity = Activity.IDLE
        else:
            activity = self._activity_between_runs(demand, has_nodes=has_nodes)
        if self.periods:
            self.periods[-1].until = at
        is_partial = bound > 0 and (bound < active or not has_nodes)
        self.periods.append(SteadyPeriod(at, LATEST, activity, demand.wanted or active, is_partial))
        ending = self._ending(reported if reported is not None and reported.at <= at else None)
        self.periods[-1].ending = None if ending is None else ending.state

    def _have_nodes(self, needed: int) -> bool:
        _, bound, _, succeeded, *_ = self._counts
        return bound + succeeded >= needed and not self._counts[TREE_UNBOUND]

    def _run_or_have_succeeded(self, needed: int) -> bool:
        _, _, running, succeeded, *_ = self._counts
        return running + succeeded >= needed and not self._counts[TREE_SHORT]

    def _note_first_steps(self, at: int, needed: int) -> None:
        if self._run_or_have_succeeded(needed) or at >= self._started_by:
            self.started = at
            self._first_size = needed
        if self.bound is None and (self._have_nodes(needed) or self.started is not None):
            self.bound = at

    def _note_success(self, at: int, changes: Sequence[int], demand: DatedDemand, needed: int) -> None:
        """A further Pod takes a success back only if an owner has made it, as for a further completion."""
        active, _, running, *_ = self._counts
        self._later_pods += max(changes[ACTIVE], 0)
        needs_every_pod = self._has_owned_pods or demand.has_controller or not demand.needs
        if active and needs_every_pod:
            self._success = None
            return
        if not active and changes[ACTIVE]:
            self._emptied = at
        if running or not (changes[SUCCEEDED] > 0 or changes[RUNNING] or (changes[ACTIVE] and not active)):
            return
        lost_spares = changes[SUCCEEDED] <= 0
        is_enough = self._run_or_have_succeeded(needed) and (demand.has_minimum or not lost_spares)
        if self._success is None and is_enough and not demand.is_service:
            self._success, self._later_pods = _Success(at, lost_spares), 0

    def _lacks_node_for_next_completion(self, demand: DatedDemand) -> bool:
        active, bound, _, succeeded, *_ = self._counts
        return succeeded > 0 and demand.needs_all and bound < min(active, demand.needs, self._first_size)

    def _is_rollout(self, at: int) -> bool:
        """Whether a running service lacks Pods for another reason than a stop."""
        if not (self.periods and self.periods[-1].activity is Activity.RUNS):
            return False
        earlier = bisect_left(self._stops, at - _REACTION_US, key=_time_of)
        return earlier == bisect_right(self._stops, at + SECOND, key=_time_of)

    def _needed_pods(self, demand: DatedDemand) -> int:
        """Return how many Pods must run or have succeeded."""
        active, _, _, succeeded, vacant, *_ = self._counts
        needed = demand.needs or active + vacant + succeeded
        if self.started is not None and not demand.has_minimum:
            # With more completions than Pods at once, each success calls for a further Pod.
            needed = min(needed + succeeded if demand.needs else needed, self._most_done)
        has_gang_grown = demand.gang_needs > self._first_size
        return max(needed, demand.gang_needs if has_gang_grown else 1)

    def _activity_between_runs(self, demand: DatedDemand, *, has_nodes: bool) -> Activity:
        active, bound, running, *_ = self._counts
        has_started = self.started is not None
        if demand.is_scaled_to_zero:
            return Activity.IDLE
        if demand.is_paused:
            return Activity.SUSPENDED
        if has_nodes and running < bound:
            return Activity.STARTS
        if running < active or demand.is_held or not has_started:
            return Activity.LACKS_NODES
        wants_further_pods = not active and demand.has_controller and demand.wanted > 0
        lacks_pods = wants_further_pods or not has_nodes
        return Activity.LACKS_PODS if self._most_done and lacks_pods else Activity.IDLE

    @property
    def _demand(self) -> DatedDemand:
        return self._demands[self._counts[DEMAND]]

    def _pods_so_far(self) -> list[PodLife]:
        now = self.periods[-1].since
        return [pod for pod in self._pods if pod.created <= now]

    def _ending(self, reported: Ending | None) -> Ending | None:
        """Return how the job ended, and a time by which it had. The first rule that applies decides."""
        if reported is not None and reported.is_result:
            return reported
        last = self.periods[-1]
        demand = self._demand
        ending = reported
        if ending is None and self._has_ended_with_its_pods():
            was_deleted = demand.needs > 0 or any(pod.was_deleted for pod in self._pods_so_far())
            is_gone = was_deleted and not demand.has_object
            ending = Ending(last.since, LifeState.DELETED if is_gone else LifeState.UNKNOWN)
        if ending is None and last.activity is Activity.IDLE and not demand.is_scaled_to_zero:
            ending = Ending(last.since, LifeState.UNKNOWN)
        return self._failure_of_pods(ending) or self._success_of_pods(ending) or ending

    def _has_ended_with_its_pods(self) -> bool:
        """Whether the job has no Pods, and no object that would make or await further Pods."""
        demand = self._demand
        if self._counts[ACTIVE] or demand.has_controller or demand.is_held or demand.awaits_pods:
            return False
        return self.bound is not None or not demand.needs or not demand.has_object

    def _failure_of_pods(self, ending: Ending | None) -> Ending | None:
        """A controller or a queue may try again, so then only a status reports a failure."""
        demand = self._demand
        if self._counts[ACTIVE] or demand.has_controller or demand.is_held:
            return None
        since = -1 if self._success is None else self._success.at
        last_pods = [member[-1] for member in members_of(self._pods_so_far()) if member[-1].created > since]
        if not any(pod.phase == "Failed" and not pod.was_deleted for pod in last_pods):
            return None
        last = max(last_pods, key=lambda pod: pod.ended or 0)
        if last.was_deleted or (ending is not None and ending.at < self._emptied):
            return None
        return Ending(self._emptied, LifeState.FAILED)

    def _success_of_pods(self, ending: Ending | None) -> Ending | None:
        """A job has not succeeded if its own deletion has ended its last Pods."""
        success = self._success
        if (
            success is None
            and self._have_all_pods_succeeded()
            and (ending is None or ending.at >= self._emptied)
        ):
            return Ending(self._emptied, LifeState.SUCCEEDED)
        if success is None or ending is None or ending.at < success.at:
            return None
        was_taken_down = ending.state is LifeState.DELETED and ending.at - success.at <= SLOW_END_US
        return None if success.lost_spares and was_taken_down else Ending(ending.at, LifeState.SUCCEEDED)

    def _have_all_pods_succeeded(self) -> bool:
        """Those that a group lacks for its minimum may have been deleted before the log began."""
        demand = self._demand
        if self._counts[ACTIVE] or demand.has_controller or demand.is_held:
            return False
        pods = self._pods_so_far()
        return bool(pods) and all(pod.has_succeeded for pod in pods)
