"""Other orders of a job's Pods and groups, for when the usual order fails.

The Pod that has the least choice should choose first. That is the one with the fewest nodes, or the largest
one. Unlike the exact search, an attempt in another order still gives each Pod the node with the best score.
"""

from collections.abc import Callable, Iterator

import numpy as np

from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.search.pod_kinds import PodKinds

_Rank = tuple[int, ...]


def likely_orders(root: GroupToTry, pods: PodKinds) -> Iterator[GroupToTry]:
    """Yield the tree in up to two orders, each different from the usual one."""
    nodes = np.count_nonzero(pods.room, axis=1).tolist()
    most_on_a_node = (pods.free.max(axis=0) // np.maximum(pods.requests, 1)).tolist()
    smallness = [
        min((most for most, request in zip(by_resource, requests, strict=True) if request), default=0)
        for by_resource, requests in zip(most_on_a_node, pods.requests.tolist(), strict=True)
    ]
    tried = [_keys_in_order(root)]
    for first, second in ((nodes, smallness), (smallness, nodes)):
        # A Pod with an affinity to a member can only come after it.
        ranks = [
            (follows and not shape.spread, one, two)
            for follows, shape, one, two in zip(pods.follows_members, pods.shapes, first, second, strict=True)
        ]
        ordered = _sorted_tree(root, _member_ranking(ranks, pods))
        if (keys := _keys_in_order(ordered)) not in tried:
            tried.append(keys)
            yield ordered


def _member_ranking(ranks: list[tuple[bool, int, int]], pods: PodKinds) -> Callable[[Member], _Rank]:
    def rank(member: Member) -> _Rank:
        pod, kind = member[0], pods.number_of[member[0].key]
        return pod.nominated is None, *ranks[kind], kind

    return rank


def _sorted_tree(group: GroupToTry, rank: Callable[[Member], _Rank]) -> GroupToTry:
    """Sort the children by their first Pods, and the members of the minimum. Spare members stay last."""
    children = [_sorted_tree(child, rank) for child in group.children]
    children.sort(key=lambda child: min(map(rank, child.all_members()), default=()))
    needed = max(group.group.min_count - group.bound, 0)
    members = (*sorted(group.members[:needed], key=rank), *group.members[needed:])
    return group._replace(children=tuple(children), members=members)


def _keys_in_order(root: GroupToTry) -> list[str]:
    return [pod.key for pod, _ in root.all_members()]
