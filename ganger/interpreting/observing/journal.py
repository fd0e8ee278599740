"""Dictionaries that outlive their process, as pages of changes.

A page has the changes since the page before, or all entries. Reading the pages in order gives the same
dictionaries, with their keys in the same order. Pages are JSON, since objects can have numbers of any size.

Users' stores contain the types of the entries. So a new field must come last, and have a default.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Any, Final, NamedTuple

import msgspec

COMPACTION_SLACK: Final = 5_000
"""Changes and pages beyond twice the number of entries, after which a page with all entries is due."""

_decode_page: Final = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


class JournalPage(NamedTuple):
    """A serialized batch of dictionary changes. If `complete`, it is a snapshot replacing earlier pages."""

    body: bytes
    complete: bool


class JournaledDict[Key, Value]:
    """A dictionary that appends each change to an optional list. A removal is recorded as None.

    Values must be replaced, never changed in place.
    """

    def __init__(self, entries: dict[Key, Value], changes: list[tuple[Key, Value | None]] | None) -> None:
        self._entries = entries
        self._changes = changes
        self.get = entries.get
        self.items = entries.items

    def __contains__(self, key: object) -> bool:
        return key in self._entries

    def __iter__(self) -> Iterator[Key]:
        return iter(self._entries)

    def __len__(self) -> int:
        return len(self._entries)

    def __getitem__(self, key: Key) -> Value:
        return self._entries[key]

    def __setitem__(self, key: Key, value: Value) -> None:
        if self._changes is not None and self._entries.get(key) != value:
            self._changes.append((key, value))
        self._entries[key] = value

    def pop(self, key: Key) -> Value | None:
        """Remove `key` and return its value; None if it had none."""
        value = self._entries.pop(key, None)
        if value is not None and self._changes is not None:
            self._changes.append((key, None))
        return value

    def drop_oldest_beyond(self, size: int) -> None:
        while len(self._entries) > size:
            self.pop(next(iter(self._entries)))


class Journal:
    """A set of named dictionaries, restored from stored pages of changes, that records new changes.

    If `pages` is None, the dictionaries start empty and no changes are recorded.
    """

    def __init__(self, pages: Iterable[bytes] | None = None) -> None:
        self._notes = pages is not None
        self._entries: dict[str, dict[Any, Any]] = {}
        self._changes: dict[str, list[tuple[Any, Any]]] = {}
        self._unread: defaultdict[str, list[msgspec.Raw]] = defaultdict(list)
        self._written = 0
        """How many pages and changes the next process has to read."""
        for page in pages or ():
            self._written += 1
            for name, changes in _decode_page(page).items():
                self._unread[name].append(changes)

    def __len__(self) -> int:
        return sum(map(len, self._entries.values()))

    def open_dict[Key, Value](
        self, name: str, keys: type[Key], values: type[Value]
    ) -> JournaledDict[Key, Value]:
        """Return the dictionary `name`. Raises msgspec.DecodeError if the pages have other types."""
        entries = self._entries[name] = {}
        form: Any = list[tuple[keys, values | None]]  # type: ignore[valid-type]
        for changes in self._unread.pop(name, ()):
            for key, value in msgspec.json.decode(changes, type=form):
                self._written += 1
                if value is None:
                    entries.pop(key, None)
                else:
                    entries[key] = value
        return JournaledDict(entries, self._changes.setdefault(name, []) if self._notes else None)

    def take_page_of_changes(self) -> JournalPage:
        """Return the changes since the last page, or all entries once compaction is due, for storing."""
        page = {name: changes for name, changes in self._changes.items() if changes}
        self._written += 1 + sum(map(len, page.values()))
        complete = self._written > 2 * len(self) + COMPACTION_SLACK
        if complete:
            page = {name: list(entries.items()) for name, entries in self._entries.items()}
            self._written = 1 + len(self)
        body = msgspec.json.encode(page)
        for changes in self._changes.values():
            changes.clear()
        return JournalPage(body, complete)
