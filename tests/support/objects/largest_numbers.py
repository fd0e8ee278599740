"""Copies of a cluster's manifests in which whole numbers have their largest value."""

from collections.abc import Collection, Iterator, Sequence
from typing import Any, NamedTuple

from support.objects.build import Manifest

INT32, INT64 = 2**31 - 1, 2**63 - 1
_SET_BY_API_SERVER = ("managedFields", "resourceVersion", "uid")


class NumberField(NamedTuple):
    """A field in all objects of a kind. Its `path` has no list indexes.

    It `is_text` if its number is written as a string, as in a quantity or a label.
    """

    kind: str
    path: tuple[str, ...]
    is_text: bool

    def __str__(self) -> str:
        return ".".join((self.kind, *self.path))


def number_fields(objects: Sequence[Manifest]) -> list[NumberField]:
    found = (
        NumberField(each["kind"], path, is_text) for each in objects for path, is_text in _numbers_in(each)
    )
    return sorted(set(found))


def _numbers_in(value: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], bool]]:
    if isinstance(value, dict):
        for key in value.keys() - _SET_BY_API_SERVER:
            yield from _numbers_in(value[key], (*path, key))
    elif isinstance(value, list):
        for each in value:
            yield from _numbers_in(each, path)
    elif _is_number(value):
        yield path, isinstance(value, str)


def _is_number(value: Any) -> bool:
    return type(value) is int or (isinstance(value, str) and value.isdigit())


def with_number(objects: Sequence[Manifest], fields: Collection[NumberField], number: int) -> list[Manifest]:
    """Return a copy of `objects` with `number` in each of `fields`."""

    def copy(value: Any, kind: str, path: tuple[str, ...]) -> Any:
        if isinstance(value, dict):
            return {key: copy(each, kind, (*path, key)) for key, each in value.items()}
        if isinstance(value, list):
            return [copy(each, kind, path) for each in value]
        if _is_number(value) and NumberField(kind, path, isinstance(value, str)) in fields:
            return type(value)(number)
        return value

    return [copy(each, each["kind"], ()) for each in objects]
