"""How many Pods a gang needs before it counts as started."""

from collections.abc import Callable

from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import POD_GROUP


def fewest_pods(tree: Tree) -> int:
    """The fewest Pods with which `tree` has its minimum."""
    return pods_lacking(tree, lambda _: 0)


def pods_lacking(tree: Tree, members: Callable[[str], int]) -> int:
    """How many more Pods `tree` needs at least, if `members` gives their number for the key of each PodGroup.

    A composite takes the groups that lack the fewest. A group that does not exist yet lacks one Pod.
    """
    needs = max(tree.group.min_count, 1)
    if tree.group.kind == POD_GROUP:
        return max(needs - members(tree.group.key), 0)
    below = sorted(pods_lacking(child, members) for child in tree.children)[:needs]
    return sum(below) + needs - len(below)
