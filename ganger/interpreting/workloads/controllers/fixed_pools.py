"""Finds out whether a Pod selects a fixed pool: existing nodes that no autoscaler manages.

For such a Pod an autoscaler is neither a cause nor a help, although it refuses every pending Pod.
The answer needs evidence: Cluster Autoscaler's status, Karpenter's NodePools, or the reasons of a refusal.
"""

import re
from collections.abc import Sequence
from typing import Final

from ganger.domain.kube.label_difference import find_unmet_node_labels
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import Requirement, equals_requirement, selects_labels
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.state.state import State
from ganger.interpreting.workloads.controllers.autoscaler_signs import autoscalers_with_signs
from ganger.interpreting.workloads.controllers.node_groups import (
    group_names_by_node,
    node_groups_for,
    skip_reason,
)
from ganger.interpreting.workloads.controllers.node_pools import (
    POOL_LABEL,
    may_select_new_node,
    read_node_pools,
)
from ganger.interpreting.workloads.controllers.scale_up import autoscaler_of
from ganger.interpreting.workloads.read_kinds.autoscaler_status import NodeGroup, autoscaler_status
from ganger.interpreting.workloads.reporters.cluster_autoscaler import (
    CLUSTER_AUTOSCALER,
    REFUSAL,
    SKIP_REASONS,
    UNTOLERATED_TAINT,
    WRONG_LABELS,
    Distance,
    ScaleUpAnswer,
    count_refusal_reasons,
)
from ganger.interpreting.workloads.reporters.karpenter import KARPENTER

_POOL_KEY: Final = re.compile(r"(?:group|pool)(?:-name)?$")
"""The end of a label key whose value names a pool, as in `pool` and `eks.amazonaws.com/nodegroup`."""


def selects_fixed_pool(state: State, shape: PodShape, reply: ScaleUpAnswer | None) -> bool:
    """Return True if the Pod selects existing nodes, and no autoscaler adds such nodes.

    `reply` is the last answer of an autoscaler to such a Pod, if there is any. `shape` is without its disks:
    these select no pool, so a node group in their zone would help.
    """
    if reply is not None and reply.coming:
        return False
    nodes = node_groups_for(state, shape).selected_nodes or _nodes_of_intended_pool(state, shape)
    if not nodes:
        return False
    autoscalers = {autoscaler_of(state), *autoscalers_with_signs(state), reply and reply.autoscaler}
    if KARPENTER in autoscalers and _may_karpenter_add(state, shape, nodes, reply):
        return False
    return CLUSTER_AUTOSCALER not in autoscalers or not _may_node_group_add(state, shape, nodes, reply)


def _nodes_of_intended_pool(state: State, shape: PodShape) -> list[NodeFacts]:
    """Return the nodes that a Pod is meant for, if no node has all the labels that it selects.

    These are the nodes of the pool that it names. If it names none, and each of its labels is on some node,
    they are the nodes with the rarest of these labels.
    """
    nodes = [state.nodes.facts(name) for name in state.nodes.names()]
    if (difference := find_unmet_node_labels(shape, nodes)) is None:
        return []
    labels = _pool_requirements(shape)
    if not labels and difference.lacked == difference.met_elsewhere:
        labels = [*difference.met, *difference.lacked]
    with_each_label = ([node for node in nodes if selects_labels((each,), node.labels)] for each in labels)
    return min(with_each_label, key=len, default=[])


def _pool_requirements(shape: PodShape) -> list[Requirement]:
    """Return the requirements by which a Pod names its pools."""
    required = [equals_requirement(*each) for each in shape.node_selector]
    if shape.required and len(shape.required) == 1:
        required += shape.required[0].labels
    return [each for each in required if each.operator == "In" and _POOL_KEY.search(each.key)]


def _may_karpenter_add(
    state: State, shape: PodShape, nodes: Sequence[NodeFacts], reply: ScaleUpAnswer | None
) -> bool:
    if any(POOL_LABEL in node.labels for node in nodes):
        return True
    if pools := read_node_pools(state):
        return any(may_select_new_node(shape, each.requirements) for each in pools)
    if reply is None or reply.autoscaler != KARPENTER:
        return True
    return {each.distance for each in reply.obstacles} != {Distance.SELECTOR}


def _may_node_group_add(
    state: State, shape: PodShape, nodes: Sequence[NodeFacts], reply: ScaleUpAnswer | None
) -> bool:
    """Return False if the status or else the refusal shows that each node group is for other nodes."""
    group_of = group_names_by_node(state)
    if any(node.name in group_of for node in nodes):
        return True
    status = autoscaler_status(state)
    if status is None or not (status.groups or status.has_no_groups):
        return not _refuses_as_other_pool(state, shape, reply, are_skipped_groups_others=False)
    matched = set(group_of.values())
    unknown = [
        each for each in status.groups if each.name not in matched and not _is_of_other_pool(each, shape)
    ]
    if not unknown:
        return False
    are_all_tested = not any(map(skip_reason, unknown))
    return not (
        are_all_tested and _refuses_as_other_pool(state, shape, reply, are_skipped_groups_others=True)
    )


def _is_of_other_pool(group: NodeGroup, shape: PodShape) -> bool:
    """Return True if the Pod names its pool, and an empty group has another name."""
    pools = [value for each in _pool_requirements(shape) for value in each.values]
    return bool(pools) and not group.registered and not any(pool in group.name for pool in pools)


def _refuses_as_other_pool(
    state: State, shape: PodShape, reply: ScaleUpAnswer | None, *, are_skipped_groups_others: bool
) -> bool:
    """Return True if a refusal has only reasons that a group of the selected nodes would not give."""
    if reply is None or reply.said.reason != REFUSAL:
        return False
    groups = node_groups_for(state, shape)
    reasons_of_others = set(SKIP_REASONS if are_skipped_groups_others else ())
    # If no node has all its labels, the Pod's own group fails the selector, too.
    if groups.selected_nodes:
        reasons_of_others.add(WRONG_LABELS)
    has_selector = bool(shape.node_selector or shape.required)
    if has_selector and groups.suitable_nodes:
        reasons_of_others.add(UNTOLERATED_TAINT)
    return count_refusal_reasons(reply.said.message).keys() <= reasons_of_others
