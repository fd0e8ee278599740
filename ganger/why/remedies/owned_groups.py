"""Moves a change of a PodGroup that a controller has made to the field from which the controller takes it.

The controllers of Job and JobSet write `minCount` back, and make a deleted PodGroup again as it was.
LeaderWorkerSet reports a changed PodGroup as invalid. So no remedy changes such a group itself.
"""

from collections.abc import Mapping
from functools import partial
from typing import Any, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.kinds import POD_GROUP, WORKLOAD
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.objects import Group
from ganger.interpreting.findings.commands import kubectl_set_field
from ganger.interpreting.findings.edits import ChangeObject, Manifest
from ganger.interpreting.findings.finding import SUBMIT_AGAIN, Fix, Remedy
from ganger.interpreting.findings.remedy_kinds import FEWER_RULES_KINDS
from ganger.interpreting.workloads.jobs.group_requests import MIN_COUNT
from ganger.interpreting.workloads.jobs.job_view import StoredWorkloads, slot_of_pod
from ganger.interpreting.workloads.jobs.manifests import format_path
from ganger.interpreting.workloads.jobs.owners import controller_reference
from ganger.interpreting.workloads.jobs.pods_of_jobs import qualified_kind
from ganger.interpreting.workloads.jobs.reader import FieldPath, GroupRequest, JobPart
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind
from ganger.why.blame.past_runs import facts_if_valid
from ganger.why.case.case import Case
from ganger.why.case.job_edits import fewer_pods_remedy, follow_up_step_clause


class GroupOrigin(NamedTuple):
    """The job from which a controller has made `group`.

    `request` is None if the job was not read. `joined` names the template in another's Workload, if any.
    """

    group: Group
    job: JobPart
    request: GroupRequest | None
    joined: Mapping[str, str] | None = None


def origin_of_changed_group(case: Case, change: Remedy) -> GroupOrigin | None:
    """Return the origin of the PodGroup whose minimum or topology `change` edits; None if a user made it."""
    if change.kind not in (Fix.LOWER_MINIMUM, *FEWER_RULES_KINDS) or change.pods or not change.subjects:
        return None
    group = case.state.group_of(change.subjects[0])
    if group is None or group.foreign or group.kind != POD_GROUP.name:
        return None
    manifest = case.manifests_at([group.manifest])[group.manifest]
    owner = controller_reference(manifest["metadata"])
    if owner is None or not is_job_kind(qualified_kind(owner)):
        return None

    ref = Ref(owner["kind"], group.namespace, owner["name"])
    parts = case.job.parts if any(part.ref == ref for part in case.job.parts) else ()
    parts = parts or case.for_other_job(ref).job.parts
    made_from = manifest["spec"].get("workloadRef")
    for part in parts:
        if (request := _request_for(case, part, group)) is not None:
            return GroupOrigin(group, part, request, made_from if request.workload else None)
    job = next((part for part in parts if part.ref == ref), JobPart(ref, ""))
    if ref.kind != BatchJobReader.declared.kind.name:
        return GroupOrigin(group, job, None)
    if not made_from or _names_own_group(job):
        return None
    is_joined = not _has_made_workload(case, manifest, owner)
    return GroupOrigin(group, job, None, made_from if is_joined else None)


def _request_for(case: Case, job: JobPart, group: Group) -> GroupRequest | None:
    facts = job.facts
    if job.reader and job.reader.named_kinds and job.manifest:  # once it has children, it lacks its runtime
        facts = facts_if_valid(job.reader, job.manifest, case.state)
    if facts is None or not facts.groups:
        return None
    if len(facts.groups) == 1:
        return facts.groups[0]
    members = (case.state.pods[key] for key in sorted(case.state.members_of(group.key).pending))
    slot = next((slot_of_pod(facts, pod) for pod in members), None)
    return None if slot is None else facts.groups[slot.request]


def _names_own_group(job: JobPart) -> bool:
    roles = job.facts.roles if job.facts else ()
    return any((role.template or {}).get("spec", {}).get("schedulingGroup") for role in roles)


def _has_made_workload(case: Case, group: Mapping[str, Any], job: Mapping[str, Any]) -> bool:
    """A Workload of the Job's own is also an owner of its PodGroup, which shows it if it was not read."""
    workloads = StoredWorkloads(case.state, case.manifests_at, group["metadata"]["namespace"])
    workload = workloads.get(group["spec"]["workloadRef"]["workloadName"])
    owner = None if workload is None else controller_reference(workload["metadata"])
    if owner is not None and owner.get("uid") == job.get("uid"):
        return True
    return any(each["kind"] == WORKLOAD.name for each in group["metadata"]["ownerReferences"])


def remedy_at_origin(case: Case, change: Remedy, origin: GroupOrigin) -> Remedy:
    """Rewrite `change` for the job or the Workload that the group comes from."""
    if origin.joined is not None:
        return _remedy_in_workload(change, origin.group, origin.joined)
    change = replace(change, subjects=(origin.job.ref.subject,))
    if change.kind is Fix.LOWER_MINIMUM:
        return _lower_minimum_in_job(case, change, origin)
    return _loosen_topology_in_job(case, change, origin)


def _remedy_in_workload(change: Remedy, group: Group, joined: Mapping[str, str]) -> Remedy:
    workload = Ref(WORKLOAD.name, group.namespace, joined["workloadName"])
    where = (f"the template {joined['templateName']} in ", workload)
    if change.kind is Fix.LOWER_MINIMUM:
        phrase: Phrase = ("lower minCount of ", *where, f" from {change.before} to {change.after}")
    else:
        phrase = (*_describe_looser_topology(where, change), ", and create the Workload and the job again")
    return replace(change, phrase=phrase, subjects=(workload.subject,))


def _lower_minimum_in_job(case: Case, change: Remedy, origin: GroupOrigin) -> Remedy:
    job, by = origin.job, int(change.before or 0) - int(change.after or 0)
    path = origin.request.minimum_at if origin.request else ()
    if origin.request is None and job.ref.kind == BatchJobReader.declared.kind.name:
        path = ("spec", "scheduling", *MIN_COUNT)
    if path:
        return _lower_field_of_job(case, change, job, path, by)
    if (fewer := fewer_pods_remedy(case.for_other_job(job.ref), by=by)) is not None:
        return fewer if case.ref == job.ref else replace(fewer, edits=())
    phrase = ("lower the number of Pods in the gang of ", job.ref, f" from {change.before} to {change.after}")
    return replace(change, phrase=(*phrase, SUBMIT_AGAIN), edits=())


def _lower_field_of_job(case: Case, change: Remedy, job: JobPart, path: FieldPath, by: int) -> Remedy:
    """Lower `minCount`, or the size that it follows. A new size can only be tested on the whole job."""
    is_size = path[-1] != MIN_COUNT[-1]
    before = int(_parent_of(dict(job.manifest or {}), path)[path[-1]] if is_size else change.before or 0)
    after = before - by
    edits = () if is_size else change.edits
    if job.facts and job.declared and (case.ref == job.ref or not is_size):
        edits = (*edits, ChangeObject(job.declared.name, job.ref.key, partial(_set_field, path, after)))

    is_stored = job.facts is not None or case.state.observed is not None
    step = follow_up_step_clause(case.for_other_job(job.ref), is_template=False)
    can_patch = is_stored and not (job.reader and job.reader.keeps_its_size)
    api_group = (job.declared or BatchJobReader.declared).kind.group
    is_nested = any(isinstance(each, int) for each in path)
    field = format_path(path) if is_nested or not is_stored else path[-1]
    phrase = (f"lower {field} of ", job.ref, f" from {before} to {after}")
    return replace(
        change,
        phrase=(*phrase, *step) if is_stored else (*phrase, ", and apply it again"),
        edits=edits,
        before=str(before),
        after=str(after),
        commands=(kubectl_set_field(job.ref, path, after, group=api_group),) if can_patch else (),
    )


def _loosen_topology_in_job(case: Case, change: Remedy, origin: GroupOrigin) -> Remedy:
    job, path = origin.job, origin.request.path if origin.request else ()
    edits = change.edits
    if path and job.declared and case.ref == job.ref:
        rewrite = partial(_set_topology_level, path, change.after)
        edits = (*edits, ChangeObject(job.declared.name, job.ref.key, rewrite))
    if path:
        field = f"{format_path(path)} of "
    elif job.reader and job.reader.named_kinds:
        field = "spec.scheduling in the runtime of "
    else:
        field = "the gang of "
    phrase = (*_describe_looser_topology((field, job.ref), change), SUBMIT_AGAIN)
    return replace(change, phrase=phrase, edits=edits)


def _describe_looser_topology(where: Phrase, change: Remedy) -> Phrase:
    if change.kind is Fix.WIDEN_TOPOLOGY:
        return ("change the topology constraint in ", *where, f" from {change.before} to {change.after}")
    return (f"remove the topology constraint ({change.before}) from ", *where)


def _set_topology_level(block: FieldPath, level: str | None, job: Manifest) -> None:
    """Replace the topology constraint in a block of the job, or remove it if `level` is None."""
    constraints = (*block, "schedulingConstraints")
    if level is None:
        _set_field((*constraints, "topology"), [], job)
    else:
        _set_field(constraints, {"topology": [{"key": level}]}, job)


def _set_field(path: FieldPath, value: object, job: Manifest) -> None:
    _parent_of(job, path)[path[-1]] = value


def _parent_of(job: Manifest, path: FieldPath) -> Any:
    """Return the object that has the field at `path`, and add the objects that the job lacks on the way."""
    parent: Any = job
    for step in path[:-1]:
        parent = parent[step] if isinstance(step, int) else parent.setdefault(step, {})
    return parent
