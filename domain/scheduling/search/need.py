"""What must fit for a group to start."""

from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_columns import NodeColumns, Rows
from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.placements import RunningMember, candidate_domains


class Area(NamedTuple):
    """The nodes that a group may use. `path` has the topology labels and values that confine it to them."""

    path: tuple[tuple[str, str], ...]
    rows: Rows


class PlacementNeed(NamedTuple):
    """The minimum to place for a start: `needed` of the Pods in `members`, or of the groups in `children`.

    `required` are the keys of the members that must be among them. `key` is the topology label whose value
    their nodes must share. `running` are members already on nodes.
    """

    subject: str
    needed: int
    members: tuple[Member, ...] = ()
    required: frozenset[str] = frozenset()
    children: tuple[PlacementNeed, ...] = ()
    key: str | None = None
    running: tuple[RunningMember, ...] = ()
    is_leaf: bool = True

    @property
    def shape_counts(self) -> Counter[PodShape]:
        return Counter(shape for _, shape in self.members)

    @property
    def is_met(self) -> bool:
        """Whether the group has its minimum without a further Pod."""
        return self.needed <= sum(child.is_met for child in self.children)

    def without_claims(self) -> PlacementNeed:
        """Return a copy that ignores volumes and devices. If it cannot fit, neither can the original."""
        members = tuple((pod, shape.without_claims) for pod, shape in self.members)
        return self._replace(
            members=members, children=tuple(map(PlacementNeed.without_claims, self.children))
        )

    def with_all_members(self) -> PlacementNeed:
        """Return a copy in which each PodGroup needs all its pending Pods."""
        return self._replace(
            needed=max(self.needed, len(self.members)),
            children=tuple(child.with_all_members() for child in self.children),
        )

    def with_highest_priorities(self) -> PlacementNeed:
        """Return a copy in which each PodGroup's minimum is made of its Pods with the highest priorities."""
        if not self.is_leaf:
            return self._replace(children=tuple(child.with_highest_priorities() for child in self.children))
        others = [pod for pod, _ in self.members if pod.key not in self.required]
        places = self.needed - len(self.required)
        if not 0 < places < len(others):
            return self
        lowest = sorted((pod.spec.priority for pod in others), reverse=True)[places - 1]
        lower = {pod.key for pod in others if pod.spec.priority < lowest}
        return self._replace(
            members=tuple(member for member in self.members if member[0].key not in lower),
            required=self.required.union(pod.key for pod in others if pod.spec.priority > lowest),
        )

    def with_one_more_pod(self) -> PlacementNeed:
        """Return the need itself or, if it is met, what must fit to bind any further Pod."""
        if not self.is_met:
            return self
        return self._replace(needed=1, children=tuple(child.with_one_more_pod() for child in self.children))

    def self_and_descendants(self) -> Iterator[PlacementNeed]:
        yield self
        for child in self.children:
            yield from child.self_and_descendants()

    def all_members(self) -> Iterator[Member]:
        for group in self.self_and_descendants():
            yield from group.members

    def candidate_areas(self, columns: NodeColumns, within: Area) -> list[Area]:
        """Return the part of `within` in each topology domain that the group may use.

        Raises UndeterminedDomain if the running members are not in one domain.
        """
        if self.key is None:
            return [within]
        domains = columns.domains(self.key)
        allowed = set(candidate_domains(columns, self.key, self.running))
        # Sort the nodes by the number of their domain, so that each domain is one slice of `rows`.
        rows = within.rows[np.argsort(domains.of[within.rows], kind="stable")]
        numbers, starts = np.unique(domains.of[rows], return_index=True)
        ends = [*starts.tolist(), len(rows)][1:]  # a slice ends where the next begins
        return [
            Area((*within.path, (self.key, domains.names[number])), rows[start:end])
            for number, start, end in zip(numbers.tolist(), starts.tolist(), ends, strict=True)
            if number in allowed  # which also leaves out the nodes without the label
        ]


def all_nodes(columns: NodeColumns) -> Area:
    return Area((), np.arange(len(columns)))


def need_of_group(branch: GroupToTry) -> PlacementNeed:
    group = branch.group
    return PlacementNeed(
        subject=group.subject,
        needed=max(group.min_count - branch.bound, 0),
        members=branch.members,
        required=branch.needed,
        children=tuple(map(need_of_group, branch.children)),
        key=group.topology_key,
        running=tuple(branch.all_running_members()) if group.topology_key is not None else (),
        is_leaf=branch.is_leaf,
    )
