"""The fewest racks for a group that prefers one rack. A rack is a domain of the preferred level.

Racks are in blocks, and blocks in wider domains. The group goes to the narrowest level at which one domain
has enough capacity. There it takes the racks of its running members, then the racks with the most room. For
equal Pods that gives the fewest racks, so no combinations are tried.

The room of a rack is how many Pods of the group's main kind fit there. Other Pods, and rules that span racks,
can make the count too high. So each choice is confirmed by an attempt.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from itertools import accumulate
from typing import Final, NamedTuple

import numpy as np

from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.node_columns import NO_DOMAIN, Rows
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.scheduling.gang import Member, try_pod_group
from ganger.domain.scheduling.group_to_try import GroupToTry

_UNLIMITED: Final = 2**31


class _Rack(NamedTuple):
    """A rack, with the number of the group's Pods that fit in it (`room`).

    `path` has its topology label values, widest level first, since racks in different blocks can share a
    name.
    """

    path: tuple[str | None, ...]
    rows: Rows
    room: int
    has_members: bool


def try_in_fewest_racks[T](
    branch: GroupToTry, members: Sequence[Member], usage: NodeUsage, attempt: Callable[[NodeUsage], T | None]
) -> T | None:
    """Place the members on as few racks as possible; return the result of `attempt`, or None on failure."""
    assert branch.prefers
    required = branch.group.topology_key
    levels = (*([required] if required else ()), *branch.prefers)
    main = _members_of_main_gpu_shape(members, usage)
    racks = _racks_sorted_by_room(branch, levels, main, usage)
    # A member that can be in no rack, as a launcher on a node for CPUs, does not scatter the others.
    in_rack = usage.columns.domains(levels[-1]).of != NO_DOMAIN
    allowed = (
        node_eligibility(usage, shape).allowed for shape in {shape.without_claims for _, shape in members}
    )
    outside = [np.flatnonzero(nodes) for nodes in allowed if not (nodes & in_rack).any()]

    def try_on_racks(some: Sequence[_Rack]) -> T | None:
        return attempt(usage.for_rows(np.unique(np.concatenate([*outside, *(rack.rows for rack in some)]))))

    # 1. Go from the narrowest level to the widest. In each level, try the tightest domain first.
    for depth in range(len(levels), 0 if required else -1, -1):
        for count, domain in sorted(
            _domains_with_room(racks, depth, len(main)), key=_tightest_domain_sort_key
        ):
            # 2. Try the fewest racks that have enough room by the count.
            if result := try_on_racks(_best_fit_racks(domain, count, len(main))):
                return result
            # 3. If these racks fail but the whole domain works, find the number of racks by bisection.
            if count < len(domain) and (result := try_on_racks(domain)):
                too_few, enough = count - 1, len(domain)
                while enough - too_few > 1:
                    middle = (too_few + enough) // 2
                    if fewer := try_on_racks(domain[:middle]):
                        result, enough = fewer, middle
                    else:
                        too_few = middle
                return result
    return None


def _members_of_main_gpu_shape(members: Sequence[Member], usage: NodeUsage) -> list[Member]:
    """Group members by requests; return the group with the most GPUs in total, then the most Pods."""
    kinds: dict[object, list[Member]] = {}
    for pod, shape in members:
        kinds.setdefault((shape.requests, shape.claimant is None), []).append((pod, shape))

    def gpus_and_pods(kind: list[Member]) -> tuple[int, int]:
        return len(kind) * sum(amount for _, amount in usage.request_vector(kind[0][1]).gpus), len(kind)

    return max(kinds.values(), key=gpus_and_pods)


def _racks_sorted_by_room(
    branch: GroupToTry, levels: Sequence[str], main: Sequence[Member], usage: NodeUsage
) -> list[_Rack]:
    """Return all racks: first those with running members, then those where the most `main` Pods fit."""
    shape, columns = main[0][1], usage.columns
    allowed = node_eligibility(usage, shape.without_claims).allowed
    capacity = np.where(allowed, usage.count_fitting_pods(shape, slice(None), _UNLIMITED), 0)
    running = {tuple(map(each.labels.get, levels)) for each in branch.all_running_members()}
    numbers = np.array([columns.domains(level).of for level in levels])  # (levels, N)
    by_path = np.lexsort(numbers[::-1])
    racks = []
    for rows in np.split(by_path, np.flatnonzero(np.diff(numbers[:, by_path]).any(axis=0)) + 1):
        if numbers[-1, rows[0]] == NO_DOMAIN:
            continue
        room = int(capacity[rows].sum())
        if room and (shape.peer is not None or shape.claimant):  # resources alone do not determine the room
            room = len(try_pod_group(usage.for_rows(rows), main, minimum=0, bound=0).placed)
        path = tuple(map(columns.facts[rows[0]].labels.get, levels))
        racks.append(_Rack(path, rows, room, path in running))
    return sorted(racks, key=lambda rack: (not rack.has_members, -rack.room))


def _domains_with_room(racks: Sequence[_Rack], depth: int, needed: int) -> Iterator[tuple[int, list[_Rack]]]:
    """Yield the topology domains at level `depth` that contain all running members and fit `needed` more.

    Each item is the number of racks required, and all racks of the domain in order of preference.
    """
    domains: dict[tuple[str | None, ...], list[_Rack]] = {}
    for rack in racks:
        if depth == 0 or rack.path[depth - 1] is not None:
            domains.setdefault(rack.path[:depth], []).append(rack)
    in_use = sum(rack.has_members for rack in racks)
    for domain in domains.values():
        sums = [0, *accumulate(rack.room for rack in domain)]
        if sums[-1] < needed or sum(rack.has_members for rack in domain) < in_use:
            continue
        yield max(bisect_left(sums, needed), in_use), domain


def _best_fit_racks(domain: Sequence[_Rack], count: int, needed: int) -> list[_Rack]:
    """Pick the first `count` racks, swapping the last for the smallest that suffices, to save large racks."""
    *first, last = domain[:count]
    if not last.has_members:
        rest = needed - sum(rack.room for rack in first)
        last = min((rack for rack in domain[count - 1 :] if rack.room >= rest), key=lambda rack: rack.room)
    return [*first, last]


def _tightest_domain_sort_key(choice: tuple[int, list[_Rack]]) -> tuple[int, int, int]:
    count, domain = choice
    return count, sum(rack.room for rack in domain), int(domain[0].rows[0])
