"""Shrinks a list by halving, for as long as a test accepts what is left."""

from collections.abc import Callable, Sequence


def drop_unneeded[T](items: Sequence[T], enough: Callable[[Sequence[T]], bool]) -> Sequence[T]:
    """Shrink `items` while `enough` accepts them: large chunks first, then single items, from the end."""
    size = len(items)
    while size:
        for start in reversed(range(0, len(items), size)):
            if enough(fewer := [*items[:start], *items[start + size :]]):
                items = fewer
        size //= 2
    return items
