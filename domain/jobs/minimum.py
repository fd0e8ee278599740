"""How many Pods a gang needs before it counts as started."""

from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import POD_GROUP


def fewest_pods(tree: Tree) -> int:
    """The fewest Pods with which `tree` has its minimum: a composite takes its smallest groups."""
    if tree.group.kind == POD_GROUP:
        return tree.group.min_count
    return sum(sorted(map(fewest_pods, tree.children))[: tree.group.min_count])
