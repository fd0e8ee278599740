"""A gang that has started and has no Pod that waits, but is below its minimum."""

from collections import Counter
from typing import NamedTuple

from ganger.domain.objects import Group
from ganger.why.case.case import Case
from ganger.why.case.succeeded_group import waits_for_lost_pods


class Shortfall(NamedTuple):
    """A gang below its minimum. `counted` is its number of Pods, or of complete child groups."""

    group: Group
    counted: int
    has_succeeded: bool
    """Whether a member has succeeded."""
    short_leaves: tuple[Group, ...]
    """In a tree, the PodGroups that are below their own minimum."""
    terminating: int
    """How many of its Pods are terminating on their nodes."""

    @property
    def deleted_us(self) -> int | None:
        """When the group was deleted, if its Pods go with it. Such a gang wants no new Pods."""
        return self.group.deletion.at if self.group.deletion and self.terminating else None


def gang_shortfall(case: Case) -> Shortfall | None:
    """Return the Shortfall of a running gang; None if it has its minimum or expects no more Pods.

    Members that have succeeded count. Terminating members do not.
    """
    state, job, group = case.state, case.job, case.record
    if not isinstance(group, Group) or (job.needed is not None and not job.missing):
        return None
    if state.entity_of_group(group.kind, group.key) is not None:
        return None
    bound = state.bound_pods_below(group.kind, group.key)
    if not (bound or waits_for_lost_pods(case)) or any(pod.assumed is not None for pod in bound):
        return None
    working = Counter(pod.group for pod in bound if pod.deletion is None)
    tree = state.forest.tree(group)
    if tree.has_minimum(working.__getitem__):
        return None
    succeeded = state.member_counts().succeeded
    counted = tree.count_toward_minimum(lambda leaf: working[leaf] + succeeded(leaf))
    has_succeeded = any(succeeded(leaf.group.key) for leaf in tree.leaves())
    leaves = (leaf.group for leaf in tree.leaves() if leaf is not tree)
    short = tuple(each for each in leaves if working[each.key] + succeeded(each.key) < each.min_count)
    terminating = len(bound) - working.total()
    return Shortfall(group, counted, has_succeeded, short, terminating) if counted < group.min_count else None
