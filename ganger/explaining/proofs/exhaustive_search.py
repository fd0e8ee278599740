"""Tries all placements of a small entity, to find one that the scheduler missed.

The scheduler places each Pod on the node with the best score, and never moves it. So it can miss a placement
that exists. If Pods have rules about other Pods, all orders of members are tried, since one Pod can allow
another.
"""

from collections.abc import Iterator
from itertools import combinations, islice, product
from typing import NamedTuple

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.filter import feasible_nodes
from ganger.domain.nodes.node_columns import Rows
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.group_to_try import pods_to_try
from ganger.domain.scheduling.group_tree import schedule_tree
from ganger.domain.scheduling.placements import UndeterminedDomain
from ganger.domain.scheduling.pod_rules import inter_pod_rules_apply
from ganger.domain.scheduling.policies import group_to_try_for, policy_of
from ganger.domain.state.state import State
from ganger.explaining.proofs.demand import PlacementNeed, placement_need_of

_MAX_MEMBERS = 10
_MAX_NODES = 256
_MAX_STEPS = 1_000
"""The most placements, complete or not, that are tried before the search is given up."""

_MAX_PLANS = 64


class PlacementSearchResult(NamedTuple):
    """The number of placements tried, and the (Pod key, node) pairs of one that works; empty if none."""

    steps: int
    found: tuple[tuple[str, str], ...] = ()


def search_placements(state: State, entity: Entity, now: int) -> PlacementSearchResult | None:
    """Try all placements that could start `entity` now; None if there are too many.

    It tries every node, but not every volume and device. So a failed search for Pods with claims proves
    nothing, and also returns None.
    """
    own = pods_to_try(state, entity)
    need = placement_need_of(state, entity)
    usage = policy_of(state).node_usage_for(entity, own, now)
    rules = inter_pod_rules_apply(state, own)
    if len(usage) > _MAX_NODES or (
        rules and any(part.key or not part.is_leaf for part in need.self_and_descendants())
    ):
        return None
    try:
        plans = list(islice(_placement_plans(need, usage, np.arange(len(usage))), _MAX_PLANS + 1))
    except UndeterminedDomain:
        return None
    steps = 0
    for plan in plans:
        if steps > _MAX_STEPS or len(plans) > _MAX_PLANS or _count_pods_in_plan(plan) > _MAX_MEMBERS:
            return None
        tried = _PlacementSearch(usage, plan, in_order=not rules, steps=_MAX_STEPS - steps)
        placed = tried.run()
        steps += tried.steps
        if placed is not None:
            return PlacementSearchResult(steps, placed)
        if tried.exhausted:
            return None
    return None if steps and usage.claims is not None else PlacementSearchResult(steps)


def scheduler_would_miss(state: State, entity: Entity, searched: PlacementSearchResult, now: int) -> bool:
    """Return True if the exhaustive search found a placement, but the scheduler would now fail."""
    if entity.is_pod or not searched.found:
        return False
    lean = state.config.siblings == "lean"
    usage = policy_of(state).node_usage_for(entity, pods_to_try(state, entity), now)
    return not schedule_tree(group_to_try_for(state, entity), usage, lean=lean).succeeded


class _PlanPart(NamedTuple):
    """One part of a placement plan: how many members of a PodGroup must fit on which nodes."""

    needed: int
    need: PlacementNeed
    rows: Rows


_Plan = tuple[_PlanPart, ...]


def _placement_plans(need: PlacementNeed, usage: NodeUsage, rows: Rows) -> Iterator[_Plan]:
    """Every minimal choice of groups, with every choice of domains for them."""
    for plan in _group_and_domain_choices(need, usage, rows):
        if _count_pods_in_plan(plan):
            yield plan
        else:  # a group that has its minimum starts with one more Pod
            for number, part in enumerate(plan):
                yield (*plan[:number], part._replace(needed=1), *plan[number + 1 :])


def _group_and_domain_choices(need: PlacementNeed, usage: NodeUsage, rows: Rows) -> Iterator[_Plan]:
    for inner in need.candidate_node_sets(usage, rows):
        if need.is_leaf:
            if len(need.members) >= need.needed:
                yield (_PlanPart(need.needed, need, inner),)
            continue
        for children in combinations(need.children, need.needed):
            below = [
                list(islice(_group_and_domain_choices(child, usage, inner), _MAX_PLANS + 1))
                for child in children
            ]
            for chosen in product(*below):
                yield tuple(part for plan in chosen for part in plan)


def _count_pods_in_plan(plan: _Plan) -> int:
    return sum(part.needed for part in plan)


class _PlacementSearch:
    """A backtracking search for a node for each needed Pod. It leaves `usage` as it was.

    `in_order`: the order of members makes no difference, so only one is tried.
    """

    def __init__(self, usage: NodeUsage, plan: _Plan, *, in_order: bool, steps: int) -> None:
        self.steps = 0
        self.exhausted = False
        self._usage = usage
        self._plan = plan
        self._in_order = in_order
        self._most = steps
        self._left = [dict(part.need.shape_counts) for part in plan]
        self._missing = [part.needed for part in plan]
        self._placed: list[tuple[int, PodShape, int]] = []
        self._seen: set[tuple[tuple[int, int, int], ...]] = set()
        self._numbers: list[dict[PodShape, int]] = [
            {shape: number for number, shape in enumerate(left)} for left in self._left
        ]

    def run(self) -> tuple[tuple[str, str], ...] | None:
        """The node of each needed Pod, by key.

        None if there is no such placement, or if the search is `exhausted` before that is known.
        """
        found = self._place_remaining()
        placement = self._node_by_pod() if found else None
        for _, shape, row in reversed(self._placed):
            self._usage.forget(row, shape)
        return placement

    def _place_remaining(self) -> bool:
        """Place the still unplaced Pods recursively; on failure, undo that and return False."""
        open_ = [index for index, missing in enumerate(self._missing) if missing]
        if not open_:
            return True
        for index in open_[:1] if self._in_order else open_:
            for shape, left in self._left[index].items():
                if left:
                    allowed = feasible_nodes(self._usage, shape)
                    for row in self._plan[index].rows[allowed[self._plan[index].rows]].tolist():
                        if self._try_node(index, shape, row):
                            return True
                        if self.exhausted:
                            return False
        return False

    def _try_node(self, index: int, shape: PodShape, row: int) -> bool:
        self._placed.append((index, shape, row))
        key = tuple(sorted((at, self._numbers[at][each], on) for at, each, on in self._placed))
        if key in self._seen or self.steps >= self._most:
            self.exhausted = self.exhausted or key not in self._seen
            self._placed.pop()
            return False
        self._seen.add(key)
        self.steps += 1
        self._usage.assume(row, shape)
        self._left[index][shape] -= 1
        self._missing[index] -= 1
        if self._place_remaining():
            return True
        self._missing[index] += 1
        self._left[index][shape] += 1
        self._usage.forget(row, shape)
        self._placed.pop()
        return False

    def _node_by_pod(self) -> tuple[tuple[str, str], ...]:
        pods = [_pod_keys_by_shape(part.need) for part in self._plan]
        names = self._usage.names
        return tuple((pods[index][shape].pop(0), names[row]) for index, shape, row in self._placed)


def _pod_keys_by_shape(need: PlacementNeed) -> dict[PodShape, list[str]]:
    found: dict[PodShape, list[str]] = {}
    for pod, shape in need.members:
        found.setdefault(shape, []).append(pod.key)
    return found
