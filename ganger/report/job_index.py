"""Assigns each Pod, group and object, as a *member*, to one run of one job.

A member is assigned when it is first seen, by the rules of `job_of`. Objects arrive in any order, so a member
is reassigned when its group or an owner arrives later. A job that loses its last member in that way never was
one, and leaves its past to the other job.
"""

from collections.abc import Iterable
from functools import partial
from operator import attrgetter
from typing import Final

import msgspec

from ganger.domain.kube.kinds import POD
from ganger.domain.state.objects import POD_GROUP, Pod
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.job_view import root_group_of
from ganger.domain.workloads.jobs.owners import OwnerMetadata
from ganger.domain.workloads.jobs.ownership import OwnerChains
from ganger.domain.workloads.jobs.registry import REPEATING_KINDS
from ganger.domain.workloads.stops.merging import PodRun
from ganger.domain.workloads.undeclared_kinds import is_job_kind
from ganger.report.job_parts import TrackedPart
from ganger.report.pod_life import ON_NODE, PodLife
from ganger.report.tracked_job import TrackedJob

JOB_CREATOR_KINDS: Final = REPEATING_KINDS | ({"CronWorkflow", "ScheduledSparkApplication", "ScaledJob"})
"""The kinds whose objects only make jobs. Each of those is a run of its own."""


class OpenJobs(msgspec.Struct):
    """The jobs still tracked, by id. `unsettled` has the ids of those changed at the latest event time."""

    jobs: dict[str, TrackedJob] = {}
    unsettled: dict[str, None] = {}
    last_id: int = 0


class JobIndex:
    """Assigns Pods, groups and workload objects to tracked jobs; `job_of` maps each to its job."""

    def __init__(self, state: State, open_jobs: OpenJobs) -> None:
        self._state, self._kept = state, open_jobs
        self.job_of = {each: job for job in open_jobs.jobs.values() for each in (*job.pods, *job.parts)}
        self._named: dict[str, list[TrackedJob]] = {}
        self._awaiting: dict[str, list[TrackedJob]] = {}
        self._deleted_runs: dict[str, PodRun] = {}
        for job in open_jobs.jobs.values():
            self._index_deleted_runs(job)
            self._named.setdefault(job.subject, []).append(job)
            for pod in job.awaited:
                self._awaiting.setdefault(pod, []).append(job)

    @property
    def jobs(self) -> Iterable[TrackedJob]:
        return self._kept.jobs.values()

    def find_pod_run(self, subject: str, uid: str) -> PodRun | None:
        """Return the run of a Pod of an open job. A deleted Pod is found only by its `uid`."""
        job = self.job_of.get(subject)
        if job is not None and uid in ("", job.pods[subject].run.uid):
            return job.pods[subject].current_run()
        return self._deleted_runs.get(uid)

    def mark_job_changed(self, job: TrackedJob, at: int) -> None:
        self._kept.unsettled[job.id] = None
        if at > job.changed:
            job.changed = at

    def find_or_create_job(self, subject: str, maker: OwnerMetadata) -> TrackedJob:
        """Return the job of a Pod, group or workload object. A workload object counts as its own owner."""
        if not (maker.owners or maker.labels):
            return self._job_for_ownerless_member(subject)
        namespace, unseen = subject.split("/")[1], list[str]()
        if maker.owners and subject not in self.job_of:  # most often the owner is a member already
            kind, name, uid = maker.owners[0]
            owner = f"{kind}/{namespace}/{name}"
            job = self.job_of.get(owner) if "." in kind else None
            if job is not None and job.parts[owner].maker.owners[0].uid == uid:
                return job

        def owners_of_known_pod(pod: str) -> OwnerMetadata | None:
            if pod not in self.job_of:
                unseen.append(pod)
                return None
            return self.job_of[pod].pods[pod].maker

        node = OwnerChains(
            namespace, partial(self._find_job_object, namespace), owners_of_known_pod
        ).owning_job(maker)
        if node is None:
            job = self._job_for_ownerless_member(subject)
        else:
            *below, top = node.owner_chain
            run = below[-1] if below and top.ref.kind in JOB_CREATOR_KINDS else top
            job = self._find_or_create_job_by_name(
                f"{run.ref.kind}/{namespace}/{run.ref.name}", run.owner.uid
            )
            if run is not top and top.read is not None:
                job.labels = (top.read.manifest["metadata"].get("labels") or {}) | job.labels
        for pod in unseen:
            if pod not in job.awaited:
                job.awaited += (pod,)
                self._awaiting.setdefault(pod, []).append(job)
        return job

    def _job_for_ownerless_member(self, subject: str) -> TrackedJob:
        state, (kind, _, key) = self._state, subject.partition("/")
        record = state.pods[key] if kind == POD.name else state.groups_of_kind(kind)[key]
        if isinstance(record, Pod) and (job := self.job_of.get(f"{POD_GROUP}/{record.group}")) is not None:
            return job
        root = root_group_of(state, record) or record
        return self.job_of.get(root.subject) or self._find_or_create_job_by_name(root.subject, root.uid)

    def _find_job_object(self, namespace: str, named: tuple[str, str]) -> ReadObject | None:
        kind, name = named
        found = self._state.read_objects.get(kind, {}).get(f"{namespace}/{name}")
        return found if found is not None and is_job_kind(kind) else None

    def _find_or_create_job_by_name(self, subject: str, uid: str) -> TrackedJob:
        """Return the job with this name and uid, or a new one: another uid means another job."""
        for job in reversed(self._named.get(subject, ())):
            if job.uid == uid or not uid or not (job.uid or job.is_deleted):
                job.uid = job.uid or uid
                return job
        return self._new_job(subject, uid)

    def _new_job(self, subject: str, uid: str) -> TrackedJob:
        self._kept.last_id += 1
        job = TrackedJob(f"{self._state.position}-{self._kept.last_id}", subject, uid)
        self._kept.jobs[job.id] = job
        self._named.setdefault(subject, []).append(job)
        return job

    def add_member(self, subject: str, member: PodLife | TrackedPart, job: TrackedJob) -> None:
        self.job_of[subject] = job
        job.add_member(subject, member)
        latest = member.released or member.bound if isinstance(member, PodLife) else None
        self.mark_job_changed(job, latest or member.created)
        if self._awaiting:
            for early in sorted(self._awaiting.pop(subject, ()), key=attrgetter("id")):
                early.awaited = tuple(each for each in early.awaited if each != subject)
                for each in (*early.parts, *early.pods):
                    self.reassign_member(each)

    def reassign_member(self, subject: str, new: TrackedJob | None = None) -> None:
        if (old := self.job_of.get(subject)) is None:
            return
        member = old.pods.get(subject) or old.parts[subject]
        new = new or self.find_or_create_job(subject, member.maker)
        if new is old:
            return
        self._remove_member(subject, old, 0)
        if isinstance(member, TrackedPart):
            member.is_top = False
        self.add_member(subject, member, new)
        self.mark_job_changed(new, old.changed)
        new.labels, new.asks = old.labels | new.labels, tuple(dict.fromkeys(new.asks + old.asks))
        if not (old.pods or old.parts):
            new.accounts.merge_from(old.accounts)
            new.stops.signs += old.stops.signs
            new.stops.deleted += old.stops.deleted
            old.stops.deleted = []
            new.missing_past = new.missing_past or old.missing_past
            new.is_service |= old.is_service
            new.is_old_service |= old.is_old_service
            self._kept.unsettled.pop(old.id)
            self.remove_job(old)

    def adopt_early_members(self, subject: str, uid: str, job: TrackedJob) -> None:
        """Move to `job` the Pods and groups that were seen before their owner, `subject`, arrived."""
        for early in [each for each in self._named.get(subject, ()) if each.uid in ("", uid)]:
            for member in (*early.parts, *early.pods):
                self.reassign_member(member, job)

    def end_run_of_scaled_down_service(self, job: TrackedJob, at: int) -> None:
        """End the run of a service scaled to zero. Its Pods stay; its other objects move to a new run."""
        self._recompute_job_before_removal(job)
        following, job.is_deleted = self._new_job(job.subject, job.uid), True
        following.labels = job.labels
        for subject, part in list(job.parts.items()):
            self._remove_member(subject, job, at)
            part.is_standing, part.admitted = True, 0
            self.add_member(subject, part, following)

    def remove_deleted_member(self, subject: str, at: int) -> None:
        if (job := self.job_of.get(subject)) is None:
            return
        self._recompute_job_before_removal(job)
        pod = job.pods.get(subject)
        if pod is None and job.parts[subject].is_top:
            job.is_deleted = True
            job.infer_start_from_status()
        self._remove_member(subject, job, at)
        if pod is not None:
            if pod.stage == ON_NODE:
                pod.released = at
                job.accounts.record_if_preempted(pod)
            job.accounts.add_pod_gpu_periods(pod)
            if pod.node:
                self._keep_deleted_run(job, pod.current_run(), at)

    def _keep_deleted_run(self, job: TrackedJob, run: PodRun, at: int) -> None:
        run.end(at, was_deleted=True)
        job.stops.deleted.append(run)
        self._deleted_runs[run.uid] = run
        if len(job.stops.deleted) > job.stops.limit + len(job.pods):
            self._unindex_deleted_runs(job)
            job.stops.forget_calm_past((pod.run for pod in job.pods.values()), at)
            self._index_deleted_runs(job)

    def _index_deleted_runs(self, job: TrackedJob) -> None:
        for run in job.stops.deleted:
            self._deleted_runs[run.uid] = run

    def _unindex_deleted_runs(self, job: TrackedJob) -> None:
        for run in job.stops.deleted:
            self._deleted_runs.pop(run.uid, None)

    def _recompute_job_before_removal(self, job: TrackedJob) -> None:
        """Recompute the job's state before a member is removed, so that a simultaneous start is not lost."""
        if (job.life.started is None or job.counts.undated) and job.id in self._kept.unsettled:
            job.recompute_stage_and_demand()

    def _remove_member(self, subject: str, job: TrackedJob, at: int) -> None:
        del self.job_of[subject]
        if job.parts.pop(subject, None) is None:
            job.counts.add(job.pods.pop(subject), -1)
        self.mark_job_changed(job, at)

    def remove_job(self, job: TrackedJob) -> None:
        del self._kept.jobs[job.id]
        self._unindex_deleted_runs(job)
        for subject in (*job.pods, *job.parts):
            del self.job_of[subject]
        for index, key in ((self._named, job.subject), *((self._awaiting, pod) for pod in job.awaited)):
            if others := [each for each in index.pop(key) if each is not job]:
                index[key] = others
