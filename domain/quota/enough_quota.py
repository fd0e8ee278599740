"""By how much a ClusterQueue's nominalQuota must rise, so that one Workload is admitted and none is evicted.

A raise by what the Workload lacks is often taken by others: by the Workloads ahead in its queue, and by
borrowers of the cohort. It can also entitle the queue to preempt. So ever more of the waiting Workloads are
added to the raise, until Kueue's cycles admit the Workload without a new eviction.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import reduce
from operator import or_

from msgspec.structs import replace

from ganger.domain.quota.draft import QuotaDraft
from ganger.domain.quota.flavors import FlavorSearch
from ganger.domain.quota.objects import ClusterQueue, KueueWorkload, Pair
from ganger.domain.quota.order import place_of
from ganger.domain.quota.settle import settle, waiting_by_root
from ganger.domain.quota.stops import queue_of
from ganger.domain.quota.tree import QuotaTree


def enough_quota(
    tree: QuotaTree,
    queue: ClusterQueue,
    own: Sequence[KueueWorkload],
    flavors: Collection[str],
    spend: Callable[[], None],
) -> dict[Pair, int] | None:
    """The raise that admits the Workloads `own` of `tree`, if possible to `flavors`; None if none does.

    The nodes are taken to have room. `spend` is called before the cycles are played, and may raise.
    """
    draft, objects, keys = QuotaDraft(tree, None), tree.objects, {each.key for each in own}
    waiting = waiting_by_root(draft).get(tree.path(queue.node)[-1], [])
    last = max(map(place_of, own))
    ahead: list[KueueWorkload] = []
    others: list[KueueWorkload] = []
    for each in sorted(waiting, key=place_of):
        if each.key not in keys and not draft.stops(each):
            (ahead if queue_of(objects, each) is queue and place_of(each) < last else others).append(each)
    evicted_anyway = set(settle(objects, has_any_room, tree=tree).evicted)

    # In a StrictFIFO queue, all Workloads ahead must be admitted, also those that need another flavor.
    must_pass = [*own, *ahead] if queue.queueing_strategy == "StrictFIFO" else own
    usual = {each.key: _request(draft, each, flavors) for each in must_pass}
    request = sum(usual.values(), Counter[Pair]())
    takers = _takers(draft, queue, request, ahead)
    pairs, counted = list(request), 0
    rivals = [*takers.values(), *(each for each in ahead if each.key not in takers), *others]
    tried: dict[Pair, int] | None = None
    for count in _ever_more(len(takers), len(ahead), len(rivals)):
        for rival in rivals[counted:count]:
            request += _request_in_any(draft, rival, pairs) - usual.get(rival.key, Counter())
        counted = count
        lacking = {pair: lacking_quota(tree, queue, pair, request[pair]) for pair in pairs}
        more = {pair: amount for pair, amount in sorted(lacking.items()) if amount}
        if more == tried or not more.keys() <= queue.quotas.keys():
            continue
        spend()
        queues = {**objects.cluster_queues, queue.name: _raised(queue, more)}
        settled = settle(replace(objects, cluster_queues=queues), has_any_room)
        if keys <= settled.admitted.keys() and evicted_anyway.issuperset(settled.evicted):
            return more
        tried = more
    return None


def has_any_room(question: object) -> bool:
    """The FitsTopology of a cluster that gets as many nodes as it needs."""
    return True


def lacking_quota(tree: QuotaTree, queue: ClusterQueue, pair: Pair, request: int) -> int:
    """By how much the limit that binds must rise for `request`. The usage can exceed a lowered limit."""
    if request <= (free := tree.free(queue.node, pair)):
        return 0
    limit = tree.limit(queue.node, pair)
    beyond = tree.borrowed(limit.node, pair) - (limit.amount if limit.field == "borrowingLimit" else 0)
    return request - free + max(0, beyond)


def _takers(
    draft: QuotaDraft, queue: ClusterQueue, request: Mapping[Pair, int], ahead: Sequence[KueueWorkload]
) -> dict[str, KueueWorkload]:
    """Those `ahead` that fit into the quota which is free for `request` and for the takers behind them."""
    if queue.queueing_strategy == "StrictFIFO":
        return {}
    behind, takers = Counter(request), {}
    free = {pair: draft.tree.free(queue.node, pair) for pair in request}
    for rival in reversed(ahead):
        asks = _request_in_any(draft, rival, request)
        if all(asks[pair] <= max(behind[pair], free[pair]) for pair in request):
            takers[rival.key] = rival
            behind += asks
    return takers


def _request_in_any(draft: QuotaDraft, rival: KueueWorkload, pairs: Collection[Pair]) -> Counter[Pair]:
    """A rival can take any of the raised flavors that suits it."""
    in_each = (_request(draft, rival, [flavor]) for flavor in {pair.flavor: None for pair in pairs})
    return reduce(or_, in_each, Counter[Pair]())


def _ever_more(takers: int, ahead: int, total: int) -> Iterator[int]:
    """Numbers of rivals: none, the `takers`, all those `ahead`, then steps that double."""
    yield 0
    yield takers
    count, step = ahead, max(ahead // 4, total // 64, 1)
    while count < total:
        yield count
        count, step = count + step, step * 2
    yield total


def _request(draft: QuotaDraft, workload: KueueWorkload, flavors: Collection[str]) -> Counter[Pair]:
    queue = queue_of(draft.objects, workload)
    assert queue is not None, "nothing stops the Workload"
    return FlavorSearch(draft, workload, queue).request_in(flavors)


def _raised(queue: ClusterQueue, more: Mapping[Pair, int]) -> ClusterQueue:
    quotas = {
        pair: replace(old, nominal=old.nominal + more.get(pair, 0)) for pair, old in queue.quotas.items()
    }
    return replace(queue, quotas=quotas)
