"""The projection of a log that reports are made of: one row for each run of a job, and the nodes over time.

Times are in microseconds, and GPUs in units of 1/CARD. A row depends on the events alone, never on when it is
read: what has not ended has the end None.
"""

import enum
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from operator import attrgetter
from typing import NamedTuple

import msgspec

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.taints import Taint
from ganger.domain.kube.times import LATEST
from ganger.interpreting.findings.stops import StopCause
from ganger.interpreting.gpus.cards import GpuNeed, Gpus
from ganger.interpreting.job_life import JobLifecycle, JobState, WaitDurations
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.interpreting.workloads.lives.pod_life import LOG_DELAY_US
from ganger.interpreting.workloads.lives.standings import JobPeriod


class GpuPeriod(msgspec.Struct, frozen=True, array_like=True, gc=False, omit_defaults=True):
    """A number of GPUs during a time span, from `begin` up to but excluding `end`.

    GPUs on a `node` have its `model`, and the `resource` by which the Pod requested them. Those of a shared
    `claim` are in the row of each Pod that uses them, until `split_shared_claim_gpus` has divided them.
    """

    begin: int
    end: int | None
    gpus: Gpus
    node: str = ""
    model: str = ""
    resource: str = ""
    claim: str = ""

    def lasts_beyond(self, time: int) -> bool:
        return self.end is None or self.end > time


class DatedStop(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A stop of a job. `lost` is what its Pods had used, in GPUs times microseconds."""

    at: int
    cause: StopCause
    lost: int


class MissingPast(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A job is known only from its objects at the time `until`, where a log was cut, and from later events.

    If it `may_have_run` with other Pods, the times in its row can be those of a later start.
    """

    until: int
    may_have_run: bool

    def certain_part_of(self, created: int, started: int) -> tuple[int, int]:
        """Return the part of the time before the first start that the whole log has in any case."""
        if self.may_have_run:
            return created, created
        if started == self.until:  # what happened just before the cut has the time of the cut
            started -= LOG_DELAY_US
        return max(created, min(created + LOG_DELAY_US, self.until)), started


class JobRow(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The report data of one run of a job. `id` distinguishes runs with the same name.

    Its times and its `stage` are those of its `JobLifecycle`. A job without a queue that was never suspended
    is admitted when it is created. `queue` is empty if it has none.
    """

    id: str
    kind: str
    namespace: str
    name: str
    queue: str
    gpus: Gpus
    created: int
    admitted: int | None = None
    bound: int | None = None
    started: int | None = None
    ended: int | None = None
    preempted: tuple[int, ...] = ()
    """One time for each preemption of the job, however many Pods it lost."""
    allocated: tuple[GpuPeriod, ...] = ()
    """The GPUs that its bound Pods requested. Periods can overlap, and then add up."""
    lost: tuple[GpuPeriod, ...] = ()
    """The parts of `allocated` that ended in a preemption."""
    waiting: tuple[GpuPeriod, ...] = ()
    """The GPUs that it requested and did not have, except while a user had suspended it."""
    needs: int = 1
    """How many of its Pods need nodes for it to be `bound`."""
    stage: JobState = JobState.QUEUED
    serves: int | None = None
    """When the first replica of a service ran, which can be long before all did."""
    asks: tuple[GpuNeed, ...] = ()
    """The job could use a node that meets one of these needs. Without any, it could use every node."""
    labels: dict[str, str] = {}
    unknown: tuple[str, ...] = ()
    """The resources of its Pods whose share of a card is a guess."""
    stops: tuple[tuple[StopCause, int], ...] = ()
    """The number of its stops for each cause."""
    periods: tuple[JobPeriod, ...] = ()
    """When it waited, ran, was suspended and was idle. All its waits in a report are sums of these."""
    missing_past: MissingPast | None = None
    dated_stops: tuple[DatedStop, ...] = ()
    """Its stops, except those that only a counter shows."""

    @property
    def ref(self) -> Ref:
        return Ref(self.kind, self.namespace, self.name)

    @property
    def state(self) -> LifeState:
        return self.periods[-1].state if self.periods else LifeState.UNKNOWN

    @property
    def may_have_run_earlier(self) -> bool:
        return self.missing_past is not None and self.missing_past.may_have_run

    @property
    def has_started(self) -> bool | None:
        """Return whether the job has ever started; None if only its missing past could tell."""
        if self.started is not None:
            return True
        return None if self.may_have_run_earlier else False

    @property
    def known_start(self) -> int | None:
        """Return the time of the first start; None if there was no start, or if it may have been cut off."""
        if self.missing_past is None or self.started is None:
            return self.started
        if self.missing_past.may_have_run or self.started <= self.missing_past.until:
            return None
        return self.started

    @property
    def lifecycle(self) -> JobLifecycle:
        """A job that never starts is over once it wants no Pods, even if its Pods end later."""
        given_up = [each.since for each in self.periods[-1:] if each.ending and self.started is None]
        ended = min(filter(None, (*given_up, self.ended)), default=None)
        return JobLifecycle(self.created, self.stage, self.admitted, self.bound, self.started, ended)

    def waits(self) -> Iterator[tuple[int, int | None]]:
        return self.spans(PeriodActivity.WAITING)

    def spans(self, activity: PeriodActivity) -> Iterator[tuple[int, int | None]]:
        """Yield the beginning and the end of each such period that counts. The end is None while it lasts."""
        for index, period in enumerate(self.periods, 1):
            if period.activity is activity and not period.is_teardown:
                yield period.since, self.periods[index].since if index < len(self.periods) else self.ended

    @property
    def waits_after_stops(self) -> list[tuple[int, int | None]]:
        """Return the waits after the first start. A few follow no stop, but a resumption, for example.

        What looks like a wait in a `missing_past` may have been the run of a Pod that is gone.
        """
        first = LATEST if self.started is None else self.started
        if self.missing_past is not None:
            first = max(first, self.missing_past.until)
        return [(max(since, first), until) for since, until in self.waits() if (until or LATEST) > first]

    def known_wait(self, now: int) -> WaitDurations:
        """Return the waits before the first start. With a `missing_past`, they are lower bounds."""
        start = max(self.created, now) if self.started is None else self.started
        bound = start if self.bound is None else min(self.bound, start)
        admitted = bound if self.admitted is None else min(self.admitted, bound)
        first, last = self.created, start
        if self.missing_past is not None:
            first, last = self.missing_past.certain_part_of(first, last)
        parts = [0, 0, 0]
        for since, until in self.waits():
            for index, (begin, end) in enumerate(pairwise((first, admitted, bound, last))):
                parts[index] += max(min(until or now, end, last) - max(since, begin, first), 0)
        return WaitDurations(*parts)

    @property
    def first_gpu_model(self) -> str | None:
        """Return the model of the first GPUs that the job had; None if it had none."""
        return min(self.allocated, key=attrgetter("begin")).model if self.allocated else None


class NodeHealth(enum.IntEnum):
    """The health of a node. One that is not ready can also be cordoned."""

    SCHEDULABLE = 0
    CORDONED = 1
    NOT_READY = 2


class CapacityStep(msgspec.Struct, frozen=True, array_like=True, gc=False, omit_defaults=True):
    """A node's allocatable GPUs from a given time on. Of several steps at the same time, the last wins.

    Nodes older than the log count from time 0. `labels` has only the labels that jobs select by. `unknown`
    lists resources whose fraction of a GPU is guessed. See `Cards` for the other fields.
    """

    at: int
    gpus: Gpus
    node: str = ""
    model: str = ""
    health: NodeHealth = NodeHealth.SCHEDULABLE
    offers: tuple[tuple[str, int], ...] = ()
    labels: tuple[tuple[str, str], ...] = ()
    taints: tuple[Taint, ...] = ()
    by_resource: tuple[tuple[str, Gpus], ...] = ()
    unknown: tuple[str, ...] = ()


class Projection(NamedTuple):
    """The input of a report: job rows (sorted by creation, then id) and node capacity over a time range.

    `notes` describe missing data, such as the jobs that were deleted before a file was saved.
    """

    begin: int
    end: int
    jobs: Sequence[JobRow]
    capacity: Sequence[CapacityStep]
    notes: tuple[str, ...] = ()
    knows_free_gpus: bool = True
    is_snapshot: bool = False
    has_lost_pods: bool = False
    has_skipped_damage: bool = False
    is_past: bool = False
    """Whether it leaves out what the log has after `end`."""


def capacity_steps_with_periods(steps: Sequence[CapacityStep]) -> Iterator[tuple[CapacityStep, GpuPeriod]]:
    """Yield each change of a node's capacity with the period until the next one replaces it."""
    ends: dict[str, int] = {}
    for step in reversed(steps):
        if (end := ends.get(step.node)) is None or step.at < end:
            ends[step.node] = step.at
            yield step, GpuPeriod(step.at, end, step.gpus, step.node, step.model)


def capacity_periods(steps: Sequence[CapacityStep]) -> Iterable[GpuPeriod]:
    return (period for _, period in capacity_steps_with_periods(steps))
