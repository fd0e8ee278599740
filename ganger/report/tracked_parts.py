"""What the events of groups, and of the objects of jobs, do to their jobs."""

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.kube.messages import PREEMPTION_REASONS
from ganger.domain.objects import COMPOSITE, POD_GROUP, Group
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import creation_time_or
from ganger.interpreting.job_life import min_pods_of_tree
from ganger.interpreting.workloads.jobs.job_view import root_group_of
from ganger.interpreting.workloads.jobs.lasting_kinds import is_service
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata, OwnerRef
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.lives.demand import PARSE_ERRORS, QUEUED_KINDS
from ganger.interpreting.workloads.lives.trees import minimums_of
from ganger.interpreting.workloads.trimming.verdicts import ADMITTED
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind
from ganger.report.job_index import JOB_CREATOR_KINDS, JobIndex
from ganger.report.job_parts import TemplateGpus, TrackedPart
from ganger.report.tracked_job import TrackedJob
from ganger.report.tracked_nodes import TrackedNodes
from ganger.report.tracked_pods import TrackedPods

_NAMES_JOB: Final = re.compile(rb'"ownerReferences"|"labels"')


class TrackedParts:
    def __init__(self, state: State, filing: JobIndex, nodes: TrackedNodes, pods: TrackedPods) -> None:
        self._state, self._filing, self._nodes, self._pods = state, filing, nodes, pods
        self._gpus = TemplateGpus(state, nodes.counts)
        parts = (each for job in filing.jobs for each in job.parts.items())
        self._lacking_claims = {subject for subject, part in parts if part.lacks_claim}

    # Groups

    def add_or_update_group(self, seen: ev.Added | ev.Updated) -> None:
        group = self._state.groups_of_kind(ev.kind_of(seen))[seen.key]
        if isinstance(seen, ev.Added):
            is_plain = not group.foreign and _NAMES_JOB.search(seen.object) is None
            self.add_group(group, {"metadata": {}} if is_plain else msgspec.json.decode(seen.object))
        elif (job := self._filing.job_of.get(group.subject)) is not None:
            if seen.object is not UNSET:
                self._update_group_from_manifest(job, group, msgspec.json.decode(seen.object), is_update=True)
            if seen.deletion is not None:
                job.parts[group.subject].is_deleted = True
                self._filing.mark_job_changed(job, self._pods.seen.at)

    def add_group(self, group: Group, manifest: Mapping[str, Any]) -> None:
        state, filing, subject = self._state, self._filing, group.subject
        part = TrackedPart(
            maker=OwnerMetadata.from_metadata(manifest["metadata"]),
            created=self._pods.seen.log_or_object_time(group.created_us),
            is_group=True,
        )
        job = filing.find_or_create_job(subject, part.maker)
        part.is_top = job.subject == subject
        filing.add_member(subject, part, job)
        self._update_group_from_manifest(job, group, manifest, is_update=False)
        for kind in QUEUED_KINDS if group.foreign else ():
            self._refresh_queue_status(kind, group.key)
        for below in state.forest.tree(group).groups() if group.kind == COMPOSITE else (group,):
            if below is not group and below.subject in filing.job_of:
                filing.job_of[below.subject].parts[below.subject].needs = 0
                filing.reassign_member(below.subject)
            if below.kind == POD_GROUP and (members := state.members.get(below.key)) is not None:
                for key in sorted((*members.pending, *members.bound, *members.foreign)):
                    self._pods.reassign_pod_and_its_group(state.pods[key])

    def _update_group_from_manifest(
        self, job: TrackedJob, group: Group, manifest: Mapping[str, Any], *, is_update: bool
    ) -> None:
        state, part = self._state, job.parts[group.subject]
        part.update_from_group(
            group, has_owner=bool(part.maker.owners), is_observed=state.observed is not None
        )
        if group.foreign:
            part.update_gpus_from_group_spec(self._gpus, manifest)
        self._copy_labels_and_gpu_needs_to_job(job, part, manifest, is_update=is_update)
        root = group if group.parent is None else root_group_of(state, group) or group
        if (above := self._filing.job_of.get(root.subject)) is not None:
            groups = [group] if is_update else state.forest.tree(group).groups()
            above.minimums += minimums_of(groups, self._pods.seen.at)
            is_alone = root.kind == POD_GROUP
            above.parts[root.subject].needs = (
                root.min_count if is_alone else min_pods_of_tree(state.forest.tree(root))
            )
        self._filing.mark_job_changed(job, 0)

    def _refresh_queue_status(self, kind: str, key: str) -> None:
        state, seen = self._state, self._pods.seen
        stored = state.read_objects.get(kind, {}).get(key)
        group = state.composites.get(key) or state.groups.get(key)
        if stored is None or group is None or (job := self._filing.job_of.get(group.subject)) is None:
            return
        part = job.parts[group.subject]
        with suppress(*PARSE_ERRORS):  # `why` says what is wrong; the verdicts still count
            for at in part.update_from_queue_status(kind, stored.body, seen):
                job.record_queue_preemption(at, key)
        self._filing.mark_job_changed(
            job, 0 if part.created < seen.at and job.accounts.wants_since is None else seen.at
        )

    def update_admission_from_condition(self, verdict: ev.VerdictObserved) -> None:
        job = self._filing.job_of.get(verdict.subject)
        if job is None or (part := job.parts.get(verdict.subject)) is None:
            return
        at = self._pods.seen.log_or_object_time(verdict.since)
        was_held = part.holds
        is_preemption = verdict.condition == ADMITTED and verdict.reason in PREEMPTION_REASONS
        if is_preemption and part.admitted and not was_held:
            part.preemptions += 1
            job.record_queue_preemption(at, verdict.subject.partition("/")[2])
        part.update_from_verdict(verdict, self._pods.seen)
        if part.holds != was_held:
            self._filing.mark_job_changed(job, at)

    # The objects of jobs

    def add_or_update_job_object(self, seen: ev.ObjectObserved) -> None:
        if seen.kind in QUEUED_KINDS:
            self._refresh_queue_status(seen.kind, seen.key)
        elif is_job_kind(seen.kind):
            subject, stored = f"{seen.kind}/{seen.key}", self._state.read_objects[seen.kind][seen.key]
            if stored.arrival == stored.revision:
                self._filing.remove_deleted_part(subject, self._pods.seen.at)
                self.add_job_object(seen.kind, stored)
            elif (job := self._filing.job_of.get(subject)) and job.parts[subject].detect_relevant_change(
                seen.kind, stored.body
            ):
                self._apply_job_object_change(job, job.parts[subject], seen.kind, stored.manifest)

    def _apply_job_object_change(
        self, job: TrackedJob, part: TrackedPart, kind: str, manifest: Mapping[str, Any]
    ) -> None:
        at, was_standing = self._pods.seen.at, part.is_standing and not part.pods
        is_scaled_to_zero = self._update_part_from_manifest(part, kind, manifest)
        self._copy_labels_and_gpu_needs_to_job(job, part, manifest, is_update=True)
        if was_standing and part.pods and not job.has_begun:
            job.note_creation(at)
        if part.ended is not None and part.ended < at:
            job.cap_pod_end_times_at_job_end(job.pods.values())
        if (
            is_scaled_to_zero
            and job.has_begun
            and (part.is_top or not any(p.pods for p in job.parts.values()))
        ):
            self._filing.end_run_of_scaled_down_service(job, at)
        else:
            self._filing.mark_job_changed(job, part.ended or at)

    def add_job_object(self, kind: str, stored: ReadObject) -> None:
        manifest, seen, word = stored.manifest, self._pods.seen, kind.partition(".")[0]
        if word in JOB_CREATOR_KINDS:
            return
        subject, short_subject = f"{kind}/{stored.key}", f"{word}/{stored.key}"
        part = TrackedPart(
            maker=OwnerMetadata((OwnerRef(kind, stored.key.partition("/")[2], stored.uid),), ()),
            created=seen.at,
            is_group=False,
        )
        with suppress(ValueError):  # a file can have any text there, which is then ignored
            part.created = seen.log_or_object_time(creation_time_or(manifest["metadata"], seen.at))
        # It may have had other Pods.
        part.is_standing = part.created < seen.at and is_service(short_subject)
        part.detect_relevant_change(kind, stored.body)
        self._update_part_from_manifest(part, kind, manifest)
        job = self._filing.find_or_create_job(subject, part.maker)
        part.is_top = job.subject in (short_subject, subject) and job.uid == stored.uid
        if part.is_top and job.counts.placed:
            job.life.bound = job.life.started = None  # only now is it known how many Pods it needs
        self._filing.add_member(subject, part, job)
        self._copy_labels_and_gpu_needs_to_job(job, part, manifest, is_update=False)
        self._filing.adopt_early_members(short_subject, stored.uid, job)
        if part.ended is not None:
            job.cap_pod_end_times_at_job_end(job.pods.values())

    def _update_part_from_manifest(self, part: TrackedPart, kind: str, manifest: Mapping[str, Any]) -> bool:
        """Update `part` from `manifest`; return whether the job was just scaled to zero."""
        with suppress(*PARSE_ERRORS):  # `why` says what is wrong with it; its Pods still count
            is_scaled_to_zero = part.update_with_gpus(
                self._gpus, readers_in(self._state)[kind], manifest, self._pods.seen
            )
            if part.lacks_claim:
                metadata = manifest["metadata"]
                self._lacking_claims.add(f"{kind}/{metadata.get('namespace')}/{metadata.get('name')}")
            return is_scaled_to_zero
        return False

    def recount_jobs_lacking_claims(self, key: str) -> None:
        """Recount the GPUs of jobs that were seen before their ResourceClaim or claim template existed."""
        namespace = key.partition("/")[0]
        for subject in sorted(each for each in self._lacking_claims if each.split("/")[1] == namespace):
            self._lacking_claims.remove(subject)
            kind, _, own = subject.partition("/")
            if (job := self._filing.job_of.get(subject)) is not None and job.parts[subject].lacks_claim:
                self._apply_job_object_change(
                    job, job.parts[subject], kind, self._state.read_objects[kind][own].manifest
                )
                for pod in job.pods:
                    self._pods.recount_gpus(pod.partition("/")[2])

    def _copy_labels_and_gpu_needs_to_job(
        self, job: TrackedJob, part: TrackedPart, manifest: Mapping[str, Any], *, is_update: bool
    ) -> None:
        """Give a job without Pods the labels and GPU needs of its Pod templates.

        The labels of the job's own object take precedence. Their values are frozen once the job is bound, or
        its past GPU-hours would move to another group of the report.
        """
        if part.is_top:
            own = manifest["metadata"].get("labels") or {}
            job.labels = own | job.labels if is_update and job.life.bound is not None else job.labels | own
        if part.labels and not job.pods:
            job.labels = part.labels | job.labels
        if part.asks and not (job.pods or job.life.bound):
            job.asks = part.asks if part.is_top else tuple(dict.fromkeys(job.asks + part.asks))
            self._nodes.track_selected_labels(part.asks)
