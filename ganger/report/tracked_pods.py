"""Keeps the tracked jobs up to date with the lives of their Pods."""

from collections.abc import Collection
from typing import Final

import msgspec
from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.caches import bounded_cache
from ganger.domain.objects import POD_GROUP, Pod
from ganger.domain.state.state import State
from ganger.interpreting.gpus.fractions import GpuFraction, parse_gpu_fraction, scheduler_allows_fractions
from ganger.interpreting.workloads.jobs.job_view import root_group_of
from ganger.interpreting.workloads.jobs.lasting_kinds import SERVICE_KINDS
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata
from ganger.interpreting.workloads.lives.follower import PodFollower
from ganger.interpreting.workloads.lives.pod_life import LifeStage, PodLife, SeenTime
from ganger.report.job_index import JobIndex
from ganger.report.pod_gpus import TrackedPod
from ganger.report.tracked_job import TrackedJob
from ganger.report.tracked_nodes import TrackedNodes

_MAX_NEEDS: Final = 16
"""The limit on different Pods of one job. A job with more could use at least the nodes of these."""


class _Metadata(msgspec.Struct, gc=False, rename={"owners": "ownerReferences"}):
    owners: msgspec.Raw = msgspec.Raw(b"[]")
    annotations: msgspec.Raw = msgspec.Raw(b"null")


class _Manifest(msgspec.Struct, gc=False):
    metadata: _Metadata


_decode: Final = msgspec.json.Decoder(_Manifest).decode


class TrackedPods:
    def __init__(self, state: State, filing: JobIndex, nodes: TrackedNodes, follower: PodFollower) -> None:
        self._state = state
        self._filing = filing
        self._nodes = nodes
        self._follower = follower

    @property
    def seen(self) -> SeenTime:
        """Return when the log saw the current event."""
        return self._follower.seen

    def follow(self, event: ev.Event) -> None:
        """Pass an event on to the follower, and update the job of the life that it is about."""
        change = event.payload
        if type(change) is ev.BindingFailed:
            self._close_gpu_period(change.pod)
        life = self._follower.apply(event)
        if life is None:
            return
        if type(change) is ev.PodAdded:
            self._on_pod_added(change, life)
        elif type(change) is ev.PodDeleted:
            self._filing.remove_deleted_pod(f"Pod/{life.key}", event.at)
        else:
            tracked = self.recount(life)
            if type(change) is ev.PodUpdated:
                self._follow_owner_and_group(change, tracked)

    def _close_gpu_period(self, key: str) -> None:
        if (job := self._filing.job_of.get(subject := f"Pod/{key}")) is not None:
            job.pods[subject].set_gpus(job.pods[subject].gpus, self.seen.at)

    def _on_pod_added(self, added: ev.PodAdded, life: PodLife) -> None:
        pod, metadata = self._state.pods[added.key], _decode(added.object).metadata
        fraction = (
            _parse_gpu_fraction(bytes(metadata.annotations)) if scheduler_allows_fractions(pod.spec) else None
        )
        self.add_pod(pod, life, _parse_owners_and_labels(bytes(metadata.owners), pod.labels), fraction)

    def add_pod(self, pod: Pod, life: PodLife, maker: OwnerMetadata, fraction: GpuFraction | None) -> None:
        tracked = TrackedPod(life, maker, pod.group, fraction, self._nodes.counts.of_pod(pod, fraction))
        job = self._filing.find_or_create_job(pod.subject, maker)
        if not job.pods:
            job.labels, job.asks = dict(pod.labels) | job.labels, job.asks if job.life.bound else ()
        self._add_pod_gpu_need_to_job(job, tracked)
        if maker.owners:
            job.is_service |= maker.owners[0].kind in SERVICE_KINDS
            job.is_old_service |= maker.belongs_to_node
        job.note_pod(life, self.seen.at)
        self._filing.add_member(pod.subject, tracked, job)
        if maker.owners:
            self._move_ownerless_group_to_job(pod)

    def _add_pod_gpu_need_to_job(self, job: TrackedJob, tracked: TrackedPod) -> None:
        if (need := tracked.gpus.need) is not None and need not in job.asks and len(job.asks) < _MAX_NEEDS:
            job.asks += (need,)
            self._nodes.track_selected_labels((need,))

    def _move_ownerless_group_to_job(self, pod: Pod) -> None:
        """Move a group without an owner to the job that makes its Pods."""
        job_of = self._filing.job_of
        job = job_of.get(pod.subject)
        if job is None or pod.group is None or job_of.get(f"{POD_GROUP}/{pod.group}") is job:
            return
        root = root_group_of(self._state, pod)
        own = None if root is None else job_of.get(root.subject)
        if root is not None and own is not None and own.subject == root.subject and not own.pods:
            for subject in list(own.parts):
                self._filing.reassign_member(subject, job)

    def _follow_owner_and_group(self, updated: ev.PodUpdated, tracked: TrackedPod) -> None:
        pod = self._state.pods[updated.key]
        before = tracked.maker.owners[:1]
        if updated.object is not UNSET:
            maker = _parse_owners_and_labels(bytes(_decode(updated.object).metadata.owners), pod.labels)
            if maker.owners or not before:  # an orphan stays with its job until it is adopted
                tracked.maker = maker
        if tracked.group != tracked.life.group or tracked.maker.owners[:1] != before:
            tracked.group = tracked.life.group
            self.reassign_pod_and_its_group(pod)

    def reassign_pod_and_its_group(self, pod: Pod) -> None:
        self._filing.reassign_member(pod.subject)
        self._move_ownerless_group_to_job(pod)

    def recount(self, life: PodLife) -> TrackedPod:
        """Count a Pod again after a change of its life."""
        job = self._filing.job_of[subject := f"Pod/{life.key}"]
        tracked = job.pods[subject]
        counted = tracked.stage, tracked.has_run, tracked.runs
        job.counts.subtract(tracked)
        if tracked.stage <= LifeStage.PENDING:  # it may have got its node, or its claims
            had_gpus = tracked.gpus.need is not None
            tracked.gpus = self._nodes.counts.of_pod(self._state.pods[life.key], tracked.fraction)
            if not had_gpus:
                self._add_pod_gpu_need_to_job(job, tracked)
        job.counts.add(tracked)
        if life.node and not life.has_room:
            job.cap_pod_end_times_at_job_end((tracked,))
            job.accounts.record_if_preempted(tracked)
        if counted != (tracked.stage, tracked.has_run, tracked.runs):
            self._filing.mark_job_changed(job, life.left or life.assigned or self.seen.at)
        return tracked

    def recount_gpus(self, key: str) -> None:
        job = self._filing.job_of.get(subject := f"Pod/{key}")
        if job is None or (tracked := job.pods[subject]).stage > LifeStage.LEAVING:
            return
        if (gpus := self._nodes.counts.of_pod(self._state.pods[key], tracked.fraction)) != tracked.gpus:
            job.counts.subtract(tracked)
            tracked.set_gpus(gpus, self.seen.at)
            job.counts.add(tracked)
            self._add_pod_gpu_need_to_job(job, tracked)
            self._filing.mark_job_changed(job, self.seen.at)

    def recount_gpus_on_nodes(self, nodes: Collection[str]) -> None:
        for job in self._filing.jobs:
            for tracked in job.pods.values():
                if tracked.life.node in nodes:
                    self.recount_gpus(tracked.life.key)


@bounded_cache(1024, key_bytes=2048)
def _parse_owners_and_labels(owners: bytes, labels: tuple[tuple[str, str], ...]) -> OwnerMetadata:
    """Parse a Pod's owners and labels. Cached, since the Pods of one template share them."""
    return OwnerMetadata.from_metadata(
        {"ownerReferences": msgspec.json.decode(owners), "labels": dict(labels)}
    )


@bounded_cache(1024, key_bytes=2048)
def _parse_gpu_fraction(annotations: bytes) -> GpuFraction | None:
    return parse_gpu_fraction(msgspec.json.decode(annotations))
