"""The forest of groups: which group is the parent of which, and which groups have met their quorum.

A group belongs to the composite that it names as its parent. Nothing else makes a tree, and groups can be
created and deleted in any order (KEP-6012). So a tree can lack a group in its middle, or go round in a ring.

A PodGroup is ready if it has minCount Pods, a composite if minGroupCount of its children are ready. To count
the whole tree after each change of a Pod would be slow. So the forest stores the set of ready groups, and for
each composite the number of ready children. A change goes up the tree only as long as it makes a group ready
or unready (`_propagate_readiness`). Source: kube-scheduler 1.37, hierarchy tracker.

A composite in a ring does not count for its parent. Otherwise a ring that was ready once would stay ready by
itself, and readiness would depend on the order of events, which a snapshot does not have.
"""

import enum
from collections.abc import Callable, Iterator, Mapping

import msgspec

from ganger.domain.objects import COMPOSITE, POD_GROUP, Group, Members

MAX_TREE_LEVELS = 32
"""The limit of the search for a root, PodGroups included. The cycle reports the lower allowed depth."""


class Tree(msgspec.Struct, frozen=True):
    """A group with all its descendant groups, in scheduling order.

    The tree is cut off one level below the maximum depth.
    """

    group: Group
    children: tuple[Tree, ...] = ()

    @property
    def levels(self) -> int:
        """The number of levels, this one included."""
        return 1 + max((child.levels for child in self.children), default=0)

    def groups(self) -> Iterator[Group]:
        """Yield the groups of the tree, parents first."""
        yield self.group
        for child in self.children:
            yield from child.groups()

    def has_minimum(self, members: Callable[[str], int]) -> bool:
        """Whether the tree has its minimum, if `members` gives the Pod count for each PodGroup's key."""
        return self.count_toward_minimum(members) >= self.group.min_count

    def count_toward_minimum(self, members: Callable[[str], int]) -> int:
        """Count the Pods of a PodGroup, or the children of a composite that have their minimum."""
        if self.group.kind == POD_GROUP:
            return members(self.group.key)
        return sum(child.has_minimum(members) for child in self.children)

    def count_missing_pods(self, members: Callable[[str], int]) -> int:
        """Count how many more Pods the tree needs, at least, to reach its minimum.

        A composite counts the children that lack the fewest Pods, and one Pod for each child that it lacks.
        """
        needed = self.group.min_count
        if self.group.kind == POD_GROUP:
            return max(needed - members(self.group.key), 0)
        below = sorted(child.count_missing_pods(members) for child in self.children)[:needed]
        return sum(below) + needed - len(below)

    def leaves(self) -> Iterator[Tree]:
        """Yield the PodGroups of the tree, in order."""
        if self.group.kind == POD_GROUP:
            yield self
        for child in self.children:
            yield from child.leaves()


class ParentChainFlaw(enum.Enum):
    MISSING = enum.auto()
    """A group is named that does not exist."""
    RING = enum.auto()
    DEPTH = enum.auto()


class ParentChain(msgspec.Struct, frozen=True):
    """A group and its ancestors: `groups` has the groups that exist, from the group itself upward.

    `missing` is the subject of the first group that does not exist. In a ring, the parent of the last group
    is among `groups`.
    """

    groups: tuple[Group, ...]
    flaw: ParentChainFlaw | None = None
    missing: str | None = None

    @property
    def root(self) -> Group | None:
        """The last group if it has no parent; None if the chain has a flaw."""
        return self.groups[-1] if self.flaw is None else None


class Forest:
    """An index of all group trees: each group's children, and which groups have met their quorum."""

    def __init__(
        self, groups: Mapping[str, Group], composites: Mapping[str, Group], members: Mapping[str, Members]
    ) -> None:
        self._groups = groups
        self._composites = composites
        self._members = members
        self._below: dict[str, dict[str, Group]] = {}
        """The children of each composite, which need not exist, by subject."""
        self._ready_below: dict[str, int] = {}
        """How many children of each composite are ready."""
        self._ready: set[str] = set()
        """The subjects of the groups that count as ready for their parents."""
        self._in_ring: set[str] = set()
        """The subjects of the composites that are their own ancestors."""

    def copy_for(
        self, groups: Mapping[str, Group], composites: Mapping[str, Group], members: Mapping[str, Members]
    ) -> Forest:
        """Return a copy of the forest that refers to these copies of its groups and members."""
        other = Forest(groups, composites, members)
        other._below = {
            key: {
                subject: (groups if child.kind == POD_GROUP else composites)[child.key]
                for subject, child in children.items()
            }
            for key, children in self._below.items()
        }
        other._ready_below, other._ready = self._ready_below.copy(), self._ready.copy()
        other._in_ring = self._in_ring.copy()
        return other

    # Looking up

    def ancestor_chain(self, kind: str, key: str) -> ParentChain:
        """Return a group and its ancestors, noting a missing group, a cycle or too deep a nesting."""
        groups: dict[str, Group] = {}
        above: str | None = key
        while above is not None:
            group = (self._groups if kind == POD_GROUP else self._composites).get(above)
            if group is None:
                return ParentChain(tuple(groups.values()), ParentChainFlaw.MISSING, f"{kind}/{above}")
            if group.subject in groups:
                return ParentChain(tuple(groups.values()), ParentChainFlaw.RING)
            groups[group.subject] = group
            kind, above = COMPOSITE, group.parent_key
        return ParentChain(
            tuple(groups.values()), ParentChainFlaw.DEPTH if len(groups) > MAX_TREE_LEVELS else None
        )

    @property
    def is_flat(self) -> bool:
        """Whether no group has a parent."""
        return not self._below

    def has_no_parent(self, key: str) -> bool:
        """Whether the PodGroup `key` has no parent, or does not exist."""
        group = self._groups.get(key)
        return group is None or group.parent is None

    def root_entity_name(self, key: str, kind: str = POD_GROUP) -> str:
        """Return the name under which a group's pending Pods are queued: normally that of its root.

        If an ancestor is missing, it is that ancestor's name, so that all Pods that wait for it are queued
        together. In a parent cycle, or too deep a tree, it is the group's own name.
        """
        if kind == POD_GROUP and self.has_no_parent(key):
            return f"{POD_GROUP}/{key}"
        chain = self.ancestor_chain(kind, key)
        if chain.missing is not None:
            return chain.missing
        return chain.groups[0 if chain.root is None else -1].subject

    def children(self, key: str) -> list[Group]:
        """The groups that name the composite `key` as their parent, in the order they are tried."""
        return sorted(self._below.get(key, {}).values(), key=_child_sort_key)

    def leaves(self, key: str) -> Iterator[Group]:
        """The PodGroups below the composite `key`, which need not exist."""
        seen, left = {key}, [key]
        while left:
            for child in self.children(left.pop()):
                if child.kind == POD_GROUP:
                    yield child
                elif child.key not in seen:
                    seen.add(child.key)
                    left.append(child.key)

    def tree(self, group: Group) -> Tree:
        return self._build_subtree(group, 1)

    def _build_subtree(self, group: Group, level: int) -> Tree:
        if group.kind == POD_GROUP or level > MAX_TREE_LEVELS:
            return Tree(group)
        return Tree(group, tuple(self._build_subtree(child, level + 1) for child in self.children(group.key)))

    def has_quorum(self, group: Group) -> bool:
        if group.kind == POD_GROUP:
            members = self._members.get(group.key)
            return (0 if members is None else members.created_count) >= group.min_count
        return self.count_ready_children(group.key) >= group.min_count

    def count_ready_children(self, key: str) -> int:
        return self._ready_below.get(key, 0)

    # Updates

    def put(self, group: Group) -> None:
        if group.parent_key is not None:
            self._below.setdefault(group.parent_key, {})[group.subject] = group
        ring = self._parent_cycle_of(group)
        self._in_ring.update(each.subject for each in ring)
        for each in ring or (group,):
            self._propagate_readiness(each)

    def drop(self, group: Group) -> None:
        if group.parent_key is not None:
            siblings = self._below[group.parent_key]
            del siblings[group.subject]
            if not siblings:
                del self._below[group.parent_key]
        if group.subject in self._ready:
            self._ready.remove(group.subject)
            self._propagate_readiness(self._add_to_ready_count(group, -1))
        member: Group | None = group
        while member is not None and member.parent_key is not None and member.subject in self._in_ring:
            self._in_ring.remove(member.subject)
            if member is not group:
                self._propagate_readiness(member)
            member = self._composites.get(member.parent_key)

    def refresh_readiness(self, key: str) -> None:
        """Recompute which groups have met their quorum, after the Pods of a PodGroup have changed."""
        group = self._groups.get(key)
        if group is not None and group.parent is not None:
            self._propagate_readiness(group)

    def _parent_cycle_of(self, group: Group) -> tuple[Group, ...]:
        """Return the composite groups that form a parent cycle with this group; empty if none do."""
        if group.kind == POD_GROUP or group.key not in self._below:
            return ()
        groups = self.ancestor_chain(COMPOSITE, group.key).groups
        return groups if groups[-1].parent_key == group.key else ()

    def _propagate_readiness(self, group: Group | None) -> None:
        """Recompute whether the group has met its quorum, and pass any change up to its ancestors."""
        while group is not None:
            ready = group.subject not in self._in_ring and self.has_quorum(group)
            if ready == (group.subject in self._ready):
                return
            if ready:
                self._ready.add(group.subject)
            else:
                self._ready.remove(group.subject)
            group = self._add_to_ready_count(group, 1 if ready else -1)

    def _add_to_ready_count(self, group: Group, step: int) -> Group | None:
        """Adjust the count of ready children of the group's parent; return the parent if it exists."""
        above = group.parent_key
        if above is None:
            return None
        count = self._ready_below.pop(above, 0) + step
        if count:
            self._ready_below[above] = count
        return self._composites.get(above)


def _child_sort_key(group: Group) -> tuple[int, str, str]:
    return (group.created_us, group.name, group.kind)
