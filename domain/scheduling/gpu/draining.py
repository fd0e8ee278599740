"""Which nodes will have room soonest for some Pods, if nothing new starts there.

Nobody knows when a job ends, but young jobs mostly end before old ones. So the Pods of a node are taken away,
youngest first, until the share of the waiting Pods fits. The node is as old as the last one taken.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import groupby, takewhile
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import gpus_in
from ganger.domain.kube.resources import PODS
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.nodes.eligibility import eligibility
from ganger.domain.nodes.greedy import Numbers
from ganger.domain.nodes.node_columns import Rows, Whole
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.group_tree import Placed, give_up, run_tree
from ganger.domain.scheduling.reprieve import remove_units, restore_units
from ganger.domain.scheduling.victims import DisruptionUnit, UnitKind
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State

_NOT_STARTED: Final = LATEST + 1
_HAS_ROOM: Final = LATEST + 2
# A hold has failed if it has lasted this many times the age of every Pod in its way.
_TURNOVERS: Final = 4


class Share(NamedTuple):
    """Room for `pods` Pods of `shape` on `node`."""

    node: str
    shape: PodShape
    pods: int


class Wanted(NamedTuple):
    """The entity `gang` has needed room for so many `pods` of `shape` since `since_us`."""

    gang: str
    shape: PodShape
    pods: int
    since_us: int
    holds_since_us: int | None = None


def ends_by_itself(pod: Pod) -> bool:
    """A Pod of a DaemonSet or a Deployment does not, nor does a static Pod."""
    return pod.spec.ends or pod.run_us is not None or pod.deletion is not None


def _started(pod: Pod) -> int:
    return _NOT_STARTED if pod.started_us is None or pod.deletion is not None else pod.started_us


def _recent(state: State, holds_since_us: int | None) -> int:
    """A hold has failed if no Pod in its way started before this moment."""
    return _HAS_ROOM if holds_since_us is None else state.at - (state.at - holds_since_us) // _TURNOVERS


def _youngest_first(state: State, nodes: Iterable[str], gang: str) -> list[Pod]:
    """The Pods on `nodes` that end by themselves, but for the running members of the entity `gang`."""
    pods = (state.pods[key] for node in nodes for key in state.residents.on(node))
    others = (pod for pod in pods if pod.deletion is not None or state.entity_name(pod) != gang)
    return sorted(filter(ends_by_itself, others), key=lambda pod: (-_started(pod), pod.arrival))


def soonest_for_shape(
    state: State, usage: NodeUsage, wanted: Wanted, domains: Iterable[Rows] | None = None
) -> list[Share]:
    """Room for what is `wanted`, all in one of `domains`; empty if there would never be enough.

    Of the nodes that are no older than the oldest one needed, it takes those with the fewest free GPUs.
    Under a stream of similar jobs, that hold would follow the newest ones for ever, and leave each node
    before it has drained. So a hold that has failed stays where nothing has started for longest.
    """
    ask = usage.ask(wanted.shape)
    if ask.unknown or not len(usage):
        return []
    pods, started, last_start = _ages(state, usage, wanted)
    usable = eligibility(usage, wanted.shape).allowed & (pods > 0)
    # Pods without GPUs keep off the nodes that have some, as when they are placed.
    otherwise = np.zeros_like(pods) if ask.gpus else usage.columns.has_gpus.astype(np.int64)
    free = sum((usage.free(column) for column, _ in ask.gpus), otherwise)

    def first_for_all(rows: Rows, key: Whole) -> Rows:
        ranked = rows[key.argsort(kind="stable")]
        return ranked[: pods[ranked].cumsum().searchsorted(wanted.pods) + 1]

    recent = _recent(state, wanted.holds_since_us)
    choices = []
    for rows in [np.flatnonzero(usable)] if domains is None else (each[usable[each]] for each in domains):
        if pods[rows].sum() >= wanted.pods:
            youngest = first_for_all(rows, -started[rows])
            oldest = int(started[youngest[-1]])
            if len(youngest) > 1 and recent <= oldest < _HAS_ROOM:
                young = rows[started[rows] >= recent]
                chosen = first_for_all(young, last_start[young])
            else:
                young = rows[started[rows] >= oldest]
                just_taken = [_just_taken(state, usage.names[row], wanted) for row in young.tolist()]
                chosen = first_for_all(young, free[young] + np.array(just_taken))
            choices.append((-oldest, int(free[chosen].sum()), chosen.tolist()))
    best = min(choices)[2] if choices else []
    return [Share(usage.names[row], wanted.shape, int(pods[row])) for row in best]


def _just_taken(state: State, node: str, wanted: Wanted) -> int:
    """The GPUs of the Pods that have only just overtaken the gang on `node`.

    If these drew the hold to their node, it would give up an empty one for the next, and so all at once.
    """
    pods, moment = map(state.pods.__getitem__, state.residents.on(node)), state.at - state.at % SECOND
    new = (pod for pod in pods if pod.started_us is None or pod.started_us >= moment)
    return sum(gpus_in(pod.spec.shape.requests) for pod in new if pod.queued_us >= wanted.since_us)


def _ages(state: State, usage: NodeUsage, wanted: Wanted) -> tuple[Numbers, Numbers, Numbers]:
    """For each node: the share of the gang, the start of the oldest Pod in its way, and the last start.

    They are not to be changed: the next call looks only at the nodes that have changed.
    """
    gang, shape, count = wanted.gang, wanted.shape, wanted.pods
    columns = usage.columns
    asked = [(columns.column[PODS], 1), *usage.ask(shape).columns]
    named = [(columns.resources[column], amount) for column, amount in asked]
    free = np.array([usage.free(column) for column, _ in asked])
    known, changed = state.residents.derived((gang, shape, count))
    if known.get("columns") is not columns:
        known.update(columns=columns, free=free, ages=np.zeros((3, len(usage)), dtype=np.int64))
        changed.update(columns.names)
    rows = {columns.row[node] for node in changed if node in columns.row}
    ages: Numbers = known["ages"]
    for row in rows.union(np.flatnonzero((free != known["free"]).any(axis=0)).tolist()):
        others = _youngest_first(state, [columns.names[row]], gang)
        share = _share_of(others, named, free[:, row].tolist(), 1 if shape.host_ports else count)
        ages[:, row] = *share, _started(others[0]) if others else -1
    changed.clear()
    known["free"] = free
    return ages[0], ages[1], ages[2]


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
    state: State, usage: NodeUsage, gang: str, root: GroupToTry, holds_since_us: int | None, *, rules: bool
) -> list[Share]:
    """The same for any gang, by trying it: where it fits once the fewest of the youngest Pods have ended.

    If that hold has failed, the young Pods end node by node instead. `usage` is of no use afterwards.
    """
    shapes = {shape for _, shape in root.all_members()}
    allowed = np.any([eligibility(usage, shape).allowed for shape in shapes], axis=0)
    nodes = usage.names if rules else [usage.names[row] for row in np.flatnonzero(allowed)]
    others = _youngest_first(state, nodes, gang)
    ending = [_unit(pods) for _, pods in groupby(others, key=_started)]
    gone = 0

    def placed_without(count: int) -> list[Placed]:
        nonlocal gone
        change = remove_units if count > gone else restore_units
        change(state, usage, ending[min(gone, count) : max(gone, count)], rules=rules)
        gone = count
        outcome = run_tree(root, usage)
        give_up(placed := outcome.placed if outcome.succeeded else [], usage)
        return placed

    def soonest() -> list[Placed]:
        fewest = bisect_left(range(len(ending)), True, key=lambda count: bool(placed_without(count)))
        return placed_without(fewest)

    if not placed_without(len(ending)):
        return []
    placed, recent = soonest(), _recent(state, holds_since_us)
    if gone and _started(ending[gone - 1].pods[0]) >= recent and len({each.node for each in placed}) > 1:
        placed_without(0)  # puts all Pods back, since they will end in another order
        young: dict[str | None, list[Pod]] = {}
        for pod in takewhile(lambda pod: _started(pod) >= recent, others):
            young.setdefault(pod.node, []).append(pod)
        ending = [_unit(pods) for pods in reversed(young.values())]  # the earliest last start first
        placed = soonest() or placed
    counts = Counter((each.node, each.shape.without_claims) for each in placed)
    return [Share(node, replace(shape, peer=None), pods) for (node, shape), pods in counts.items()]


def _unit(pods: Iterable[Pod]) -> DisruptionUnit:
    return DisruptionUnit(UnitKind.POD, 0, tuple(pods))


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
