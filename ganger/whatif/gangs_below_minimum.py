"""Gangs that have fewer members than their minimum because of a change."""

from collections import Counter
from collections.abc import Iterator

from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import COMPOSITE, POD_GROUP, Group
from ganger.domain.state.state import State
from ganger.whatif.forking.outcomes import WhatIfPart


class BelowMinimum(WhatIfPart, frozen=True, kw_only=True):
    """A gang with too few members.

    A Pod counts if it runs, waits or has succeeded. A child group counts if it has its own minimum.
    """

    group: str
    minimum: int
    """Its `minCount`, or the `minGroupCount` of a composite."""
    members: int
    """How many members it has without the change."""
    left: int
    """How many of these members it has with the change."""


def gangs_dropped_below_minimum(without: State, changed: State) -> Iterator[BelowMinimum]:
    """Yield the gangs that have their minimum of members before the change but not after, by name."""
    before, after = _MemberCounts(without), _MemberCounts(changed)
    for kind in (COMPOSITE, POD_GROUP):
        for key, group in sorted(changed.groups_of_kind(kind).items()):
            same = without.groups_of_kind(kind).get(key)
            if group.policy != "gang" or same is None:
                continue
            members, left = before.member_count(same), after.member_count(group)
            if left < group.min_count <= members:
                yield BelowMinimum(group=group.subject, minimum=group.min_count, members=members, left=left)


class _MemberCounts:
    """Counts the members of groups in one State."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._succeeded = Counter(pod.group for pod in state.pods.values() if pod.phase == "Succeeded")

    def member_count(self, group: Group) -> int:
        return self._count_in_tree(self._state.forest.tree(group))

    def _count_in_tree(self, tree: Tree) -> int:
        key = tree.group.key
        if tree.group.kind == POD_GROUP:
            return self._state.members_of(key).created_count + self._succeeded[key]
        return sum(self._count_in_tree(child) >= child.group.min_count for child in tree.children)
