"""A long list, a page at a time. The macro of `pager.html` draws the links."""

from collections.abc import Sequence
from typing import NamedTuple, TypeVar

T = TypeVar("T")


class Pager(NamedTuple):
    """The page has the items after the first `after`, up to number `until`.

    `moves` has the name of each link, and its value for the page's parameter.
    """

    after: int
    until: int
    total: int
    moves: Sequence[tuple[str, int | str]]


def page_of(items: Sequence[T], after: int, step: int) -> tuple[Sequence[T], Pager]:
    """`step` items after the first `after`. If the list has become shorter than that, its last page."""
    last = max(len(items) - 1, 0) // step * step
    after = after if after < len(items) else last
    moves: list[tuple[str, int]] = []
    if after > step:
        moves.append(("first", 0))
    if after:
        moves.append(("previous", max(after - step, 0)))
    if after + step < len(items):
        moves.append(("next", after + step))
    if after + step < last:
        moves.append(("last", last))
    shown = items[after : after + step]
    return shown, Pager(after, after + len(shown), len(items), moves)
