"""Arguments that no placement exists: correct and fast ones, each in one sentence.

They are about the current cluster, without moving running Pods. If none applies, a placement may exist or
not.
"""

from collections import Counter
from collections.abc import Iterator, Sequence

import numpy as np

from ganger.domain.kube.pod_affinity import term_selects_peer
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import format_amount_pair, gpus_first_key
from ganger.domain.kube.resources import PODS
from ganger.domain.kube.wording import by_count, count_noun
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.node_columns import Mask, Rows
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.topology_counts import relevant_topology_counts
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gpu.reservation import apply_reservations
from ganger.domain.scheduling.gpu.reservations import reservations_for_others
from ganger.domain.scheduling.placements import UndeterminedDomain
from ganger.domain.scheduling.search.need import Area, PlacementNeed, all_nodes
from ganger.domain.state.state import State
from ganger.explaining.proofs.demand import placement_need_of


def infeasibility_reason(state: State, entity: Entity, now: int) -> str | None:
    """Return why no placement can start `entity` now; None if that cannot be shown."""
    need = placement_need_of(state, entity).without_claims()
    if (lacking := _too_few_members_reason(need)) is not None:
        return lacking
    usage = state.nodes.usage_for_cycle(state.profile_for(state.pending_pods_of(entity)))
    if not len(usage):
        return "there are no nodes"
    apply_reservations(
        usage, [share for each in reservations_for_others(state, entity, now) for share in each.shares]
    )
    scarce = None
    if usage.profile.checks_resources:
        scarce = _total_shortage_reason(usage, need, _request_sentence_start(need, alone=entity.is_pod))
    if scarce is not None:
        return scarce
    try:
        return _too_few_pods_fit_reason(usage, need, all_nodes(usage.columns))
    except UndeterminedDomain:
        return None


def _too_few_members_reason(need: PlacementNeed) -> str | None:
    if need.is_leaf:
        if len(need.members) >= need.needed:
            return None
        return (
            f"{_format_count_with_is_are(need.needed, 'more member')} needed, "
            f"{len(need.members)} can be tried"
        )
    possible = sum(_too_few_members_reason(child) is None for child in need.children)
    if possible >= need.needed:
        return None
    return (
        f"{_format_count_with_is_are(need.needed, 'group')} needed, "
        f"{possible} have enough members that can be tried"
    )


# The sum of requests


def _total_shortage_reason(usage: NodeUsage, need: PlacementNeed, who: str) -> str | None:
    """Return a reason if the gang's smallest total request exceeds the cluster's total or free amount."""
    scarce = None
    shapes = {shape for part in need.self_and_descendants() for shape in part.shape_counts}
    asked_for = {PODS} | {resource for shape in shapes for resource, _ in shape.requests}
    asked_for -= {resource for shape in shapes for resource in shape.from_devices}
    for resource in sorted(asked_for, key=gpus_first_key):
        requested = _min_total_request(need, resource)
        if requested is None:
            continue
        column = usage.columns.column.get(resource)
        has, free = (0, 0) if column is None else _total_and_free_amount(usage, column)
        if requested > has:
            want, there = format_amount_pair(resource, requested, has)
            return f"{who} {want} {resource}, the whole cluster has {there}"
        if requested > free and scarce is None:
            want, there = format_amount_pair(resource, requested, free)
            scarce = f"{who} {want} {resource}, the whole cluster has {there} free"
    return scarce


def _total_and_free_amount(usage: NodeUsage, column: int) -> tuple[int, int]:
    has, free = usage.allocatable[column].tolist(), usage.free(column).tolist()
    return sum(has), sum(max(amount, 0) for amount in free)


def _min_total_request(need: PlacementNeed, resource: str) -> int | None:
    """The smallest amount of `resource` that can meet `need`; None if it has too few members."""
    if need.is_leaf:
        return (
            None
            if len(need.members) < need.needed
            else _sum_smallest_requests(resource, need.shape_counts, need.needed)
        )
    amounts = sorted(
        amount for child in need.children if (amount := _min_total_request(child, resource)) is not None
    )
    return None if len(amounts) < need.needed else sum(amounts[: need.needed])


def _sum_smallest_requests(resource: str, waiting: Counter[PodShape], needed: int) -> int:
    if resource == PODS:
        return needed
    total = 0
    for asked, count in sorted((shape.requested(resource), count) for shape, count in waiting.items()):
        taken = min(count, needed)
        total += asked * taken
        needed -= taken
    return total


# What fits on each node


def _too_few_pods_fit_reason(usage: NodeUsage, need: PlacementNeed, area: Area) -> str | None:
    """Return a reason if too few Pods fit on the nodes, even if unlike Pods did not compete; else None."""
    places = need.candidate_areas(usage.columns, area)
    if not places:
        is_empty = "" in usage.columns.labels(str(need.key)).values
        return f"no node has {'a value for ' if is_empty else ''}the label {need.key}"
    if not need.is_leaf:
        return _too_few_groups_fit_reason(usage, need, places)
    most, bound = max(
        ((_max_members_fitting(usage, need, rows), rows) for _, rows in places), key=lambda found: found[0]
    )
    if most >= need.needed:
        return None
    if need.needed == 1 and need.key is None:
        if len(usage) == 1:
            return "it does not fit on the only node"
        return f"it does not fit on any of the {len(usage)} nodes"
    alone = "" if len(need.shape_counts) == 1 else ", even if each kind of Pod is counted alone"
    return _describe_max_fit(most, need, "member") + (_anti_affinity_clause(usage, need, bound) or alone)


def _too_few_groups_fit_reason(usage: NodeUsage, need: PlacementNeed, places: list[Area]) -> str | None:
    most = max(
        sum(_too_few_pods_fit_reason(usage, child, each) is None for child in need.children)
        for each in places
    )
    if most >= need.needed:
        return None
    return f"{_describe_max_fit(most, need, 'group')}, even if each group is counted alone"


def _describe_max_fit(most: int, need: PlacementNeed, what: str) -> str:
    """Return a sentence like `at most 3 of the 4 members needed fit in one rack`."""
    where = "" if need.key is None else f" in one {need.key}"
    if need.needed == 1:
        return f"the {what} needed does not fit{where}"
    text = f"at most {most}" if most else "none"
    return f"{text} of the {need.needed} {what}s needed {'fit' if most > 1 else 'fits'}{where}"


def _max_members_fitting(usage: NodeUsage, need: PlacementNeed, rows: Rows) -> int:
    """Return an upper bound on how many of the group's Pods fit on the given nodes."""
    counts = need.shape_counts
    by_shape = sum(
        min(count, *_fit_upper_bounds(usage, shape, rows, count)) for shape, count in counts.items()
    )
    return min([by_shape, *_mutual_exclusion_bounds(usage, list(counts), rows)])


def _mutual_exclusion_bounds(usage: NodeUsage, shapes: Sequence[PodShape], rows: Rows) -> Iterator[int]:
    """Yield the number of usable domains for each anti-affinity term by which all members exclude each other.

    The Pods of an Indexed Job differ in a label, so each has a shape of its own.
    """
    peers = [shape.peer for shape in shapes if shape.peer is not None]
    if not (1 < len(peers) == len(shapes) and usage.profile.checks_pod_affinity):
        return
    terms = peers[0].terms
    if terms is None or any(peer.terms != terms for peer in peers):
        return
    has_room = np.zeros(len(rows), dtype=np.bool_)
    for shape in shapes:
        is_allowed = node_eligibility(usage, shape).allowed & _anti_affinity_mask(usage, shape)
        has_room |= is_allowed[rows] & (usage.count_fitting_pods(shape, rows, 1) > 0)
    for term in terms.anti_affinity:
        codes = usage.columns.labels(term.topology_key).codes[rows[has_room]]
        selects_all = all(term_selects_peer(term, peer, usage.pods_on_nodes.namespaces) for peer in peers)
        if selects_all and (codes >= 0).all():
            yield len(set(codes.tolist()))


def _anti_affinity_clause(usage: NodeUsage, need: PlacementNeed, rows: Rows) -> str:
    """Return ` (only one for each <label>)` if self anti-affinity is why too few Pods fit; else ""."""
    alone = sum(
        min(count, next(_fit_upper_bounds(usage, shape, rows, count)))
        for shape, count in need.shape_counts.items()
    )
    keys = {term for shape in need.shape_counts for term in _self_anti_affinity_keys(usage, shape)}
    return f" (only one for each {min(keys)})" if keys and alone >= need.needed else ""


def _fit_upper_bounds(usage: NodeUsage, shape: PodShape, rows: Rows, count: int) -> Iterator[int]:
    """Yield upper bounds on how many equal Pods fit on the given nodes.

    The first comes from free resources, the others from the Pods' anti-affinity to each other.
    """
    able = rows[(node_eligibility(usage, shape).allowed & _anti_affinity_mask(usage, shape))[rows]]
    fits = usage.count_fitting_pods(shape, able, count)
    yield int(fits.sum())
    for key in _self_anti_affinity_keys(usage, shape):
        codes = usage.columns.labels(key).codes[able]
        in_one = len(set(codes[(codes >= 0) & (fits > 0)].tolist()))
        yield in_one + int(fits[codes < 0].sum())


def _anti_affinity_mask(usage: NodeUsage, shape: PodShape) -> Mask:
    """Return a mask of the nodes that anti-affinity allows. Placing more Pods can only shrink it."""
    mask = np.ones(len(usage), dtype=np.bool_)
    if (around := relevant_topology_counts(usage, shape)) is not None:
        for tally in (*around.avoided, *around.repelled.values()):
            mask &= tally.by_node <= 0
    return mask


def _self_anti_affinity_keys(usage: NodeUsage, shape: PodShape) -> list[str]:
    """The labels that allow only one Pod of `shape` for each value, because of its own anti-affinity."""
    if shape.peer is None or shape.peer.terms is None or not usage.profile.checks_pod_affinity:
        return []
    namespaces = usage.pods_on_nodes.namespaces
    return [
        term.topology_key
        for term in shape.peer.terms.anti_affinity
        if term_selects_peer(term, shape.peer, namespaces)
    ]


def _request_sentence_start(need: PlacementNeed, *, alone: bool) -> str:
    if alone:
        return "it requests"
    what = "member" if need.is_leaf else "group"
    least = "" if need.is_leaf else " at least"
    if need.needed == 1:
        return f"the {what} needed requests{least}"
    return f"the {need.needed} {what}s needed request{least}"


def _format_count_with_is_are(number: int, what: str) -> str:
    return f"{count_noun(number, what)} {by_count(number, 'is', 'are')}"
