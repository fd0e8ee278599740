"""Assigns each Pod, group and object, as a *member*, to one run of one job.

A member is assigned when it is first seen, by the rules of `job_of`. Objects arrive in any order, so a member
is reassigned when its group or an owner arrives later. A job that loses its last member in that way never was
one, and leaves its past to the other job.
"""

from collections.abc import Callable, Iterable
from functools import partial
from operator import attrgetter
from typing import Final

import msgspec

from ganger.domain.kube.kinds import POD
from ganger.domain.objects import POD_GROUP, Pod
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.job_view import root_group_of
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata
from ganger.interpreting.workloads.jobs.ownership import OwnerChains
from ganger.interpreting.workloads.jobs.registry import REPEATING_KINDS
from ganger.interpreting.workloads.lives.ending import Ending, LifeState
from ganger.interpreting.workloads.lives.follower import PodFollower
from ganger.interpreting.workloads.lives.pod_life import LifeStage
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind
from ganger.report.job_parts import TrackedPart
from ganger.report.job_stops import deleted_pods_to_keep
from ganger.report.pod_gpus import TrackedPod
from ganger.report.tracked_job import TrackedJob

JOB_CREATOR_KINDS: Final = REPEATING_KINDS | ({"CronWorkflow", "ScheduledSparkApplication", "ScaledJob"})
"""The kinds whose objects only make jobs. Each of those is a run of its own."""

_SPARE_PODS: Final = 64
"""So many deleted Pods a job collects before it looks which of them it still needs."""


class OpenJobs(msgspec.Struct):
    """The jobs still tracked, by id. `unsettled` has the ids of those changed at the latest event time."""

    jobs: dict[str, TrackedJob] = {}
    unsettled: dict[str, None] = {}
    last_id: int = 0


class JobIndex:
    """Assigns Pods, groups and workload objects to tracked jobs; `job_of` maps each to its job."""

    on_merged: Callable[[TrackedJob, TrackedJob], None] | None = None
    """Gets each job that has lost its last member to another, and that other job."""

    def __init__(self, state: State, open_jobs: OpenJobs, follower: PodFollower) -> None:
        self._state, self._kept = state, open_jobs
        self.job_of = {each: job for job in open_jobs.jobs.values() for each in (*job.pods, *job.parts)}
        self._named: dict[str, list[TrackedJob]] = {}
        self._awaiting: dict[str, list[TrackedJob]] = {}
        self._follower = follower
        for job in open_jobs.jobs.values():
            for each in job.deleted_pods:
                follower.adopt(each.life, exists=False)
            for each in job.pods.values():
                follower.adopt(each.life, exists=True)
            self._named.setdefault(job.subject, []).append(job)
            for pod in job.awaited:
                self._awaiting.setdefault(pod, []).append(job)

    @property
    def jobs(self) -> Iterable[TrackedJob]:
        return self._kept.jobs.values()

    def is_open(self, job: TrackedJob) -> bool:
        return job.id in self._kept.jobs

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
        if isinstance(record, Pod) and record.group is not None and record.group not in state.groups:
            return self._find_or_create_job_by_name(f"{POD_GROUP}/{record.group}", "")  # its group is missing
        root = root_group_of(state, record) or record
        return self.job_of.get(root.subject) or self._find_or_create_job_by_name(root.subject, root.uid)

    def _find_job_object(self, namespace: str, named: tuple[str, str]) -> ReadObject | None:
        kind, name = named
        found = self._state.read_objects.get(kind, {}).get(f"{namespace}/{name}")
        return found if found is not None and is_job_kind(kind) else None

    def _find_or_create_job_by_name(self, subject: str, uid: str) -> TrackedJob:
        """Return the job with this name and uid, or a new one: another uid means another job."""
        for job in reversed(self._named.get(subject, ())):
            if job.uid == uid or not uid or not (job.uid or job.deleted):
                job.uid = job.uid or uid
                return job
        return self._new_job(subject, uid)

    def _new_job(self, subject: str, uid: str) -> TrackedJob:
        self._kept.last_id += 1
        job = TrackedJob(subject, id=f"{self._state.position}-{self._kept.last_id}", uid=uid)
        self._kept.jobs[job.id] = job
        self._named.setdefault(subject, []).append(job)
        return job

    def add_member(self, subject: str, member: TrackedPod | TrackedPart, job: TrackedJob) -> None:
        self.job_of[subject] = job
        job.add_member(subject, member)
        latest = member.released or member.life.assigned if isinstance(member, TrackedPod) else None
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
            new.signs += old.signs
            new.deleted_pods += old.deleted_pods
            new.deleted_successes += old.deleted_successes
            old.deleted_pods = []
            new.missing_past = new.missing_past or old.missing_past
            new.is_service |= old.is_service
            new.is_old_service |= old.is_old_service
            self._kept.unsettled.pop(old.id)
            self.remove_job(old)
            if self.on_merged is not None:
                self.on_merged(old, new)

    def adopt_early_members(self, subject: str, uid: str, job: TrackedJob) -> None:
        """Move to `job` the Pods and groups that were seen before their owner, `subject`, arrived."""
        for early in [each for each in self._named.get(subject, ()) if each.uid in ("", uid)]:
            for member in (*early.parts, *early.pods):
                self.reassign_member(member, job)

    def end_run_of_scaled_down_service(self, job: TrackedJob, at: int) -> None:
        """End the run of a service scaled to zero. Its Pods stay; its other objects move to a new run."""
        self._recompute_job_before_removal(job, at)
        following = self._new_job(job.subject, job.uid)
        job.deleted = Ending(at, LifeState.UNKNOWN)
        following.labels = job.labels
        for subject, part in list(job.parts.items()):
            self._remove_member(subject, job, at)
            part.is_standing, part.admitted = True, 0
            self.add_member(subject, part, following)

    def remove_deleted_part(self, subject: str, at: int) -> None:
        if (job := self.job_of.get(subject)) is None:
            return
        self._recompute_job_before_removal(job, at)
        if job.parts[subject].is_top:
            job.note_deletion(at)
            job.infer_start_from_status()
        self._remove_member(subject, job, at)

    def remove_deleted_pod(self, subject: str, at: int) -> None:
        job = self.job_of[subject]
        self._recompute_job_before_removal(job, at)
        pod = job.pods[subject]
        self._remove_member(subject, job, at)
        if pod.stage <= LifeStage.LEAVING and pod.life.node:
            job.accounts.record_if_preempted(pod)
        job.accounts.add_pod_gpu_periods(pod)
        job.deleted_successes += pod.life.has_succeeded
        job.deleted_pods.append(pod)
        if len(job.deleted_pods) > max(_SPARE_PODS, 2 * job.kept_pods) + len(job.pods):
            self._forget_calm_past(job, at)

    def _forget_calm_past(self, job: TrackedJob, now: int) -> None:
        kept = deleted_pods_to_keep(job, now)
        for pod in job.deleted_pods:
            self._follower.forget(pod.life)
        for pod in kept:
            self._follower.adopt(pod.life, exists=False)
        job.deleted_pods = kept
        job.kept_pods = len(kept)

    def _recompute_job_before_removal(self, job: TrackedJob, at: int) -> None:
        """Recompute the job's state before a member is removed, so that a simultaneous start is not lost."""
        if (job.life.started is None or job.counts.undated) and job.id in self._kept.unsettled:
            job.recompute_stage_and_demand(at)

    def _remove_member(self, subject: str, job: TrackedJob, at: int) -> None:
        del self.job_of[subject]
        if job.parts.pop(subject, None) is None:
            job.counts.subtract(job.pods.pop(subject))
        self.mark_job_changed(job, at)

    def remove_job(self, job: TrackedJob) -> None:
        del self._kept.jobs[job.id]
        for each in job.all_pods:
            self._follower.forget(each.life)
        for subject in (*job.pods, *job.parts):
            del self.job_of[subject]
        for index, key in ((self._named, job.subject), *((self._awaiting, pod) for pod in job.awaited)):
            if others := [each for each in index.pop(key) if each is not job]:
                index[key] = others
