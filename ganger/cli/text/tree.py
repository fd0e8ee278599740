"""A tree of groups as text: what each group needs and has. Equal groups share a line."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ganger.cli.text.lines import FAINT, LABEL, Cell, TextLines
from ganger.cli.text.tables import add_table
from ganger.domain.describing.figures import TreeNode
from ganger.domain.kube.wording import count_noun
from ganger.why.answer.detail_lines import needed_members_text

_MAX_OFF_PATH_GROUPS = 2
"""Below each group, so many kinds of groups are shown that are not on the path to the cause."""

_PATH_MARK = ">"


class _AlwaysShownGroups(NamedTuple):
    """Groups that are never collapsed: the one asked about, and those on the path to the blocking group."""

    path: Sequence[str]
    target: str

    def is_in_subtree_of(self, node: TreeNode) -> bool:
        return node.group in self.path or self.is_target_in_subtree_of(node)

    def is_target_in_subtree_of(self, node: TreeNode) -> bool:
        return node.group == self.target or any(map(self.is_target_in_subtree_of, node.children))


def add_group_tree_table(page: TextLines, tree: TreeNode, *, path: Sequence[str], target: str) -> None:
    """Add a table of nested PodGroups, marking those on the path to the group that blocks scheduling."""
    rows = list(_subtree_rows(tree, _AlwaysShownGroups(path, target), depth=0))
    add_table(page, ("group", "needs", "has", "run", "fit", ""), rows, align="<<>>>~")


def _subtree_rows(node: TreeNode, always: _AlwaysShownGroups, *, depth: int) -> Iterator[list[Cell]]:
    yield _group_row(node, always, depth)
    if depth and not always.is_in_subtree_of(node):
        return
    kinds = _bucket_equal_groups(node.children, always)
    shown = [kind for kind in kinds if always.is_in_subtree_of(kind[0])]
    others = [kind for kind in kinds if kind not in shown]
    shown += others[:_MAX_OFF_PATH_GROUPS]
    hidden = [each for kind in others[_MAX_OFF_PATH_GROUPS:] for each in kind]
    for kind in kinds:
        if kind in shown:
            yield from _subtree_rows(kind[0], always, depth=depth + 1)
            if len(kind) > 1:
                yield _collapsed_groups_row(
                    f"{count_noun(len(kind) - 1, 'more group')} like it", kind[0].reason, depth + 1
                )
    if hidden:
        reasons = dict.fromkeys(each.reason for each in hidden)
        reason = next(iter(reasons)) if len(reasons) == 1 else "for different reasons"
        yield _collapsed_groups_row(count_noun(len(hidden), "more group"), reason, depth + 1)


def _bucket_equal_groups(children: Sequence[TreeNode], always: _AlwaysShownGroups) -> list[list[TreeNode]]:
    kinds: list[list[TreeNode]] = []
    for child in children:
        apart = always.is_in_subtree_of(child)
        found = (kind for kind in kinds if not apart and not always.is_in_subtree_of(kind[0]))
        alike = next((kind for kind in found if _are_subtrees_equal(kind[0], child)), None)
        if alike is None:
            kinds.append([child])
        else:
            alike.append(child)
    return kinds


def _are_subtrees_equal(first: TreeNode, second: TreeNode) -> bool:
    return (
        _comparison_key(first) == _comparison_key(second)
        and len(first.children) == len(second.children)
        and all(map(_are_subtrees_equal, first.children, second.children))
    )


def _comparison_key(node: TreeNode) -> tuple[object, ...]:
    kind = node.group.partition("/")[0]
    return (kind, node.policy, node.min_count, node.created, node.scheduled, node.placeable, node.reason)


def _group_row(node: TreeNode, always: _AlwaysShownGroups, depth: int) -> list[Cell]:
    mark = _PATH_MARK if node.group in always.path else " "
    name = f"{mark} {'  ' * depth}{node.group.rpartition('/')[2]}"
    had = "" if node.placeable is None else str(node.placeable)
    domain = f"{node.domain}: " if node.domain and not node.refused_domains else ""
    closed = node.children and depth and not always.is_in_subtree_of(node)
    below_count = f" ({len(node.children)} below)" if closed else ""
    return [
        (name, LABEL) if node.group == always.target else name,
        needed_members_text(node),
        str(node.created),
        str(node.scheduled),
        had,
        f"{domain}{node.reason}{below_count}",
    ]


def _collapsed_groups_row(name: str, reason: str, depth: int) -> list[Cell]:
    return [(f"  {'  ' * depth}{name}", FAINT), "", "", "", "", (reason, FAINT)]
