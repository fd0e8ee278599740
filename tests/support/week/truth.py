"""What a week did to each job. Times are in seconds, and `NEVER` stands for what has not happened.

The player of a week writes the fields. All else follows from them by brute force, without ganger's code.
"""

from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import pairwise, zip_longest
from math import inf
from typing import NamedTuple

NEVER = inf
TEARDOWN_S = 11 * 60
"""A job that loses its Pods, and ends within this time without running again, was not waiting."""


class Span(NamedTuple):
    since: float
    until: float


class TruePeriod(NamedTuple):
    activity: str
    """`waiting`, `running`, `suspended` or `teardown`."""
    since: float
    until: float


def total_length(spans, now):
    return sum(min(each.until, now) - each.since for each in spans)


class Demand(NamedTuple):
    """What each Pod of a job needs."""

    gpus: int
    millicores: int = 0
    selector: tuple[tuple[str, str], ...] = ()
    is_queued: bool = False


@dataclass
class Room:
    """The free capacity of a node."""

    labels: dict[str, str]
    gpus: int
    millicores: int

    def is_selected_by(self, demand):
        return self.labels.items() >= set(demand.selector)

    def places_for(self, demand):
        if not self.is_selected_by(demand):
            return 0
        by_cpu = self.millicores // demand.millicores if demand.millicores else inf
        return max(min(self.gpus // demand.gpus, by_cpu), 0)


@dataclass(eq=False)
class TrueOperation:
    name: str
    writer: str | None
    began: float
    ended: float = NEVER
    changes: list[tuple[float, str]] = field(default_factory=list)
    """The time and the object of each change."""
    taken_back: float = NEVER

    def __repr__(self):
        return f"{self.name} of {datetime.fromtimestamp(self.began, UTC):%FT%TZ}"


class Capacity(NamedTuple):
    """What the cluster would offer at a time if all jobs had ended. `operation` was under way."""

    at: float
    operation: TrueOperation | None
    rooms: list[Room]
    gpu_quotas: dict[str, float]
    queue_quota: int

    def suffices_for(self, job):
        return job.size <= self.places_for(job)

    def places_for(self, job):
        quota = self.queue_quota if job.demand.is_queued else self.gpu_quotas[job.namespace]
        return min(self.places_on_nodes(job) * job.demand.gpus, quota) // job.demand.gpus

    def places_on_nodes(self, job):
        return sum(each.places_for(job.demand) for each in self.rooms)


@dataclass(eq=False)
class TruePod:
    name: str
    member: int
    created: float
    group: str | None = None
    bound: float = NEVER
    running: float = NEVER
    down: float = NEVER
    """When it ended, was told to end, or lost its node."""
    released: float = NEVER
    """When it got its last phase, or disappeared."""
    has_succeeded: bool = False

    def counts_at(self, at):
        return self.has_succeeded or at < self.down


@dataclass
class TrueStop:
    at: float
    cause: str
    pods: list[TruePod]
    """All Pods that went down, or whose container was restarted."""
    preemptor: str | None = None
    is_fatal: bool = False
    is_hidden: bool = False
    """Whether it happened in a gap that lost its events."""


@dataclass(eq=False)
class TrueJob:
    kind: str
    namespace: str
    name: str
    created: float
    size: int
    """How many Pods it wanted at once, before any scaling."""
    pod_gpus: int
    needs: dict[float, int]
    """How many Pods it needs, from each time on."""
    admitted: float = NEVER
    ended: float = NEVER
    deleted: float = NEVER
    has_succeeded: bool = False
    pods: list[TruePod] = field(default_factory=list)
    stops: list[TrueStop] = field(default_factory=list)
    suspensions: list[float] = field(default_factory=list)
    resumptions: list[float] = field(default_factory=list)
    rejections: set[float] | None = field(default_factory=set)
    """When a scheduler refused its Pods. None if the week does not play the scheduler."""
    refusals: list[tuple[str, float]] = field(default_factory=list)
    """The stage and the time of each refusal by Kueue or by the API server."""
    is_too_large: bool = False
    lag: float = 0
    """By how much the log may misdate what happened to it, as in a gap."""
    demand: Demand | None = None

    @property
    def subject(self):
        return f"{self.kind}/{self.namespace}/{self.name}"

    @property
    def has_hidden_stop(self):
        return any(each.is_hidden for each in self.stops)

    @property
    def bound(self):
        return self._first_time_with_enough("bound", self.created)

    @property
    def started(self):
        return self._first_time_with_enough("running", self.created)

    @property
    def is_running(self):
        return any(each.until == NEVER for each in self.runs())

    def runs(self):
        """Return the runs. One ends with the job, a suspension, or a stop that leaves too few Pods."""
        ends = [
            self.ended,
            *self.suspensions,
            *(each.at for each in self.stops if self._leaves_too_few(each)),
        ]
        runs = []
        since = self.started
        while since < self.ended:
            until = min(each for each in ends if each > since)
            runs.append(Span(since, until))
            since = self._first_time_with_enough("running", until)
        return runs

    def periods(self):
        """Return what the job did from its creation to its end. Unless it ran or was suspended, it waited."""
        runs = self.runs()
        pauses = [Span(*each) for each in zip_longest(self.suspensions, self.resumptions, fillvalue=NEVER)]
        edges = {self.created, self.ended, *(at for each in runs + pauses for at in each if at < self.ended)}
        periods = []
        for since, until in pairwise(sorted(edges)):
            if any(each.since <= since < each.until for each in runs):
                activity = "running"
            elif any(each.since <= since < each.until for each in pauses):
                activity = "suspended"
            else:
                activity = "waiting"
            periods.append(TruePeriod(activity, since, until))
        if [each.activity for each in periods[-2:]] == ["running", "waiting"]:
            is_teardown = self.ended - periods[-1].since <= TEARDOWN_S
            periods[-1] = periods[-1]._replace(activity="teardown" if is_teardown else "waiting")
        return periods

    def spans_of(self, activity):
        return [Span(each.since, each.until) for each in self.periods() if each.activity == activity]

    def wait_columns(self, now):
        """Return the seconds in each column of a report. A second is in the first that has not ended."""
        ends = {
            "queue": self.admitted,
            "scheduling": self.bound,
            "startup": self.started,
            "afterStops": NEVER,
        }
        columns = dict.fromkeys(ends, 0)
        for since, until in self.spans_of("waiting"):
            counted = since
            for column, end in ends.items():
                reached = max(counted, min(end, until, now))
                columns[column] += reached - counted
                counted = reached
        return columns

    def gpu_seconds(self, window):
        lengths = (min(each.released, window.until) - max(each.bound, window.since) for each in self.pods)
        return self.pod_gpus * sum(max(each, 0) for each in lengths)

    def gpu_seconds_lost(self, stop):
        """Return the GPU time of a stop's Pods since their binding, or since their previous stop."""
        seconds = 0
        for pod in stop.pods:
            earlier = [each.at for each in self.stops if each.at < stop.at and pod in each.pods]
            seconds += stop.at - max([pod.bound, *earlier])
        return self.pod_gpus * seconds

    def _leaves_too_few(self, stop):
        return not self.has_enough("running", stop.at)

    def _first_time_with_enough(self, stage, since):
        times = [getattr(each, stage) for each in self.pods]
        return min((at for at in times if at >= since and self.has_enough(stage, at)), default=NEVER)

    def has_enough(self, stage, at):
        needs = self.needs[max(each for each in self.needs if each <= at)]
        return sum(getattr(each, stage) <= at and each.counts_at(at) for each in self.pods) >= needs


@dataclass(eq=False)
class TrueSeries:
    """The runs of one job, which are all equal."""

    namespace: str
    size: int
    demand: Demand
    runs: list[TrueJob] = field(default_factory=list)
    cron_job: str | None = None
    is_suspended: bool = False

    @property
    def subject(self):
        return self.cron_job or self.runs[-1].subject

    @property
    def has_next_run(self):
        if self.is_suspended:
            return False
        return bool(self.cron_job) or any(each.started < NEVER for each in self.runs)


@dataclass
class Truth:
    began: float
    now: float
    jobs: list[TrueJob] = field(default_factory=list)
    lost_gaps: list[Span] = field(default_factory=list)
    quiet_times: list[float] = field(default_factory=list)
    """Times that are in no gap and in no stop."""
    spare_node: str = ""
    """A node that works."""
    operations: list[TrueOperation] = field(default_factory=list)
    capacities: list[Capacity] = field(default_factory=list)
    """The capacity after each round of the scheduler. Only a week of operations has them, and `series`."""
    series: list[TrueSeries] = field(default_factory=list)

    def newest_jobs(self):
        """Return the job that each name stands for now."""
        return list({each.subject: each for each in self.jobs}.values())

    def last_started_before(self, job):
        earlier = [each for each in self.jobs[: self.jobs.index(job)] if each.subject == job.subject]
        return next((each for each in reversed(earlier) if each.started < NEVER), None)
