"""Whose Pods KAI may evict for a gang. Source: KAI 0.17, plugins `proportion` and `minruntime`.

It reclaims from other queues, whatever the priorities are, if the gang stays within the fair share of its
queue. It preempts only lower priorities of the same queue. Whether that makes room is for the caller to see.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from ganger.domain.quota.gang_queues import ByResource, GangQueue, GangQueues, Overrun, QueuedGang, summed
from ganger.domain.quota.kai_shares import Shares


class Victim(NamedTuple):
    """`pods` of `gang` that go together, with their `amounts`. A minimum runtime protects them `until`."""

    gang: QueuedGang
    pods: tuple[str, ...]
    amounts: ByResource
    until: int


def over_share(tree: GangQueues, shares: Shares, gang: QueuedGang) -> list[Overrun]:
    """Where the queue of `gang` would exceed its fair share with it."""
    return list(tree.overruns(tree.queues[gang.queue], "share", shares.of[gang.queue], gang.step))


def candidates(tree: GangQueues, gang: QueuedGang) -> Iterator[Victim]:
    """What KAI could evict, shares aside: the lowest priority and the newest first.

    The Pods above the minimum of a gang go first, one by one, and nothing protects them.
    """
    for other in sorted(tree.gangs.values(), key=lambda each: (each.priority, -each.since, each.uid)):
        is_own = other.queue == gang.queue
        if not other.preemptible or other.queue not in tree.queues:
            continue
        if is_own and other.priority >= gang.priority:
            continue
        yield from (Victim(other, (key,), amounts, 0) for key, amounts in other.bound[: other.surplus])
        if core := dict(other.bound[other.surplus :]):
            above = tree.chain(other.queue if is_own else sides(tree, gang.queue, other.queue)[1].name)
            times = (each.preempt_after if is_own else each.reclaim_after for each in above)
            runtime = next((each for each in times if each is not None), 0)
            yield Victim(other, tuple(core), summed(core.values()), other.started and other.started + runtime)


def sides(tree: GangQueues, taker: str, giver: str) -> tuple[GangQueue, GangQueue]:
    """The queues that are compared: those at which the paths from the top part."""
    pairs = list(zip(tree.chain(taker)[::-1], tree.chain(giver)[::-1], strict=False))
    return next((pair for pair in pairs if pair[0].name != pair[1].name), pairs[-1])


def use_of(tree: GangQueues, queue: str) -> dict[str, int]:
    return summed(each.allocated for each in tree.below(queue))


def reclaimable(
    tree: GangQueues, shares: Shares, gang: QueuedGang, victims: Iterable[Victim]
) -> Iterator[Victim]:
    """Those of `victims` of other queues that the shares let `gang` take, one after the other."""
    if over_share(tree, shares, gang):
        return
    use = {name: use_of(tree, name) for name in tree.queues}
    for victim in (each for each in victims if each.gang.queue != gang.queue):
        taker, giver = sides(tree, gang.queue, victim.gang.queue)
        has, gets = use[giver.name], summed((use[taker.name], gang.step))
        ours, theirs = shares.of[taker.name], shares.of[giver.name]
        entitled = {name: max(quota, theirs.get(name, 0)) for name, quota in giver.quota.items()}
        is_above = _exceeds(has, entitled) or _exceeds(has, giver.limit)
        if not (is_above or (_exceeds(has, giver.quota) and not _exceeds(gets, taker.quota))):
            continue
        left = {name: amount - victim.amounts.get(name, 0) for name, amount in has.items()}
        # An ancestor that ends above its share must stay less saturated than the side that gives.
        over = (name for name in ours if gets.get(name, 0) > ours[name] and theirs.get(name))
        if all(gets[name] * theirs[name] < left.get(name, 0) * ours[name] for name in over):
            use[giver.name] = left
            yield victim


def _exceeds(amounts: ByResource, bounds: ByResource) -> bool:
    return any(amounts.get(name, 0) > bound for name, bound in bounds.items())
