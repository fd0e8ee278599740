"""Masks of the nodes that a Pod selects by labels and names, or whose taints it does not tolerate.

The plugins NodeAffinity and TaintToleration filter by this, and spread constraints count by it.
Source: k8s.io/component-helpers, nodeaffinity.
"""

from collections.abc import Callable

import numpy as np

from ganger.domain.kube.node_selectors import NODE_NAME_FIELD, Requirement, SelectorTerm, is_greater_as_int64
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.taints import NO_EXECUTE, NO_SCHEDULE, Taint, untolerated_among
from ganger.domain.nodes.node_columns import Mask, NodeColumns


def nodes_selected_by_pod(columns: NodeColumns, shape: PodShape) -> Mask:
    """Return a mask of the nodes that match the Pod's nodeSelector and required node affinity."""
    fit = np.ones(len(columns), dtype=np.bool_)
    for key, value in shape.node_selector:
        fit &= nodes_matching_label(columns, Requirement(key, "In", (value,)))
    if shape.required is not None:
        fit &= nodes_matching_any_term(columns, shape.required)
    return fit


def nodes_with_untolerated_taint(columns: NodeColumns, shape: PodShape) -> Mask:
    """Return a mask of the nodes with a NoSchedule or NoExecute taint that the Pod does not tolerate."""
    return columns.map_taints(lambda taints: has_untolerated_taint(taints, shape), np.bool_)


def nodes_matching_any_term(columns: NodeColumns, terms: tuple[SelectorTerm, ...]) -> Mask:
    fit = np.zeros(len(columns), dtype=np.bool_)
    for term in terms:
        fit |= nodes_matching_term(columns, term)
    return fit


def has_untolerated_taint(taints: tuple[Taint, ...], shape: PodShape) -> bool:
    return any(
        taint.effect in (NO_SCHEDULE, NO_EXECUTE) for taint in untolerated_among(taints, shape.tolerations)
    )


def nodes_matching_term(columns: NodeColumns, term: SelectorTerm) -> Mask:
    """Return a mask of the nodes that match a node selector term. An empty term matches no node."""
    if not (term.labels or term.fields):
        return np.zeros(len(columns), dtype=np.bool_)
    mask = np.ones(len(columns), dtype=np.bool_)
    for requirement in term.labels:
        mask &= nodes_matching_label(columns, requirement)
    for requirement in term.fields:
        mask &= _nodes_matching_field(columns, requirement)
    return mask


def nodes_matching_label(columns: NodeColumns, requirement: Requirement) -> Mask:
    values, codes = columns.labels(requirement.key)
    accepts = _label_value_predicate(requirement)
    without_label = requirement.operator in ("NotIn", "DoesNotExist")
    # The last element stands for nodes without the label: their code is -1.
    accepted = np.array([*map(accepts, values), without_label], dtype=np.bool_)
    return accepted[codes]


def _label_value_predicate(requirement: Requirement) -> Callable[[str], bool]:
    operands = frozenset(requirement.values)
    match requirement.operator:
        case "In":
            return operands.__contains__
        case "NotIn":
            return lambda value: value not in operands
        case "Exists":
            return lambda _: True
        case "Gt":
            return lambda value: is_greater_as_int64(value, requirement.values[0])
        case "Lt":
            return lambda value: is_greater_as_int64(requirement.values[0], value)
        case _:
            return lambda _: False


def _nodes_matching_field(columns: NodeColumns, requirement: Requirement) -> Mask:
    """Return a mask of the nodes that meet a `matchFields` requirement. Only the name can match."""
    named = columns.mask_of_names(requirement.values)
    match requirement.key, requirement.operator:
        case key, "In" if key == NODE_NAME_FIELD:
            return named
        case key, "NotIn" if key == NODE_NAME_FIELD:
            return ~named
        case _:
            return np.zeros(len(columns), dtype=np.bool_)
