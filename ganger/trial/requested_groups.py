"""The groups that a job asks for, on a copy of a cluster: which of them exist, and which must be made."""

from collections.abc import Sequence
from typing import NamedTuple

from ganger.domain.kube.kinds import POD_GROUP, WORKLOAD
from ganger.domain.objects import PREEMPT_LOWER, Group
from ganger.domain.state.state import State
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.workloads.jobs.job_groups import put_into_groups
from ganger.interpreting.workloads.jobs.job_view import JobView, groups_by_slot, native_pod_groups
from ganger.interpreting.workloads.jobs.pods_of_jobs import MADE_FOR_ROLE, owner_reference
from ganger.interpreting.workloads.jobs.reader import JobFacts
from ganger.trial.admitted_gangs import resolve_pod_priority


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
    empty = (each for each in native_pod_groups(job) if not state.members_of(each.key).created_count)
    replaced = [each for each in empty if each.name not in first_members]
    return GroupedPods(admitted, members, replaced if objects else [])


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
