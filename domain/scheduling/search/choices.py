"""Chooses which child groups start, and the topology domain of each group.

The choices are made depth first, one group after the other. Three things keep their number small:

- A group is tried only in the domains in which it could fit by counting, were it alone.
- Before each further choice, the PodGroups chosen so far must fit together. PodGroups that share no node are
  packed apart, so a choice in one rack does not repeat the work for the others.
- *Twins* are siblings that need the same. It makes no difference which of them start, or which gets which
  domain. So they start in their order, and take the domains in their order.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Sequence
from typing import Final, NamedTuple

import numpy as np

from ganger.domain.nodes.node_columns import Mask
from ganger.domain.scheduling.placements import UndeterminedDomain
from ganger.domain.scheduling.search.demand import GroupInArea, Placement, demand_of, split_members
from ganger.domain.scheduling.search.need import Area, PlacementNeed, all_nodes
from ganger.domain.scheduling.search.packing import pack
from ganger.domain.scheduling.search.pod_kinds import PodKinds
from ganger.domain.scheduling.search.steps import Steps

_ANY_NUMBER: Final = 2**40


class Choice(NamedTuple):
    """The groups that start, parents first, and nodes such that each can take its own Pods."""

    groups: tuple[GroupInArea, ...]
    placed: Placement


class _Siblings(NamedTuple):
    """A task: start `needed` of the `groups` from the number `next` on, within `area`.

    The next group must not take a domain that comes before the number `first_domain`.
    """

    groups: Sequence[PlacementNeed]
    needed: int
    area: Area
    next: int = 0
    first_domain: int = 0


class _Neighbours(NamedTuple):
    """PodGroups that compete for `nodes`."""

    nodes: Mask
    groups: tuple[GroupInArea, ...]


class _Progress(NamedTuple):
    tasks: tuple[_Siblings, ...]
    chosen: tuple[GroupInArea, ...] = ()
    neighbours: tuple[_Neighbours, ...] = ()


def likeness_of(need: PlacementNeed, kind_of: Callable[[str], int]) -> Hashable:
    """Return a value that is equal for twins."""
    members = Counter((kind_of(pod.key), pod.key in need.required) for pod, _ in need.members)
    children = Counter(likeness_of(child, kind_of) for child in need.children)
    pinned = frozenset(each.labels.get(str(need.key)) for each in need.running)
    return need.needed, need.key, pinned, frozenset(members.items()), frozenset(children.items())


class Choices:
    """The choices of groups and domains with which `root` fits, as far as each node can tell."""

    def __init__(self, root: PlacementNeed, pods: PodKinds, steps: Steps) -> None:
        self._root, self._pods, self._steps = root, pods, steps
        numbers: dict[Hashable, int] = {}
        self._twin = {
            each.subject: numbers.setdefault(likeness_of(each, pods.number_of.__getitem__), len(numbers))
            for each in root.self_and_descendants()
        }
        self._areas: dict[Hashable, list[tuple[Area, int]]] = {}
        self._counts: dict[int, _Counts] = {}
        self._packed: dict[Hashable, Placement | None] = {}

    def __iter__(self) -> Iterator[Choice]:
        whole_tree = _Siblings([self._root], 1, all_nodes(self._pods.usage.columns))
        stack = [iter([_Progress((whole_tree,))])]
        while stack:
            self._steps.spend(1)
            if (progress := next(stack[-1], None)) is None:
                stack.pop()
            elif progress.tasks:
                stack.append(self._choose_for_next_group(progress))
            elif (placed := self._pack(progress)) is not None:
                yield Choice(progress.chosen, placed)

    def _choose_for_next_group(self, progress: _Progress) -> Iterator[_Progress]:
        *later, task = progress.tasks
        if not task.needed:
            yield progress._replace(tasks=tuple(later))
            return
        need, after_twins = task.groups[task.next], task.next + 1
        while after_twins < len(task.groups) and self._are_twins(need, task.groups[after_twins]):
            after_twins += 1
        areas = self._areas_with_room(need, task.area)
        may_skip = len(task.groups) - after_twins >= task.needed and not need.is_met
        if len(areas) + may_skip > 1 and self._pack(progress) is None:
            return
        # Twins that are still to come need room in this domain or in later ones.
        twins_needed = max(task.needed - (len(task.groups) - after_twins), 1)
        room = sum(copies for _, copies in areas[task.first_domain :])
        for number, (area, copies) in enumerate(areas[task.first_domain :], task.first_domain):
            if room < twins_needed:
                break
            room -= copies
            first_domain = number if task.next + 1 < after_twins else 0
            rest = task._replace(needed=task.needed - 1, next=task.next + 1, first_domain=first_domain)
            yield self._start(GroupInArea(need, area), progress._replace(tasks=(*later, rest)))
        if may_skip:
            yield progress._replace(tasks=(*later, task._replace(next=after_twins, first_domain=0)))

    def _are_twins(self, one: PlacementNeed, other: PlacementNeed) -> bool:
        return self._twin[one.subject] == self._twin[other.subject]

    def _start(self, group: GroupInArea, progress: _Progress) -> _Progress:
        need, area = group
        progress = progress._replace(chosen=(*progress.chosen, group))
        if not need.is_leaf:
            # Groups that run already cost nothing. Those with a topology constraint have the fewest nodes.
            children = sorted(
                need.children, key=lambda each: (not each.is_met, each.key is None, self._twin[each.subject])
            )
            return progress._replace(tasks=(*progress.tasks, _Siblings(children, need.needed, area)))
        if not need.needed:
            return progress
        self._steps.spend(1 + len(progress.neighbours) // 4, cells=len(self._pods.usage) // 10)
        kinds = self._counts_of(need).kinds
        nodes = np.zeros(len(self._pods.usage), dtype=np.bool_)
        nodes[area.rows] = self._pods.room[:, area.rows][kinds].any(axis=0)
        joined, apart = _Neighbours(nodes, (group,)), []
        for other in progress.neighbours:
            if (other.nodes & nodes).any():
                joined = _Neighbours(other.nodes | joined.nodes, other.groups + joined.groups)
            else:
                apart.append(other)
        return progress._replace(neighbours=(*apart, joined))

    def _pack(self, progress: _Progress) -> Placement | None:
        self._steps.spend(len(progress.chosen) // 20)
        placed: Placement = []
        for _, groups in reversed(progress.neighbours):
            key = frozenset((need.subject, area.path) for need, area in groups)
            if key not in self._packed:
                self._steps.spend(sum(len(need.members) for need, _ in groups) // 10)
                self._packed[key] = pack(demand_of(groups, self._pods), self._pods, self._steps)
            if (some := self._packed[key]) is None:
                return None
            placed[:0] = some
        return placed

    # Counting

    def _areas_with_room(self, need: PlacementNeed, within: Area) -> list[tuple[Area, int]]:
        """Return the domains that may have room for a group, the tightest first.

        Each comes with an upper bound on how many such groups fit there.
        """
        key = self._twin[need.subject], within.path
        if key not in self._areas:
            self._steps.spend(3, cells=5 * len(within.rows))
            try:
                areas = need.candidate_areas(self._pods.usage.columns, within)
            except UndeterminedDomain:
                areas = []
            counted = [(area, copies) for area in areas if (copies := self._count_copies(need, area))]
            counted.sort(key=lambda each: (each[1], int(self._pods.preference[each[0].rows].sum())))
            self._areas[key] = counted
        return self._areas[key]

    def _count_copies(self, need: PlacementNeed, area: Area) -> int:
        if not need.needed:
            return _ANY_NUMBER
        if need.is_leaf:
            return self._count_copies_of_pod_group(self._counts_of(need), area)
        twins = Counter(self._twin[child.subject] for child in need.children)
        copies = {
            self._twin[child.subject]: sum(each for _, each in self._areas_with_room(child, area))
            for child in {self._twin[child.subject]: child for child in need.children}.values()
        }
        if sum(min(copies[twin], count) for twin, count in twins.items()) < need.needed:
            return 0
        if need.needed == len(need.children):
            return min(copies[twin] // count for twin, count in twins.items())
        return sum(copies.values()) // need.needed

    def _count_copies_of_pod_group(self, counts: "_Counts", area: Area) -> int:
        self._steps.spend(len(counts.kinds) // 2 + 1, cells=len(counts.kinds) * len(area.rows) // 2)
        room = {kind: self._pods.count_fitting(kind, area.rows) for kind in counts.kinds}
        if sum(min(room[kind], pods) for kind, pods in counts.members.items()) < counts.needed:
            return 0
        by_kind = (room[kind] // pods for kind, pods in counts.certain.items())
        return min([sum(room.values()) // counts.needed, *by_kind])

    def _counts_of(self, need: PlacementNeed) -> "_Counts":
        if (twin := self._twin[need.subject]) not in self._counts:
            certain, others, needed = split_members(need, self._pods)
            kinds = Counter(self._pods.number_of[pod.key] for pod, _ in certain)
            members = kinds + Counter(self._pods.number_of[pod.key] for pod, _ in others)
            self._counts[twin] = _Counts(len(certain) + needed, members, kinds)
        return self._counts[twin]


class _Counts(NamedTuple):
    """A PodGroup needs `needed` of its `members`, with the `certain` ones among them. Both are by kind."""

    needed: int
    members: Counter[int]
    certain: Counter[int]

    @property
    def kinds(self) -> list[int]:
        return list(self.members)
