"""The periods in which a job waited and ran, and the sentence about them that opens its story.

A job runs while the Pods that it needs are on nodes or have succeeded, by the rule of `job_state_of`. A gang
needs its minimum. Another job needs all its Pods, including those whose creation is refused. Neither runs
while containers cannot start. A job waits if it does not run while it has pending Pods, has no Pods yet, or
is in a wait of its story. A Pod whose node is chosen is pending until it is bound. All times are the log's.
A Pod runs only until its stop, however long it takes to end.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import groupby, pairwise
from typing import Final, NamedTuple

from msgspec import UNSET

from ganger.domain.findings.finding import Stage
from ganger.domain.findings.stops import Stop
from ganger.domain.job_life import JobState, job_state_of, min_pods_of_tree
from ganger.domain.kube.ages import format_two_units
from ganger.domain.kube.times import SECOND
from ganger.domain.log import events as ev
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import COMPOSITE, Group
from ganger.domain.state.stored_manifests import read_group
from ganger.domain.workloads.stops.merging import SLOW_END_US
from ganger.history.lives import ObjectLife
from ganger.why.story.event_runs import ON_NODE, PENDING, SUCCEEDED, EventRun, PodChange
from ganger.why.story.steps import StoryStep, final_event

_HELD_BACK, _CANNOT_START, _MINIMUM = "held back", "cannot start", "minimum"
_NOT_CREATED: Final = "not created"
_STOPPED: Final = "stopped"
_WAIT_COUNTERS: Final = {Stage.STARTUP: _CANNOT_START, Stage.CREATION: _NOT_CREATED}
_GROUP_CHANGES: Final = (
    ev.PodGroupAdded,
    ev.PodGroupUpdated,
    ev.CompositePodGroupAdded,
    ev.CompositePodGroupUpdated,
)
_NOTABLE_US: Final = 60 * SECOND
"""The summary mentions so long a time with only some Pods on nodes, however long the job ran."""
_SEEN_LATE_US: Final = 5 * SECOND
"""An object that is so much older than its first event was created while the log did not follow it."""


class Period(NamedTuple):
    """A time in which a job's Pods do not change. `is_partial` means that only some of them had nodes."""

    since: int
    until: int
    runs: bool = False
    waits: bool = False
    has_nodes: bool = False
    is_partial: bool = False

    @property
    def length(self) -> int:
        return max(self.until - self.since, 0)


def periods_of(
    life: ObjectLife,
    runs: Sequence[EventRun],
    steps: Sequence[StoryStep],
    now: int,
    *,
    is_gang: bool,
    stops: Sequence[Stop] = (),
) -> Iterator[Period]:
    """Yield the periods of a life until `now`. If the job has ended, the last one is empty, at its end."""
    end, levels = final_event(runs, life.deletion), Counter[str]()
    until = now if end is None else end.at
    deltas = sorted(each for each in _counter_deltas_over_time(life, runs, steps, stops) if each[0] <= until)
    moments = [(at, list(changes)) for at, changes in groupby(deltas, lambda each: each[0])]
    for (at, changes), (following, _) in pairwise([*moments, (until, [])]):
        for _, name, step in changes:
            levels[name] += step
        has_nodes = levels[ON_NODE] > 0
        placed = levels[ON_NODE] + levels[SUCCEEDED]
        missing = levels[PENDING] + levels[_NOT_CREATED]
        needs = levels[_MINIMUM] if is_gang else placed + missing
        state = job_state_of(needs, placed, 0 if levels[_CANNOT_START] else placed)
        is_running = has_nodes and state is JobState.RUNNING
        is_waiting = not is_running and any((missing, levels[_HELD_BACK], levels[_CANNOT_START]))
        is_partial = has_nodes and (missing > 0 or placed < needs)
        yield Period(at, following, is_running, is_waiting, has_nodes, is_partial)
    if end is not None:
        yield Period(until, until)


def with_gaps_as_waits(periods: Sequence[Period], stops: Sequence[Stop]) -> list[Period]:
    """Count the time until lost Pods are replaced as a wait, after a stop or below a gang's minimum.

    The time in which a job is only taken down is no wait.
    """
    stop_times = sorted(stop.at for stop in stops)
    marked = list(periods)
    goes_on = bool(periods) and periods[-1].has_nodes
    for index, period in reversed(list(enumerate(periods))):
        if period.runs or period.waits:
            goes_on = True
            continue
        first_recent = bisect_left(stop_times, period.since - SLOW_END_US)
        follows_stop = first_recent < bisect_left(stop_times, period.until)
        if goes_on and (follows_stop or period.is_partial):
            marked[index] = period._replace(waits=True)
    return marked


def summarize_periods(life: ObjectLife, runs: Sequence[EventRun], periods: Sequence[Period]) -> str:
    """Return a sentence such as `waited 9d19h, and ran for 3m5s`."""
    waited, ran = (
        sum(each.length for each in periods if each.waits),
        sum(each.length for each in periods if each.runs),
    )
    partly, last = sum(each.length for each in periods if each.is_partial), [Period(0, 0), *periods][-1]
    starts, is_off_nodes = 0, True
    for each in periods:
        starts += each.runs and is_off_nodes
        is_off_nodes = not each.has_nodes or (is_off_nodes and not each.runs)
    late = life.events[0].at - (life.created or life.events[0].at)
    if late >= _SEEN_LATE_US and waited + ran < SECOND:
        return "waits" if last.waits else "runs" if last.runs else "neither waits nor runs"
    was_bound = any(each.stage == ON_NODE for run in runs for each in run.pod_changes)
    starts = starts or (was_bound and not (partly or last.waits))
    text = _describe_wait_and_run(
        waited, ran, starts, is_running=last.runs, is_waiting=last.waits, is_seen_late=late >= _SEEN_LATE_US
    )
    if partly >= max(SECOND, min((waited + ran) // 10, _NOTABLE_US)):
        text += f"; for {format_two_units(partly)}, only some of its Pods had nodes"
    if late >= _SEEN_LATE_US:
        return f"{text}; the log lacks its first {format_two_units(late)}"
    return text


def _describe_wait_and_run(
    waited: int, ran: int, starts: int, *, is_running: bool, is_waiting: bool, is_seen_late: bool
) -> str:
    wait, run = format_two_units(waited), format_two_units(ran)
    if not starts:
        if is_waiting:
            return f"has waited at least {wait}" if waited >= SECOND else "waits"
        return f"waited {wait}, and never started" if waited >= SECOND else "never started"
    if waited >= SECOND:
        first = f"waited {wait}, and "
    elif is_seen_late:
        first = ""  # it may have waited before the log began
    else:
        first = "started at once, and "
    if is_running and ran < SECOND:
        return f"{first}runs"
    run = f"at least {run}" if is_running else run
    length = f"for {run}" if starts == 1 else f"{starts} times, for {run} in all"
    if is_waiting:
        in_all = f"; it has waited at least {wait} in all" if waited >= SECOND else ""
        return f"ran {length}, and waits again{in_all}"
    return f"{first}{'has run' if is_running else 'ran'} {length}"


def _counter_deltas_over_time(
    life: ObjectLife, runs: Sequence[EventRun], steps: Sequence[StoryStep], stops: Sequence[Stop]
) -> Iterator[tuple[int, str, int]]:
    """Yield (time, counter, delta) for the numbers of Pods in each state and of waits, and for minCount."""
    stages: dict[str, str | None] = {}
    pods = sorted(change for run in runs for change in run.pod_changes)
    minimum = 0
    for at, new_minimum in _minimums_over_time(runs):
        yield at, _MINIMUM, new_minimum - minimum
        minimum = new_minimum
    losses = [stop for stop in stops if not stop.is_in_place and stop.at >= life.events[0].at]
    yield from _deltas_until_replacements(losses, runs)
    for _, at, pod, stage in _with_ends_at_stops(pods, losses):
        if stage is None and stages.get(pod) == SUCCEEDED:
            continue
        for name, step in ((stages.get(pod), -1), (stage, 1)):
            if name is not None and stages.get(pod) != stage:
                yield at, name, step
        stages[pod] = stage
    if pods:
        yield from ((life.events[0].at, _HELD_BACK, 1), (pods[0][1], _HELD_BACK, -1))
    for each in (one for step in steps for one in (step, *step.repeats)):
        periods = [(one.since.at, one.end, _HELD_BACK) for one in each.unrefused]
        if each.stage is not None:
            periods.append((each.first_event.at, each.end, _WAIT_COUNTERS.get(each.stage, _HELD_BACK)))
        for since, end, name in periods:
            yield since, name, 1
            if end is not None:
                yield end.at, name, -1


def _minimums_over_time(runs: Sequence[EventRun]) -> Iterator[tuple[int, int]]:
    """Yield the time and the fewest Pods that a group needs, at each change of it or of a group below it."""
    root = None
    below: dict[str | None, dict[str, Group]] = {}

    def tree_of(group: Group) -> Tree:
        children = below.get(group.key, {}).values() if group.kind == COMPOSITE else ()
        return Tree(group, tuple(map(tree_of, children)))

    for run in runs:
        if run.is_of_others or not isinstance(run.payloads[0], _GROUP_CHANGES):
            continue
        for change in run.payloads:
            if isinstance(change, _GROUP_CHANGES) and change.object is not UNSET:
                group = read_group(change.object, ev.kind_of(change), arrival=0, created_us=0)
                if run.is_of_subject:
                    root = group
                else:
                    below.setdefault(group.parent, {})[group.subject] = group
        if root is not None:
            yield run.first.at, min_pods_of_tree(tree_of(root))


def _with_ends_at_stops(changes: Sequence[PodChange], stops: Sequence[Stop]) -> Iterator[PodChange]:
    """Yield the changes of Pods, and an end for each Pod that is still on its node at its stop."""
    ends = (PodChange(stop.position, stop.at, name, _STOPPED) for stop in stops for name in stop.pods)
    latest: dict[str, PodChange] = {}
    for change in sorted([*changes, *ends], key=lambda each: (each.at, each.position)):
        if change.stage != _STOPPED:
            latest[change.pod.partition("/")[2]] = change
            yield change
        elif (before := latest.get(change.pod)) and before.stage == ON_NODE:
            yield change._replace(pod=before.pod, stage=None)


def _deltas_until_replacements(
    stops: Sequence[Stop], runs: Sequence[EventRun]
) -> Iterator[tuple[int, str, int]]:
    """Count a Pod as missing from each stop until the next creation of a Pod, if that follows soon."""
    creations = sorted(
        change.at for run in runs if isinstance(run.payloads[0], ev.PodAdded) for change in run.pod_changes
    )
    for stop in stops:
        following = bisect_left(creations, stop.at)
        if following < len(creations) and creations[following] - stop.at <= SLOW_END_US:
            yield stop.at, _NOT_CREATED, 1
            yield creations[following], _NOT_CREATED, -1
