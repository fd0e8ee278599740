"""Which nodes will have capacity soonest for some Pods, if nothing new starts there.

The Pods of a node are removed in the order of their expected ends, until the node's share of the waiting Pods
fits. The node is expected to be ready when the last of the removed Pods ends.
"""

from bisect import bisect_left
from collections.abc import Collection, Iterable, Sequence
from itertools import groupby
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import GPU_DEVICES, PODS
from ganger.domain.kube.times import SECOND
from ganger.domain.nodes.eligibility import eligibility
from ganger.domain.nodes.greedy import Numbers
from ganger.domain.nodes.node_columns import Rows, Whole
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.scheduling.gpu.expected_ends import NEVER, Ending, Forecast, cache_by_node
from ganger.domain.scheduling.gpu.reservation import NodeReservation
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.group_tree import Placed, forget_assumed, run_tree
from ganger.domain.scheduling.reprieve import remove_units, restore_units
from ganger.domain.scheduling.victims import DisruptionUnit, UnitKind
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State

HAS_ROOM: Final = -NEVER
"""The expected end where no Pod is in the way."""


class Wanted(NamedTuple):
    """The entity `gang` has needed capacity for `pods` Pods of `shape` since `since_us`."""

    gang: str
    shape: PodShape
    pods: int
    since_us: int


def by_count(state: State, shape: PodShape) -> PodShape:
    """`shape` with its claimed GPUs as a plain request: devices are free only once their claims are gone."""
    if GPU_DEVICES not in shape.from_devices or not state.nodes.gpu_devices:
        return shape
    return replace(shape, from_devices=tuple(name for name in shape.from_devices if name != GPU_DEVICES))


def soonest_for_shape(
    state: State, usage: NodeUsage, wanted: Wanted, domains: Iterable[Rows] | None = None
) -> list[NodeReservation]:
    """The capacity for the `wanted` Pods, all in one of `domains`; empty if there would never be enough."""
    return shares_for_shape(Forecast(state, state.at), usage, wanted, domains)[0]


def shares_for_shape(
    forecast: Forecast,
    usage: NodeUsage,
    wanted: Wanted,
    domains: Iterable[Rows] | None,
    among: Collection[str] | None = None,
) -> tuple[list[NodeReservation], int]:
    """Like `soonest_for_shape`, with the expected end. Nodes not in `among` count only if ready now."""
    shape = by_count(forecast.state, wanted.shape)
    ask = usage.ask(shape)
    if ask.unknown or not len(usage):
        return [], NEVER
    # 1. Find how many Pods each node can take, and when it is expected to be ready.
    pods, ready = _ready(forecast, usage, wanted._replace(shape=shape))
    usable = eligibility(usage, shape).allowed & (pods > 0)
    if among is not None:
        usable &= usage.columns.mask(among) | (ready == HAS_ROOM)
    # Pods without GPUs keep off the nodes that have some, as when they are placed.
    gpu_node_penalty = np.zeros_like(pods) if ask.gpus else usage.columns.has_gpus.astype(np.int64)
    free = sum((usage.free(column) for column, _ in ask.gpus), gpu_node_penalty)

    def first_for_all(rows: Rows, key: Whole) -> Rows:
        ranked = rows[key.argsort(kind="stable")]
        return ranked[: pods[ranked].cumsum().searchsorted(wanted.pods) + 1]

    choices = []
    for rows in [np.flatnonzero(usable)] if domains is None else (each[usable[each]] for each in domains):
        if pods[rows].sum() >= wanted.pods:
            # 2. In each domain, take the nodes that are ready first, until they can take all Pods.
            chosen = first_for_all(rows, ready[rows])
            end = int(ready[chosen[-1]])
            # 3. If more nodes are ready by then, prefer the nodes with the fewest free GPUs.
            if len(in_time := rows[ready[rows] <= end]) > len(chosen):
                just_taken = [_just_taken(forecast, usage.names[row], wanted) for row in in_time.tolist()]
                chosen = first_for_all(in_time, free[in_time] + np.array(just_taken))
            choices.append((end, int(free[chosen].sum()), chosen.tolist()))
    # 4. Take the domain that is ready first.
    end, _, best = min(choices, default=(NEVER, 0, []))
    return [NodeReservation(usage.names[row], wanted.shape, int(pods[row])) for row in best], end


def _just_taken(forecast: Forecast, node: str, wanted: Wanted) -> int:
    """The GPUs of the Pods on `node` that were queued after the gang and have started within this second.

    They count as free. Otherwise each new Pod would draw the hold to its node, and so release an empty node
    for the next new Pod, until the gang had lost all its empty nodes at once.
    """
    moment = forecast.now - forecast.now % SECOND
    new = (each.pod for each in forecast.of_node(node).endings if each.since_us >= moment)
    return sum(
        forecast.state.gpus_of(pod) for pod in new if not pod.deletion and pod.queued_us >= wanted.since_us
    )


def _ready(forecast: Forecast, usage: NodeUsage, wanted: Wanted) -> tuple[Numbers, Numbers]:
    """For each node: how many of the gang's Pods it can take, and when it is expected to be ready."""
    state, now, columns = forecast.state, forecast.now, usage.columns
    asked = [(columns.column[PODS], 1), *usage.ask(wanted.shape).columns]
    named = tuple((columns.resources[column], amount) for column, amount in asked)
    free = np.array([usage.free(column) for column, _ in asked])
    # Gangs that differ only in their size mostly have the same shares, and so share a table.
    most = min(int(usage.allocatable[column].max()) // amount for column, amount in asked)
    most = 1 if wanted.shape.host_ports else min(most, wanted.pods)
    root = state.group_of(wanted.gang)
    gang = wanted.gang if root is not None and state.has_bound(root) else ""
    known, changed = cache_by_node(state, (gang, named, most))
    if "table" not in known:
        known.update(free=free, table=np.full((5, len(usage)), -NEVER, dtype=np.int64))
    # Only the rows that are outdated are computed again.
    pods, since, deadline, valid_from, valid_until = table = known["table"]
    outdated = (free != known["free"]).any(axis=0) | (now < valid_from) | (valid_until < now)
    outdated[[columns.row[node] for node in changed if node in columns.row]] = True
    for row in np.flatnonzero(outdated).tolist():
        node = columns.names[row]
        share, last = _share_of(forecast.endings(node, gang), named, free[:, row].tolist(), most)
        times = (0, HAS_ROOM) if last is None else (last.since_us, last.deadline_us)
        table[:, row] = share, *times, *forecast.of_node(node)[1:3]
    changed.clear()
    known["free"] = free
    # This is `Ending.expected_end`, for the last blocking Pod of every node at once.
    return pods, np.minimum(2 * now - since, deadline)


def _share_of(
    endings: Sequence[Ending], asked: Sequence[tuple[str, int]], free: Sequence[int], most: int
) -> tuple[int, Ending | None]:
    """How many Pods fit on a node after all its `endings`, and the last ending that they must wait for."""
    free_after = [free]
    for each in endings:
        free_after.append(
            [room + each.takes.get(name, 0) for room, (name, _) in zip(free_after[-1], asked, strict=True)]
        )
    fitting = [
        min(most, *(has // each for has, (_, each) in zip(room, asked, strict=True))) for room in free_after
    ]
    endings_needed = fitting.index(fitting[-1])
    return max(fitting[-1], 0), endings[endings_needed - 1] if endings_needed else None


def places_for_tree(
    forecast: Forecast, usage: NodeUsage, gang: str, root: GroupToTry, among: Iterable[str], *, rules: bool
) -> tuple[list[Placed], int]:
    """Where any gang would fit first, and when. Only the Pods on the nodes `among` are expected to end.

    The gang is tried with the filters. The call changes `usage`, which is of no use afterwards.
    """
    state, now = forecast.state, forecast.now
    # 1. Sort the running Pods by their expected ends. Pods with the same end form one unit.
    others = [(each.expected_end(now), each.pod) for node in among for each in forecast.endings(node, gang)]
    others.sort(key=lambda each: (each[0], each[1].arrival))
    ends, ending, gone = [HAS_ROOM], [], 0
    for end, some in groupby(others, key=lambda each: each[0]):
        ends.append(end)
        ending.append(DisruptionUnit(UnitKind.POD, 0, tuple(pod for _, pod in some)))

    def placed_without(count: int) -> list[Placed]:
        nonlocal gone
        change = remove_units if count > gone else restore_units
        change(state, usage, ending[min(gone, count) : max(gone, count)], rules=rules)
        gone = count
        outcome = run_tree(root, usage)
        forget_assumed(placed := outcome.placed if outcome.succeeded else [], usage)
        return placed

    # 2. If the gang fits without all units, find by bisection how many units must end.
    if not placed_without(len(ending)):
        return [], NEVER
    fewest = bisect_left(range(len(ending)), True, key=lambda count: bool(placed_without(count)))
    return placed_without(fewest), ends[fewest]


def in_the_way(state: State, gang: str, shares: Iterable[NodeReservation]) -> dict[str, list[Pod]]:
    """For each node of `shares`, the Pods that must end before the share is free; empty if it is free now."""
    found = Forecast(state, state.at).in_the_way(gang, shares)
    return {node: [state.pods[each.pod.key] for each in endings] for node, endings in found.items()}
