"""A cluster over time: what its nodes have, what is in use and what waits; and the windows of charts.

Round times let answers share their work: two charts of the same day have moments in common, and the log has
cached the totals at most of them (`worker.past_totals`). The others are folded once, and then cached.
"""

from collections import deque
from collections.abc import Container, Iterable, Iterator, Sequence
from itertools import chain, count
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from ganger.domain.errors import BadRequest
from ganger.domain.kube.gpu_names import is_gpu
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP, WORKLOAD, Kind, not_found_error
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, rfc3339_micro
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.domain.state.totals import ResourceTotals, Totals, totals_of
from ganger.history.attempts import AttemptInTime
from ganger.history.excerpt import Excerpt, ExcerptBound
from ganger.history.gaps import gap_notes
from ganger.history.lookup.find import with_date_of_cut
from ganger.history.namesakes import NameSpan, span_of_name
from ganger.history.node_users import NodesHeld, attempts_and_node_users_of
from ganger.history.times.moments import Moment, log_start_time
from ganger.history.times.present import present_time, stopped_recorder_notes
from ganger.interpreting.describing.contention import wait_start_time
from ganger.store.chain import StoredEvent
from ganger.store.errors import DamagedEvent
from ganger.store.log_reader import MAX_POSITION
from ganger.store.skipped_damage import skip_or_raise, skipping_damage
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import record_of
from ganger.worker.past_totals import TotalsBetween

MIN_POINTS: Final = 2
MAX_POINTS: Final = 1_000
DEFAULT_POINTS: Final = 100

DAY: Final = 86_400 * SECOND
"""The usual length of a timeline."""

GPU_CARDS: Final = "GPU cards"
"""The name of the chart of `gpus`."""

_STEPS_S: Final = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1_800, 3_600, 7_200, 10_800, 21_600, 43_200)
"""The distances between two points in time, in seconds; longer ones are whole days."""


class TimelinePart(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Base of all parts of a timeline."""


class ResourceInTime(TimelinePart, frozen=True, kw_only=True):
    """Amounts in base units: cpu in millicores, memory in bytes, devices as counts."""

    allocatable: int
    """What all nodes offer."""
    in_use: int
    """What the Pods on nodes request."""
    waiting: int
    """What pending Pods request."""


class GpusInTime(TimelinePart, frozen=True, kw_only=True):
    """GPUs in cards, as `report` counts them: with claims, and with a slice as its share of a card."""

    allocatable: int | float
    in_use: int | float
    waiting: int | float
    """What jobs request and lack, also jobs without Pods, unless a user has suspended them."""


class RunningAndWaiting(TimelinePart, frozen=True, kw_only=True):
    """How many have Pods on nodes, and how many have pending Pods. A gang can have both."""

    running: int
    waiting: int


class TimelineMoment(TimelinePart, frozen=True, kw_only=True):
    """One sample of a cluster."""

    position: int
    time: str
    resources: dict[str, ResourceInTime]
    """By name: cpu, memory, and each extended resource that the cluster offers in some sample."""
    gangs: RunningAndWaiting
    """How many gangs run and wait."""
    pods: RunningAndWaiting
    """How many Pods run and wait."""
    gpus: GpusInTime | UnsetType = UNSET
    """Left out for a user who does not see all namespaces, and if the timeline's `notes` say so."""

    @property
    def gpus_differ_from_resources(self) -> bool:
        if (gpus := self.gpus) is UNSET:
            return False
        devices = [each for name, each in self.resources.items() if is_gpu(name)]
        return (gpus.allocatable, gpus.in_use, gpus.waiting) != (
            sum(each.allocatable for each in devices),
            sum(each.in_use for each in devices),
            sum(each.waiting for each in devices),
        )


class Timeline(TimelinePart, frozen=True, kw_only=True):
    """The use of a cluster over time, and what happened to one gang or Pod meanwhile."""

    step_seconds: int
    """The time between two samples. The last sample is at the end of the period, and can be closer."""
    moments: tuple[TimelineMoment, ...]
    """The samples, the oldest first."""
    object: str | None = None
    """The subject of the gang or Pod that was asked about, or None."""
    job: str | UnsetType = UNSET
    """The subject of the job that was asked about, if it has no gang. `object` is then one of its Pods."""
    attempts: tuple[AttemptInTime, ...] = ()
    """The newest 1,000 scheduling attempts of `job`, or else of `object`."""
    more_attempts: int = 0
    """How many attempts are left out."""
    held: tuple[NodesHeld, ...] = ()
    """The 100 largest jobs that were on suitable nodes while `object` waited."""
    more_held: int = 0
    """How many of these jobs are left out."""
    waiting_since: str | None = None
    """When that wait began, in RFC 3339."""
    notes: tuple[str, ...] = ()
    """Sentences about gaps of the record, and about what is not counted."""


class _Span(NamedTuple):
    """The time range of a timeline, with the totals and the State (None: the current one) at its end."""

    begin: Moment
    end: Moment
    totals: Totals
    state: State | None


@skipping_damage()
def build_timeline(
    cluster: ClusterView,
    since: Moment | None = None,
    until: Moment | None = None,
    *,
    points: int = DEFAULT_POINTS,
    about: tuple[Kind, str] | None = None,
    job: Ref | None = None,
) -> Timeline:
    """Sample the cluster's usage at up to `points` times between `since` and `until`.

    Samples fall on round times, plus the end. `until` defaults to `present_time`, and `since` to a day
    earlier, or to the start of the log.

    If `about` names an object, the range defaults to its first and last event (open-ended while it waits).
    Raises NotFound if it never existed. If the object stands for a `job`, the range and the attempts are
    those of the whole job.
    """
    if about is not None:
        about = resolve_logged_kind_and_key(cluster, *about)
        if job is None:
            since, until = lifetime_bounds(cluster, *about, since, until)
        else:
            since, until = _bounds_of_job(cluster, job, about, since, until)
    span = _resolve_time_range(cluster, since, until)
    begin, end = span.begin, span.end
    step = choose_sample_interval(begin.now, end.now, points)
    times = _step_multiples_between(begin.now, end.now, step)
    totals = [*_position_and_totals_at_times(cluster, times, end, step), (end.position, span.totals)]
    moments = _build_timeline_samples([*times, end.now], totals)
    story = None
    if about is not None:
        story = attempts_and_node_users_of(cluster, *about, begin, end, end=span.state, job=job)
    notes = gap_notes(cluster.log, begin.now, end.now)
    if notes:
        notes.append("What changed during a gap appears in the counts only when the gap ends.")
    notes += stopped_recorder_notes(cluster, end.now)
    answer = Timeline(step_seconds=step // SECOND, moments=tuple(moments), notes=tuple(notes))
    if about is None or story is None:
        return answer
    kind, key = about
    return replace(
        answer,
        object=f"{kind.name}/{key}",
        job=UNSET if job is None else job.subject,
        attempts=tuple(story.attempts),
        more_attempts=story.more_attempts,
        held=tuple(story.held),
        more_held=story.more_held,
        waiting_since=story.waiting_since,
    )


def sample_cluster_at_times(cluster: ClusterView, times: Sequence[int], step: int) -> list[TimelineMoment]:
    """Return the cluster's usage at each of the ascending `times`. Multiples of `step` use a cache."""
    with cluster.lock:
        cluster.refresh()
        head, totals = Moment(cluster.state.position, cluster.state.at), totals_of(cluster.state)
    past = list(
        _position_and_totals_at_times(cluster, [time for time in times if time < head.now], head, step)
    )
    since_head = [(head.position, totals)] * (len(times) - len(past))
    return _build_timeline_samples(times, past + since_head)


def cache_first_moment(cluster: ClusterView) -> None:
    """Store the totals at the log's start, which the chart of the whole log needs besides round times."""
    head = cluster.log.head()
    start = log_start_time(cluster.log)
    if start is not None and start < head.at:
        only_first = Moment(cluster.log.position_at(start), start)
        list(_position_and_totals_at_times(cluster, [start], only_first, step=1))


# The time of an answer


def resolve_logged_kind_and_key(cluster: ClusterView, kind: Kind, key: str) -> tuple[Kind, str]:
    """Return the kind and key under which the log has an object; a gang may be a CompositePodGroup.

    Raises NotFound if it never existed.
    """
    is_gang = kind in (POD_GROUP, WORKLOAD) and cluster.is_observed
    for each in (kind, POD_GROUP, COMPOSITE_POD_GROUP) if is_gang else (kind,):
        if next(cluster.log.history(f"{each.name}/{key}", limit=1), None) is not None:
            return each, key
    raise with_date_of_cut(cluster.log, not_found_error(kind, key.rpartition("/")[2]))


def lifetime_bounds(
    cluster: ClusterView, kind: Kind, key: str, since: Moment | None, until: Moment | None
) -> tuple[Moment, Moment | None]:
    """Default `since` and `until` to the first and last event of the object that has the name at `until`."""
    span = span_of_name(cluster, Ref.parse(f"{kind.name}/{key}"), None if until is None else until.position)
    return since or _first_moment(cluster, kind, key, span), until or last_moment(cluster, kind, key, span)


def _first_moment(cluster: ClusterView, kind: Kind, key: str, span: NameSpan) -> Moment:
    (first,) = cluster.log.history(f"{kind.name}/{key}", after=span.after, limit=1)
    return _moment_with_state(cluster, first)


def last_moment(cluster: ClusterView, kind: Kind, key: str, span: NameSpan) -> Moment | None:
    """Return the moment of an object's last event; None if it still waits."""
    with cluster.lock:
        cluster.refresh()
        record = record_of(cluster.state, kind.name, key) if span.until is None else None
        if isinstance(record, Pod | Group) and wait_start_time(cluster.state, record) is not None:
            return None
        until = span.until or cluster.state.position
    (last,) = cluster.log.history(f"{kind.name}/{key}", until=until, limit=1, newest_first=True)
    return _moment_with_state(cluster, last)


def _moment_with_state(cluster: ClusterView, event: StoredEvent) -> Moment:
    """Events before the start of a pruned log are carried: the log has no State for them."""
    base = cluster.log.head_before_start()
    return max(Moment(base.position, base.at), Moment(event.position, event.at))


def _bounds_of_job(
    cluster: ClusterView, job: Ref, member: tuple[Kind, str], since: Moment | None, until: Moment | None
) -> tuple[Moment, Moment | None]:
    """Return the `lifetime_bounds` of a member, with defaults that span the newest job of this name."""
    first, last = lifetime_bounds(cluster, *member, since, until)
    end = None if until is None else ExcerptBound(until.now, until.position)
    lives = Excerpt(cluster, job, until=end).object_lifetimes
    start = cluster.log.position_before_start()
    moments = [
        Moment(each.position, each.at) for life in lives[-1:] for each in life.events if each.position > start
    ]
    if last is not None:
        last = until or max([last, *moments])
    return since or min([first, *moments]), last


def _resolve_time_range(cluster: ClusterView, since: Moment | None, until: Moment | None) -> _Span:
    past = None
    if until is None:
        with cluster.lock:
            cluster.refresh()
            state = cluster.state
            end = Moment(state.position, present_time(cluster, since and since.now))
            totals = totals_of(state)
    else:
        past = cluster.last_readable_state(until.position)
        end, totals = until, totals_of(past)
    begins = log_start_time(cluster.log) or 0
    begin = Moment(0, end.now - DAY) if since is None else since
    if (begin.now, begin.position) > (end.now, end.position):
        raise BadRequest(
            f"the end, {rfc3339_micro(end.now)}, is before the start, {rfc3339_micro(begin.now)}"
        )
    if (begin.now, begin.position) < (begins, cluster.log.position_before_start()):
        begin = Moment(cluster.log.position_before_start(), min(begins, end.now))
    return _Span(begin, end, totals, past)


def choose_sample_interval(begin: int, end: int, points: int) -> int:
    """Return the shortest round interval, in microseconds, that needs fewer than `points` samples."""
    days = (DAY * factor * 10**power for power in count() for factor in (1, 2, 5))
    steps: Iterable[int] = chain((SECOND * step for step in _STEPS_S), days)
    return next(step for step in steps if len(_step_multiples_between(begin, end, step)) < points)


def _step_multiples_between(begin: int, end: int, step: int) -> range:
    """The multiples of `step` from `begin` on and before `end`."""
    return range(-(-begin // step) * step, end, step)


# Totals


def _build_timeline_samples(
    times: Sequence[int], totals: Sequence[tuple[int, Totals]]
) -> list[TimelineMoment]:
    offered = {name for _, each in totals for name in each.resources}
    return [_build_timeline_sample(time, *each, offered) for time, each in zip(times, totals, strict=True)]


def _build_timeline_sample(
    time: int, position: int, totals: Totals, offered: Container[str]
) -> TimelineMoment:
    return TimelineMoment(
        position=position,
        time=rfc3339_micro(time),
        resources=resource_amounts_in(totals, offered),
        gangs=RunningAndWaiting(running=totals.gangs_running, waiting=totals.gangs_waiting),
        pods=RunningAndWaiting(running=totals.pods_running, waiting=totals.pods_waiting),
    )


def resource_amounts_in(totals: Totals, also: Container[str]) -> dict[str, ResourceInTime]:
    """Return the amounts by resource. A resource that no node offers is included only if in `also`."""
    lacking = {
        name: ResourceTotals(waiting=amount) for name, amount in totals.not_offered.items() if name in also
    }
    return {
        name: ResourceInTime(allocatable=each.allocatable, in_use=each.in_use, waiting=each.waiting)
        for name, each in (totals.resources | lacking).items()
    }


def _position_and_totals_at_times(
    cluster: ClusterView, times: Sequence[int], end: Moment, step: int
) -> Iterator[tuple[int, Totals]]:
    """Yield the log position and the cluster's resource totals at each of `times`, before `end`."""
    if not times:
        return
    first = cluster.log.position_at(times[0])
    # The first time need not be a round one: a chart of the whole log begins where the log does.
    cached = deque(cluster.past_totals.load_samples(first, first, every=1))
    cached += cluster.past_totals.load_samples(first + 1, end.position, every=step)
    folded = _TotalsReplayer(cluster)
    for time in times:
        while cached and cached[0].next_at <= time:
            cached.popleft()
        known = cached[0] if cached and cached[0].at <= time else folded.totals_at(time)
        yield known.position, known.totals
    with cluster.saving_caches():
        cluster.past_totals.save_samples(folded.new)


class _TotalsReplayer:
    """Computes resource totals at ascending times by replaying the log. `new` has results to cache."""

    def __init__(self, cluster: ClusterView) -> None:
        self._cluster = cluster
        self._state: State | None = None
        self._last: TotalsBetween | None = None
        self.new: list[TotalsBetween] = []

    def totals_at(self, time: int) -> TotalsBetween:
        """Return the cluster's resource totals at `time`, which must not decrease between calls.

        An unreadable span counts like a gap of a record: it has the totals from just before the damage.
        """
        if self._last is not None and time < self._last.next_at:
            return self._last
        try:
            return self._replay_until(time)
        except DamagedEvent as damage:
            skip_or_raise(damage)
            state = self._state = self._cluster.state_at(damage.position - 1)
            next_at = time if damage.span is None else damage.span.before_us
            self._last = TotalsBetween(state.position, state.at, next_at, totals_of(state))
            return self._last

    def _replay_until(self, time: int) -> TotalsBetween:
        cluster, log = self._cluster, self._cluster.log
        position = log.position_at(time)
        state = self._state
        state = cluster.state_at(position) if state is None else cluster.advance_state(state, position)
        following = log.get(position + 1)
        next_at = MAX_POSITION if following is None else following.at
        self._state = state
        self._last = TotalsBetween(position, state.at, next_at, totals_of(state))
        if following is not None and position:
            self.new.append(self._last)
        return self._last


# The time that a chart shows: that of the whole log, that of a gang's wait, or a part of them.


MIN_WINDOW: Final = 2 * SECOND
"""The shortest window to which a chart zooms."""

_MIN_LEAD_TIME: Final = 7_200 * SECOND
"""A chart has at least so much time before a wait: then the jobs started which have the nodes."""


class TimeWindow(NamedTuple):
    """A time range in microseconds, with both ends included."""

    begin: int
    end: int

    @property
    def length(self) -> int:
        return self.end - self.begin

    def contains(self, time: int) -> bool:
        return self.begin <= time <= self.end

    def extended_to(self, time: int) -> TimeWindow:
        return TimeWindow(min(self.begin, time), max(self.end, time))

    def clamp(self, time: int) -> int:
        return min(max(time, self.begin), self.end)

    def subwindow(self, begin: int, length: int) -> TimeWindow:
        """Return a window of `length` from `begin`, shifted and shortened to fit inside this window."""
        length = min(max(length, MIN_WINDOW), self.length)
        begin = min(max(begin, self.begin), self.end - length)
        return TimeWindow(begin, begin + length)


class GangTimeline(NamedTuple):
    created: int
    attempts: Sequence[AttemptInTime]
    window: TimeWindow


def window_from_log_start_to_now(cluster: ClusterView) -> TimeWindow:
    now = max(present_time(cluster), cluster.log.head().at)
    begins = log_start_time(cluster.log)
    return TimeWindow(now if begins is None else begins, now)


def chart_window_of_log(cluster: ClusterView, possible: TimeWindow) -> TimeWindow:
    """Return a chart's time window for the whole log, with a small margin after the last event.

    `possible` limits the window; get it from `window_from_log_start_to_now`.
    """
    return _window_with_end_margin(possible.begin, cluster.log.head().at, possible)


def chart_window_around_wait(begin: int, end: int, possible: TimeWindow) -> TimeWindow:
    return _window_with_end_margin(
        possible.clamp(begin - max((end - begin) // 2, _MIN_LEAD_TIME)), end, possible
    )


def _window_with_end_margin(begin: int, end: int, possible: TimeWindow) -> TimeWindow:
    """Return `begin` to `end` plus a margin, so that a chart shows the state after the last event."""
    return TimeWindow(begin, possible.clamp(max(end + (end - begin) // 10, begin + MIN_WINDOW)))
