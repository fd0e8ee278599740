"""What must fit for an entity to start, as input for proofs."""

from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_columns import Rows
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.group_to_try import GroupToTry, pods_to_try
from ganger.domain.scheduling.placements import RunningMember, candidate_domains
from ganger.domain.scheduling.pod_rules import pods_with_shapes
from ganger.domain.scheduling.policies import group_to_try_for
from ganger.domain.state.state import State


class PlacementNeed(NamedTuple):
    """The minimum to place for a start: `needed` of the Pods in `members`, or of the groups in `children`.

    `key` is the topology label whose value their nodes must share. `running` are members already on nodes.
    """

    needed: int
    members: tuple[Member, ...] = ()
    children: "tuple[PlacementNeed, ...]" = ()
    key: str | None = None
    running: tuple[RunningMember, ...] = ()
    is_leaf: bool = True

    @property
    def shape_counts(self) -> Counter[PodShape]:
        return Counter(shape for _, shape in self.members)

    def without_claims(self) -> "PlacementNeed":
        """Return a copy that ignores volumes and devices. If it cannot fit, neither can the original."""
        members = tuple((pod, shape.without_claims) for pod, shape in self.members)
        return self._replace(
            members=members, children=tuple(map(PlacementNeed.without_claims, self.children))
        )

    def self_and_descendants(self) -> "Iterator[PlacementNeed]":
        yield self
        for child in self.children:
            yield from child.self_and_descendants()

    def candidate_node_sets(self, usage: NodeUsage, within: Rows) -> list[Rows]:
        """Return the nodes of each possible topology domain, restricted to the nodes `within`.

        Raises UndeterminedDomain if the running members are not in one domain.
        """
        if self.key is None:
            return [within]
        domains = usage.columns.domains(self.key)
        numbers = candidate_domains(usage.columns, self.key, self.running)
        return [np.intersect1d(domains.rows_of(number), within) for number in numbers]


def placement_need_of(state: State, entity: Entity) -> PlacementNeed:
    """Return the Pods and groups that must fit for a waiting Pod or complete group tree to start."""
    if entity.is_pod:
        return PlacementNeed(1, tuple(pods_with_shapes(state, pods_to_try(state, entity))))
    root = group_to_try_for(state, entity)
    need = _need_of_group(root)
    return need._replace(needed=max(need.needed, 1)) if root.is_leaf else need


def _need_of_group(branch: GroupToTry) -> PlacementNeed:
    group = branch.group
    return PlacementNeed(
        needed=max(group.min_count - branch.bound, 0),
        members=branch.members,
        children=tuple(map(_need_of_group, branch.children)),
        key=group.topology_key,
        running=tuple(branch.all_running_members()) if group.topology_key is not None else (),
        is_leaf=branch.is_leaf,
    )
