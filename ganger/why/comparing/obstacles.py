"""The kinds of obstacle that stop a job: those that `why` names, and those that are hidden behind them.

A kind is a text such as `scheduling.resources: a node is cordoned`. It has no name or number of nodes or
jobs, so one example gives the same text as a thousand.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import chain
from typing import NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.kinds import POD
from ganger.domain.kube.label_difference import find_unmet_node_labels
from ganger.domain.kube.node_selectors import SelectorTerm
from ganger.domain.kube.phrase import refs_in
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.taints import Toleration
from ganger.interpreting.findings.finding import Effect, Finding, Stage
from ganger.interpreting.findings.quota_shortage import QuotaShortage
from ganger.interpreting.findings.shortage import Horizon, NodeShortage, NodesWithTrait, ShortageRow, Unit
from ganger.interpreting.findings.shortage_words.unusable_nodes import MAX_TRAITS
from ganger.why.answer.conclusions import Conclusions
from ganger.why.case.case import Case
from ganger.why.case.planned_pods import plan_job_with_all_pods
from ganger.why.checks.shortage.capacity import NodeCapacity, requests_of
from ganger.why.checks.shortage.demand import GroupDemand, demand_of_pods, demands_of_entity
from ganger.why.checks.shortage.record import exceeds_empty_nodes


class Obstacles(NamedTuple):
    """`named` are the kinds that the answer shows. `present` also has the kinds that it does not show."""

    named: frozenset[str] = frozenset()
    present: frozenset[str] = frozenset()

    @property
    def codes(self) -> set[str]:
        """The codes of the causes that the answer shows."""
        return {kind.partition(":")[0] for kind in self.named}

    def match(self, original: Obstacles) -> bool:
        """Return True if no kind is lost that the `original` names, and no kind is new."""
        return original.named <= self.named and self.present <= original.present


def obstacles_of(case: Case, concluded: Conclusions) -> Obstacles:
    named = set[str]()
    hidden = set(_lacks_on_empty_nodes(case))
    for finding in concluded.findings:
        if finding.status is Effect.CLEARED:
            continue
        cause = f"{finding.code}: {finding.status}"
        if finding.is_detail or finding.repeats or finding.status is Effect.UNKNOWN:
            hidden.add(cause)
        else:
            named.add(cause)
            named.update(f"{finding.code}: {kind}" for kind in _kinds_in_finding(finding, concluded))
            named.update(f"{finding.code}: {kind}" for kind in _kinds_of_failing_daemons(case, finding))
        if isinstance(finding.shortage, NodeShortage):
            hidden.update(f"{finding.code}: {kind}" for kind in _kinds_behind(finding.shortage))
    return Obstacles(frozenset(named), frozenset(named | hidden))


def rank_nodes(findings: Sequence[Finding]) -> dict[str, int]:
    """Rank the nodes of the shortages: first an example of each kind, then usable nodes, then the rest."""
    ranks: dict[str, int] = {}
    shortages = [each.shortage for each in findings if isinstance(each.shortage, NodeShortage)]
    rows = [row for shortage in shortages for row in shortage.rows]
    alike = [nodes.names for row in rows for nodes in (*row.closed, *row.too_small)]
    alike += (names for row in rows for names in (row.nearest, row.reserved))
    for rank, groups in enumerate(([names[:1] for names in alike], [row.usable for row in rows], alike)):
        for name in chain.from_iterable(groups):
            ranks.setdefault(name, rank)
    return ranks


# What the answer names


def _kinds_in_finding(finding: Finding, concluded: Conclusions) -> Iterator[str]:
    yield "is waiting behind jobs" if finding.is_behind_others else finding.standing
    if finding.overtaking:
        yield "later jobs started before it"
    yield from (f"a {ref.kind}" for ref in refs_in((finding.summary, *finding.clauses)))
    if isinstance(finding.shortage, NodeShortage):
        yield from _kinds_in_node_shortage(finding.shortage)
    elif isinstance(finding.shortage, QuotaShortage):
        yield from _kinds_in_quota_shortage(finding.shortage)
    elif finding.stage is Stage.SCHEDULING:
        yield from (each.reason for refused in concluded.analysis.refused for each in refused.shape.nodes)


def _kinds_of_failing_daemons(case: Case, finding: Finding) -> Iterator[str]:
    """Yield the steps that point to a Pod on which the job's startup depends. No clause names that Pod."""
    if finding.stage is not Stage.STARTUP:
        return
    own = {pod.key for pod in case.job.pods}
    for remedy in finding.remedies:
        if any(ref.kind == POD.name and ref.key not in own for ref in refs_in([remedy.phrase])):
            yield f"{remedy.kind} for another Pod"


def _kinds_in_node_shortage(shortage: NodeShortage) -> Iterator[str]:
    for row in shortage.rows:
        yield f"{row.resource} for {row.room[shortage.horizon]} of {row.needed}, {shortage.horizon}"
        yield from _kinds_in_row(row)
    for topology in shortage.topology:
        yield f"it must be in one {topology.key}"
        if topology.passed_over:
            yield f"a {topology.key} with more room is too small"
        if topology.unlabelled:
            yield f"a node lacks the label {topology.key}"
    yield from _kinds_of_nodes(shortage.unusable_elsewhere[:MAX_TRAITS])
    yield from (f"another {each.topology[0].key} is ruled out" for each in shortage.ruled_out)
    yield from (f"{group.name} never has room" for group, _ in shortage.hopeless)


def _kinds_in_row(row: ShortageRow) -> Iterator[str]:
    yield from _kinds_of_nodes((*row.closed, *row.too_small)[:MAX_TRAITS])
    yield from row.unmet_labels_without_counts
    if row.reserved:
        yield "a node is reserved"
    if row.nearest:
        yield f"a node has only a part of the {row.resource} free"
    for holder in row.holders:
        if holder.is_service:
            yield f"a service uses {holder.resource}"
        elif holder.job is not None:
            yield f"a {'stalled' if holder.stays else 'running'} job uses {holder.resource}"


def _kinds_of_nodes(traits: Sequence[NodesWithTrait]) -> Iterator[str]:
    return (f"a node {each.verb} {each.without_figures or each.trait}" for each in traits)


def _kinds_in_quota_shortage(shortage: QuotaShortage) -> Iterator[str]:
    for row in shortage.rows:
        horizon = shortage.horizon_of(row)
        quota = f"{row.resource} {row.flavor}"
        yield f"{quota} for {row.room[horizon]} of {row.needed}, {horizon}"
        if row.shared is not None and row.shared.kept:
            yield f"a lendingLimit keeps {quota}"
        if horizon is Horizon.IF_EMPTY:
            continue
        yield from (f"{'an idle' if each.remark else 'a'} job uses {quota}" for each in row.holders.values())
        if row.services:
            yield f"a service uses {quota}"
        if row.unread:
            yield f"Pods that were not read use {quota}"
        if row.shared is not None and row.shared.borrowed:
            yield f"a queue has borrowed {quota}"


# What would stop the job next


def _kinds_behind(shortage: NodeShortage) -> Iterator[str]:
    for row in shortage.rows:
        yield from _kinds_of_nodes((*row.closed, *row.too_small))
        room_if_repaired = row.room.get(Horizon.IF_EMPTY, row.needed) + row.unusable_count
        if row.too_small and row.unit is not Unit.AMOUNT and room_if_repaired < row.needed:
            yield f"too few nodes, even if each had enough {row.resource}"


def _lacks_on_empty_nodes(case: Case) -> Iterator[str]:
    """Yield what the job would still lack without other jobs, as its constraints are lifted one by one."""
    plan = plan_job_with_all_pods(case)
    if plan.entity is None or not plan.pods:
        yield "its need for nodes is not known"
        return
    state = plan.trial.state
    needs = {"one Pod": [demand_of_pods(case, plan.pods[:1], 1)]}
    if plan.entity.is_pod or plan.entity.gate is not None:
        pods = max(plan.pods, case.job.pending, key=len)
        needs["the job"] = [demand_of_pods(case, pods, len(pods))]
    else:
        needs["the job"] = demands_of_entity(case, state, plan.entity)
    capacity = NodeCapacity(state.nodes.usage_for_cycle())

    steps: dict[str, Callable[[GroupDemand], GroupDemand]] = {
        "other jobs": lambda demand: demand,
        "unmet labels": lambda demand: _with_shapes(demand, partial(_with_meant_labels, capacity)),
        "taints and cordons": lambda demand: _with_shapes(demand, _tolerating_all),
        "topology": lambda demand: GroupDemand(pod_sets=tuple(demand.all_pod_sets), running=demand.running),
    }
    for whom, demands in needs.items():
        lifted = demands
        for constraint, lift in steps.items():
            lifted = list(map(lift, lifted))
            if not exceeds_empty_nodes(state, lifted):
                break
            yield f"too few nodes for {whom}, even without {constraint}"
        else:
            yield from (f"too little {name} for {whom}" for name in _scarce_resources(capacity, lifted[0]))


def _scarce_resources(capacity: NodeCapacity, demand: GroupDemand) -> Iterator[str]:
    """Yield each resource that would be too scarce on empty nodes even if no other resource mattered."""
    for pods in demand.pod_sets:
        for name in requests_of(pods.shape):
            if sum(capacity.room_by(pods.shape, [name], Horizon.IF_EMPTY).tolist()) < pods.number:
                yield name


def _with_shapes(demand: GroupDemand, change: Callable[[PodShape], PodShape]) -> GroupDemand:
    return demand._replace(
        pod_sets=tuple(each._replace(shape=change(each.shape)) for each in demand.pod_sets),
        children=tuple(_with_shapes(child, change) for child in demand.children),
    )


def _with_meant_labels(capacity: NodeCapacity, shape: PodShape) -> PodShape:
    """If `shape` selects no node, correct its typos, and drop the other labels that the nodes lack."""
    if (difference := find_unmet_node_labels(shape, capacity.columns.facts)) is None:
        return shape
    meant = (*difference.met, *filter(None, map(difference.correct_typo, difference.lacked)))
    return replace(shape, node_selector=(), required=(SelectorTerm(meant, ()),) if meant else None)


def _tolerating_all(shape: PodShape) -> PodShape:
    return replace(shape, tolerations=(Toleration(key="", operator="Exists", value="", effect=""),))
