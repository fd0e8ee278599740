"""Counts the reasons for which a shape fits on no node."""

from itertools import compress

import msgspec
import numpy as np

from ganger.domain.events import DevicesDeallocated, NodeReason, ResourceFinding
from ganger.domain.kube.messages import no_nodes_available_text
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import Amount, to_int64_or_text
from ganger.domain.nodes.filter import Evaluation, run_filters
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.nodes.node_usage import NodeUsage

_MAX_EXAMPLE_NODES = 3


class Diagnosis(msgspec.Struct, frozen=True):
    """The reasons for which a shape fits on no node, at one moment of a cycle.

    `message` is Kubernetes' text, without that of preemption. `nodes` are the reasons, in the order of the
    filters. `requests` and `resources` are sorted by name. `total` is the number of nodes, `resolvable` are
    those on which preemption may help. If a filter has `failed`, `message` is its error. `deallocations`
    would free unused claims that bar the Pod from nodes.
    """

    message: str
    nodes: tuple[NodeReason, ...]
    requests: tuple[tuple[str, Amount], ...]
    resources: tuple[ResourceFinding, ...]
    total: int
    resolvable: frozenset[str]
    failed: bool = False
    deallocations: tuple[DevicesDeallocated, ...] = ()


def diagnose_unschedulable(usage: NodeUsage, shape: PodShape) -> Diagnosis:
    """Run the filters for a shape that fits on no node, and collect why they refuse it."""
    evaluation = run_filters(usage, shape)
    preemption_may_help = ~(evaluation.unresolvable | evaluation.feasible)
    if evaluation.failed:
        message = str(evaluation.prefilter)  # it has the error of any filter, not only of PreFilter
    else:
        message = no_nodes_available_text(len(usage), evaluation.counts_by_reason(), evaluation.prefilter)
    deallocations: tuple[DevicesDeallocated, ...] = ()
    if usage.claims and shape.claimant:  # only a Pod with claims has any to free
        deallocations = tuple(usage.claims.post_filter(shape.claimant, evaluation.verdicts))
    return Diagnosis(
        message=message,
        nodes=_refusal_reasons_with_counts(usage, evaluation),
        requests=shape.requests,
        resources=tuple(_free_resource_finding(usage, name, asked) for name, asked in shape.requests),
        total=len(usage),
        resolvable=frozenset(compress(usage.names, preemption_may_help.tolist())),
        failed=evaluation.failed,
        deallocations=deallocations,
    )


def _refusal_reasons_with_counts(usage: NodeUsage, evaluation: Evaluation) -> tuple[NodeReason, ...]:
    return tuple(
        NodeReason(
            count=int(np.count_nonzero(nodes)),
            examples=_example_node_names(usage, nodes),
            filter=verdict.filter,
            preemption_may_help=bool(np.any(nodes & ~evaluation.unresolvable)),
            reason=reason,
        )
        for verdict in evaluation.verdicts
        for reason, nodes in verdict.reasons.items()
        if nodes.any()
    )


def _example_node_names(usage: NodeUsage, nodes: Mask) -> tuple[str, ...]:
    return tuple(usage.names[row] for row in np.flatnonzero(nodes)[:_MAX_EXAMPLE_NODES])


def _free_resource_finding(usage: NodeUsage, name: str, asked: Amount) -> ResourceFinding:
    column = usage.columns.column.get(name)
    free = [] if column is None else np.maximum(usage.free(column), 0).tolist()
    return ResourceFinding(
        asked=asked,
        free_in_cluster=to_int64_or_text(sum(free)),
        free_on_best_node=to_int64_or_text(max(free, default=0)),
        name=name,
    )
