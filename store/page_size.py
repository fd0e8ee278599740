"""The size of a page. An event or an object can have megabytes, so a count alone does not limit memory."""

from collections.abc import Callable, Iterable, Iterator
from typing import Final

from ganger.store.chain import StoredEvent

PAGE_BYTES: Final = 4 * 2**20
"""A page ends with the item with which it reaches this size."""


def take_page[Item](items: Iterable[Item], size_of: Callable[[Item], int]) -> list[Item]:
    """Return the first items, up to the one that fills a page. An iterator keeps all later items."""
    page, size = [], 0
    for item in items:
        page.append(item)
        size += size_of(item)
        if size >= PAGE_BYTES:
            break
    return page


def split_into_pages[Item](items: Iterable[Item], size_of: Callable[[Item], int]) -> Iterator[list[Item]]:
    rest = iter(items)
    while page := take_page(rest, size_of):
        yield page


def size_of_event(event: StoredEvent) -> int:
    return len(event.line)
