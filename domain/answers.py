"""Mixins that let answers behave like Python's values. They add no field, so JSON and schemas lack them."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any, overload

import msgspec


class JsonFields:
    """An answer, or a part of one, that has a JSON form."""

    __slots__ = ()

    def to_dict(self) -> dict[str, Any]:
        """Return the fields as `json.loads` reads them from the JSON output."""
        return to_plain_dict(self)


class ItemPage[Item](JsonFields):
    """An answer with the length, the iteration and the indexes of its `items`."""

    __slots__ = ()

    if TYPE_CHECKING:

        @property
        def items(self) -> Sequence[Item]: ...

    def __len__(self) -> int:
        return len(self.items)

    def __iter__(self) -> Iterator[Item]:
        return iter(self.items)

    @overload
    def __getitem__(self, index: int) -> Item: ...

    @overload
    def __getitem__(self, index: slice) -> Sequence[Item]: ...

    def __getitem__(self, index: int | slice | str) -> Item | Sequence[Item]:
        if isinstance(index, str):
            raise TypeError(f"a page is indexed by numbers: for a field, use page.to_dict()[{index!r}]")
        return self.items[index]

    def __bool__(self) -> bool:
        """A page without items is true, since it is still an answer and can have notes."""
        return True


def to_plain_dict(value: object) -> dict[str, Any]:
    """Return the JSON object of `value`. `msgspec.to_builtins` would keep tuples and refuse raw manifests."""
    fields: dict[str, Any] = msgspec.json.decode(msgspec.json.encode(value))
    return fields
