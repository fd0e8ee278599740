"""What becomes of a job's objects after an edit: Kubernetes makes it in place, or the job is submitted again.

A job that is submitted again is removed, and is then a new job without Pods. `job_submission.py` makes these.
The log lacks fields from which an operator makes its PodGroup, such as the Queue. So such a group stays, and
stands for the new group: it gets the size and the topology of the edited job.
"""

from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from functools import partial
from typing import Any

from msgspec import Raw

from ganger.domain.events import ObjectObserved, Payload, PodGroupUpdated
from ganger.domain.events.envelope import canonical_json
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import REQUIRED_TOPOLOGY, TASK_MINIMUMS
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.workloads.jobs.group_requests import facts_in_cluster
from ganger.interpreting.workloads.jobs.job_groups import minimum_of_group
from ganger.interpreting.workloads.jobs.job_view import JobView, StoredWorkloads, groups_by_slot
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.owner_lookup import ManifestsAt
from ganger.interpreting.workloads.jobs.pods_of_jobs import owner_reference, read_job_facts
from ganger.interpreting.workloads.jobs.reader import JobFacts, JobPart, JobReader
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.interpreting.workloads.read_kinds.kueue import CLUSTER_QUEUE
from ganger.trial.job_removal import (
    JobObjects,
    gang_system_of,
    is_implied_by_pods,
    objects_of_job,
    removal_events,
    source_objects_of,
)
lazy from ganger.interpreting.workloads.queues.kueue.job_workloads import workload_of


class EditedJob:
    """A job as it is before its edits. Its methods take the State after them, and return what follows."""

    def __init__(self, state: State, manifests_at: ManifestsAt, reader: JobReader, job: JobView) -> None:
        self._manifests_at = manifests_at
        self._reader = reader
        self._job = job
        self._base = state  # its queues are parsed already
        self._objects = objects_of_job(state, manifests_at, job)
        self._before = self._facts_in(state)

    def needs_new_submission(self, state: State) -> bool:
        """Return whether the edits have changed a template that the job's controller does not replace."""
        if self._reader.rolls_out or self._reader.repeats:
            return False
        old, new = _templates_of(self._before), _templates_of(self._facts_in(state))
        if can_edit_template_labels(self._job.parts[0]):
            return list(map(_without_labels, old)) != list(map(_without_labels, new))
        return old != new

    def is_replaced_by_update(self, state: State) -> bool:
        """Return whether the edits take effect only if the job is deleted, and is submitted again."""
        return self._reader.keeps_its_size and self._differs_from(self._facts_in(state))

    def _differs_from(self, facts: JobFacts) -> bool:
        return (facts.roles, facts.groups) != (self._before.roles, self._before.groups)

    def events_of_update(self, state: State) -> list[Payload]:
        """Return what the job's controller does after an edit in place."""
        facts = self._facts_in(state)
        if self.is_replaced_by_update(state):
            return self.events_of_resubmission(state)  # its controller would ignore the edit
        lost = JobObjects(pods=tuple(pod.key for pod in self._pods_lost_by_update(facts)))
        events = removal_events(state, lost)
        groups = self._groups_in(state)
        if facts.groups and self._differs_from(facts):
            events += self._updates_of_requested_groups(state, facts, lost)
        elif len(groups) == 1 and facts.roles != self._before.roles:
            events += self._group_updates(state, groups[0], self._minimum_after(groups[0], facts))
        return events

    def _updates_of_requested_groups(self, state: State, facts: JobFacts, lost: JobObjects) -> list[Payload]:
        """Give each group that stays its new minimum. The other groups are made anew with the Pods."""
        gone = set(lost.pods)
        left = self._job._replace(pods=tuple(pod for pod in self._job.pods if pod.key not in gone))
        if _rules_of_groups(facts) != _rules_of_groups(self._before):
            left = left._replace(groups=())
        slots = groups_by_slot(state, left, facts)
        kept = {group.subject: (slot, group) for slot, group in slots.items() if group is not None}
        native = (each.subject for each in self._groups_in(state) if not each.foreign)
        events = removal_events(state, JobObjects(groups=tuple(each for each in native if each not in kept)))
        for slot, group in () if self._reader.repeats else kept.values():  # a run keeps its own minimum
            events += self._group_updates(state, group, minimum_of_group(facts.groups[slot.request], facts))
        return events

    def events_of_resubmission(self, state: State) -> list[Payload]:
        """Return the events that remove the job, and create its object again."""
        facts = self._facts_in(state)
        kept = [each for each in self._groups_in(state) if self._stands_for_new_group(state, each, facts)]
        updates: list[Payload] = []
        if len(kept) == 1:
            updates += self._group_updates(state, kept[0], self._minimum_after(kept[0], facts))
        elif self._are_pieces_of_one_gang(kept):
            kept = kept[:1]
            updates += self._group_updates(state, kept[0], facts.minimum or _size_of(facts))
        subjects = {each.subject for each in kept}
        removed = self._objects._replace(
            groups=tuple(each for each in self._objects.groups if each not in subjects),
            workloads=() if kept else self._objects.workloads,
            parts=self._objects.parts[1:],
        )
        return [*removal_events(state, removed), *updates, self._new_job_event(state)]

    def _manifest_in(self, state: State) -> Manifest:
        return state.read_objects[self._reader.declared.name][self._job.ref.key].manifest

    def _facts_in(self, state: State) -> JobFacts:
        whole = self._reader.with_referenced_objects(self._manifest_in(state), state)
        workloads = partial(StoredWorkloads, state, self._manifests_at, self._job.ref.namespace)
        return facts_in_cluster(
            read_job_facts(self._reader, whole), whole, state.kubernetes_version, workloads
        )

    def _groups_in(self, state: State) -> list[Group]:
        return list(filter(None, map(state.group_of, self._objects.groups)))

    def _manifest_of(self, group: Group) -> Mapping[str, Any]:
        return self._manifests_at([group.manifest])[group.manifest]

    def _new_job_event(self, state: State) -> Payload:
        """The job keeps its uid, so that a refusal in its Events, as by a webhook, still counts."""
        manifest = self._manifest_in(state)
        manifest.pop("status", None)
        return ObjectObserved(
            key=self._job.ref.key,
            kind=self._reader.declared.name,
            object=Raw(canonical_json(manifest)),
            uid=self._job.parts[0].uid,
        )

    def _pods_lost_by_update(self, facts: JobFacts) -> list[Pod]:
        """Return the Pods deleted when a job is suspended, resized or gets a new template."""
        job = self._job
        is_rollout = self._reader.rolls_out and _templates_of(facts) != _templates_of(self._before)
        if is_rollout or (facts.suspended and not self._before.suspended):
            return [pod for pod in job.pods if not pod.terminal]
        if facts.roles == self._before.roles and _rules_of_groups(facts) == _rules_of_groups(self._before):
            return []
        size = _size_of(facts)
        if self._reader.rolls_out and not job.groups:  # the Pods that stay have their claims
            return [*job.bound, *sorted(job.pending, key=lambda pod: (len(pod.name), pod.name))][size:]
        return [*job.pending, *job.bound[size:]]

    def _stands_for_new_group(self, state: State, group: Group, facts: JobFacts) -> bool:
        """Return whether a controller would make such a group again, and ganger cannot."""
        manifest = self._manifest_of(group)
        if not group.foreign:
            return not facts.groups
        if gang_system_of(manifest) == "Kueue":
            return _has_admission_checks(state, group) or not _can_predict_workload(self._base, self._job)
        return not is_implied_by_pods(manifest) and _schedulers_of(facts) == _schedulers_of(self._before)

    def _are_pieces_of_one_gang(self, groups: Sequence[Group]) -> bool:
        """Return whether one system has made a plain group for each Pod or child of the job."""
        systems = {gang_system_of(self._manifest_of(each)) for each in groups}
        are_plain = all(each.foreign and each.kind == POD_GROUP and not each.topology_key for each in groups)
        return len(systems) == 1 and are_plain

    def _minimum_after(self, group: Group, facts: JobFacts) -> int:
        """Return the minimum of the job's only group. It follows the job if it was that of the job."""
        is_of_job = group.min_count == (self._before.minimum or _size_of(self._before))
        if not is_of_job or is_implied_by_pods(self._manifest_of(group)):
            return group.min_count
        return facts.minimum or _size_of(facts) or group.min_count

    def _group_updates(self, state: State, group: Group, minimum: int) -> Iterator[Payload]:
        """Yield the event by which a group follows the edited job, if it differs from that job."""
        if group.kind != POD_GROUP:
            return
        facts = self._facts_in(state)
        stored = self._manifest_of(group)
        manifest = deepcopy(dict(stored))
        spec = manifest["spec"]
        if group.policy == "gang":
            spec["schedulingPolicy"] = {"gang": {"minCount": minimum}}
        sizes = {role.name: role.number for role in facts.roles}
        for task in spec.get(TASK_MINIMUMS, ()):
            task["count"] = min(task["count"], sizes.get(task["task"], task["count"]))
        if group.topology_key in _required_levels(self._before):
            levels = sorted(_required_levels(facts))
            spec["schedulingConstraints"] = {"topology": [{"key": each} for each in levels[:1]]}
        if group.foreign and not is_implied_by_pods(stored):  # its owner may have been a Pod or a child
            owner = owner_reference(self._manifest_in(state), self._job.parts[0].uid)
            manifest["metadata"]["ownerReferences"] = [owner]
        if manifest != stored:
            yield PodGroupUpdated(key=group.key, object=Raw(canonical_json(manifest)))


def can_edit_template_labels(top: JobPart) -> bool:
    """Return True for a Job that is suspended and has no start time: only then can its labels change."""
    if top.declared is not BatchJobReader.declared or top.manifest is None:
        return False
    return bool(top.manifest["spec"].get("suspend")) and not (top.manifest.get("status") or {}).get(
        "startTime"
    )


def _without_labels(template: Mapping[str, Any]) -> Manifest:
    return {**template, "metadata": {**(template.get("metadata") or {}), "labels": {}}}


def _has_admission_checks(state: State, group: Group) -> bool:
    """Return whether other controllers judge a Workload. Only their answers to the old Workload are known."""
    statuses = (workload.manifest.get("status") or {} for _, workload in source_objects_of(state, group))
    return any(each.get("admissionChecks") for each in statuses)


def _can_predict_workload(state: State, job: JobView) -> bool:
    """Return whether the model of Kueue could judge the job if it were new, and had no Workload."""
    if not state.read_objects.get(CLUSTER_QUEUE.name):
        return False
    predicted = workload_of(state, JobView(job.ref, (job.parts[0]._replace(uid="new"),)))
    return predicted is not None and not any(stop.cannot_tell for stop in predicted.stops)


def _size_of(facts: JobFacts) -> int:
    return sum(role.number for role in facts.roles)


def _templates_of(facts: JobFacts) -> list[Mapping[str, Any]]:
    return [role.template or {} for role in facts.roles]


def _rules_of_groups(facts: JobFacts) -> list[Mapping[str, Any]]:
    return [each.terms for each in facts.groups]


def _schedulers_of(facts: JobFacts) -> set[str]:
    return {
        str(ManifestSection(each).at("spec").fields.get("schedulerName")) for each in _templates_of(facts)
    }


def _required_levels(facts: JobFacts) -> set[str]:
    annotations = (ManifestSection(each).at("metadata", "annotations") for each in _templates_of(facts))
    return {str(each.fields.get(REQUIRED_TOPOLOGY, "")) for each in annotations} - {""}
