"""A long list, sorted and a page at a time. The macro of `pager.html` draws the links.

The parameter `sort` is the name of a column, with `-` before it for the other direction.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from ganger.api.errors import bad_value_error


class Pager(NamedTuple):
    """The place of a page in a long list (items `after` + 1 to `until`), and its paging links.

    `moves` has the name of each link, and its value for the page's parameter.
    """

    after: int
    until: int
    total: int
    moves: Sequence[tuple[str, int | str]]


def paginate[T](items: Sequence[T], after: int, step: int) -> tuple[Sequence[T], Pager]:
    """Return `step` items from offset `after`, and their Pager. Too large an offset gives the last page."""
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


def validate_sort(orders: Collection[str], sort: str) -> None:
    """Raise BadRequest unless `sort` names one of `orders`."""
    if sort.removeprefix("-") not in orders:
        raise bad_value_error(
            "sort", sort, f"must be one of {', '.join(orders)}, with or without - before it"
        )


def sort_rows[T](rows: Iterable[T], orders: Mapping[str, Callable[[T], Any]], sort: str) -> list[T]:
    """Sort by the column `sort`. Equal rows stay in their order. Raises BadRequest."""
    validate_sort(orders, sort)
    return sorted(rows, key=orders[sort.removeprefix("-")], reverse=sort.startswith("-"))
