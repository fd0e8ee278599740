"""Finds the nodes that will have capacity soonest for some Pods, if nothing new starts there.

The Pods of a node are removed in the order of their expected ends. Each time one more waiting Pod fits, the
node has a place, which is ready when the last removed Pod ends. The Pods get the places that are ready first.
"""

from bisect import bisect_left
from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby
from typing import NamedTuple

import numpy as np
from msgspec.structs import replace

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import GPU_DEVICES, PODS
from ganger.domain.kube.times import SECOND
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.greedy import Numbers
from ganger.domain.nodes.node_columns import Rows
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.objects import Pod
from ganger.domain.scheduling.gpu.expected_ends import (
    HAS_ROOM,
    NEVER,
    EndingPod,
    Forecast,
    cache_and_changed_nodes,
)
from ganger.domain.scheduling.gpu.reservation import NodeReservation
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.group_tree import PlacedPod, unassume_placed_pods
from ganger.domain.scheduling.reprieve import remove_victims_from_usage, restore_victims_to_usage
from ganger.domain.scheduling.tree_fit import fit_tree
from ganger.domain.scheduling.victims import DisruptionUnit, UnitKind
from ganger.domain.state.state import State


class WantedPods(NamedTuple):
    """A waiting gang's request for capacity: the shape and number of its Pods, and when its wait began."""

    gang: str
    shape: PodShape
    pods: int
    since_us: int


def with_plain_gpu_request(state: State, shape: PodShape) -> PodShape:
    """Return a Pod shape whose DRA GPUs count as an ordinary resource request.

    Otherwise, removing a Pod in a forecast would free no GPU: a device stays allocated until its claim is
    gone.
    """
    if GPU_DEVICES not in shape.from_devices or not state.nodes.gpu_devices:
        return shape
    return replace(shape, from_devices=tuple(name for name in shape.from_devices if name != GPU_DEVICES))


def reservations_free_soonest(
    state: State, usage: NodeUsage, wanted: WantedPods, domains: Iterable[Rows] | None = None
) -> list[NodeReservation]:
    """Return reservations on the nodes that free up first, within one domain; empty if none ever will."""
    return soonest_reservations_and_end(Forecast(state, state.at, wanted.gang), usage, wanted, domains)[0]


def soonest_reservations_and_end(
    forecast: Forecast,
    usage: NodeUsage,
    wanted: WantedPods,
    domains: Iterable[Rows] | None,
    held: Mapping[str, int] | None = None,
) -> tuple[list[NodeReservation], int]:
    """Return reservations on the nodes expected to have room first, and the time at which they will.

    `held` gives the Pod slots already held on each node. If it is set, other slots count only if free now.
    """
    shape = with_plain_gpu_request(forecast.state, wanted.shape)
    ask = usage.request_vector(shape)
    if ask.unknown or not len(usage):
        return [], NEVER
    # 1. Find when each place of each node is expected to be ready.
    ready = _times_each_pod_slot_frees(forecast, usage, wanted._replace(shape=shape))
    if held is not None:
        counts = np.zeros(len(usage), dtype=np.int64)
        for node in held.keys() & usage.columns.row.keys():
            counts[usage.columns.row[node]] = held[node]
        ready[(np.arange(len(ready))[:, np.newaxis] >= counts) & (ready != HAS_ROOM)] = NEVER
    usable = node_eligibility(usage, shape).allowed
    # Pods without GPUs avoid the nodes that have some, as when they are placed.
    gpu_node_penalty = (usage.columns.has_gpus & (not ask.gpus)).astype(np.int64)
    free = sum((usage.free(column) for column, _ in ask.gpus), gpu_node_penalty)
    choices = []
    for rows in [np.flatnonzero(usable)] if domains is None else (each[usable[each]] for each in domains):
        # 2. In each domain, find when enough places are ready.
        places = ready[:, rows]
        if places.size < wanted.pods:
            continue
        if (end := int(np.partition(places, wanted.pods - 1, axis=None)[wanted.pods - 1])) == NEVER:
            continue
        # 3. If more places are ready by then, prefer the nodes with the fewest free GPUs.
        in_time = np.count_nonzero(places <= end, axis=0)
        chosen, pods = rows[in_time > 0], in_time[in_time > 0]
        if pods.sum() > wanted.pods:
            just_taken = [
                _gpus_taken_by_newer_pods(forecast, usage.names[row], wanted) for row in chosen.tolist()
            ]
            ranked = (free[chosen] + np.array(just_taken)).argsort(kind="stable")
            ranked = ranked[: pods[ranked].cumsum().searchsorted(wanted.pods) + 1]
            chosen, pods = chosen[ranked], pods[ranked]
            pods[-1] -= pods.sum() - wanted.pods
        choices.append((end, int(free[chosen].sum()), chosen.tolist(), pods.tolist()))
    # 4. Take the domain that is ready first.
    end, _, best, numbers = min(choices, default=(NEVER, 0, [], []))
    shares = zip(best, numbers, strict=True)
    return [NodeReservation(usage.names[row], wanted.shape, number) for row, number in shares], end


def _gpus_taken_by_newer_pods(forecast: Forecast, node: str, wanted: WantedPods) -> int:
    """Count the GPUs on `node` of Pods that were queued after the waiting gang and started this second.

    They count as free. Otherwise each new Pod would draw the hold to its node, and so release an empty node
    for the next new Pod, until the gang had lost all its empty nodes at once.
    """
    moment = forecast.now - forecast.now % SECOND
    new = (each.pod for each in forecast.node_forecast(node).endings if each.since_us >= moment)
    return sum(
        forecast.state.gpus_of(pod) for pod in new if not pod.deletion and pod.queued_us >= wanted.since_us
    )


def _times_each_pod_slot_frees(forecast: Forecast, usage: NodeUsage, wanted: WantedPods) -> Numbers:
    """Return an array (slots, nodes): when each node has room for a 1st, 2nd, ... gang Pod, or NEVER."""
    state, now, columns = forecast.state, forecast.now, usage.columns
    requests = [(columns.column[PODS], 1), *usage.request_vector(wanted.shape).columns]
    named = tuple((columns.resources[column], amount) for column, amount in requests)
    free = np.array([usage.free(column) for column, _ in requests])
    # Gangs that differ only in their size mostly have the same shares, and so share a table.
    most = min(int(usage.allocatable[column].max()) // amount for column, amount in requests)
    most = 1 if wanted.shape.host_ports else min(most, wanted.pods)
    root = state.group_of(wanted.gang)
    gang = wanted.gang if root is not None and state.has_bound_pods(root) else ""
    cache, changed = cache_and_changed_nodes(state, (gang, named, most, forecast.evicts_below))
    if "times" not in cache:
        times, valid = (np.full(size, -NEVER) for size in ((2, most, len(usage)), (2, len(usage))))
        cache.update(free=free, times=times, valid=valid)
    # Only the nodes that are outdated are computed again.
    (since, deadline), valid = cache["times"], cache["valid"]
    outdated = (free != cache["free"]).any(axis=0) | (now < valid[0]) | (valid[1] < now)
    outdated[[columns.row[node] for node in changed if node in columns.row]] = True
    for row in np.flatnonzero(outdated).tolist():
        node = columns.names[row]
        places = _last_blocker_times_per_slot(
            forecast.ending_pods(node, gang), named, free[:, row].tolist(), most
        )
        since[:, row], deadline[:, row] = zip(*places, strict=True) if most else ((), ())
        valid[:, row] = forecast.node_forecast(node)[1:3]
    changed.clear()
    cache["free"] = free
    # This is `EndingPod.expected_end`, for the last blocking Pod of every place at once.
    ready: Numbers = np.minimum(2 * now - since, deadline)
    return ready


def _last_blocker_times_per_slot(
    endings: Sequence[EndingPod], requests: Sequence[tuple[str, int]], free: Sequence[int], most: int
) -> list[tuple[int, int]]:
    """Return, for each of `most` Pod slots on a node, the start and deadline of the last Pod blocking it."""

    def count_fitting_pods(available: Sequence[int]) -> int:
        room = min(has // each for has, (_, each) in zip(available, requests, strict=True))
        return min(max(room, 0), most)

    places = [(0, HAS_ROOM)] * count_fitting_pods(free)
    for each in endings:
        if len(places) == most:
            break
        free = [room + each.takes.get(name, 0) for room, (name, _) in zip(free, requests, strict=True)]
        places += [(each.since_us, each.deadline_us)] * (count_fitting_pods(free) - len(places))
    return places + [(-NEVER, NEVER)] * (most - len(places))


def soonest_tree_placement(
    forecast: Forecast,
    usage: NodeUsage,
    gang: str,
    root: GroupToTry,
    among: Iterable[str],
    *,
    rules: bool,
    greedy_tree: GroupToTry | None,
) -> tuple[list[PlacedPod], int]:
    """Return the earliest placement of a gang as running Pods end, and its time; NEVER if there is none.

    Only Pods on the nodes in `among` are assumed to end. All filters run. `usage` is modified: do not reuse
    it. `greedy_tree` is the gang as an attempt tries it, if that can fail where `root` fits.
    """
    state, now = forecast.state, forecast.now
    # 1. Sort the running Pods by their expected ends. Pods with the same end form one unit.
    others = [
        (each.expected_end(now), each.pod) for node in among for each in forecast.ending_pods(node, gang)
    ]
    others.sort(key=lambda each: (each[0], each[1].arrival))
    ends, ending = [HAS_ROOM], []
    for end, some in groupby(others, key=lambda each: each[0]):
        ends.append(end)
        ending.append(DisruptionUnit(UnitKind.POD, 0, tuple(pod for _, pod in some)))

    units_removed = 0

    def place_after_pods_end(units: int, tree: GroupToTry = root) -> list[PlacedPod]:
        """Return the places of `tree` if the first `units` have ended; none if it does not fit then."""
        nonlocal units_removed
        # `usage` is as the last call left it, so only the difference is removed or restored.
        if units > units_removed:
            remove_victims_from_usage(state, usage, ending[units_removed:units], rules=rules)
        else:
            restore_victims_to_usage(state, usage, ending[units:units_removed], rules=rules)
        units_removed = units
        outcome = fit_tree(state, tree, usage)
        placed = outcome.placed if outcome.succeeded else []
        unassume_placed_pods(placed, usage)
        return placed

    # 2. If the gang fits without all units, find by bisection how many units must end.
    if not place_after_pods_end(len(ending)):
        return [], NEVER
    if greedy_tree is not None and not place_after_pods_end(len(ending), greedy_tree):
        return [], NEVER
    fewest = bisect_left(range(len(ending)), True, key=lambda count: bool(place_after_pods_end(count)))
    return place_after_pods_end(fewest), ends[fewest]


def blocking_pods_by_node(state: State, gang: str, shares: Iterable[NodeReservation]) -> dict[str, list[Pod]]:
    """Return, for each reserved node, the Pods that must end before the gang's reserved capacity is free."""
    found = Forecast(state, state.at, gang).blockers_by_node(gang, shares)
    return {node: [state.pods[each.pod.key] for each in endings] for node, endings in found.items()}
