"""Applies the events of Pods to their tracked jobs."""

from collections.abc import Collection
from functools import lru_cache
from typing import Final

import msgspec
from msgspec import UNSET

from ganger.domain.gpus.fractions import GpuFraction, parse_gpu_fraction, scheduler_allows_fractions
from ganger.domain.kube.messages import PREEMPTION_REASONS
from ganger.domain.kube.times import SECOND
from ganger.domain.log import events as ev
from ganger.domain.state.objects import DISRUPTION_TARGET, POD_GROUP, Pod
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.job_view import root_group_of
from ganger.domain.workloads.jobs.owners import OwnerMetadata
from ganger.domain.workloads.jobs.registry import READERS
from ganger.domain.workloads.stops.merging import PodRun
from ganger.report.job_index import JobIndex
from ganger.report.pod_life import ON_NODE, PodLife, SeenTime
from ganger.report.tracked_job import TrackedJob
from ganger.report.tracked_nodes import TrackedNodes

_OLD_SERVICE_AGE_US: Final = 3600 * SECOND
SERVICE_PREFIXES: Final = tuple(f"{each.declared.kind.name}/" for each in READERS if each.is_service)
_SERVING_OWNERS: Final = ("DaemonSet", "ReplicaSet", "StatefulSet")
_MAX_NEEDS: Final = 16
"""The limit on different Pods of one job. A job with more could use at least the nodes of these."""


class _Metadata(msgspec.Struct, gc=False, rename={"owners": "ownerReferences"}):
    owners: msgspec.Raw = msgspec.Raw(b"[]")
    annotations: msgspec.Raw = msgspec.Raw(b"null")


class _Manifest(msgspec.Struct, gc=False):
    metadata: _Metadata


_decode: Final = msgspec.json.Decoder(_Manifest).decode


class TrackedPods:
    """Handles the events of Pods. `seen` is when the log saw the current event."""

    def __init__(self, state: State, filing: JobIndex, nodes: TrackedNodes, seen: SeenTime) -> None:
        self._state, self._filing, self._nodes, self.seen = state, filing, nodes, seen

    def on_pod_added(self, added: ev.PodAdded) -> None:
        pod, metadata = self._state.pods[added.key], _decode(added.object).metadata
        fraction = (
            _parse_gpu_fraction(bytes(metadata.annotations)) if scheduler_allows_fractions(pod.spec) else None
        )
        self.add_pod(pod, _parse_owners_and_labels(bytes(metadata.owners), pod.labels), fraction, added.times)

    def add_pod(
        self, pod: Pod, maker: OwnerMetadata, fraction: GpuFraction | None, times: ev.PodTimes | None = None
    ) -> PodLife:
        run = PodRun(name=pod.name, uid=pod.uid)
        life = PodLife(maker, self.seen.log_or_object_time(pod.created_us), run, pod.group, fraction)
        life.gpus = self._nodes.counts.of_pod(pod, fraction)
        life.update_from_pod(pod, self.seen, times)
        job = self._filing.find_or_create_job(pod.subject, maker)
        if not job.pods:
            job.labels, job.asks = dict(pod.labels) | job.labels, job.asks if job.life.bound else ()
        self._add_pod_gpu_need_to_job(job, life)
        if maker.owners:
            kind = maker.owners[0].kind
            job.is_service |= kind in _SERVING_OWNERS
            job.is_old_service |= kind == "DaemonSet" or _is_service_older_than_log(
                job.subject, life.created, self.seen
            )
        self._filing.add_member(pod.subject, life, job)
        if maker.owners:
            self._move_ownerless_group_to_job(pod)
        return life

    def _add_pod_gpu_need_to_job(self, job: TrackedJob, life: PodLife) -> None:
        if (need := life.gpus.need) is not None and need not in job.asks and len(job.asks) < _MAX_NEEDS:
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

    def on_pod_updated(self, updated: ev.PodUpdated) -> None:
        if (life := self.refresh_pod_from_state(updated.key, updated.times)) is None:
            return
        if updated.spared:
            life.preempted = None
            life.run.spare()
        had_owner, pod = bool(life.maker.owners), self._state.pods[updated.key]
        if updated.object is not UNSET and not had_owner:
            life.maker = _parse_owners_and_labels(bytes(_decode(updated.object).metadata.owners), pod.labels)
        if updated.group not in (None, life.group) or (life.maker.owners and not had_owner):
            life.group = updated.group or life.group
            self.reassign_pod_and_its_group(pod)

    def reassign_pod_and_its_group(self, pod: Pod) -> None:
        self._filing.reassign_member(pod.subject)
        self._move_ownerless_group_to_job(pod)

    def refresh_pod_from_state(self, key: str, times: ev.PodTimes | None = None) -> PodLife | None:
        subject = f"Pod/{key}"
        if (job := self._filing.job_of.get(subject)) is None:
            return None
        life, pod = job.pods[subject], self._state.pods[key]
        stage, started = life.stage, life.started
        was_leaving = life.is_leaving
        job.counts.add(life, -1)
        if life.bound is None:  # it may have got its node, or its claims
            had_gpus, life.gpus = life.gpus.need is not None, self._nodes.counts.of_pod(pod, life.fraction)
            if not had_gpus:
                self._add_pod_gpu_need_to_job(job, life)
        life.update_from_pod(pod, self.seen, times)
        job.counts.add(life, 1)
        if stage != life.stage or started != life.started:
            if stage <= ON_NODE < life.stage and life.node:
                job.cap_pod_end_times_at_job_end((life,))
                job.accounts.record_if_preempted(life)
            ended = life.released if life.is_exact else None
            self._filing.mark_job_changed(
                job, life.bound or 0 if life.stage == ON_NODE else ended or self.seen.at
            )
        elif was_leaving != life.is_leaving:
            self._filing.mark_job_changed(job, 0)
        return life

    def mark_pod_preempted(self, evicted: ev.PodEvicted) -> None:
        if (life := self.refresh_pod_from_state(evicted.pod)) is not None and not evicted.released:
            life.preempted = self.seen.log_or_object_time(evicted.at)

    def update_preemption_from_condition(
        self, job: TrackedJob, life: PodLife, verdict: ev.VerdictObserved
    ) -> None:
        if verdict.status != "True":
            if verdict.condition == DISRUPTION_TARGET:
                life.preempted = None
                life.run.withdraw_disruption()
        elif verdict.reason in PREEMPTION_REASONS and life.preempted is None:
            life.preempted = self.seen.log_or_object_time(verdict.since)
            if life.stage > ON_NODE and life.node:  # its end was seen first
                job.accounts.record_if_preempted(life)

    def update_container_failures(self, key: str, stored: ReadObject | None) -> None:
        """Update a Pod's container failures from its recorded status; None means that they have ended."""
        if (job := self._filing.job_of.get(subject := f"Pod/{key}")) is None:
            return
        life, status = job.pods[subject], {} if stored is None else stored.manifest["status"]
        ran, could_not_start = life.runs_or_succeeded, life.cannot_start
        job.counts.add(life, -1)
        life.update_from_container_status(status, has_job_started=job.life.started is not None)
        job.counts.add(life, 1)
        if could_not_start and not life.cannot_start and life.stage == ON_NODE:
            self.refresh_pod_from_state(key)
        elif ran != life.runs_or_succeeded:
            self._filing.mark_job_changed(job, 0)

    def recount_gpus(self, key: str) -> None:
        job = self._filing.job_of.get(subject := f"Pod/{key}")
        if job is None or (life := job.pods[subject]).stage > ON_NODE:
            return
        if (gpus := self._nodes.counts.of_pod(self._state.pods[key], life.fraction)) != life.gpus:
            job.counts.add(life, -1)
            life.set_gpus(gpus, self.seen.at)
            job.counts.add(life, 1)
            self._add_pod_gpu_need_to_job(job, life)
            self._filing.mark_job_changed(job, self.seen.at)

    def recount_gpus_on_nodes(self, nodes: Collection[str]) -> None:
        for job in self._filing.jobs:
            for subject, life in job.pods.items():
                if life.node in nodes:
                    self.recount_gpus(subject.partition("/")[2])


def _is_service_older_than_log(subject: str, created: int, seen: SeenTime) -> bool:
    """Whether the log first sees a service so late that its first Pods may have been replaced."""
    return created < seen.at - _OLD_SERVICE_AGE_US and subject.startswith(SERVICE_PREFIXES)


@lru_cache(maxsize=1024)
def _parse_owners_and_labels(owners: bytes, labels: tuple[tuple[str, str], ...]) -> OwnerMetadata:
    """Parse a Pod's owners and labels. Cached, since the Pods of one template share them."""
    return OwnerMetadata.from_metadata(
        {"ownerReferences": msgspec.json.decode(owners), "labels": dict(labels)}
    )


@lru_cache(maxsize=1024)
def _parse_gpu_fraction(annotations: bytes) -> GpuFraction | None:
    return parse_gpu_fraction(msgspec.json.decode(annotations))
