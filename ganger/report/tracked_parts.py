"""What the events of groups, and of the objects of jobs, do to their jobs."""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec import UNSET

from ganger.domain.job_life import Stage, fewest_pods
from ganger.domain.log import events as ev
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import COMPOSITE, POD_GROUP, Group
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import moment
from ganger.domain.workloads.jobs.owners import Maker, Owner
from ganger.domain.workloads.jobs.registry import READER_OF
from ganger.domain.workloads.jobs.viewing import root_of
from ganger.domain.workloads.kept.verdicts import ADMITTED, SCHEDULED
from ganger.domain.workloads.reporters.kai import KAI_SCHEDULER, is_held_by_queue
from ganger.history.observed_preemptions import PREEMPTION_REASONS
from ganger.report.filing import REPEATING, Filing, is_job_kind
from ganger.report.parts import QUEUED_KINDS, UNREADABLE, Part, TemplateGpus
from ganger.report.tracked_job import TrackedJob
from ganger.report.tracked_nodes import TrackedNodes
from ganger.report.tracked_pods import SERVICES, TrackedPods

_NAMES_JOB: Final = re.compile(rb'"ownerReferences"|"labels"')


class TrackedParts:
    def __init__(self, state: State, filing: Filing, nodes: TrackedNodes, pods: TrackedPods) -> None:
        self._state, self._filing, self._nodes, self._pods = state, filing, nodes, pods
        self._gpus = TemplateGpus(state, nodes.counts)
        parts = (each for job in filing.jobs for each in job.parts.items())
        self._lacking_claims = {subject for subject, part in parts if part.lacks_claim}

    # Groups

    def group_seen(self, seen: ev.Added | ev.Updated) -> None:
        group = self._state.groups_of(ev.kind_of(seen))[seen.key]
        if isinstance(seen, ev.Added):
            is_plain = not group.foreign and _NAMES_JOB.search(seen.object) is None
            self.add_group(group, {"metadata": {}} if is_plain else msgspec.json.decode(seen.object))
        elif (job := self._filing.job_of.get(group.subject)) is not None and seen.object is not UNSET:
            self._read_group(job, group, msgspec.json.decode(seen.object), is_update=True)

    def add_group(self, group: Group, manifest: Mapping[str, Any]) -> None:
        state, filing, subject = self._state, self._filing, group.subject
        part = Part(Maker.of(manifest["metadata"]), self._pods.seen.when(group.created_us), is_group=True)
        job = filing.job_for(subject, part.maker)
        part.is_top = job.subject == subject
        filing.file(subject, part, job)
        self._read_group(job, group, manifest, is_update=False)
        for kind in QUEUED_KINDS if group.foreign else ():
            self._queued_seen(kind, group.key)
        for below in _groups_in(state.forest.tree(group)) if group.kind == COMPOSITE else (group,):
            if below is not group and below.subject in filing.job_of:
                filing.job_of[below.subject].parts[below.subject].needs = 0
                filing.file_again(below.subject)
            if below.kind == POD_GROUP and (members := state.members.get(below.key)) is not None:
                for key in sorted((*members.pending, *members.bound, *members.foreign)):
                    self._pods.join_group(state.pods[key])

    def _read_group(
        self, job: TrackedJob, group: Group, manifest: Mapping[str, Any], *, is_update: bool
    ) -> None:
        state, part = self._state, job.parts[group.subject]
        if group.foreign:
            part.read_group(self._gpus, manifest)
        self._note_template(job, part, manifest, is_update=is_update)
        root = group if group.parent is None else root_of(state, group) or group
        if (above := self._filing.job_of.get(root.subject)) is not None:
            is_alone = root.kind == POD_GROUP
            above.parts[root.subject].needs = (
                root.min_count if is_alone else fewest_pods(state.forest.tree(root))
            )
        self._filing.touch(job, 0)

    def _queued_seen(self, kind: str, key: str) -> None:
        state, seen = self._state, self._pods.seen
        found = state.read_objects.get(kind, {}).get(key)
        group = state.composites.get(key) or state.groups.get(key)
        if found is None or group is None or (job := self._filing.job_of.get(group.subject)) is None:
            return
        part = job.parts[group.subject]
        with suppress(*UNREADABLE):  # `why` says what is wrong; the verdicts still count
            for at in part.read_queued(kind, found, seen):
                job.preempt(at, key)
        self._filing.touch(job, 0 if part.created < seen.at and job.accounts.wants_since is None else seen.at)

    def verdict(self, job: TrackedJob, part: Part, verdict: ev.VerdictObserved) -> None:
        seen = self._pods.seen
        at = seen.when(verdict.since)
        if verdict.condition == ADMITTED:
            holds = verdict.status != "True"
            if verdict.reason in PREEMPTION_REASONS and part.admitted and not part.holds:
                part.preemptions += 1
                job.preempt(at, verdict.subject.partition("/")[2])
        elif (verdict.scheduler, verdict.condition) == (KAI_SCHEDULER, SCHEDULED):
            holds = is_held_by_queue(verdict.reason)
        else:
            return
        if part.holds != holds:
            part.hold(holds, seen)
            self._filing.touch(job, at)

    # The objects of jobs

    def object_seen(self, seen: ev.ObjectObserved) -> None:
        if seen.kind in QUEUED_KINDS:
            self._queued_seen(seen.kind, seen.key)
        elif is_job_kind(seen.kind):
            subject, found = f"{seen.kind}/{seen.key}", self._state.read_objects[seen.kind][seen.key]
            if found.arrival == found.revision:
                self._filing.gone(subject, self._pods.seen.at)
                self.add_object(seen.kind, found)
            elif (job := self._filing.job_of.get(subject)) and job.parts[subject].is_news(seen.kind, found):
                self._object_changed(job, job.parts[subject], seen.kind, found.manifest)

    def _object_changed(self, job: TrackedJob, part: Part, kind: str, manifest: Mapping[str, Any]) -> None:
        at, was_standing = self._pods.seen.at, part.is_standing and not part.pods
        is_scaled_to_zero = self._read_object(part, kind, manifest)
        self._note_template(job, part, manifest, is_update=True)
        if was_standing and part.pods and not job.has_begun:
            job.begin_by(at)
        if part.ended is not None and part.ended < at:
            job.correct_ends(job.pods.values())
        if (
            is_scaled_to_zero
            and job.has_begun
            and (part.is_top or not any(p.pods for p in job.parts.values()))
        ):
            self._filing.end_run(job, at)
        else:
            self._filing.touch(job, part.ended or at)

    def add_object(self, kind: str, found: ReadObject) -> None:
        manifest, seen, word = found.manifest, self._pods.seen, kind.partition(".")[0]
        if word in REPEATING:
            return
        subject, own = f"{kind}/{found.key}", f"{word}/{found.key}"
        part = Part(
            Maker((Owner(kind, found.key.partition("/")[2], found.uid),), ()), seen.at, is_group=False
        )
        with suppress(ValueError):  # a file can have any text there, which then tells nothing
            part.created = seen.when(moment(manifest["metadata"].get("creationTimestamp"), seen.at))
        part.is_standing = part.created < seen.at and own.startswith(SERVICES)  # it may have had other Pods
        part.is_news(kind, found)
        self._read_object(part, kind, manifest)
        job = self._filing.job_for(subject, part.maker)
        part.is_top = job.subject in (own, subject) and job.uid == found.uid
        if part.is_top and job.counts.placed:
            job.life.take_back(Stage.STARTING)  # only now is it known how many Pods it needs
        self._filing.file(subject, part, job)
        self._note_template(job, part, manifest, is_update=False)
        self._filing.gather(own, found.uid, job)
        if part.ended is not None:
            job.correct_ends(job.pods.values())

    def _read_object(self, part: Part, kind: str, manifest: Mapping[str, Any]) -> bool:
        with suppress(*UNREADABLE):  # `why` says what is wrong with it; its Pods still count
            is_scaled_to_zero = part.read_job(self._gpus, READER_OF[kind], manifest, self._pods.seen)
            if part.lacks_claim:
                metadata = manifest["metadata"]
                self._lacking_claims.add(f"{kind}/{metadata.get('namespace')}/{metadata.get('name')}")
            return is_scaled_to_zero
        return False

    def claim_added(self, key: str) -> None:
        """A job can be applied before its claim, or before the template of its claims."""
        namespace = key.partition("/")[0]
        for subject in sorted(each for each in self._lacking_claims if each.split("/")[1] == namespace):
            self._lacking_claims.remove(subject)
            kind, _, own = subject.partition("/")
            if (job := self._filing.job_of.get(subject)) is not None and job.parts[subject].lacks_claim:
                self._object_changed(
                    job, job.parts[subject], kind, self._state.read_objects[kind][own].manifest
                )
                for pod in job.pods:
                    self._pods.recount(pod.partition("/")[2])

    def _note_template(
        self, job: TrackedJob, part: Part, manifest: Mapping[str, Any], *, is_update: bool
    ) -> None:
        """Until a job has Pods, its templates stand for them. The labels of its top override theirs.

        Once it has had nodes, a new value of a label would move its past GPU-hours to another group.
        """
        if part.is_top:
            own = manifest["metadata"].get("labels") or {}
            job.labels = own | job.labels if is_update and job.life.bound is not None else job.labels | own
        if part.labels and not job.pods:
            job.labels = part.labels | job.labels
        if part.asks and not (job.pods or job.life.bound):
            job.asks = part.asks if part.is_top else tuple(dict.fromkeys(job.asks + part.asks))
            self._nodes.select(part.asks)


def _groups_in(tree: Tree) -> Iterator[Group]:
    yield tree.group
    for child in tree.children:
        yield from _groups_in(child)
