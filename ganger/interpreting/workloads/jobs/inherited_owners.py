"""The owners of one job on a copy of a State, on which other jobs have only ended.

An index of owners covers a whole namespace. Each waiting job is tested on a copy of its own, so new indexes
would cost the square of a backlog. But the end of other jobs moves nothing into or out of this job's tree of
owners. So that tree is taken from the index of the original, with the copy's records in it.
"""

from collections.abc import Iterable
from copy import copy
from typing import NamedTuple

from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.ownership import JobNode, OwnershipIndex, ownership_index_for
from ganger.interpreting.workloads.undeclared_kinds import job_kinds_in


class InheritedOwners(NamedTuple):
    """The entries of an OwnershipIndex that the view of one job or group needs."""

    jobs: dict[Ref, JobNode]
    members: dict[str, list[Pod]]
    node_of: dict[str, JobNode]


class _Original(NamedTuple):
    state: State
    position: int


def inherit_owners(state: State, original: State) -> None:
    """Let `state` use the owners of `original`, until one of them changes.

    `state` must be a copy of it that has no new Pod, and on which no Pod or group has got another owner.
    """
    kinds = job_kinds_in(original)
    has_same_jobs = all(state.read_objects.get(kind) == original.read_objects.get(kind) for kind in kinds)
    if has_same_jobs and state.groups.keys() <= original.groups.keys():
        state.cached(_Original, state.position, lambda: _Original(original, original.position))


def inherited_owners_of(state: State, makers: OwnerLookup, ref: Ref) -> InheritedOwners | None:
    """Return what the view of a job or group needs; None if `state` needs an index of its own for that."""
    original: _Original | None = state.cached(_Original, state.position, lambda: None)
    if original is None or original.state.position != original.position:
        return None
    index = ownership_index_for(original.state, makers, ref.namespace)
    if index.has_pod_owners:  # the end of such a Pod can move what it owns
        return None
    if ref.kind in (POD_GROUP.name, COMPOSITE_POD_GROUP.name):
        return _owners_of_group(state, index, ref)
    node = index.jobs.get(ref)
    return None if node is None else _with_trees(state, [node], {})


def _owners_of_group(state: State, index: OwnershipIndex, ref: Ref) -> InheritedOwners | None:
    members = {}
    for leaf in state.leaf_group_keys(ref.kind, ref.key):
        earlier = index.members.get(leaf, ())
        members[leaf] = [state.pods[pod.key] for pod in earlier if pod.key in state.pods]
    subjects = [ref.subject, *(pod.subject for pods in members.values() for pod in pods)]
    owners = dict.fromkeys(index.node_of[each] for each in subjects if each in index.node_of)
    return _with_trees(state, dict.fromkeys(each.owner_chain[-1] for each in owners), members)


def _with_trees(
    state: State, tops: Iterable[JobNode], members: dict[str, list[Pod]]
) -> InheritedOwners | None:
    owners = InheritedOwners({}, members, {})
    for top in tops:
        if (tree := _tree_in(state, top)) is None:
            return None
        owners.jobs[tree.ref] = tree
        owners.node_of.update((record.subject, node) for node in tree.subtree() for record in node.records)
    return owners


def _tree_in(state: State, node: JobNode, parent: JobNode | None = None) -> JobNode | None:
    """Return a tree with the records of `state`; None if one of them is gone, which can change its shape."""
    new = copy(node)
    new.parent, new.records, new.children = parent, [], []
    for earlier in node.records:
        if (record := _record_in(state, earlier)) is None:
            return None
        new.records.append(record)
    for earlier_child in node.children:
        if (child := _tree_in(state, earlier_child, new)) is None:
            return None
        new.children.append(child)
    return new


def _record_in(state: State, record: Pod | Group) -> Pod | Group | None:
    return state.pods.get(record.key) if isinstance(record, Pod) else state.group_of(record.subject)
