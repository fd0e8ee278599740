"""Chooses which child groups start, and the topology domain of each group.

The choices are made depth first, one group after the other. Three things keep their number small:

- A group is tried only in the domains in which it could fit, were it alone (`counting`).
- Before each further choice, the PodGroups chosen so far must fit together. PodGroups that share no node are
  packed apart, so a choice in one rack does not repeat the work for the others.
- *Twins* are siblings that need the same. It makes no difference which of them start, or which gets which
  domain. So they start in their order, and take the domains in their order.
"""

from collections.abc import Hashable, Iterator, Sequence
from typing import NamedTuple

import numpy as np

from ganger.domain.nodes.node_columns import Mask
from ganger.domain.scheduling.search.counting import Counting
from ganger.domain.scheduling.search.demand import GroupInArea, Placement
from ganger.domain.scheduling.search.need import Area, PlacementNeed, all_nodes
from ganger.domain.scheduling.search.packing import pack
from ganger.domain.scheduling.search.pod_kinds import PodKinds
from ganger.domain.scheduling.search.steps import Steps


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
    """PodGroups that compete for `nodes`: those in `widest`, and those that are confined to parts of them."""

    nodes: Mask
    widest: tuple[GroupInArea, ...]
    confined: tuple[_Neighbours, ...] = ()

    def all_groups(self) -> list[GroupInArea]:
        return [*(group for each in self.confined for group in each.all_groups()), *self.widest]

    def joined_with(self, earlier: _Neighbours) -> _Neighbours:
        nodes = self.nodes | earlier.nodes
        if len(earlier.widest[0].area.path) > len(self.widest[-1].area.path):
            return _Neighbours(nodes, self.widest, (*self.confined, earlier))
        return _Neighbours(nodes, earlier.widest + self.widest, self.confined + earlier.confined)


class _Progress(NamedTuple):
    tasks: tuple[_Siblings, ...]
    chosen: tuple[GroupInArea, ...] = ()
    neighbours: tuple[_Neighbours, ...] = ()


class Choices:
    """The choices of groups and domains with which `root` fits, as far as each node can tell."""

    def __init__(self, root: PlacementNeed, pods: PodKinds, steps: Steps) -> None:
        self._root, self._pods, self._steps = root, pods, steps
        self._counting = Counting(root, pods, steps)
        self._twin = self._counting.twin_numbers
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
            elif (placed := self._pack(progress.neighbours)) is not None:
                yield Choice(progress.chosen, placed)

    def _choose_for_next_group(self, progress: _Progress) -> Iterator[_Progress]:
        *later, task = progress.tasks
        if not task.needed:
            yield progress._replace(tasks=tuple(later))
            return
        need, after_twins = task.groups[task.next], task.next + 1
        while after_twins < len(task.groups) and self._are_twins(need, task.groups[after_twins]):
            after_twins += 1
        areas = self._counting.areas_with_room(need, task.area)
        may_skip = len(task.groups) - after_twins >= task.needed and not need.is_met
        if len(areas) + may_skip > 1 and self._pack(progress.neighbours) is None:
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
        kinds = self._counting.kinds_of(need)
        nodes = np.zeros(len(self._pods.usage), dtype=np.bool_)
        nodes[area.rows] = self._pods.room[:, area.rows][kinds].any(axis=0)
        joined, apart = _Neighbours(nodes, (group,)), []
        for other in progress.neighbours:
            if (other.nodes & nodes).any():
                joined = joined.joined_with(other)
            else:
                apart.append(other)
        return progress._replace(neighbours=(*apart, joined))

    def _pack(self, neighbours: Sequence[_Neighbours]) -> Placement | None:
        placed: Placement = []
        for each in neighbours:
            key = frozenset((need.subject, area.path) for need, area in each.all_groups())
            self._steps.spend(0, cells=50 * len(key))
            if key not in self._packed:
                self._packed[key] = self._pack_neighbours(each)
            if (some := self._packed[key]) is None:
                return None
            placed += some
        return placed

    def _pack_neighbours(self, neighbours: _Neighbours) -> Placement | None:
        """Pack PodGroups together. A router for groups in many racks mostly fits into what they leave."""
        if neighbours.confined:
            if (confined := self._pack(neighbours.confined)) is None:
                return None
            self._steps.spend(len(confined) // 20, cells=3 * self._pods.room.size)
            if (widest := pack(neighbours.widest, self._pods.beside(confined), self._steps)) is not None:
                return confined + widest
        return pack(neighbours.all_groups(), self._pods, self._steps)
