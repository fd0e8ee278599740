"""Arguments that no placement exists: correct and fast ones, each in one sentence.

They are about the current cluster, without moving running Pods. If none applies, a placement may exist or
not.
"""

from collections import Counter
from collections.abc import Iterator

import numpy as np

from ganger.domain.kube.pod_affinity import near
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import readable_pair, scarce_first
from ganger.domain.kube.resources import PODS
from ganger.domain.kube.wording import number_of, so_many
from ganger.domain.nodes.eligibility import eligibility
from ganger.domain.nodes.node_columns import Mask, Rows
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.topology_counts import topology_counts
from ganger.domain.scheduling.gpu.reservation import apply_reservations
from ganger.domain.scheduling.gpu.reservations import reservations_for_others
from ganger.domain.scheduling.placements import UndeterminedDomain
from ganger.domain.state.queue import Entity
from ganger.domain.state.state import State
from ganger.why.explaining.proofs.demand import Need, need_of


def infeasible(state: State, entity: Entity, now: int) -> str | None:
    """Why no placement can start `entity` now; None if that cannot be shown."""
    need = need_of(state, entity).without_claims()
    if (lacking := _too_few(need)) is not None:
        return lacking
    usage = state.nodes.for_cycle(state.profile_for(state.pending_of(entity)))
    if not len(usage):
        return "there are no nodes"
    apply_reservations(
        usage, [share for each in reservations_for_others(state, entity, now) for share in each.shares]
    )
    scarce = None
    if usage.profile.checks_resources:
        scarce = _resource_sums(usage, need, _who_asks(need, alone=entity.is_pod))
    if scarce is not None:
        return scarce
    try:
        return _node_counts(usage, need, np.arange(len(usage)))
    except UndeterminedDomain:
        return None


def _too_few(need: Need) -> str | None:
    """Whether there are fewer Pods or groups to try than needed."""
    if need.is_leaf:
        if len(need.members) >= need.needed:
            return None
        return f"{_count(need.needed, 'more member')} needed, {len(need.members)} can be tried"
    possible = sum(_too_few(child) is None for child in need.children)
    if possible >= need.needed:
        return None
    return f"{_count(need.needed, 'group')} needed, {possible} have enough members that can be tried"


# The sum of requests


def _resource_sums(usage: NodeUsage, need: Need, who: str) -> str | None:
    """Whether even the smallest Pods that are enough request more of a resource than there is."""
    scarce = None
    shapes = {shape for part in need.each() for shape in part.waiting}
    asked_for = {PODS} | {resource for shape in shapes for resource, _ in shape.requests}
    asked_for -= {resource for shape in shapes for resource in shape.from_devices}
    for resource in sorted(asked_for, key=scarce_first):
        asked = _least(need, resource)
        if asked is None:
            continue
        column = usage.columns.column.get(resource)
        has, free = (0, 0) if column is None else _sums(usage, column)
        if asked > has:
            want, there = readable_pair(resource, asked, has)
            return f"{who} {want} {resource}, the whole cluster has {there}"
        if asked > free and scarce is None:
            want, there = readable_pair(resource, asked, free)
            scarce = f"{who} {want} {resource}, the whole cluster has {there} free"
    return scarce


def _sums(usage: NodeUsage, column: int) -> tuple[int, int]:
    """The total and the free amount of a resource on all nodes."""
    has, free = usage.allocatable[column].tolist(), usage.free(column).tolist()
    return sum(has), sum(max(amount, 0) for amount in free)


def _least(need: Need, resource: str) -> int | None:
    """The smallest amount of `resource` that can meet `need`; None if it has too few members."""
    if need.is_leaf:
        return (
            None if len(need.members) < need.needed else _least_together(resource, need.waiting, need.needed)
        )
    amounts = sorted(amount for child in need.children if (amount := _least(child, resource)) is not None)
    return None if len(amounts) < need.needed else sum(amounts[: need.needed])


def _least_together(resource: str, waiting: Counter[PodShape], needed: int) -> int:
    """The sum of the `needed` smallest requests for `resource`."""
    if resource == PODS:
        return needed
    total = 0
    for asked, count in sorted((shape.requested(resource), count) for shape, count in waiting.items()):
        taken = min(count, needed)
        total += asked * taken
        needed -= taken
    return total


# What fits on each node


def _node_counts(usage: NodeUsage, need: Need, rows: Rows) -> str | None:
    """Whether the nodes have space for too few Pods, if each shape is counted as if it were alone."""
    places = need.places(usage, rows)
    if not places:
        is_empty = "" in usage.columns.labels(str(need.key)).values
        return f"no node has {'a value for ' if is_empty else ''}the label {need.key}"
    if not need.is_leaf:
        return _group_counts(usage, need, places)
    most, bound = max(((_possible(usage, need, each), each) for each in places), key=lambda found: found[0])
    if most >= need.needed:
        return None
    if need.needed == 1 and need.key is None:
        if len(usage) == 1:
            return "it does not fit on the only node"
        return f"it does not fit on any of the {len(usage)} nodes"
    alone = "" if len(need.waiting) == 1 else ", even if each kind of Pod is counted alone"
    return f"{_capacity_for(most, need, 'member')}{_apart(usage, need, bound)}{alone}"


def _group_counts(usage: NodeUsage, need: Need, places: list[Rows]) -> str | None:
    most = max(sum(_node_counts(usage, child, each) is None for child in need.children) for each in places)
    if most >= need.needed:
        return None
    return f"{_capacity_for(most, need, 'group')}, even if each group is counted alone"


def _capacity_for(most: int, need: Need, what: str) -> str:
    """The sentence that only `most` of what `need` needs fit, in the cluster or in one topology domain."""
    where = "" if need.key is None else f" in one {need.key}"
    if need.needed == 1:
        return f"the {what} needed does not fit{where}"
    text = f"at most {most}" if most else "none"
    return f"{text} of the {need.needed} {what}s needed {'fit' if most > 1 else 'fits'}{where}"


def _possible(usage: NodeUsage, need: Need, rows: Rows) -> int:
    """An upper limit for the members that fit on `rows`."""
    return sum(min(count, *_bounds(usage, shape, rows, count)) for shape, count in need.waiting.items())


def _apart(usage: NodeUsage, need: Need, rows: Rows) -> str:
    """The label that allows only one member for each value, if that is why too few fit."""
    alone = sum(min(count, next(_bounds(usage, shape, rows, count))) for shape, count in need.waiting.items())
    keys = {term for shape in need.waiting for term in _own_terms(usage, shape)}
    return f" (only one for each {min(keys)})" if keys and alone >= need.needed else ""


def _bounds(usage: NodeUsage, shape: PodShape, rows: Rows, count: int) -> Iterator[int]:
    """Upper limits for the Pods of `shape`, of `count`, that fit on `rows`.

    The first one is by free resources, the others by labels that allow only one Pod for each value.
    """
    able = rows[(eligibility(usage, shape).allowed & _not_avoided(usage, shape))[rows]]
    fits = usage.capacity(shape, able, count)
    yield int(fits.sum())
    for key in _own_terms(usage, shape):
        codes = usage.columns.labels(key).codes[able]
        in_one = len(set(codes[(codes >= 0) & (fits > 0)].tolist()))
        yield in_one + int(fits[codes < 0].sum())


def _not_avoided(usage: NodeUsage, shape: PodShape) -> Mask:
    """The nodes that are not ruled out for `shape` by anti-affinity. With more Pods, there can only be
    fewer."""
    mask = np.ones(len(usage), dtype=np.bool_)
    if (around := topology_counts(usage, shape)) is not None:
        for tally in (*around.avoided, *around.repelled.values()):
            mask &= tally.around <= 0
    return mask


def _own_terms(usage: NodeUsage, shape: PodShape) -> list[str]:
    """The labels that allow only one Pod of `shape` for each value, because of its own anti-affinity."""
    if shape.peer is None or shape.peer.terms is None or not usage.profile.checks_pod_affinity:
        return []
    namespaces = usage.pods_on_nodes.namespaces
    return [
        term.topology_key for term in shape.peer.terms.anti_affinity if near(term, shape.peer, namespaces)
    ]


def _who_asks(need: Need, *, alone: bool) -> str:
    if alone:
        return "it requests"
    what = "member" if need.is_leaf else "group"
    least = "" if need.is_leaf else " at least"
    if need.needed == 1:
        return f"the {what} needed requests{least}"
    return f"the {need.needed} {what}s needed request{least}"


def _count(number: int, what: str) -> str:
    return f"{so_many(number, what)} {number_of(number, 'is', 'are')}"
