"""What must fit for an entity to start, as input for proofs."""

from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_columns import Rows
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.group_to_try import GroupToTry, pods_to_try
from ganger.domain.scheduling.placements import RunningMember, candidate_domains
from ganger.domain.scheduling.pod_rules import pods_with_shapes
from ganger.domain.scheduling.policies import group_to_try_for
from ganger.domain.state.queue import Entity
from ganger.domain.state.state import State


class Need(NamedTuple):
    """At least `needed` of `members`, or of a composite's `children`, must fit.

    With `key`, all must be on nodes with the same value of that label; `running` are the members on nodes.
    """

    needed: int
    members: tuple[Member, ...] = ()
    children: "tuple[Need, ...]" = ()
    key: str | None = None
    running: tuple[RunningMember, ...] = ()
    is_leaf: bool = True

    @property
    def waiting(self) -> Counter[PodShape]:
        """How many of the members have each shape."""
        return Counter(shape for _, shape in self.members)

    def without_claims(self) -> "Need":
        """The same if volumes and devices were no limit. What is impossible then is impossible with them."""
        members = tuple((pod, shape.without_claims) for pod, shape in self.members)
        return self._replace(members=members, children=tuple(map(Need.without_claims, self.children)))

    def each(self) -> "Iterator[Need]":
        """The need, and all needs below it."""
        yield self
        for child in self.children:
            yield from child.each()

    def places(self, usage: NodeUsage, within: Rows) -> list[Rows]:
        """The sets of nodes to choose from, each with nodes of `within` only.

        Raises UndeterminedDomain if the running members allow none.
        """
        if self.key is None:
            return [within]
        domains = usage.columns.domains(self.key)
        numbers = candidate_domains(usage.columns, self.key, self.running)
        return [np.intersect1d(domains.rows_of(number), within) for number in numbers]


def need_of(state: State, entity: Entity) -> Need:
    """What must fit for `entity`, whose tree has a root."""
    if entity.is_pod:
        return Need(1, tuple(pods_with_shapes(state, pods_to_try(state, entity))))
    root = group_to_try_for(state, entity)
    need = _need(root)
    return need._replace(needed=max(need.needed, 1)) if root.is_leaf else need


def _need(branch: GroupToTry) -> Need:
    group = branch.group
    return Need(
        needed=max(group.min_count - branch.bound, 0),
        members=branch.members,
        children=tuple(map(_need, branch.children)),
        key=group.topology_key,
        running=tuple(branch.all_running()) if group.topology_key is not None else (),
        is_leaf=branch.is_leaf,
    )
