"""The parameter `sort` of a table: the name of a column, with `-` before it for the other direction."""

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any, TypeVar

from ganger.api.errors import bad_value

T = TypeVar("T")


def check_order(orders: Collection[str], sort: str) -> None:
    """Raise BadRequest unless `sort` names one of `orders`."""
    if sort.removeprefix("-") not in orders:
        raise bad_value("sort", sort, f"must be one of {', '.join(orders)}, with or without - before it")


def sorted_by(rows: Iterable[T], orders: Mapping[str, Callable[[T], Any]], sort: str) -> list[T]:
    """Equal rows keep their order. Raises BadRequest."""
    check_order(orders, sort)
    return sorted(rows, key=orders[sort.removeprefix("-")], reverse=sort.startswith("-"))
