"""A tree of groups as text: what each group needs and has. Equal groups share a line."""

from collections.abc import Iterator
from typing import Final

from ganger.cli.text.lines import FAINT, LABEL, Cell, TextLines, truncate_line
from ganger.cli.text.tables import add_table
from ganger.domain.kube.wording import count_noun
from ganger.why.answer.detail_lines import needed_members_text
from ganger.why.answer.explanation import Explanation
from ganger.why.answer.folded_tree import MAX_OTHER_GROUPS, FoldedGroup, fold_tree

_PATH_MARK: Final = ">"
_MAX_SHORT_LINES: Final = 7


def add_short_group_tree(page: TextLines, answer: Explanation) -> None:
    """Add the tree in a few lines. The groups that neither block nor were asked about give way."""
    groups: list[FoldedGroup] = []
    for most in range(MAX_OTHER_GROUPS, -1, -1):
        groups = [] if (root := fold_tree(answer, most)) is None else list(root.with_descendants())
        if len(groups) <= _MAX_SHORT_LINES:
            break
    lines = (
        f"{'  ' * each.depth}{each.name}{each.more_text}{' blocks' * each.blocks}: {each.counts_text}"
        + (f"; {each.hidden} not shown" if each.hidden else "")
        for each in groups
    )
    page.add_labelled_lines("Tree", [truncate_line(each, page.fact_width) for each in lines])


def add_group_tree_table(page: TextLines, answer: Explanation) -> None:
    """Add a table of nested PodGroups, marking those on the path to the group that blocks scheduling."""
    if (root := fold_tree(answer)) is not None:
        page.add_blank_line()
        rows = list(_subtree_rows(root, answer.group or answer.object.subject))
        add_table(page, ("group", "needs", "has", "run", "fit", ""), rows, align="<<>>>~")


def _subtree_rows(group: FoldedGroup, asked: str) -> Iterator[list[Cell]]:
    node, indent = group.node, "  " * group.depth
    name = f"{_PATH_MARK if group.is_on_path else ' '} {indent}{group.name}"
    name += f" and {group.alike} more" if group.alike else ""
    domain = f"{node.domain}: " if node.domain and not node.refused_domains else ""
    yield [
        (name, LABEL) if node.group == asked else name,
        needed_members_text(node),
        str(node.created),
        str(node.lasting),
        "" if node.placeable is None else str(node.placeable),
        domain + node.reason,
    ]
    for child in group.children:
        yield from _subtree_rows(child, asked)
    if group.hidden:
        yield [(f"    {indent}{count_noun(group.hidden, 'more group')}", FAINT), "", "", "", "", ""]
