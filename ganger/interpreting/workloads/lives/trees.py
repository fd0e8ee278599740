"""When a tree of groups is below its minimum. The spare Pods of one group do not make up for another."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from ganger.domain.kube.times import LATEST
from ganger.domain.objects import COMPOSITE, POD_GROUP, Group


class GroupMinimum(NamedTuple):
    """The minimum of a group in a tree, from the time `since` on. Its first minimum holds from the start."""

    since: int
    subject: str
    parent: str | None
    minimum: int


def minimums_of(groups: Iterable[Group], at: int) -> Iterator[GroupMinimum]:
    """Yield the minimums of those groups that are in a tree. Another system's gang counts as a whole."""
    for group in groups:
        if not group.foreign and (group.parent is not None or group.kind == COMPOSITE):
            parent = None if group.parent is None else f"{COMPOSITE}/{group.parent_key}"
            yield GroupMinimum(at, group.subject, parent, group.min_count)


def times_below_minimum(
    minimums: Sequence[GroupMinimum], members: Iterable[tuple[str | None, int, int]]
) -> Iterator[tuple[int, int]]:
    """Yield from when until when a root lacks its minimum. Each member is a PodGroup's key and two times."""
    tree = _CountedTree(minimums)
    new_minimums = defaultdict[int, list[GroupMinimum]](list)
    for each in minimums:
        new_minimums[each.since].append(each)
    changes = defaultdict[int, Counter[str]](Counter)
    for key, since, until in members:
        changes[since][f"{POD_GROUP}/{key}"] += 1
        changes[until][f"{POD_GROUP}/{key}"] -= 1
    short_since = 0 if tree.short_roots else None
    for at in sorted({*changes, *new_minimums} - {LATEST}):
        for each in new_minimums[at]:
            tree.minimums[each.subject] = each.minimum
            tree.add(each.subject, 0)
        for subject, change in changes[at].items():
            tree.add(subject, change)
        if tree.short_roots and short_since is None:
            short_since = at
        elif not tree.short_roots and short_since is not None:
            yield short_since, at
            short_since = None
    if short_since is not None:
        yield short_since, LATEST


class _CountedTree:
    """Counts the members of each PodGroup, and the complete children of each composite."""

    def __init__(self, minimums: Sequence[GroupMinimum]) -> None:
        self.minimums = {each.subject: each.minimum for each in reversed(minimums)}
        self._parents = {each.subject: each.parent for each in minimums}
        self._roots = {subject for subject, parent in self._parents.items() if parent not in self._parents}
        self.short_roots = len(self._roots)
        self._counts = Counter[str]()
        self._complete: set[str] = set()

    def add(self, subject: str, change: int) -> None:
        if subject not in self.minimums:
            return
        self._counts[subject] += change
        is_complete = self._counts[subject] >= self.minimums[subject]
        if is_complete == (subject in self._complete):
            return
        self._complete ^= {subject}
        step = 1 if is_complete else -1
        if subject in self._roots:
            self.short_roots -= step
        elif (parent := self._parents[subject]) is not None:
            self.add(parent, step)
