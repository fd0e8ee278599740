"""What each topology domain lacks for a group that must be in one domain."""

from collections.abc import Sequence

import numpy as np
from msgspec.structs import replace

from ganger.domain.kube import messages as texts
from ganger.domain.kube.messages import fit_error
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import PODS, at_rest, shortage
from ganger.domain.log.events import PlacementFinding
from ganger.domain.nodes.eligibility import eligibility
from ganger.domain.nodes.filter import evaluate
from ganger.domain.nodes.node_columns import Whole
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.scheduling.gang import Misfit
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.survey_domains import MembersPlaced, Survey


def shortfall(
    branch: GroupToTry, usage: NodeUsage, name: str, *, scheduled: int, text: str, misfits: Sequence[Misfit]
) -> PlacementFinding:
    """Why `branch` did not fit in the domain `name`. `usage` has the nodes of the domain, without its Pods.

    `scheduled` and `text` are those of its outcome there, `misfits` those of the PodGroup that decided it.
    """
    found = PlacementFinding(domain=name, nodes=len(usage), reason=text, scheduled=scheduled)
    if not misfits:
        return found
    shape, diagnosis = misfits[0].shape, misfits[0].diagnosis
    counts: dict[str, int] = {}
    for said in diagnosis.nodes:
        counts[said.reason] = counts.get(said.reason, 0) + said.count
    reason = min(counts, key=lambda reason: (-counts[reason], reason), default=diagnosis.message)
    found = replace(found, reason=reason)
    resource = _resources_by_reason(shape).get(reason)
    if resource is None:
        return found
    return _short_of(found, resource, _asked(branch, resource), sum(_free(usage, shape, resource).tolist()))


def shortfalls(
    branch: GroupToTry, usage: NodeUsage, found: Survey, numbers: Sequence[int]
) -> tuple[PlacementFinding, ...]:
    """The `shortfall` of each of the domains `numbers` of the survey `found`, if `branch` fits in none."""
    nodes = found.domains.sums(np.ones(len(usage), dtype=np.int64)).tolist()
    reasons = _most_said(usage, found, nodes)
    resources = _resources_by_reason(found.shape)
    short = {reason: resources[reason] for reason in dict.fromkeys(reasons) if reason in resources}
    asked = {reason: _asked(branch, resource) for reason, resource in short.items()}
    free = {
        reason: found.domains.sums(_free(usage, found.shape, resource)).tolist()
        for reason, resource in short.items()
    }
    findings = []
    for number in numbers:
        tally = found.tallies[number]
        reason = _text(branch, tally) or reasons[number]
        finding = PlacementFinding(
            domain=found.domains.names[number],
            nodes=nodes[number],
            reason=reason,
            scheduled=tally.scheduled,
        )
        if reason in short:
            finding = _short_of(finding, short[reason], asked[reason], free[reason][number])
        findings.append(finding)
    return tuple(findings)


def _short_of(found: PlacementFinding, resource: str, asked: int, free: int) -> PlacementFinding:
    """`found` with the amounts of `resource`, of which too little is free."""
    return replace(found, resource=resource, asked=at_rest(asked), free=at_rest(free))


def _text(branch: GroupToTry, tally: MembersPlaced) -> str | None:
    """The text of a group that was refused by its quorum check alone; else None."""
    if tally.misfit:
        return None
    minimum = branch.group.min_count
    if not branch.is_leaf:
        return texts.groups_not_satisfiable(minimum, tally.scheduled, tally.remaining)
    return texts.flagged(texts.minimum_not_satisfiable(minimum, tally.scheduled, tally.remaining))


def _asked(branch: GroupToTry, resource: str) -> int:
    """How much of `resource` the first members request, as many as the group needs."""
    if not branch.is_leaf:
        return sum(_asked(child, resource) for child in branch.children[: branch.group.min_count])
    needed = branch.members[: max(branch.group.min_count - branch.bound, 1)]
    return sum(1 if resource == PODS else shape.requested(resource) for _, shape in needed)


def _free(usage: NodeUsage, shape: PodShape, resource: str) -> Whole:
    """What is free of `resource` on each node, 0 on nodes that `shape` is not allowed on."""
    column = usage.columns.column.get(resource)
    if column is None:
        return np.zeros(len(usage), dtype=np.int64)
    free: Whole = np.where(eligibility(usage, shape).allowed, np.maximum(usage.free(column), 0), 0)
    return free


def _resources_by_reason(shape: PodShape) -> dict[str, str]:
    return {shortage(resource): resource for resource in (PODS, *(name for name, _ in shape.requests))}


def _most_said(usage: NodeUsage, found: Survey, nodes: Sequence[int]) -> list[str]:
    """The most frequent reason in each domain, once as many Pods as fit are there."""
    evaluation = evaluate(usage.filled(found.capacity(), found.shape), found.shape)
    if evaluation.prefilter is not None:
        return [fit_error(count, {}, evaluation.prefilter) for count in nodes]
    counts: dict[str, Whole] = {}
    for verdict in evaluation.verdicts:
        for reason, mask in verdict.reasons.items():
            counts[reason] = counts.get(reason, 0) + found.domains.sums(mask.astype(np.int64))
    if not counts:  # no filter refuses a Pod: there are too few Pods or groups
        return [""] * len(nodes)
    reasons = sorted(counts)
    most = np.argmax(np.stack([counts[reason] for reason in reasons]), axis=0)
    return [reasons[index] for index in most.tolist()]
