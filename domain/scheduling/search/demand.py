"""The Pods of some PodGroups, counted in lots: Pods of one kind that may use the same nodes."""

from collections.abc import Hashable, Sequence
from typing import NamedTuple

from ganger.domain.nodes.node_columns import Rows
from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.search.need import Area, PlacementNeed
from ganger.domain.scheduling.search.pod_kinds import PodKinds

Placement = list[tuple[Member, int]]
"""Pods with the rows of their nodes."""


class GroupInArea(NamedTuple):
    need: PlacementNeed
    area: Area


class Lot(NamedTuple):
    kind: int
    rows: Rows
    members: list[Member]


class Pool(NamedTuple):
    """Members of one PodGroup, of which any `needed` will do. They are all the Pods of the lots `lots`."""

    needed: int
    members: list[Member]
    lots: list[int]


class Demand(NamedTuple):
    """Lots of Pods. All Pods of a lot need a node, unless it is in a pool."""

    lots: list[Lot]
    pools: list[Pool]


def demand_of(groups: Sequence[GroupInArea], pods: PodKinds) -> Demand:
    """Count the Pods that these PodGroups need. Each must have enough members."""
    demand, numbers = Demand([], []), dict[Hashable, int]()

    def add(members: Sequence[Member], area: Area, pool: int | None = None) -> None:
        for member in members:
            kind = pods.number_of[member[0].key]
            if (kind, area.path, pool) not in numbers:
                numbers[kind, area.path, pool] = len(demand.lots)
                demand.lots.append(Lot(kind, area.rows, []))
            demand.lots[numbers[kind, area.path, pool]].members.append(member)

    for need, area in groups:
        required, others, needed = split_members(need, pods)
        add(required, area)
        if needed:
            first = len(demand.lots)
            add(others, area, len(demand.pools))
            demand.pools.append(Pool(needed, others, list(range(first, len(demand.lots)))))
    return demand


def split_members(need: PlacementNeed, pods: PodKinds) -> tuple[list[Member], list[Member], int]:
    """Return the members that a PodGroup certainly needs, those to choose from, and how many to choose."""
    required = [member for member in need.members if member[0].key in need.required]
    others = [member for member in need.members if member[0].key not in need.required]
    needed = max(need.needed - len(required), 0)
    has_choice = 0 < needed < len(others) and len({pods.number_of[pod.key] for pod, _ in others}) > 1
    if has_choice or needed > len(others):
        return required, others, needed
    return [*required, *others[:needed]], [], 0
