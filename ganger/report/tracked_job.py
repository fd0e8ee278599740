"""A run of a job whose row can still change, with the counts of its Pods and the accounts of its past.

Its Pods are counted as they change, so that an event costs the same in a job of any size. What follows from
the counts is decided in `recompute_stage_and_demand`, once for all events with the same time. When the counts
allow a start, `job_life` tells whether and when it came. So a list gives the same row as a watch, as far as
it can.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from copy import copy
from itertools import product
from typing import Final

import msgspec
from msgspec.structs import replace

from ganger.domain.kube.times import LATEST, SECOND
from ganger.interpreting.findings.stops import Stop, StopSign
from ganger.interpreting.gpus.cards import GpuNeed, Gpus
from ganger.interpreting.job_life import JobLifecycle, JobState
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.interpreting.workloads.lives.account import JobAccount
from ganger.interpreting.workloads.lives.activity import Activity
from ganger.interpreting.workloads.lives.demand import (
    DatedDemand,
    demand_of,
    reported_start,
)
from ganger.interpreting.workloads.lives.pod_life import LifeStage, PodLife
from ganger.interpreting.workloads.lives.runs import JobLife, are_first_pods, job_life
from ganger.interpreting.workloads.lives.standings import JobPeriod, SteadyPeriod, whole_periods
from ganger.report.job_parts import TrackedPart
from ganger.report.pod_gpus import ALL_STAGES, PLACED, UNFINISHED, WANTED, WITH_ROOM, PodCounts, TrackedPod
from ganger.report.rows import GpuPeriod, JobRow, MissingPast

_SAME_PREEMPTION_US: Final = 60 * SECOND
"""Pods that are preempted within this time count as one preemption, unless they were bound after it."""


class JobGpuHistory(msgspec.Struct, array_like=True, gc=False):
    """A job's past preemptions and GPU usage, and the GPUs that it currently waits for (`wants`)."""

    preempted: list[int] = []
    allocated: list[GpuPeriod] = []
    lost: list[GpuPeriod] = []
    waiting: list[GpuPeriod] = []
    unknown: tuple[str, ...] = ()
    wants: Gpus = 0
    wants_since: int | None = None

    def add_pod_gpu_periods(self, pod: TrackedPod) -> None:
        for period in pod.gpu_usage_periods():
            _append_or_merge_period(self.allocated, period)
            if (pod.life.was_preempted or pod.lost_quota) and pod.released is not None:
                _append_or_merge_period(self.lost, period)
        if pod.life.node and pod.gpus.unknown:
            self.unknown = tuple(sorted({*self.unknown, *pod.gpus.unknown}))

    def record_if_preempted(self, pod: TrackedPod) -> None:
        if (at := pod.life.preempted) is None:
            return
        if not any(
            (pod.life.assigned or 0) <= each and abs(at - each) < _SAME_PREEMPTION_US
            for each in reversed(self.preempted)
        ):
            self.preempted.append(at)

    def set_wanted_gpus(self, gpus: Gpus, at: int) -> None:
        if gpus != self.wants:
            since = self.wants_since or 0
            if self.wants and since < at:
                self.waiting.append(GpuPeriod(since, at, self.wants))
            self.wants, self.wants_since = gpus, max(since, at)

    def drop_periods(self, ended_by: int) -> None:
        """Drop the periods that had ended by a time. The first allocation stays: it gives the job's model."""
        first = min(self.allocated, key=lambda each: each.begin, default=None)
        self.allocated = [each for each in self.allocated if each is first or each.lasts_beyond(ended_by)]
        self.lost = [each for each in self.lost if each.lasts_beyond(ended_by)]
        self.waiting = [each for each in self.waiting if each.lasts_beyond(ended_by)]

    def merge_from(self, other: JobGpuHistory) -> None:
        self.preempted += other.preempted
        self.allocated += other.allocated
        self.lost += other.lost
        self.unknown = tuple(sorted({*self.unknown, *other.unknown}))

    def copy(self) -> JobGpuHistory:
        periods = [*self.allocated], [*self.lost], [*self.waiting]
        return JobGpuHistory([*self.preempted], *periods, self.unknown, self.wants, self.wants_since)


def _append_or_merge_period(periods: list[GpuPeriod], new: GpuPeriod) -> None:
    """Append a GPU period, or add its GPUs to the last one if they differ in nothing else."""
    last = periods[-1] if periods and not new.claim else None
    if last is not None and last.node == new.node and replace(last, gpus=new.gpus) == new:
        periods[-1] = replace(new, gpus=last.gpus + new.gpus)
    else:
        periods.append(new)


_JOB: Final = BatchJobReader.declared.name


_LOOKS_WITH_FAILED_PODS: Final = 16

_STAGES: Final = {Activity.STARTS: JobState.STARTING, Activity.RUNS: JobState.RUNNING}


class TrackedJob(JobAccount[TrackedPart], kw_only=True):
    """A job whose report row can still change, with its Pods.

    `uid` is empty if the job is known only from labels. `life` has the first times at which it reached each
    stage. `changed`: the time of its last change. `awaited`: Pods not yet seen that own one of its members.
    `asks`: its Pods' GPU needs. `namespace_labels` date from when it was bound.
    """

    id: str
    uid: str
    life: JobLifecycle = msgspec.field(default_factory=lambda: JobLifecycle(0))
    pods: dict[str, TrackedPod] = msgspec.field(default_factory=dict)
    counts: PodCounts = msgspec.field(default_factory=PodCounts)
    accounts: JobGpuHistory = msgspec.field(default_factory=JobGpuHistory)
    changed: int = 0
    gpus: Gpus = 0
    needs: int = 1
    asks: tuple[GpuNeed, ...] = ()
    labels: dict[str, str] = msgspec.field(default_factory=dict)
    namespace_labels: Mapping[str, str] = msgspec.field(default_factory=dict)
    queue: str = ""
    local_queue: str = ""
    serves: int | None = None
    awaited: tuple[str, ...] = ()
    was_queued: bool = False
    is_service: bool = False
    size: int = 0
    """The most Pods that it has had at once before its start."""
    looks: int = 0
    """How often `job_life` was asked for its first start."""
    signs: tuple[StopSign, ...] = ()
    """The signs about the whole job."""
    deleted_pods: list[TrackedPod] = msgspec.field(default_factory=list)
    deleted_successes: int = 0
    kept_pods: int = 0
    """How many `deleted_pods` were left when it last forgot some of them."""
    unseen_pods: dict[str, PodLife] = msgspec.field(default_factory=dict)
    """By uid, the Pods of which the log has only Events."""
    has_one_pod: bool = False
    missing_past: MissingPast | None = None
    kept_periods: list[JobPeriod] = msgspec.field(default_factory=list)
    kept_until: int = 0
    """Before this time, `kept_periods` count, since it has forgotten Pods of that time."""

    @property
    def all_pods(self) -> list[TrackedPod]:
        return [*self.deleted_pods, *self.pods.values()]

    @property
    def top(self) -> TrackedPart | None:
        for part in self.parts.values():
            if part.is_top:
                return part
        return None

    @property
    def over(self) -> int | None:
        return None if (reported := self.reported) is None else reported.at

    @property
    def _is_held(self) -> bool:
        return self.demands[-1].is_held or self.counts.pods[LifeStage.GATED] > 0

    def whole_life(self, stops: Sequence[Stop] = (), *, ran: int | None = None) -> JobLife:
        """Return the job's life. Far from its stops, that may lack deleted Pods."""
        return self.life_with(
            [pod.life for pod in self.all_pods], stops, ran=ran, started_by=self.life.started
        )

    def periods_in(self, life: JobLife) -> list[JobPeriod]:
        """Return all periods of the job, given its `whole_life`."""
        later = whole_periods(each for each in life.periods if each.until > self.kept_until)
        if not self.kept_periods:
            return later
        kept, first = self.kept_periods, replace(later[0], since=self.kept_until)
        goes_on = (kept[-1].activity, kept[-1].ending) == (first.activity, first.ending)
        return [*kept, *([] if goes_on else [first]), *later[1:]]

    def keep_periods(self, life: JobLife, until: int) -> None:
        if until > self.kept_until:
            self.kept_periods = [each for each in self.periods_in(life) if each.since < until]
            self.kept_until = until

    def add_member(self, subject: str, member: TrackedPod | TrackedPart) -> None:
        if isinstance(member, TrackedPod):
            self.pods[subject] = member
            self.counts.add(member)
        else:
            self.parts[subject] = member
        self.note_creation(member.created, is_standing=isinstance(member, TrackedPart) and member.is_standing)

    def has_first_pods(self) -> bool:
        """Return whether the job's objects prove that it never had other Pods or containers."""
        if any(pod.life.cannot_start for pod in self.pods.values()):
            return False
        if self.subject in self.pods:
            return len(self.pods) == 1
        if (top := self.top) is None or self.is_old_service:
            return False
        lives = [pod.life for pod in self.pods.values()]
        return are_first_pods(lives, top.created, demand_of(self.parts.values(), 0).wanted)

    def may_have_run_unseen(self, watched_since: int) -> bool:
        """Whether a job that failed unwatched shows traces of a run. Its other Pods may be deleted."""
        if self.life.started is not None or (self.over or LATEST) >= watched_since:
            return False
        lives = [pod.life for pod in self.all_pods]
        return bool(lives or self.signs or self.unseen_pods) and all(each.started for each in lives)

    def owner_job_end_time(self, pod: TrackedPod) -> int:
        """Return when the Pod's Job ended, else LATEST. Needed for old logs, which lack Pod end times."""
        namespace = self.subject.split("/")[1]
        for kind, name, uid in pod.maker.owners:
            part = self.parts.get(f"{kind}/{namespace}/{name}") if kind == _JOB else None
            if part is not None and part.ended is not None and part.maker.owners[0].uid == uid:
                return part.ended
        return LATEST

    def cap_pod_end_times_at_job_end(self, pods: Iterable[TrackedPod]) -> None:
        """Limit the Pods' end times to that of their Job, since the log may have seen them late."""
        for pod in pods:
            if pod.released is not None and not pod.life.has_finish_time:
                pod.estimated_end = min(pod.released, self.owner_job_end_time(pod))

    def record_queue_preemption(self, at: int, group: str) -> None:
        """Record that a queue has taken back the quota of `group`."""
        self.accounts.preempted.append(at)
        for pod in self.pods.values():
            if pod.life.has_room and pod.group in (group, None) and (pod.life.assigned or 0) <= at:
                pod.lost_quota = True

    def recompute_stage_and_demand(self, now: int) -> None:
        """Decide what follows from the counts and the parts. `now` is the time of the log."""
        self.note_demand(now)
        demand = self.demands[-1]
        is_held = self._is_held
        had_nodes = self.life.bound is not None
        declared_gpus = self._declared_gpus()
        for part in self.parts.values():
            self.queue = part.queue or self.queue
            self.local_queue = part.local_queue or self.local_queue
        if self.deleted is None:
            self._update_size(demand, declared_gpus)
        if self.life.started is None:
            self._update_admission(is_held=is_held)
            self._update_first_start(demand)
        self._update_end(demand, is_held=is_held)
        if self.counts.undated:
            self._estimate_pod_end_times()
        # Once it was bound, Pods not yet created count only while a queue gates the job.
        awaited_gpus = declared_gpus if self.life.bound is None or is_held else 0
        self._update_gpu_demand(demand, awaited_gpus, had_nodes=had_nodes)

    def _declared_gpus(self) -> Gpus:
        """Return the GPUs that the job's objects want. The top object overrides those that it owns."""
        of_objects = of_groups = 0
        for part in self.parts.values():
            if part.is_group and (part.ended is None or self.life.started is None):
                of_groups += part.gpus
            elif part.ended is None:
                of_objects += part.gpus
        if (top := self.top) is not None and top.pods:
            of_objects = max(part.gpus for part in self.parts.values()) if top.is_composed else top.gpus
        return of_objects or of_groups

    def _update_size(self, demand: DatedDemand, declared_gpus: Gpus) -> None:
        """Update the job's GPUs: those that it wanted at its start, or else the most of its Pods at once."""
        pods = self.counts.pods_in(WANTED)
        gpus = self.counts.gpus_in(WANTED)
        if self.life.started is not None:
            if not declared_gpus:
                self.gpus = max(self.gpus, gpus)
            return
        self.size = max(self.size, pods)
        if gpus and pods >= (demand.wanted or self.size):
            self.gpus = gpus
        else:
            self.gpus = max(declared_gpus or self.gpus, gpus) or self.counts.gpus_in(ALL_STAGES)

    def _update_admission(self, *, is_held: bool) -> None:
        life = self.life
        admitted = max([0, *(part.admitted for part in self.parts.values())])
        if not self.was_queued and (admitted or (is_held and life.bound is None)):
            self.was_queued = True
            life.admitted = life.ended = None
        if life.admitted is None and not is_held:
            life.admitted = admitted or self.changed

    def _update_first_start(self, demand: DatedDemand) -> None:
        counts = self.counts
        needed = 1 if self.is_old_service else demand.needs or counts.pods_in(WANTED) or 1
        if self.life.bound is None:  # it needs no fewer because it is being deleted
            self.needs = needed if demand.needs or counts.placed else max(needed, self.needs)
        if self.is_service and self.serves is None and counts.ran:
            self.serves = self._start_of_first_replica()
        if self._pods_for_next_step() + self.deleted_successes >= needed:
            self.looks += 1
            self._take_first_times(self.whole_life())

    def _pods_for_next_step(self) -> int:
        """Return how many Pods may have had nodes at once; for a job that was bound, how many may have run.

        Failed Pods count only for the first looks, or a large job would read all its Pods at each event.
        """
        counts = self.counts
        if self.looks < _LOOKS_WITH_FAILED_PODS:
            return counts.placed if self.life.bound is None else counts.ran
        return counts.pods_in(PLACED) if self.life.bound is None else counts.running

    def _take_first_times(self, whole: JobLife) -> None:
        life = self.life
        life.bound, life.started = life.bound or whole.bound, whole.started
        life.admitted = life.admitted or life.bound

    def _start_of_first_replica(self) -> int | None:
        needs = min((part.needs for part in self.parts.values() if part.is_group and part.needs), default=1)
        lives = [pod.life for pod in self.pods.values()]
        return job_life(lives, [DatedDemand(needs=needs)], created=self.created).started

    def _update_end(self, demand: DatedDemand, *, is_held: bool) -> None:
        """Note when the job is gone with its last Pod, or that it goes on."""
        has_pods = self.counts.pods_in(UNFINISHED) > 0
        ended = None if has_pods else self._end_without_pods(is_held=is_held)
        if ended is not None or not self._has_only_stray_pods(demand):
            self.life.ended = ended

    def _has_only_stray_pods(self, demand: DatedDemand) -> bool:
        """Whether a gang has succeeded, and its later Pods are too few for another round."""
        counts = self.counts
        is_gang = self.top is not None and self.top.is_group
        successes = counts.pods[LifeStage.SUCCEEDED] + self.deleted_successes
        is_too_few = counts.pods_in(UNFINISHED) < demand.needs <= successes
        return is_gang and is_too_few and not counts.pods_in(WITH_ROOM)

    def _end_without_pods(self, *, is_held: bool) -> int | None:
        """Return when a job without Pods has ended; None if it will get Pods."""
        top = self.top
        if top is not None and (top.ended is not None or not top.is_group):
            return top.ended
        if self.demands[-1].awaits_pods and not self.deleted:
            has_ended = self.life.ended or (self.all_pods and self.whole_life().ending)
        else:
            has_ended = self.deleted or not self.parts or (self.life.bound is not None and not is_held)
        return (self.life.ended or self.changed) if has_ended else self.over

    def _update_gpu_demand(self, demand: DatedDemand, awaited_gpus: Gpus, *, had_nodes: bool) -> None:
        """Update the number of GPUs that the job is waiting for.

        A job first seen late is assumed to have waited for all its GPUs from creation to binding.
        """
        life = self.life
        accounts = self.accounts
        wanted = max(self.counts.gpus_in(UNFINISHED), awaited_gpus - self.counts.own[LifeStage.SUCCEEDED])
        if accounts.wants_since is None:
            accounts.wants = 0 if demand.is_paused else self.gpus
            accounts.wants_since = 0
        if life.bound is not None and not had_nodes:
            accounts.set_wanted_gpus(0, life.bound)
        is_over = demand.is_paused or self.deleted or life.ended is not None
        lacking = 0 if is_over else wanted - self.counts.gpus_in(WITH_ROOM)
        accounts.set_wanted_gpus(lacking, life.ended or self.changed)

    def _estimate_pod_end_times(self) -> None:
        """Estimate unknown Pod end times from the next Pod's creation, or else from the job's end."""
        creation_times = sorted(pod.created for pod in self.pods.values())
        undated = [
            (pod.life.assigned or 0, subject, pod) for subject, pod in self.pods.items() if pod.lacks_end_time
        ]
        for begin, subject, pod in sorted(undated):
            index, end = bisect_right(creation_times, begin), self.owner_job_end_time(pod)
            if index < len(creation_times) and creation_times[index] < end:
                end = creation_times.pop(index)
            self.pods[subject] = replace(
                pod, estimated_end=(self.life.ended or begin) if end == LATEST else end
            )
        self.counts.undated = False

    def mutable_copy(self) -> TrackedJob:
        """A copy that `recompute_stage_and_demand` and `build_row` may change."""
        other = copy(self)
        other.life, other.accounts = copy(self.life), self.accounts.copy()
        if self.counts.undated:
            other.pods, other.counts = dict(self.pods), copy(self.counts)
        return other

    def infer_start_from_status(self) -> None:
        """Mark the job as started if its object reports a run, although the log lacks enough Pods."""
        if self.life.started is not None or (ran := reported_start(self.parts.values())) is None:
            return
        whole = self.whole_life(ran=ran)
        self._take_first_times(whole)
        at = whole.started or ran
        self.accounts.set_wanted_gpus(0, at)
        self.accounts.waiting = [replace(each, end=min(each.end or at, at)) for each in self.accounts.waiting]

    @property
    def counts_in_report(self) -> bool:
        """Whether the job wants or ever wanted Pods. A service that was always scaled to zero does not."""
        return self.has_begun or any(part.is_top and part.pods for part in self.parts.values())

    def build_row(self, queue: str, of_namespace: Mapping[str, str], stops: Sequence[Stop]) -> JobRow:
        """Build the job's report row. Side effect: adds ongoing GPU periods to the job's history."""
        self.infer_start_from_status()
        accounts = self.accounts
        admitted = self.life.admitted if self.was_queued else 0
        life = replace(self.life, created=self.created, admitted=admitted).with_ascending_timestamps()
        for pod in self.pods.values():
            accounts.add_pod_gpu_periods(pod)
            if pod.life.has_room:
                accounts.record_if_preempted(pod)
        if accounts.wants:
            accounts.waiting.append(GpuPeriod(accounts.wants_since or 0, None, accounts.wants))
        whole = self.whole_life(stops)
        periods = self.periods_in(whole)
        kind, namespace, name = self.subject.split("/", 2)
        return JobRow(
            *(self.id, kind, namespace, name, queue, self.gpus),
            *(life.created, life.admitted, life.bound, life.started, life.ended),
            preempted=tuple(sorted(accounts.preempted)),
            allocated=tuple(accounts.allocated),
            lost=tuple(accounts.lost),
            waiting=tuple(_while_it_wants_pods(accounts.waiting, periods)),
            needs=self.needs,
            stage=self._stage_in(whole.periods[-1]),
            serves=self.serves,
            asks=self.asks,
            labels={**of_namespace, **self.namespace_labels, **self.labels},
            unknown=accounts.unknown,
            missing_past=self.missing_past,
            periods=tuple(periods),
        )

    def _stage_in(self, present: SteadyPeriod) -> JobState:
        if present.ending is not None or self.life.ended is not None:
            return JobState.ENDED
        return _STAGES.get(present.activity, JobState.QUEUED if self._is_held else JobState.SCHEDULING)


def _while_it_wants_pods(lacks: Iterable[GpuPeriod], periods: Sequence[JobPeriod]) -> Iterator[GpuPeriod]:
    """Yield the parts of `lacks` in which the job had begun, and had neither ended nor was taken down."""
    edges: list[int] = []  # where such a time begins, and where it ends, in turn
    for period in periods:
        if (period.ending is None and not period.is_teardown) == (len(edges) % 2 == 0):
            edges.append(period.since)
    spans = list(zip(edges[::2], [*edges[1::2], LATEST], strict=False))
    for lack, (since, until) in product(lacks, spans):
        begin, end = max(lack.begin, since), min(LATEST if lack.end is None else lack.end, until)
        if begin < end:
            yield GpuPeriod(begin, None if end == LATEST else end, lack.gpus)
