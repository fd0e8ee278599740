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


def demand_of(groups: Sequence[GroupInArea], pods: PodKinds, *, with_spares: bool = False) -> Demand:
    """Count the Pods that these PodGroups need. Each must have enough members.

    Members that there is no reason to choose are left out, unless `with_spares` is set.
    """
    demand, numbers = Demand([], []), dict[Hashable, int]()

    def add(members: Sequence[Member], area: Area, pool: int | None = None) -> None:
        for member in members:
            kind = pods.number_of[member[0].key]
            if (kind, area.path, pool) not in numbers:
                numbers[kind, area.path, pool] = len(demand.lots)
                demand.lots.append(Lot(kind, area.rows, []))
            demand.lots[numbers[kind, area.path, pool]].members.append(member)

    for need, area in groups:
        required, others, needed = split_members(need) if with_spares else narrow_choice(need, pods)
        add(required, area)
        if others:
            first = len(demand.lots)
            add(others, area, len(demand.pools))
            demand.pools.append(Pool(needed, others, list(range(first, len(demand.lots)))))
    return demand


class MemberChoice(NamedTuple):
    """A PodGroup needs all `certain` members, and any `needed` of the `others`."""

    certain: list[Member]
    others: list[Member]
    needed: int


def split_members(need: PlacementNeed) -> MemberChoice:
    required = [member for member in need.members if member[0].key in need.required]
    others = [member for member in need.members if member[0].key not in need.required]
    return MemberChoice(required, others, max(need.needed - len(required), 0))


def narrow_choice(need: PlacementNeed, pods: PodKinds) -> MemberChoice:
    """Like `split_members`, but where it makes no difference which members are chosen, take the first."""
    choice = split_members(need)
    required, others, needed = choice
    if needed > len(others):
        return choice  # it has too few members, which the result must still show
    needs_some_but_not_all = 0 < needed < len(others)
    if needs_some_but_not_all and len({pods.number_of[pod.key] for pod, _ in others}) > 1:
        return choice  # they are of several kinds, so it matters which are chosen
    return MemberChoice(certain=[*required, *others[:needed]], others=[], needed=0)
