"""Which nodes a Pod selects by labels and names, and which it does not tolerate.

The plugins NodeAffinity and TaintToleration filter by this, and spread constraints count by it.
Source: k8s.io/component-helpers, nodeaffinity.
"""

from collections.abc import Callable

import numpy as np

from ganger.domain.kube.node_selectors import NODE_NAME_FIELD, Requirement, Term, is_larger
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.taints import NO_EXECUTE, NO_SCHEDULE, Taint, tolerated
from ganger.domain.nodes.node_columns import Mask, NodeColumns


def selected(columns: NodeColumns, shape: PodShape) -> Mask:
    """Return the nodes that have the labels which `shape` selects, and meet one of its required terms."""
    fit = np.ones(len(columns), dtype=np.bool_)
    for key, value in shape.node_selector:
        fit &= with_label(columns, Requirement(key, "In", (value,)))
    if shape.required is not None:
        fit &= any_matching(columns, shape.required)
    return fit


def untolerated(columns: NodeColumns, shape: PodShape) -> Mask:
    """Return the nodes with a NoSchedule or NoExecute taint that `shape` does not tolerate."""
    return columns.by_taints(lambda taints: repelled(taints, shape), np.bool_)


def any_matching(columns: NodeColumns, terms: tuple[Term, ...]) -> Mask:
    fit = np.zeros(len(columns), dtype=np.bool_)
    for term in terms:
        fit |= matching(columns, term)
    return fit


def repelled(taints: tuple[Taint, ...], shape: PodShape) -> bool:
    return any(
        taint.effect in (NO_SCHEDULE, NO_EXECUTE) and not tolerated(taint, shape.tolerations)
        for taint in taints
    )


def matching(columns: NodeColumns, term: Term) -> Mask:
    """The nodes that meet all of `term`; none if it requires nothing."""
    if not (term.labels or term.fields):
        return np.zeros(len(columns), dtype=np.bool_)
    mask = np.ones(len(columns), dtype=np.bool_)
    for requirement in term.labels:
        mask &= with_label(columns, requirement)
    for requirement in term.fields:
        mask &= _with_field(columns, requirement)
    return mask


def with_label(columns: NodeColumns, requirement: Requirement) -> Mask:
    """The nodes whose labels meet `requirement`."""
    values, codes = columns.labels(requirement.key)
    accepts = _acceptance(requirement)
    without_label = requirement.operator in ("NotIn", "DoesNotExist")
    # The last element stands for nodes without the label: their code is -1.
    accepted = np.array([*map(accepts, values), without_label], dtype=np.bool_)
    return accepted[codes]


def _acceptance(requirement: Requirement) -> Callable[[str], bool]:
    """Tells which values of the label meet `requirement`."""
    operands = frozenset(requirement.values)
    match requirement.operator:
        case "In":
            return operands.__contains__
        case "NotIn":
            return lambda value: value not in operands
        case "Exists":
            return lambda _: True
        case "Gt":
            return lambda value: is_larger(value, requirement.values[0])
        case "Lt":
            return lambda value: is_larger(requirement.values[0], value)
        case _:
            return lambda _: False


def _with_field(columns: NodeColumns, requirement: Requirement) -> Mask:
    """The nodes whose fields meet `requirement`; the only field is the name."""
    named = columns.mask(requirement.values)
    match requirement.key, requirement.operator:
        case key, "In" if key == NODE_NAME_FIELD:
            return named
        case key, "NotIn" if key == NODE_NAME_FIELD:
            return ~named
        case _:
            return np.zeros(len(columns), dtype=np.bool_)
