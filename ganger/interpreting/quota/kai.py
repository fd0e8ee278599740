"""KAI's queues: their limits, their fair shares, and whose Pods KAI may evict.

Source of the limits: KAI 0.17, plugin `proportion`, `capacity_policy`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from fractions import Fraction
from typing import Final, NamedTuple

from ganger.domain.kube.phrase import Part, Phrase, join_phrases, name_of_queue
from ganger.interpreting.quota.gang_queues import (
    ByResource,
    GangQueue,
    GangQueues,
    QueuedGang,
    QuotaOverrun,
    sum_by_resource,
)

GPU: Final = "gpu"
"""KAI counts the GPUs of all vendors together, and parts of them. Its amounts are thousandths."""

LIMIT: Final = "limit"
QUOTA: Final = "quota"
NOT_PREEMPTIBLE_FROM: Final = 100


def is_preemptible(preemptibility: str, priority: int) -> bool:
    if preemptibility in ("preemptible", "non-preemptible"):
        return preemptibility == "preemptible"
    return priority < NOT_PREEMPTIBLE_FROM


def exceeded_kai_limits(tree: GangQueues, gang: QueuedGang) -> list[QuotaOverrun]:
    """Return the KAI queue limits that a gang would exceed, and the quotas too if it is not preemptible."""
    chain = tree.path_to_root(gang.queue)
    found = [
        each for queue in chain for each in tree.find_exceeded_limits(queue, LIMIT, queue.limit, gang.step)
    ]
    for queue in () if gang.preemptible else chain:
        found += tree.find_exceeded_limits(queue, QUOTA, queue.quota, gang.step, _non_preemptible_usage)
    return found


def _non_preemptible_usage(gang: QueuedGang) -> ByResource:
    return {} if gang.preemptible else gang.allocated


# The fair shares of KAI's queues. Source: KAI 0.17, plugin `proportion`, `resource_division`.
#
# Each resource is divided among siblings, from the top down. A share is no cap: it only permits a reclaim.


class KaiShares(NamedTuple):
    """Each KAI queue's fair share of the total resources. `doubts` explains any missing shares."""

    of: Mapping[str, ByResource]
    total: ByResource
    doubts: tuple[Phrase, ...] = ()

    @classmethod
    def unknown(cls, total: ByResource, *why: Part) -> KaiShares:
        return cls({}, total, (why,))


def fair_shares(tree: GangQueues, total: ByResource) -> KaiShares:
    """Compute each queue's fair share of `total`. Past use, for time-based fair share, is ignored."""
    if tree.problems:
        return KaiShares.unknown(total, "Queue ", *_name_queues([min(tree.problems)]), " cannot be read")
    if cycle := [name for name in sorted(tree.queues) if tree.path_to_root(name)[-1].parent == name]:
        return KaiShares.unknown(total, "the parents of Queues ", *_name_queues(cycle), " form a cycle")
    children: dict[str | None, list[GangQueue]] = {}
    for queue in sorted(tree.queues.values(), key=lambda each: (each.created, each.name)):
        children.setdefault(queue.parent, []).append(queue)
    shares: dict[str, dict[str, int]] = {name: {} for name in tree.queues}
    doubts: list[Phrase] = []
    ahead: list[tuple[str | None, ByResource]] = [(None, total)]
    while ahead:
        parent, amounts = ahead.pop()
        siblings = children.get(parent, [])
        wanted = {each.name: _total_demand(tree, each.name) for each in siblings}
        for resource, amount in amounts.items():
            demand = {name: each.get(resource, 0) for name, each in wanted.items()}
            if (parts := divide_among_siblings(resource, amount, siblings, demand)) is None:
                doubts.append((f"the overQuotaWeight for {resource} is 0 in all of ", *_name_queues(demand)))
            for name, part in (parts or {}).items():
                shares[name][resource] = part
        ahead += ((each.name, shares[each.name]) for each in siblings)
    return KaiShares(shares, total, tuple(doubts))


def _name_queues(names: Iterable[str]) -> Phrase:
    return join_phrases((name_of_queue("Queue", name),) for name in names)


def _total_demand(tree: GangQueues, name: str) -> ByResource:
    """Sum the running and pending requests below a queue, without Pods with scheduling gates."""
    gangs = tree.gangs_under(name)
    gated = sum_by_resource(each.gated for each in gangs)
    every = sum_by_resource(amounts for each in gangs for amounts in (each.allocated, each.pending))
    return {resource: amount - gated.get(resource, 0) for resource, amount in every.items()}


def divide_among_siblings(
    resource: str, total: int, siblings: Sequence[GangQueue], wanted: Mapping[str, int]
) -> dict[str, int] | None:
    """Divide one resource among sibling queues as KAI does: by quota, then by priority and weight.

    The queues must be given oldest first. Returns None if a surplus is to be divided and all weights are 0.
    """
    unit = 1000 if resource == GPU else 1
    demand = {q.name: min(wanted[q.name], q.limit.get(resource, wanted[q.name])) for q in siblings}
    weights = {q.name: q.weights.get(resource, Fraction()) for q in siblings}
    # 1. Each gets its quota, even if the quotas exceed the total.
    share = {q.name: min(q.quota.get(resource, total), demand[q.name]) for q in siblings}
    rest = total - sum(share.values())
    if rest > 0 and share != demand and not any(weights.values()):
        return None
    # 2. The rest goes by priority, then by weight in whole units. What a queue leaves is divided again.
    remainders: dict[str, tuple[int, Fraction]] = {}
    for priority in sorted({q.priority for q in siblings}, reverse=True):
        peers, is_left = [q.name for q in siblings if q.priority == priority and weights[q.name]], True
        while is_left and rest > 0:
            unsatisfied = [name for name in peers if share[name] < demand[name]]
            offered, weight, is_left = rest, sum(weights[name] for name in unsatisfied), False
            for name in unsatisfied:
                due, portion = offered * weights[name] / weight, demand[name] - share[name]
                if portion <= due:
                    is_left |= portion < due
                    remainders.pop(name, None)
                elif (portion := due // unit * unit) < due:
                    remainders[name] = (-priority, portion - due)
                share[name] += portion
                rest -= portion
    # 3. What rounding has left goes to the largest remainders, one unit each.
    for name in sorted((name for name in share if name in remainders), key=remainders.__getitem__):
        share[name] += min(unit, rest)
        rest -= min(unit, rest)
    return share


# Whose Pods KAI may evict for a gang. Source: KAI 0.17, plugins `proportion` and `minruntime`.
#
# It reclaims from other queues, whatever the priorities are, if the gang stays within the fair share of its
# queue. It preempts only lower priorities of the same queue. Whether that makes room is for the caller to
# see.


class KaiVictim(NamedTuple):
    """Pods of one gang that KAI would evict together. `until` is when their minimum runtime ends."""

    gang: QueuedGang
    pods: tuple[str, ...]
    amounts: ByResource
    until: int


def exceeded_fair_shares(tree: GangQueues, shares: KaiShares, gang: QueuedGang) -> list[QuotaOverrun]:
    return list(tree.find_exceeded_limits(tree.queues[gang.queue], "share", shares.of[gang.queue], gang.step))


def eviction_candidates(tree: GangQueues, gang: QueuedGang) -> Iterator[KaiVictim]:
    """Yield the Pods that KAI may evict for a gang, ignoring fair shares; lowest priority, newest first.

    The Pods above the minimum of a gang go first, one by one, and nothing protects them.
    """
    for other in sorted(tree.gangs.values(), key=lambda each: (each.priority, -each.since, each.uid)):
        is_own = other.queue == gang.queue
        if not other.preemptible or other.queue not in tree.queues:
            continue
        if is_own and other.priority >= gang.priority:
            continue
        yield from (KaiVictim(other, (key,), amounts, 0) for key, amounts in other.bound[: other.surplus])
        if core := dict(other.bound[other.surplus :]):
            above = tree.path_to_root(
                other.queue if is_own else diverging_ancestors(tree, gang.queue, other.queue)[1].name
            )
            times = (each.preempt_after if is_own else each.reclaim_after for each in above)
            runtime = next((each for each in times if each is not None), 0)
            yield KaiVictim(
                other, tuple(core), sum_by_resource(core.values()), other.started and other.started + runtime
            )


def diverging_ancestors(tree: GangQueues, taker: str, giver: str) -> tuple[GangQueue, GangQueue]:
    """Return the two queues at which the paths from the root to `taker` and to `giver` first differ."""
    pairs = list(zip(tree.path_to_root(taker)[::-1], tree.path_to_root(giver)[::-1], strict=False))
    return next((pair for pair in pairs if pair[0].name != pair[1].name), pairs[-1])


def queue_usage(tree: GangQueues, queue: str) -> dict[str, int]:
    return sum_by_resource(each.allocated for each in tree.gangs_under(queue))


def reclaimable_victims(
    tree: GangQueues, shares: KaiShares, gang: QueuedGang, victims: Iterable[KaiVictim]
) -> Iterator[KaiVictim]:
    """Yield those victims from other queues that KAI's fair shares allow the gang to evict, in order."""
    if exceeded_fair_shares(tree, shares, gang):
        return
    use = {name: queue_usage(tree, name) for name in tree.queues}
    for victim in (each for each in victims if each.gang.queue != gang.queue):
        taker, giver = diverging_ancestors(tree, gang.queue, victim.gang.queue)
        has, gets = use[giver.name], sum_by_resource((use[taker.name], gang.step))
        ours, theirs = shares.of[taker.name], shares.of[giver.name]
        entitled = {name: max(quota, theirs.get(name, 0)) for name, quota in giver.quota.items()}
        is_above = _exceeds_any_bound(has, entitled) or _exceeds_any_bound(has, giver.limit)
        if not (
            is_above or (_exceeds_any_bound(has, giver.quota) and not _exceeds_any_bound(gets, taker.quota))
        ):
            continue
        left = {name: amount - victim.amounts.get(name, 0) for name, amount in has.items()}
        # An ancestor that ends above its share must stay less saturated than the side that gives.
        over = (name for name in ours if gets.get(name, 0) > ours[name] and theirs.get(name))
        if all(gets[name] * theirs[name] < left.get(name, 0) * ours[name] for name in over):
            use[giver.name] = left
            yield victim


def _exceeds_any_bound(amounts: ByResource, bounds: ByResource) -> bool:
    return any(amounts.get(name, 0) > bound for name, bound in bounds.items())
