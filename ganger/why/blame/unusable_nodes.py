"""Leaves out the changes of nodes that a stuck job could not use, whichever changes were undone.

A job that starts in a trial has no Pod on such a node, so it also starts without undoing that node's changes.
This holds only if no trial alters what the Pods need, and if a Pod's place depends on no other node.
"""

from collections.abc import Collection, Sequence

from ganger.domain.kube.kinds import NODE
from ganger.domain.kube.node_facts import NodeFacts, node_facts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_columns import NodeColumns
from ganger.domain.nodes.node_selection import nodes_matching_any_term
from ganger.interpreting.findings.changes import Action, Change
from ganger.why.blame.undoing import changes_by_object
from ganger.why.case.case import Case
from ganger.why.outlook.small_copy import needs_other_pods


def without_unusable_nodes(case: Case, changes: Sequence[Change]) -> Sequence[Change]:
    """Return the changes that may matter. New nodes stay beside a deletion, which they may make up for."""
    shapes = _fixed_shapes(case)
    if not shapes or not all(each.kind == NODE.name or each.is_of_service for each in changes):
        return changes
    unusable = {
        name
        for (_, name), of_node in changes_by_object(changes).items()
        if _is_unusable(case, of_node, shapes)
    }
    kept = {each.identity for each in changes if each.is_of_service or each.ref.name not in unusable}
    if any(each.action is Action.DELETED and each.identity in kept for each in changes):
        kept.update(each.identity for each in changes if each.action is Action.CREATED)
    return [each for each in changes if each.identity in kept]


def _fixed_shapes(case: Case) -> set[PodShape]:
    """Return the shapes of the job's waiting Pods; none if anything else can tie the job to a node.

    The share of a queue can depend on the size of the whole cluster.
    """
    job = case.job
    if job.missing or job.bound or case.unit is None or any(group.foreign for group in job.groups):
        return set()
    pods = (*job.pending, *case.unit.pods)
    if case.state.has_claims(pods) or any(map(needs_other_pods, pods)):
        return set()
    return {pod.spec.shape for pod in pods}


def _is_unusable(case: Case, newest_first: Sequence[Change], shapes: Collection[PodShape]) -> bool:
    if not all(map(_keeps_labels_and_size, newest_first)):
        return False
    newest = newest_first[0]
    if newest.action is Action.DELETED:
        node = case.cached_for_all_jobs(
            lambda _: node_facts(newest.manifest or {}), (node_facts, newest.identity)
        )
    elif newest.ref.name in case.state.node_records:
        node = case.state.nodes.facts(newest.ref.name)
    else:
        return False
    return not any(_could_hold(node, shape) for shape in shapes)


def _keeps_labels_and_size(change: Change) -> bool:
    return all(
        field.path[0] == "spec" or field.path[:2] == ("status", "conditions") for field in change.fields
    )


def _could_hold(node: NodeFacts, shape: PodShape) -> bool:
    """A resource of which the node has nothing can come from its devices."""
    if not all(label in node.labels.items() for label in shape.node_selector):
        return False
    if any(0 < int(node.allocatable.get(resource, 0)) < int(request) for resource, request in shape.requests):
        return False
    return shape.required is None or bool(nodes_matching_any_term(NodeColumns((node,)), shape.required)[0])
