"""The groups that a job asks for, on a copy of a cluster: which of them exist, and which must be made."""

from collections.abc import Sequence
from typing import NamedTuple

from ganger.domain.findings.edits import Manifest
from ganger.domain.kube.kinds import POD_GROUP, WORKLOAD
from ganger.domain.state.objects import PREEMPT_LOWER, Group, Pod
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.job_groups import GroupSlot, put_into_groups, slot_of
from ganger.domain.workloads.jobs.job_view import JobView
from ganger.domain.workloads.jobs.pods_of_jobs import MADE_FOR_ROLE, owner_reference
from ganger.domain.workloads.jobs.reader import JobFacts, is_active, role_index
from ganger.why.trial.admitted_gangs import resolve_pod_priority


class GroupedPods(NamedTuple):
    """A job's new Pods in their groups, the new `objects`, and the empty groups that these replace."""

    objects: list[Manifest]
    pods: list[Manifest]
    replaced: list[Group]


def group_new_pods(state: State, job: JobView, pods: Sequence[Manifest]) -> GroupedPods:
    """Put the new Pods of a job that asks for groups into its existing groups, or into new groups."""
    top = job.parts[0]
    assert top.manifest is not None
    assert top.facts is not None
    existing = groups_by_slot(state, job, top.facts)
    names = {slot: None if group is None else group.name for slot, group in existing.items()}
    metadata = {"namespace": job.ref.namespace, "ownerReferences": [owner_reference(top.manifest, top.uid)]}
    with_roles = [(_role_name(top.facts, pod), pod) for pod in pods]
    objects, members = put_into_groups(top.facts, metadata, with_roles, names)

    first_members = {_group_named_by(pod): pod for pod in reversed(members)}
    new = (each for each in objects if not _is_stored_workload(state, each))
    admitted = [_as_admitted(state, each, top.uid, first_members) for each in new]
    empty = (each for each in _native_groups(job) if not state.members_of(each.key).created_count)
    replaced = [each for each in empty if each.name not in first_members]
    return GroupedPods(admitted, members, replaced if objects else [])


def groups_by_slot(state: State, job: JobView, facts: JobFacts) -> dict[GroupSlot, Group | None]:
    """Return the job's existing groups, as its Pods show them. None stands for Pods without a group."""
    native = {each.key: each for each in _native_groups(job)}
    found: dict[GroupSlot, Group | None] = {}
    if len(native) == len(facts.groups) == 1 and not facts.groups[0].unit_label:
        found[GroupSlot(0)] = next(iter(native.values()))
    for pod in filter(is_active, job.pods):
        if (slot := slot_of_pod(facts, pod)) is not None:
            group = state.groups.get(pod.group or "")
            found.setdefault(slot, None if group is None or group.foreign else group)
    return found


def slot_of_pod(facts: JobFacts, pod: Pod) -> GroupSlot | None:
    """A Pod that has the marks of no role has the role without marks, as a LeaderWorkerSet's workers do."""
    index = role_index(facts.roles, pod)
    unmarked = (role.name for role in facts.roles if not role.marks)
    role = next(unmarked, "") if index is None else facts.roles[index].name
    return slot_of(facts, role, dict(pod.labels))


def _native_groups(job: JobView) -> list[Group]:
    return [each for each in job.groups if each.kind == POD_GROUP.name and not each.foreign]


def _is_stored_workload(state: State, made: Manifest) -> bool:
    key = WORKLOAD.key_of(made["metadata"]["namespace"], made["metadata"]["name"])
    return made["kind"] == WORKLOAD.name and key in state.other_objects.get(WORKLOAD.name, {})


def _role_name(facts: JobFacts, pod: Manifest) -> str:
    """The label, and Kueue, have the names of the roles in lower case."""
    made_for: str = pod["metadata"]["labels"][MADE_FOR_ROLE]
    return next((role.name for role in facts.roles if role.name.lower() == made_for), made_for)


def _group_named_by(pod: Manifest) -> str | None:
    name: str | None = (pod["spec"].get("schedulingGroup") or {}).get("podGroupName")
    return name


def _as_admitted(
    state: State, made: Manifest, job_uid: str, first_members: dict[str | None, Manifest]
) -> Manifest:
    """Add what the API server sets. A group with the PriorityClass of its Pods has their priority."""
    name, spec = made["metadata"]["name"], made["spec"]
    metadata = {**made["metadata"], "uid": f"{job_uid}.{made['kind'].lower()}.{name}"}
    if made["kind"] == POD_GROUP.name:
        member = first_members[name]["spec"]
        if spec.get("priorityClassName") == member.get("priorityClassName"):
            priority, policy = member["priority"], member.get("preemptionPolicy")
        else:
            named = state.priority_classes.get(spec.get("priorityClassName") or "")
            priority, policy = resolve_pod_priority(state, spec, {}), named and named.preemption_policy
        spec = {**spec, "priority": priority, "preemptionPolicy": policy or PREEMPT_LOWER}
    return {**made, "metadata": metadata, "spec": spec}
