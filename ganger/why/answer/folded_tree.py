"""A tree of groups as the terminal and the page show it: equal siblings share a line."""

from collections.abc import Collection, Hashable, Iterator
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.kube.wording import by_count
from ganger.interpreting.describing.figures.groups import TreeNode
from ganger.why.answer.detail_lines import needed_members_text
from ganger.why.answer.explanation import Explanation
from ganger.why.answer.headline import findings_to_show

MAX_OTHER_GROUPS: Final = 8
"""Below each group, so many kinds of groups are shown that neither block nor were asked about."""


class FoldedGroup(NamedTuple):
    """A group that stands for `alike` more equal siblings. `hidden` of its children are left out.

    `is_on_path` means that it is the group of the answer's cause, or is above that group.
    """

    node: TreeNode
    depth: int
    alike: int
    children: tuple[FoldedGroup, ...]
    hidden: int
    is_on_path: bool
    blocks: bool

    @property
    def name(self) -> str:
        return self.node.group.rpartition("/")[2]

    @property
    def more_text(self) -> str:
        return f" and {self.alike} more like it" if self.alike else ""

    @property
    def counts_text(self) -> str:
        """Text such as `needs 2 groups, has 2, 1 with a quorum` or `needs 4 Pods, has 4, 3 fit`."""
        node = self.node
        parts = [f"needs {needed_members_text(node)}", f"has {node.created}"]
        if node.ready is not UNSET and node.ready < node.created:
            parts.append(f"{node.ready} with a quorum")
        if self.blocks and node.gated is not UNSET:
            parts.append(f"{node.gated} with scheduling gates")
        if node.lasting:
            parts.append(f"{node.lasting} {'on nodes' if node.ready is UNSET else 'started'}")
        if node.terminating:
            parts.append(f"{node.terminating} terminating")
        only_started_fit = node.ready is not UNSET and 0 < node.lasting == node.placeable
        if node.placeable is not None and (node.placeable or _has_quorum(node)) and not only_started_fit:
            fit = f"{node.placeable} {by_count(node.placeable, 'fits', 'fit')}"
            parts.append("not tried" if node.skipped is True else fit)
        return ", ".join(parts)

    def with_descendants(self) -> Iterator[FoldedGroup]:
        yield self
        for child in self.children:
            yield from child.with_descendants()


class HeadlineGroups(NamedTuple):
    """The groups whose lack of room the headline counts, and the resource if they lack one.

    The scheduler can have stopped at another group, such as the first group that does not fit right now.
    """

    subjects: tuple[str, ...] = ()
    resource: str = ""


def groups_of_headline(answer: Explanation) -> HeadlineGroups:
    main = next(iter(findings_to_show(answer)), None)
    if main is None or main.shortage is UNSET or main.shortage.groups is UNSET:
        return HeadlineGroups()
    shortage = main.shortage
    return HeadlineGroups(main.shortage.groups, shortage.resource if shortage.lacks_resource else "")


def fold_tree(
    answer: Explanation, most: int = MAX_OTHER_GROUPS, blocking: Collection[str] = ()
) -> FoldedGroup | None:
    """Fold the answer's tree. The blocking group, the one asked about and their ancestors always stand alone.

    `most` limits the kinds of other groups below each group. Those that fall short are kept first,
    and one without a quorum always. The groups in `blocking`, if any, block instead of that of the cause.
    They are never left out, and share a line only with each other.
    """
    path, asked = () if answer.cause is None else answer.cause.path, answer.group or answer.object.subject
    blockers = frozenset(blocking or path[-1:])

    def has_blocker(node: TreeNode) -> bool:
        return node.group in blockers or any(map(has_blocker, node.children))

    def stands_alone(node: TreeNode) -> bool:
        return node.group in path or node.group == asked or any(map(stands_alone, node.children))

    def fold(node: TreeNode, depth: int, alike: int) -> FoldedGroup:
        kinds: dict[Hashable, list[TreeNode]] = {}
        for child in node.children:
            kind = child.group if stands_alone(child) else (_shape_of(child), has_blocker(child))
            kinds.setdefault(kind, []).append(child)
        others = [
            key for key, equal in kinds.items() if not (stands_alone(equal[0]) or has_blocker(equal[0]))
        ]
        others.sort(key=lambda key: (_has_quorum(kinds[key][0]), _fits(kinds[key][0])))
        shown = most or int(not all(_has_quorum(kinds[key][0]) for key in others))
        hidden = sum(len(kinds.pop(key)) for key in others[shown:])
        children = tuple(fold(equal[0], depth + 1, len(equal) - 1) for equal in kinds.values())
        if node.group in blocking and _fits(node):
            node = replace(node, placeable=None)  # it fitted only alone, or in another domain
        return FoldedGroup(node, depth, alike, children, hidden, node.group in path, node.group in blockers)

    return None if answer.tree is None else fold(answer.tree, 0, 0)


def _has_quorum(node: TreeNode) -> bool:
    return (node.created if node.ready is UNSET else node.ready) >= node.min_count


def _fits(node: TreeNode) -> bool:
    return node.placeable is None or node.lasting + node.placeable >= node.min_count


def _shape_of(node: TreeNode) -> Hashable:
    counts = node.min_count, node.created, node.scheduled, node.terminating, node.ready, node.placeable
    return node.group.partition("/")[0], node.policy, counts, node.reason, *map(_shape_of, node.children)
