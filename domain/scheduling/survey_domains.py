"""The survey of topology domains: how a group comes out in each domain, and what each domain lacks.

A group with a topology constraint must be tried in every domain, and a cluster can have hundreds of racks.
But Pods of one shape fill a node the same way in any order, unless they have host ports or claims, or rules
about other Pods apply. So the number of them that fit in a domain is the sum over its nodes, whichever nodes
they take. From this number alone follows whether the group gets its minCount, and how many members are placed
(`predict_outcome`). The members are placed for real only in the domain that is chosen.

For example, a gang needs three Pods of 3 cpu in one rack. The nodes of rack r1 have 5 and 5 cpu free, so 1 +
1 Pods fit. The nodes of r2 have 6 and 3 free, so 2 + 1 fit. Only r2 is tried, although r1 has more free cpu.

The survey only saves time. Its outcome for a domain must equal that of a real trial there, including the
numbers in the message of a refusal. So a change to the quorum rules of the cycle needs the same change in
`predict_outcome`.

The sums are a cache (`PodCapacity`), which follows the nodes that have changed. So groups after the first one
cost about one trial, not one for each domain. A group whose members differ in shape is tried in all domains
at once, if only resources decide where they go (`can_try_all_domains_at_once`). Any other group is tried in
each domain in turn.
"""

from collections.abc import Sequence
from itertools import groupby
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace
from numpy.typing import NDArray

from ganger.domain.events import PlacementFinding
from ganger.domain.kube import messages as texts
from ganger.domain.kube.messages import no_nodes_available_text
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import PODS, insufficient_text, to_int64_or_text
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.filter import feasible_nodes, run_filters
from ganger.domain.nodes.greedy import Numbers
from ganger.domain.nodes.node_columns import NO_DOMAIN, AmountArray, Domains, Mask
from ganger.domain.nodes.node_usage import NodeCache, NodeUsage
from ganger.domain.nodes.score import score_by_usage
from ganger.domain.quorum import QuorumCheck, check_quorum
from ganger.domain.scheduling.gang import UnfitMembers
from ganger.domain.scheduling.group_to_try import GroupToTry

_UNLIMITED: Final = 2**31
"""More Pods than any group has: the limit for what a node is asked about."""

_MAX_UPDATED_SINGLY: Final = 64
"""Up to so many changed nodes, it is faster to look at each than at all nodes together."""


class PredictedOutcome(NamedTuple):
    """A group's predicted result in one topology domain.

    `placed` counts the Pods placed on success. `scheduled` and `remaining` are the inputs of the last quorum
    check. `misfit` is whether the group failed because a member did not fit.
    """

    succeeded: bool
    placed: int
    scheduled: int
    remaining: int
    misfit: bool = False


class PodCapacity(NodeCache):
    """A cache of how many more Pods of a shape fit on each node, and in each domain of a label.

    The shape must have no host ports, and no rule about other Pods may apply to it.
    """

    def __init__(self, usage: NodeUsage, about: tuple[PodShape, str]) -> None:
        super().__init__(usage)
        self._shape, key = about
        self._domains = usage.columns.domains(key)
        self._allowed = node_eligibility(usage, self._shape).allowed
        self._recount_all_nodes(usage)

    def by_node(self, limit: int) -> Numbers:
        """Count how many more Pods fit on each node, at most `limit`: shape (N,)."""
        return np.minimum(self._by_node, limit)

    def by_domain(self, limit: int) -> Numbers:
        """Count how many more Pods fit in each domain, at most `limit`: shape (D,)."""
        return np.minimum(self._by_domain, limit)

    def _recount_all_nodes(self, usage: NodeUsage) -> None:
        self._by_node: Numbers = np.where(
            self._allowed, usage.count_fitting_pods(self._shape, slice(None), _UNLIMITED), 0
        )
        self._by_domain: Numbers = self._domains.sum_by_domain(self._by_node).astype(np.int64, copy=False)

    def _recompute_rows(self, usage: NodeUsage, touched: list[int]) -> None:
        if len(touched) > _MAX_UPDATED_SINGLY:
            self._recount_all_nodes(usage)
            return
        for row in dict.fromkeys(touched):
            if self._allowed[row]:
                before = int(self._by_node[row])
                self._by_node[row] = now = usage.count_fitting_pods_at(self._shape, row, _UNLIMITED)
                if (domain := self._domains.of[row]) != NO_DOMAIN:
                    self._by_domain[domain] += now - before

    def _unshare_arrays(self) -> None:
        self._by_node, self._by_domain = self._by_node.copy(), self._by_domain.copy()


class DomainSurvey(NamedTuple):
    """The predicted outcome in each topology domain for a group of identical Pods."""

    shape: PodShape
    members: int
    domains: Domains
    pod_capacity: PodCapacity
    tallies: list[PredictedOutcome]

    def members_fitting_by_node(self) -> Numbers:
        return self.pod_capacity.by_node(self.members)


def can_predict_by_counting(branch: GroupToTry) -> bool:
    """Whether a group's outcome in a topology domain depends only on how many of its Pods fit there."""
    shape = branch.shape_shared_by_all_members()
    if shape is None or shape.peer is not None or shape.host_ports or shape.claimant:
        return False
    return all(below.group.topology_key is None for child in branch.children for below in child.walk_groups())


def predict_outcome_per_domain(branch: GroupToTry, usage: NodeUsage, key: str) -> DomainSurvey:
    """Predict the outcome of `branch`, which must pass `can_predict_by_counting`, in each domain of `key`."""
    shape = branch.shape_shared_by_all_members()
    assert shape is not None
    domains = usage.columns.domains(key)
    members = sum(1 for _ in branch.all_members())
    pod_capacity = usage.cached(PodCapacity, (shape, key))
    places = pod_capacity.by_domain(members).tolist()
    # Many domains have the same number.
    known = {count: predict_outcome(branch, count) for count in set(places)}
    return DomainSurvey(shape, members, domains, pod_capacity, [known[count] for count in places])


def predict_outcome(branch: GroupToTry, places: int) -> PredictedOutcome:
    """Predict whether a group of identical Pods starts, given that `places` such Pods fit.

    It takes the same decisions as the cycle does (`gang.try_pod_group`, `group_tree._try_children`), by
    number only.
    """
    return _predict_pod_group(branch, places) if branch.is_leaf else _predict_composite(branch, places)


def _predict_pod_group(branch: GroupToTry, places: int) -> PredictedOutcome:
    minimum, count = branch.group.min_count, len(branch.members)
    if check_quorum(minimum, branch.bound, count) is QuorumCheck.IMPOSSIBLE:
        return PredictedOutcome(False, 0, branch.bound, count)
    placed = min(count, places if branch.most is None else min(places, branch.most))
    scheduled = branch.bound + placed
    if scheduled < minimum:
        # The cycle gives up as soon as one member fewer remains than the group still lacks.
        return PredictedOutcome(False, 0, scheduled, minimum - scheduled - 1, misfit=True)
    return PredictedOutcome(True, placed, scheduled, 0)


def _predict_composite(branch: GroupToTry, places: int) -> PredictedOutcome:
    minimum = branch.group.min_count
    placed = scheduled = 0
    remaining = len(branch.children)
    misfit = False
    for child, enough in branch.children_with_limits():
        if check_quorum(minimum, scheduled, remaining) is QuorumCheck.IMPOSSIBLE:
            break
        if enough is not None and scheduled >= enough:
            continue
        below = predict_outcome(child, places - placed)
        remaining -= 1
        scheduled += below.succeeded
        placed += below.placed
        misfit = misfit if below.succeeded else below.misfit
    succeeded = check_quorum(minimum, scheduled, remaining) is QuorumCheck.MET
    return PredictedOutcome(succeeded, placed if succeeded else 0, scheduled, remaining, misfit)


# Trying all domains of a label at once, for a PodGroup whose members differ in shape.
#
# To try one domain after the other costs a pass over the members for each. But domains have no node in
# common. So one node usage can have the members that are placed in all of them, and each step assumes the
# next member on the best node of *every* domain. The result in each domain is that of trying it alone, as
# long as scores depend on the resources of each node only (`can_try_all_domains_at_once`).


class FilledDomains(NamedTuple):
    """The outcome of a PodGroup in every topology domain, as arrays indexed by domain.

    `placed` counts the members that fit. `asked` has a column with their total usage, laid out like
    `NodeUsage.used`. Both are valid only where `succeeded` is true.
    """

    succeeded: NDArray[np.bool_]
    placed: Numbers
    asked: AmountArray


def can_try_all_domains_at_once(branch: GroupToTry, usage: NodeUsage) -> bool:
    """Whether `branch` is a PodGroup for which only the resources of nodes decide where members go."""
    if (
        not branch.is_leaf
        or branch.leader_subgroups
        or (branch.needed and branch.shape_shared_by_all_members() is None)
        or any(pod.nominated is not None for pod, _ in branch.members)
    ):
        return False
    shapes = {shape for _, shape in branch.members}
    if any(shape.peer is not None or shape.host_ports or shape.claimant for shape in shapes):
        return False
    return all(node_eligibility(usage, shape).indifferent for shape in shapes)


def try_all_domains_at_once(branch: GroupToTry, usage: NodeUsage, key: str) -> FilledDomains:
    """Try `branch`, which must pass `can_try_all_domains_at_once`, in all domains of `key` at once."""
    domains = usage.columns.domains(key)
    inside = usage.copy()
    minimum, members = branch.group.min_count, branch.members
    placed = np.zeros(len(domains), dtype=np.int64)
    asked: AmountArray = np.zeros((len(usage.used), len(domains)), dtype=np.int64)
    remaining = np.full(len(domains), len(members), dtype=np.int64)
    possible = branch.bound + placed + remaining >= minimum
    for shape, alike in groupby(members, key=lambda member: member[1]):
        count = sum(1 for _ in alike)
        taken = _place_in_each_domain(
            inside, shape, domains, np.where(possible, count, 0), branch.most, placed
        )
        placed += taken
        asked = asked + np.multiply.outer(usage.usage_per_pod(shape), taken)
        remaining -= count
        possible &= branch.bound + placed + remaining >= minimum
    return FilledDomains(possible, placed, asked)


def _place_in_each_domain(
    usage: NodeUsage, shape: PodShape, domains: Domains, wanted: Numbers, most: int | None, placed: Numbers
) -> Numbers:
    """Assume up to `wanted` Pods of `shape` in each domain, and return how many fit: shape (D,).

    Each domain has `placed` members already, and gets no more than `most` in all.
    """
    if most is not None:
        wanted = np.minimum(wanted, np.maximum(most - placed, 0))
    open_: Mask = feasible_nodes(usage, shape)
    points = score_by_usage(usage, shape)
    last = len(domains.rows) - 1
    taken = np.zeros(len(domains), dtype=np.int64)
    while True:
        # `domains.rows` lists the nodes domain by domain. A node without room scores -1.
        scores = np.where(open_, points, -1)[domains.rows]
        # The best node of each domain: score and place in one number, the larger for an earlier place.
        best = np.maximum.reduceat(scores * (last + 1) + np.arange(last, -1, -1), domains.starts)
        fits = (taken < wanted) & (best >= 0)
        if not fits.any():
            return taken
        rows = domains.rows[last - best[fits] % (last + 1)]
        usage.assume_one_pod_per_row(rows, shape)
        taken += fits
        open_[rows] = usage.count_fitting_pods(shape, rows, limit=1) > 0
        points[rows] = score_by_usage(usage, shape, rows)


# What each topology domain lacks for a group that must be in one domain.


def shortfall_finding(
    branch: GroupToTry,
    usage: NodeUsage,
    name: str,
    *,
    scheduled: int,
    text: str,
    misfits: Sequence[UnfitMembers],
) -> PlacementFinding:
    """Return a finding on why a group did not fit in one topology domain, with any resource that it lacks.

    `usage` covers the domain's nodes, without the group's Pods. `scheduled` and `text` come from the failed
    attempt there, and `misfits` from the PodGroup that made it fail.
    """
    finding = PlacementFinding(domain=name, nodes=len(usage), reason=text, scheduled=scheduled)
    if not misfits:
        return finding
    shape, diagnosis = misfits[0].shape, misfits[0].diagnosis
    counts: dict[str, int] = {}
    for refusal in diagnosis.nodes:
        counts[refusal.reason] = counts.get(refusal.reason, 0) + refusal.count
    reason = min(counts, key=lambda reason: (-counts[reason], reason), default=diagnosis.message)
    finding = replace(finding, reason=reason)
    resource = _resources_by_reason(shape).get(reason)
    if resource is None:
        return finding
    return _with_resource_shortage(
        finding,
        resource,
        _minimum_request(branch, resource),
        sum(_free_on_eligible_nodes(usage, shape, resource).tolist()),
    )


def shortfall_findings(
    branch: GroupToTry, usage: NodeUsage, domain_survey: DomainSurvey, numbers: Sequence[int]
) -> tuple[PlacementFinding, ...]:
    """Return a finding for each candidate topology domain on why the group does not fit there."""
    nodes = domain_survey.domains.sum_by_domain(np.ones(len(usage), dtype=np.int64)).tolist()
    reasons = _top_reason_by_domain(usage, domain_survey, nodes)
    resources = _resources_by_reason(domain_survey.shape)
    short = {reason: resources[reason] for reason in dict.fromkeys(reasons) if reason in resources}
    minimum_requests = {reason: _minimum_request(branch, resource) for reason, resource in short.items()}
    free = {
        reason: domain_survey.domains.sum_by_domain(
            _free_on_eligible_nodes(usage, domain_survey.shape, resource)
        ).tolist()
        for reason, resource in short.items()
    }
    findings = []
    for number in numbers:
        tally = domain_survey.tallies[number]
        reason = _quorum_failure_text(branch, tally) or reasons[number]
        finding = PlacementFinding(
            domain=domain_survey.domains.names[number],
            nodes=nodes[number],
            reason=reason,
            scheduled=tally.scheduled,
        )
        if reason in short:
            finding = _with_resource_shortage(
                finding, short[reason], minimum_requests[reason], free[reason][number]
            )
        findings.append(finding)
    return tuple(findings)


def _with_resource_shortage(
    finding: PlacementFinding, resource: str, asked: int, free: int
) -> PlacementFinding:
    return replace(finding, resource=resource, asked=to_int64_or_text(asked), free=to_int64_or_text(free))


def _quorum_failure_text(branch: GroupToTry, tally: PredictedOutcome) -> str | None:
    """Return the message for a group with too few Pods or child groups; None if a member did not fit."""
    if tally.misfit:
        return None
    minimum = branch.group.min_count
    if not branch.is_leaf:
        return texts.min_groups_unmet_text(minimum, tally.scheduled, tally.remaining)
    return texts.group_unschedulable_text(
        texts.min_count_unmet_text(minimum, tally.scheduled, tally.remaining)
    )


def _minimum_request(branch: GroupToTry, resource: str) -> int:
    """Sum the requests for `resource` of the first members, as many as the group needs."""
    if not branch.is_leaf:
        return sum(_minimum_request(child, resource) for child in branch.children[: branch.group.min_count])
    needed = branch.members[: max(branch.group.min_count - branch.bound, 1)]
    return sum(1 if resource == PODS else shape.requested(resource) for _, shape in needed)


def _free_on_eligible_nodes(usage: NodeUsage, shape: PodShape, resource: str) -> AmountArray:
    """Return the free amount of `resource` on each node; 0 on nodes that `shape` is not allowed on."""
    column = usage.columns.column.get(resource)
    if column is None:
        return np.zeros(len(usage), dtype=np.int64)
    free: AmountArray = np.where(node_eligibility(usage, shape).allowed, np.maximum(usage.free(column), 0), 0)
    return free


def _resources_by_reason(shape: PodShape) -> dict[str, str]:
    return {
        insufficient_text(resource): resource for resource in (PODS, *(name for name, _ in shape.requests))
    }


def _top_reason_by_domain(usage: NodeUsage, survey: DomainSurvey, nodes: Sequence[int]) -> list[str]:
    """Return each domain's most frequent filter failure reason, after filling it with the Pods that fit."""
    evaluation = run_filters(
        usage.copy_with_pods(survey.members_fitting_by_node(), survey.shape), survey.shape
    )
    if evaluation.prefilter is not None:
        return [no_nodes_available_text(count, {}, evaluation.prefilter) for count in nodes]
    counts: dict[str, AmountArray] = {}
    for verdict in evaluation.verdicts:
        for reason, mask in verdict.reasons.items():
            counts[reason] = counts.get(reason, 0) + survey.domains.sum_by_domain(mask.astype(np.int64))
    if not counts:  # no filter refuses a Pod: there are too few Pods or groups
        return [""] * len(nodes)
    reasons = sorted(counts)
    most = np.argmax(np.stack([counts[reason] for reason in reasons]), axis=0)
    return [reasons[index] for index in most.tolist()]
