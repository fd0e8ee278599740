"""The fair shares of KAI's queues. Source: KAI 0.17, plugin `proportion`, `resource_division`.

Each resource is divided among siblings, from the top down. A share is no cap: it only permits a reclaim.
"""

from collections.abc import Mapping, Sequence
from fractions import Fraction
from typing import NamedTuple

from ganger.domain.quota.gang_queues import ByResource, GangQueue, GangQueues, summed
from ganger.domain.quota.kai import GPU


class Shares(NamedTuple):
    """The shares by queue, of the `total` that KAI divides. `doubts` say why some or all are missing."""

    of: Mapping[str, ByResource]
    total: ByResource
    doubts: tuple[str, ...] = ()


def fair_shares(tree: GangQueues, total: ByResource) -> Shares:
    """The shares without past use, which counts only with time-based fair share."""
    if tree.problems:
        return Shares({}, total, (f"Queue {min(tree.problems)} cannot be read",))
    if cycle := [name for name in sorted(tree.queues) if tree.chain(name)[-1].parent == name]:
        return Shares({}, total, (f"the parents of Queues {', '.join(cycle)} form a cycle",))
    children: dict[str | None, list[GangQueue]] = {}
    for queue in sorted(tree.queues.values(), key=lambda each: (each.created, each.name)):
        children.setdefault(queue.parent, []).append(queue)
    shares: dict[str, dict[str, int]] = {name: {} for name in tree.queues}
    doubts: list[str] = []
    ahead: list[tuple[str | None, ByResource]] = [(None, total)]
    while ahead:
        parent, amounts = ahead.pop()
        siblings = children.get(parent, [])
        wanted = {each.name: _wanted(tree, each.name) for each in siblings}
        for resource, amount in amounts.items():
            demand = {name: each.get(resource, 0) for name, each in wanted.items()}
            if (parts := divided(resource, amount, siblings, demand)) is None:
                doubts.append(f"the overQuotaWeight for {resource} is 0 in all of {', '.join(demand)}")
            for name, part in (parts or {}).items():
                shares[name][resource] = part
        ahead += ((each.name, shares[each.name]) for each in siblings)
    return Shares(shares, total, tuple(doubts))


def _wanted(tree: GangQueues, name: str) -> ByResource:
    """What runs and what waits, but for Pods with scheduling gates."""
    gangs = tree.below(name)
    gated = summed(each.gated for each in gangs)
    every = summed(amounts for each in gangs for amounts in (each.allocated, each.pending))
    return {resource: amount - gated.get(resource, 0) for resource, amount in every.items()}


def divided(
    resource: str, total: int, siblings: Sequence[GangQueue], wanted: Mapping[str, int]
) -> dict[str, int] | None:
    """The parts of `total` for `siblings`, the oldest first. None if weights must decide, and all are 0."""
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
            hungry = [name for name in peers if share[name] < demand[name]]
            offered, weight, is_left = rest, sum(weights[name] for name in hungry), False
            for name in hungry:
                due, given = offered * weights[name] / weight, demand[name] - share[name]
                if given <= due:
                    is_left |= given < due
                    remainders.pop(name, None)
                elif (given := due // unit * unit) < due:
                    remainders[name] = (-priority, given - due)
                share[name] += given
                rest -= given
    # 3. What rounding has left goes to the largest remainders, one unit each.
    for name in sorted((name for name in share if name in remainders), key=remainders.__getitem__):
        share[name] += min(unit, rest)
        rest -= min(unit, rest)
    return share
