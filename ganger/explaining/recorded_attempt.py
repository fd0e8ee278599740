"""Converts the findings of an attempt to parts of an explanation."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from msgspec import UNSET

from ganger.domain.events import GroupAttempted, GroupFinding, NodeReason, ResourceFinding, ShapeFinding
from ganger.domain.events.decision_events import PreemptionAnswer
from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.kube.resources import to_quantity
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.objects import POD_GROUP
from ganger.domain.state.state import State
from ganger.explaining.analysis import RefusedShape
from ganger.explaining.misfits.nearly_suitable import FreeAmounts, NodeSuitability, suitability_for_shape
from ganger.explaining.misfits.obstacles import describe_obstacles
from ganger.explaining.topology_domains import last_tried_domain_label
from ganger.interpreting.describing.figures.attempts import Attempt, Figures, Reason, Shape
from ganger.interpreting.describing.figures.preemption import Preemption

REFUSED_STATUSES = ("Unschedulable", "Error")


class RecordedAttempt(NamedTuple):
    """A scheduling attempt and its position in the log.

    An attempt that found nothing new stores no results. `findings` is then the earlier attempt that has them,
    at `findings_position`; otherwise it is the attempt itself.
    """

    position: int
    attempt: GroupAttempted
    findings_position: int
    findings: GroupAttempted


def summarize_attempt(recorded: RecordedAttempt) -> Attempt:
    attempt = recorded.attempt
    return Attempt(
        position=recorded.position,
        snapshot_position=attempt.snapshot,
        findings_position=recorded.findings_position,
        number=attempt.number,
        outcome=attempt.outcome,
        scheduler=attempt.scheduler,
        time=rfc3339_micro(attempt.at),
    )


def group_finding_of(recorded: RecordedAttempt | None, group: str | None) -> GroupFinding | None:
    if recorded is None:
        return None
    return next((found for found in recorded.findings.groups if found.group == group), None)


def refused_shapes(state: State, shapes: Iterable[ShapeFinding], now: int) -> tuple[RefusedShape, ...]:
    """The Pods that did not fit, by shape, and which properties of the nodes in `state` rule them out."""
    return tuple(
        RefusedShape(_summarize_unfit_shape(state, shape, now), describe_obstacles(state, shape, now))
        for shape in shapes
    )


def _summarize_unfit_shape(state: State, shape: ShapeFinding, now: int) -> Shape:
    return Shape(
        pods=names_without_namespace(shape.pods),
        requests={name: to_quantity(name, amount) for name, amount in shape.requests},
        message=shape.message,
        total_nodes=shape.total,
        nodes=tuple(map(_summarize_node_reason, shape.nodes)),
        resources=_requested_and_free_by_resource(state, shape, now),
        where=last_tried_domain_label(state, shape),
    )


def summarize_preemption(recorded: RecordedAttempt) -> Preemption | None:
    """The result of preemption for a refused attempt; None if preemption could not have helped."""
    findings = recorded.findings
    found = findings.preemption
    if found is None:
        return None
    tried = found.answer != PreemptionAnswer.NEVER.value
    return Preemption(tried=tried, outcome=found.message, victims=findings.victims)


def names_without_namespace(keys: Iterable[str]) -> tuple[str, ...]:
    return tuple(key.rpartition("/")[2] for key in keys)


def _summarize_node_reason(reason: NodeReason) -> Reason:
    return Reason(
        reason=reason.reason,
        filter=reason.filter,
        count=reason.count,
        preemption_may_help=reason.preemption_may_help,
        examples=reason.examples,
    )


def _requested_and_free_by_resource(state: State, shape: ShapeFinding, now: int) -> tuple[Figures, ...]:
    """Return the requested and free amount of each resource of the refused Pods, GPUs first."""
    nodes = suitability_for_shape(state, shape, now)
    return tuple(
        _requested_and_free_amounts(found, nodes)
        for found in sorted(shape.resources, key=_gpus_first_sort_key)
    )


def _gpus_first_sort_key(found: ResourceFinding) -> tuple[int, str]:
    return gpus_first_key(found.name)


def _requested_and_free_amounts(finding: ResourceFinding, nodes: NodeSuitability | None) -> Figures:
    if nodes is None:
        free = FreeAmounts(int(finding.free_on_best_node), int(finding.free_in_cluster), 0)
    else:
        free = nodes.usable_free_amounts(finding)
    return Figures(
        name=finding.name,
        asked=to_quantity(finding.name, finding.asked),
        free_on_best_node=to_quantity(finding.name, free.on_best_node),
        free_in_cluster=to_quantity(finding.name, free.in_cluster),
        free_elsewhere=to_quantity(finding.name, free.elsewhere) if free.elsewhere else UNSET,
    )


class FindingsByGroup(NamedTuple):
    """The results of one scheduling attempt for each group of a tree, keyed by `Kind/namespace/name`."""

    groups: Mapping[str, GroupFinding]
    shapes: Mapping[str, tuple[ShapeFinding, ...]]
    """Findings for members that did not fit."""

    def ancestors(self, finding: GroupFinding) -> list[GroupFinding]:
        """Return the results of a group's ancestor groups, the parent first."""
        above = []
        while finding.parent is not None:
            finding = self.groups[finding.parent]
            above.append(finding)
        return above

    def refusing_ancestor(self, found: GroupFinding) -> GroupFinding | None:
        """Return the ancestor whose failure caused this group's refusal; None if it failed on its own."""
        return None if found.refused_with is None else self.groups[found.refused_with]


def extra_members_do_not_fit(finding: GroupFinding) -> bool:
    """Whether a PodGroup has its minimum, but none of the members that were tried fit.

    The log has no reasons for these members: they were dropped when an ancestor group was refused.
    """
    beyond = finding.scheduled >= finding.minimum and not finding.remaining and not finding.placed
    return finding.group.startswith(f"{POD_GROUP}/") and beyond and bool(finding.untried)


def findings_by_group(state: State, recorded: RecordedAttempt | None) -> FindingsByGroup | None:
    """Index a scheduling attempt's results by group; None without an attempt, or if it has no groups."""
    if recorded is None or not recorded.findings.groups:
        return None
    shapes: dict[str, tuple[ShapeFinding, ...]] = {}
    for shape in recorded.findings.shapes:
        pod = next((state.pods[key] for key in shape.pods if key in state.pods), None)
        if pod is not None and pod.group is not None:
            subject = f"{POD_GROUP}/{pod.group}"
            shapes[subject] = (*shapes.get(subject, ()), shape)
    return FindingsByGroup({found.group: found for found in recorded.findings.groups}, shapes)
