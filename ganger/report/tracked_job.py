"""A run of a job whose row can still change, with the counts of its Pods and the accounts of its past.

Its Pods are counted as they change, so that an event costs the same in a job of any size. What follows from
the counts is decided in `recompute_stage_and_demand`, once for all events with the same time. The times of
the row are those of the Pods and parts, and not that of `recompute_stage_and_demand`. So a list gives the
same row as a watch, as
far as it can.
"""

from bisect import bisect_right
from collections.abc import Iterable, Mapping
from copy import copy
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from ganger.domain.describing.stop_words import count_by_cause
from ganger.domain.gpus.cards import GpuNeed, Gpus
from ganger.domain.job_life import JobLifecycle, JobState, job_state_of
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.workloads.jobs.readers.batch import BatchJobReader
from ganger.domain.workloads.stops.merging import merge_signs
from ganger.report.job_parts import TrackedPart
from ganger.report.pod_life import GATED, ON_NODE, PENDING, STAGES, SUCCEEDED, PodLife
from ganger.report.rows import GpuPeriod, JobRow, MissingPast
from ganger.report.stop_record import StopRecord


def _zero_counts_by_stage() -> list[int]:
    return [0] * len(STAGES)


class PodCounts(msgspec.Struct, array_like=True, gc=False):
    """A job's numbers of Pods and of their unshared GPUs, by Pod stage.

    `placed` and `ran` count the Pods that were bound and that started. `shared` maps each shared claim to its
    GPUs and its Pods per stage. `undated` is set if some Pod's end time is unknown. `leaving` counts the
    running Pods that are being deleted.
    """

    pods: list[int] = msgspec.field(default_factory=_zero_counts_by_stage)
    own: list[Gpus] = msgspec.field(default_factory=_zero_counts_by_stage)
    shared: dict[str, tuple[Gpus, list[int]]] = {}
    placed: int = 0
    ran: int = 0
    running: int = 0
    undated: int = 0
    leaving: int = 0

    def add(self, pod: PodLife, sign: int) -> None:
        """Add a Pod to the counts (`sign` 1), or subtract it before it changes (`sign` -1)."""
        self.pods[pod.stage] += sign
        self.own[pod.stage] += sign * pod.gpus.own
        for claim, gpus in pod.gpus.shared:
            users = self.shared.pop(claim)[1] if claim in self.shared else _zero_counts_by_stage()
            users[pod.stage] += sign
            if any(users):
                self.shared[claim] = gpus, users
        if pod.bound is not None:
            self.placed += sign
            self.undated |= pod.lacks_end_time
            if pod.started is not None:
                self.ran += sign
                self.running += sign * pod.runs_or_succeeded
                if pod.is_leaving and pod.stage == ON_NODE and not pod.is_failing:
                    self.leaving += sign

    @property
    def waiting_count(self) -> int:
        return self.pods[GATED] + self.pods[PENDING]

    @property
    def pending_or_bound_count(self) -> int:
        return self.waiting_count + self.pods[ON_NODE]

    @property
    def bound_or_succeeded_count(self) -> int:
        return self.pods[ON_NODE] + self.pods[SUCCEEDED]

    @property
    def gpus_of_active_pods(self) -> Gpus:
        return self._gpus_in_stages(0, SUCCEEDED)

    @property
    def gpus_waiting(self) -> Gpus:
        """Return the GPUs of the waiting Pods, without the claims that another Pod has already."""
        return self.gpus_of_active_pods - self._gpus_in_stages(ON_NODE, SUCCEEDED)

    @property
    def gpus_of_succeeded_pods(self) -> Gpus:
        return self.own[SUCCEEDED]

    @property
    def gpus_of_all_pods(self) -> Gpus:
        return self._gpus_in_stages(0, len(STAGES))

    def _gpus_in_stages(self, first: int, end: int) -> Gpus:
        """Return the GPUs of the Pods whose stage is `first` or later, and before `end`."""
        own = sum(self.own[first:end])
        if not self.shared:
            return own
        return own + sum(gpus for gpus, users in self.shared.values() if any(users[first:end]))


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

    def add_pod_gpu_periods(self, pod: PodLife) -> None:
        for period in pod.gpu_usage_periods():
            _append_or_merge_period(self.allocated, period)
            if pod.preempted is not None and pod.released is not None:
                _append_or_merge_period(self.lost, period)
        if pod.node and pod.gpus.unknown:
            self.unknown = tuple(sorted({*self.unknown, *pod.gpus.unknown}))

    def record_if_preempted(self, pod: PodLife) -> None:
        if (at := pod.preempted) is None:
            return
        if not any(
            (pod.bound or 0) <= each and abs(at - each) < _SAME_PREEMPTION_US for each in self.preempted[-3:]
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

    def merge_from(self, other: "JobGpuHistory") -> None:
        self.preempted += other.preempted
        self.allocated += other.allocated
        self.lost += other.lost
        self.unknown = tuple(sorted({*self.unknown, *other.unknown}))

    def copy(self) -> "JobGpuHistory":
        periods = [*self.allocated], [*self.lost], [*self.waiting]
        return JobGpuHistory([*self.preempted], *periods, self.unknown, self.wants, self.wants_since)


def _append_or_merge_period(periods: list[GpuPeriod], new: GpuPeriod) -> None:
    """Append a GPU period, or add its GPUs to the last one if they differ in nothing else."""
    last = periods[-1] if periods and not new.claim else None
    if last is not None and last.node == new.node and replace(last, gpus=new.gpus) == new:
        periods[-1] = replace(new, gpus=last.gpus + new.gpus)
    else:
        periods.append(new)


_FIRST_PODS_US: Final = 2 * SECOND
"""Pods that were created so soon after their job have replaced no others."""

_JOB: Final = BatchJobReader.declared.name


class _PartsSummary(NamedTuple):
    """Totals over a job's groups and workload objects. `needs` is its minimum of Pods, 0 if unknown."""

    top: TrackedPart | None
    wanted: int
    needs: int
    gpus: Gpus
    admitted: int
    is_held: bool
    is_paused: bool


class TrackedJob(msgspec.Struct, array_like=True, gc=False):
    """A job whose report row can still change, with its Pods and its other objects (`parts`).

    `uid` is empty if the job is known only from labels. `has_begun`: it has wanted Pods; until then, `life`
    has only a creation time. `changed`: the time of its last change. `is_old_service`: its first Pods may
    have gone before the log began. `awaited`: Pods not yet seen that own one of its members. `asks`: its
    Pods' GPU needs. `namespace_labels` date from when it was bound.
    """

    id: str
    subject: str
    uid: str
    life: JobLifecycle = msgspec.field(default_factory=lambda: JobLifecycle(LATEST))
    pods: dict[str, PodLife] = {}
    parts: dict[str, TrackedPart] = {}
    counts: PodCounts = msgspec.field(default_factory=PodCounts)
    accounts: JobGpuHistory = msgspec.field(default_factory=JobGpuHistory)
    changed: int = 0
    gpus: Gpus = 0
    needs: int = 1
    asks: tuple[GpuNeed, ...] = ()
    labels: dict[str, str] = {}
    namespace_labels: Mapping[str, str] = {}
    queue: str = ""
    local_queue: str = ""
    serves: int | None = None
    awaited: tuple[str, ...] = ()
    has_begun: bool = False
    was_queued: bool = False
    is_deleted: bool = False
    is_service: bool = False
    is_old_service: bool = False
    stops: StopRecord = msgspec.field(default_factory=StopRecord)
    missing_past: MissingPast | None = None

    def add_member(self, subject: str, member: PodLife | TrackedPart) -> None:
        if isinstance(member, PodLife):
            self.pods[subject] = member
            self.counts.add(member, 1)
        else:
            self.parts[subject] = member
        if isinstance(member, PodLife) or not member.is_standing:
            self.record_wait_start(member.created)
        elif not self.has_begun:
            self.life.created = min(self.life.created, member.created)

    def record_wait_start(self, created: int) -> None:
        """Start the job's wait at a member's creation time, unless it began earlier."""
        self.life.created = min(self.life.created, created) if self.has_begun else created
        self.has_begun = True

    def has_first_pods(self) -> bool:
        """Return whether the job's objects prove that it never had other Pods or containers."""
        if any(pod.node and pod.started is None and pod.is_failing for pod in self.pods.values()):
            return False
        if self.subject in self.pods:
            return len(self.pods) == 1
        summary = self._summarize_parts()
        if summary.top is None or self.is_old_service or not 0 < summary.wanted <= len(self.pods):
            return False
        return max(pod.created for pod in self.pods.values()) <= summary.top.created + _FIRST_PODS_US

    def owner_job_end_time(self, pod: PodLife) -> int:
        """Return when the Pod's Job ended, else LATEST. Needed for old logs, which lack Pod end times."""
        namespace = self.subject.split("/")[1]
        for kind, name, uid in pod.maker.owners:
            part = self.parts.get(f"{kind}/{namespace}/{name}") if kind == _JOB else None
            if part is not None and part.ended is not None and part.maker.owners[0].uid == uid:
                return part.ended
        return LATEST

    def cap_pod_end_times_at_job_end(self, pods: Iterable[PodLife]) -> None:
        """Limit the Pods' end times to that of their Job, since the log may have seen them late."""
        for pod in pods:
            if pod.released is not None and not pod.is_exact:
                pod.released = min(pod.released, self.owner_job_end_time(pod))

    def record_queue_preemption(self, at: int, group: str) -> None:
        """Record that a queue has taken back the quota of `group`."""
        self.accounts.preempted.append(at)
        for pod in self.pods.values():
            if pod.stage == ON_NODE and pod.group in (group, None) and (pod.bound or 0) <= at:
                pod.preempted = at

    def recompute_stage_and_demand(self, now: int | None = None) -> None:
        """Decide what follows from the counts. Give the log's time `now` if all its events are applied."""
        life, counts, summary = self.life, self.counts, self._summarize_parts()
        had_nodes, present = life.bound is not None, counts.gpus_of_active_pods
        if life.started is None:
            if not self.was_queued and (summary.admitted or (summary.is_held and not had_nodes)):
                self.was_queued, life.admitted = True, None
                life.stage, life.ended = JobState.QUEUED, None
            has_all = present and counts.pending_or_bound_count >= summary.wanted
            self.gpus = (
                present if has_all else max(summary.gpus, present) or self.gpus or counts.gpus_of_all_pods
            )
            self._update_bind_and_start_times(summary)
        elif not summary.gpus:
            self.gpus = max(self.gpus, present)
        self._update_stage(summary)
        if counts.undated:
            self._estimate_pod_end_times()
        self._update_gpu_demand(summary, had_nodes=had_nodes)
        if now is not None and life.started is not None:
            self._update_outage(summary, now)

    def _update_outage(self, summary: _PartsSummary, now: int) -> None:
        """Note whether a job that has started still runs. A Pod that is being deleted does not run."""
        counts = self.counts
        running = counts.running - counts.leaving
        needed = summary.needs or counts.pending_or_bound_count - counts.leaving
        if not summary.needs or summary.needs == summary.wanted:  # it may have more completions to make
            needed = max(needed, counts.bound_or_succeeded_count + counts.waiting_count - counts.leaving)
        is_running = job_state_of(needed, running, running) is JobState.RUNNING
        if is_running or summary.is_paused:
            self.stops.end_outage(now)
            return
        has_unready_pods = counts.waiting_count > 0 or counts.running < counts.bound_or_succeeded_count
        is_over = self.is_deleted or self.life.ended is not None
        self.stops.note_down(now, is_waiting=(has_unready_pods or summary.is_held) and not is_over)

    def _summarize_parts(self) -> _PartsSummary:
        """Total the Pods and GPUs that the job's objects want. The top object overrides those it owns."""
        top, wanted, needs, gpus, admitted = None, 0, 0, 0, 0
        groups, gang, gang_gpus = 0, 0, 0
        is_queued, is_suspended, is_inactive = self.counts.pods[GATED] > 0, False, False
        for part in self.parts.values():
            top = part if part.is_top else top
            self.queue, self.local_queue = part.queue or self.queue, part.local_queue or self.local_queue
            admitted = max(admitted, part.admitted)
            if part.ended is not None and self.life.started is not None:
                continue
            if part.is_group:
                groups, gang, gang_gpus = groups + bool(part.needs), gang + part.needs, gang_gpus + part.gpus
                is_queued, is_inactive = is_queued or part.holds, is_inactive or part.is_inactive
            elif part.ended is None:
                is_suspended = is_suspended or part.holds
                wanted, gpus = wanted + part.pods, gpus + part.gpus
        if top is not None and top.pods:
            wanted, needs = top.pods, top.needs
            gpus = max(part.gpus for part in self.parts.values()) if top.is_composed else top.gpus
        is_gang = groups and (not wanted or (groups == 1 and 1 < gang < wanted))
        is_paused = is_inactive or (is_suspended and not self.local_queue)
        needs = needs or (gang if is_gang else wanted)
        return _PartsSummary(
            top, wanted, needs, gpus or gang_gpus, admitted, is_queued or is_suspended, is_paused
        )

    def _pods_needed_to_start(self, summary: _PartsSummary) -> int:
        """Return the job's declared minimum of Pods, else the number of its pending and bound Pods."""
        return summary.needs or self.counts.pending_or_bound_count or 1

    def _update_bind_and_start_times(self, summary: _PartsSummary) -> None:
        """Set when the job was admitted, bound and started.

        A gang's failed or terminating Pods do not count while a possible replacement is pending.
        """
        life, counts = self.life, self.counts
        needed = 1 if self.is_old_service else self._pods_needed_to_start(summary)
        if life.admitted is None and not summary.is_held:
            life.move_to(JobState.SCHEDULING, summary.admitted or self.changed)
        if life.bound is None:  # it needs no fewer because it is being deleted
            self.needs = needed if summary.needs or counts.placed else max(needed, self.needs)
        if self.is_service and self.serves is None and counts.ran:
            replica = min(
                (part.needs for part in self.parts.values() if part.is_group and part.needs), default=1
            )
            self.serves = _nth_earliest(replica, (pod.started for pod in self.pods.values()))
        if (counts.placed if life.bound is None else counts.ran) < needed:
            return
        pods = [
            pod for pod in self.pods.values() if not (counts.waiting_count and pod.is_leaving and needed > 1)
        ]
        if life.bound is None and (bound := _nth_earliest(needed, (pod.bound for pod in pods))) is not None:
            life.move_to(JobState.STARTING, bound)
        if (
            life.bound is not None
            and (started := _nth_earliest(needed, (pod.started for pod in pods))) is not None
        ):
            life.move_to(JobState.RUNNING, started)

    def _update_stage(self, summary: _PartsSummary) -> None:
        """Update the job's stage. Unless an object reports its end, it counts as ended while without Pods."""
        life, counts, top = self.life, self.counts, summary.top
        if counts.pending_or_bound_count:
            ended = None
        elif top is not None and (top.ended is not None or not top.is_group):
            ended = top.ended
        elif self.is_deleted or not self.parts or (life.bound is not None and not summary.is_held):
            ended = life.ended or self.changed
        else:
            ended = self._end_time_of_groups()
        if ended is not None:
            life.move_to(JobState.ENDED, ended)
            life.ended = ended
            return
        stage = job_state_of(
            self._pods_needed_to_start(summary),
            counts.bound_or_succeeded_count,
            counts.running,
            is_gated=summary.is_held,
        )
        reached = JobState.SCHEDULING + (life.bound is not None) + (life.started is not None)
        # `_update_bind_and_start_times` has the times of first steps.
        life.move_to(min(stage, JobState(reached)), self.changed)

    def _end_time_of_groups(self) -> int | None:
        """Return when the last Workload ended, for a job whose object was not read; else None."""
        if not all(part.is_group and part.ended is not None for part in self.parts.values()):
            return None
        return max(part.ended or 0 for part in self.parts.values())

    def _update_gpu_demand(self, summary: _PartsSummary, *, had_nodes: bool) -> None:
        """Update the number of GPUs that the job is waiting for.

        A job first seen late is assumed to have waited for all its GPUs from creation to binding. Once it was
        bound, Pods not yet created count only while a queue gates the job.
        """
        life, accounts, gpus = self.life, self.accounts, self.counts.gpus_waiting
        if life.bound is None or summary.is_held:
            gpus += max(
                0, summary.gpus - self.counts.gpus_of_active_pods - self.counts.gpus_of_succeeded_pods
            )
        if accounts.wants_since is None:
            accounts.wants, accounts.wants_since = 0 if summary.is_paused else self.gpus, 0
        if life.bound is not None and not had_nodes:
            accounts.set_wanted_gpus(0, life.bound)
        is_over = summary.is_paused or self.is_deleted or life.ended is not None
        accounts.set_wanted_gpus(0 if is_over else gpus, life.ended or self.changed)

    def _estimate_pod_end_times(self) -> None:
        """Estimate unknown Pod end times from the next Pod's creation, or else from the job's end."""
        creation_times = sorted(pod.created for pod in self.pods.values())
        undated = [(pod.charged, subject, pod) for subject, pod in self.pods.items() if pod.lacks_end_time]
        for begin, subject, pod in sorted(undated):
            index, end = bisect_right(creation_times, begin), self.owner_job_end_time(pod)
            if index < len(creation_times) and creation_times[index] < end:
                end = creation_times.pop(index)
            self.pods[subject] = replace(pod, released=(self.life.ended or begin) if end == LATEST else end)
        self.counts.undated = 0

    def mutable_copy(self) -> "TrackedJob":
        """A copy that `recompute_stage_and_demand` and `build_row` may change."""
        other = copy(self)
        other.life, other.accounts = copy(self.life), self.accounts.copy()
        other.stops = copy(self.stops)
        if self.counts.undated:
            other.pods, other.counts = dict(self.pods), copy(self.counts)
        return other

    def infer_start_from_status(self) -> None:
        """Mark the job as started if its object reports a run, although the log lacks enough Pods."""
        if self.life.started is not None:
            return
        tops = [part for part in self.parts.values() if part.is_top]
        if ran := [
            part.ran
            for part in tops or self.parts.values()
            if part.ran is not None and (tops or part.is_group)
        ]:
            life, seen = self.life, _nth_earliest(1, (pod.started for pod in self.pods.values()))
            at, ended = max(life.created, self.was_queued * (life.admitted or 0), seen or ran[0]), life.ended
            life.move_to(JobState.RUNNING, at)
            if ended is not None:
                life.move_to(JobState.ENDED, ended)
            self.accounts.set_wanted_gpus(0, at)
            waiting = self.accounts.waiting
            waiting[:] = [replace(each, end=min(each.end or at, at)) for each in waiting]

    @property
    def counts_in_report(self) -> bool:
        """Whether the job wants or ever wanted Pods. A service that was always scaled to zero does not."""
        return self.has_begun or any(part.is_top and part.pods for part in self.parts.values())

    def build_row(self, queue: str, of_namespace: Mapping[str, str]) -> JobRow:
        """Build the job's report row. Side effect: adds ongoing GPU periods to the job's history."""
        self.infer_start_from_status()
        accounts = self.accounts
        life = (self.life if self.was_queued else replace(self.life, admitted=0)).with_ascending_timestamps()
        for pod in self.pods.values():
            accounts.add_pod_gpu_periods(pod)
            if pod.stage == ON_NODE:
                accounts.record_if_preempted(pod)
        if accounts.wants:
            accounts.waiting.append(GpuPeriod(accounts.wants_since or 0, None, accounts.wants))
        waiting = (GpuPeriod(max(each.begin, life.created), each.end, each.gpus) for each in accounts.waiting)
        kind, namespace, name = self.subject.split("/", 2)
        return JobRow(
            *(self.id, kind, namespace, name, queue, self.gpus),
            *(life.created, life.admitted, life.bound, life.started, life.ended),
            preempted=tuple(sorted(accounts.preempted)),
            allocated=tuple(accounts.allocated),
            lost=tuple(accounts.lost),
            waiting=tuple(each for each in waiting if each.end is None or each.begin < each.end),
            needs=self.needs,
            stage=life.stage,
            serves=self.serves,
            asks=self.asks,
            labels={**of_namespace, **self.namespace_labels, **self.labels},
            unknown=accounts.unknown,
            missing_past=self.missing_past,
        )

    def with_stops(self, row: JobRow, *, is_complete: bool, after: int | None = None) -> JobRow:
        """Add the stops to the job's row: all of them, or those `after` a time.

        `is_complete` says that the log has all Pods that the job had in that time.
        """
        record = self.stops
        has_signs = any(pod.run.signs for pod in self.pods.values()) or any(
            run.signs for run in record.deleted
        )
        if not (has_signs or record.signs):
            return row
        runs = [*record.deleted, *(pod.current_run() for pod in self.pods.values() if pod.node)]
        merged = merge_signs(runs, record.signs, is_complete=is_complete)
        if after is not None:
            later = tuple(stop for stop in merged.stops if stop.at > after)
            merged = replace(merged, stops=later, undated=())
        lacks_pods = row.ended is None and not self.is_deleted
        waits = record.waits_after(merged.stops, lacks_pods=lacks_pods)
        return replace(
            row,
            stops=tuple(sorted(count_by_cause(merged).items())),
            waits_after_stops=tuple((max(begin, row.started or 0), end) for begin, end in waits),
        )


def _nth_earliest(number: int, times: Iterable[int | None]) -> int | None:
    """Return the n-th earliest of the times, ignoring None; None if there are too few."""
    known = sorted(each for each in times if each is not None)
    return known[number - 1] if len(known) >= number else None
