"""Which nodes will have room soonest for some Pods, if nothing new starts there.

Nobody knows when a job ends, but young jobs mostly end before old ones. So the Pods of a node are taken away,
youngest first, until the share of the waiting Pods fits. The node is as old as the last one taken.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import PODS
from ganger.domain.kube.times import LATEST
from ganger.domain.nodes.eligibility import eligibility
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.group_tree import Placed, give_up, run_tree
from ganger.domain.scheduling.reprieve import remove_units, restore_units
from ganger.domain.scheduling.victims import DisruptionUnit, UnitKind
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State

_NOT_STARTED: Final = LATEST + 1
_HAS_ROOM: Final = LATEST + 2


class Share(NamedTuple):
    """Room for `pods` Pods of `shape` on `node`."""

    node: str
    shape: PodShape
    pods: int


class _Node(NamedTuple):
    """`pods` fit in `row` once the Pods have ended that started at `started_us` or later."""

    row: int
    pods: int
    started_us: int
    free_gpus: int


def ends_by_itself(pod: Pod) -> bool:
    """A Pod of a DaemonSet or a Deployment does not, nor does a static Pod."""
    return pod.spec.ends or pod.run_us is not None or pod.deletion is not None


def _started(pod: Pod) -> int:
    return _NOT_STARTED if pod.started_us is None or pod.deletion is not None else pod.started_us


def _youngest_first(state: State, nodes: Iterable[str], gang: str) -> list[Pod]:
    """The Pods on `nodes` that end by themselves, but for the running members of the entity `gang`."""
    pods = (state.pods[key] for node in nodes for key in state.residents.on(node))
    others = (pod for pod in pods if pod.deletion is not None or state.entity_name(pod) != gang)
    return sorted(filter(ends_by_itself, others), key=lambda pod: (-_started(pod), pod.arrival))


def soonest_for_shape(
    state: State,
    usage: NodeUsage,
    gang: str,
    shape: PodShape,
    count: int,
    *,
    domains: Iterable[Mask] | None = None,
) -> list[Share]:
    """Room for `count` Pods of `shape`, all in one of `domains`; empty if there would never be enough.

    Of the nodes that are no older than the oldest one needed, it takes those with the fewest free GPUs.
    """
    nodes = list(_nodes_for(state, usage, gang, shape, count))
    parts = [nodes] if domains is None else [[each for each in nodes if mask[each.row]] for mask in domains]
    choices = []
    for part in parts:
        if needed := _first_for(count, sorted(part, key=lambda each: -each.started_us)):
            young = (each for each in part if each.started_us >= needed[-1].started_us)
            chosen = _first_for(count, sorted(young, key=lambda each: each.free_gpus))
            choices.append((-needed[-1].started_us, sum(each.free_gpus for each in chosen), chosen))
    return [Share(usage.names[each.row], shape, each.pods) for each in min(choices)[2]] if choices else []


def _first_for(count: int, nodes: Sequence[_Node]) -> Sequence[_Node]:
    """The fewest first of `nodes` that take `count` Pods; none if all do not."""
    for number, node in enumerate(nodes, 1):
        count -= node.pods
        if count <= 0:
            return nodes[:number]
    return ()


def _nodes_for(state: State, usage: NodeUsage, gang: str, shape: PodShape, count: int) -> Iterator[_Node]:
    ask, columns = usage.ask(shape), usage.columns
    if ask.unknown:
        return
    rows = np.flatnonzero(eligibility(usage, shape).allowed)
    asked = ((PODS, 1), *((columns.resources[column], amount) for column, amount in ask.columns))
    free = zip(*(usage.free(columns.column[name], rows).tolist() for name, _ in asked), strict=True)
    gpus = sum((usage.free(column, rows) for column, _ in ask.gpus), np.zeros_like(rows)).tolist()
    most, (kind, key) = 1 if shape.host_ports else count, gang.split("/", 1)
    own = set() if kind == "Pod" else {pod.node for pod in state.bound_below(kind, key)}
    for row, room, free_gpus in zip(rows.tolist(), free, gpus, strict=True):
        name = columns.names[row]
        known = state.residents.derived_from(name)
        question = asked, room, most
        if name in own or (found := known.get(question)) is None:
            found = _share_of(_youngest_first(state, [name], gang), asked, room, most)
            if name not in own:
                known[question] = found
        if found[0]:
            yield _Node(row, *found, free_gpus)


def _share_of(
    pods: Sequence[Pod], asked: Sequence[tuple[str, int]], free: Sequence[int], most: int
) -> tuple[int, int]:
    """How many fit on a node without its `pods`, and when the oldest in their way started."""
    rooms = [free]
    for pod in pods:
        taken = {PODS: 1, **dict(pod.spec.shape.requests)}
        rooms.append(
            [room + int(taken.get(name, 0)) for room, (name, _) in zip(rooms[-1], asked, strict=True)]
        )
    fitting = [
        min(most, *(has // each for has, (_, each) in zip(room, asked, strict=True))) for room in rooms
    ]
    gone = fitting.index(fitting[-1])
    return max(fitting[-1], 0), _started(pods[gone - 1]) if gone else _HAS_ROOM


def soonest_for_tree(
    state: State, usage: NodeUsage, gang: str, root: GroupToTry, *, rules: bool
) -> list[Share]:
    """The same for any gang, by trying it: where it fits once the fewest of the youngest Pods have ended.

    `usage` is of no use afterwards.
    """
    shapes = {shape for _, shape in root.all_members()}
    allowed = np.any([eligibility(usage, shape).allowed for shape in shapes], axis=0)
    nodes = usage.names if rules else [usage.names[row] for row in np.flatnonzero(allowed)]
    ages = [
        DisruptionUnit(UnitKind.POD, 0, tuple(pods))
        for _, pods in groupby(_youngest_first(state, nodes, gang), key=_started)
    ]
    gone = 0

    def placed_without(count: int) -> list[Placed]:
        nonlocal gone
        change = remove_units if count > gone else restore_units
        change(state, usage, ages[min(gone, count) : max(gone, count)], rules=rules)
        gone = count
        outcome = run_tree(root, usage)
        give_up(placed := outcome.placed if outcome.succeeded else [], usage)
        return placed

    if not placed_without(len(ages)):
        return []
    fewest = bisect_left(range(len(ages)), True, key=lambda count: bool(placed_without(count)))
    counts = Counter((each.node, each.shape.without_claims) for each in placed_without(fewest))
    return [Share(node, replace(shape, peer=None), pods) for (node, shape), pods in counts.items()]


def in_the_way(state: State, gang: str, shares: Iterable[Share]) -> dict[str, list[Pod]]:
    """For each node of `shares`, the Pods that must end before there is room; none if there is."""
    lacking: dict[str, Counter[str]] = {}
    for node, shape, pods in shares:
        asked = Counter({name: int(amount) * pods for name, amount in ((PODS, 1), *shape.requests)})
        lacking.setdefault(node, Counter()).update(asked)
    found: dict[str, list[Pod]] = {}
    for node, lacks in lacking.items():
        has, used = state.nodes.facts(node).allocatable, state.nodes.used(node)
        lacks = +Counter({name: n + used.get(name, 0) - int(has.get(name, 0)) for name, n in lacks.items()})
        found[node] = []
        for pod in _youngest_first(state, [node], gang):
            taken = Counter({name: int(amount) for name, amount in ((PODS, 1), *pod.spec.shape.requests)})
            if lacks & taken:
                found[node].append(pod)
                lacks -= taken
    return found
