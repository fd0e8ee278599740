"""Finds the fields of a custom resource that its declaration does not read, and that look like mistakes."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from ganger.domain.workloads.jobs.reader import FieldPath
from ganger.domain.workloads.trimming.declaration import FieldContent, Fields, fields

_REQUIREMENTS: Final = fields(requests=FieldContent.AMOUNTS, limits=FieldContent.AMOUNTS)


def misspelled_fields(manifest: Mapping[str, Any], kept: Fields) -> Iterator[tuple[FieldPath, str]]:
    """Yield the path of each field that looks like a typo of a declared one, and the intended name."""
    for path, siblings, absent in _walk_undeclared_fields(manifest.get("spec"), kept.get("spec"), ("spec",)):
        if "*" not in siblings:
            yield from (
                (path, name) for name in absent if _is_one_typo_apart(str(path[-1]).lower(), name.lower())
            )


def unknown_resource_fields(manifest: Mapping[str, Any], kept: Fields) -> Iterator[FieldPath]:
    """Yield the paths of the unknown fields beside `requests` and `limits`, outside of Pod templates."""
    for path, siblings, _ in _walk_undeclared_fields(manifest.get("spec"), kept.get("spec"), ("spec",)):
        if siblings == _REQUIREMENTS and path[-1] != "claims":
            yield path


def _walk_undeclared_fields(
    value: Any, declared: Fields | FieldContent | None, path: FieldPath
) -> Iterator[tuple[FieldPath, Fields, list[str]]]:
    """Yield each field that the schema lacks: its path, its declared siblings, and which are unset."""
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield from _walk_undeclared_fields(item, declared, (*path, index))
    elif isinstance(value, Mapping) and isinstance(declared, Mapping):
        for name, inner in value.items():
            if name not in declared:
                yield (*path, name), declared, [each for each in declared if each not in value]
            yield from _walk_undeclared_fields(inner, declared.get(name, declared.get("*")), (*path, name))


def _is_one_typo_apart(one: str, other: str) -> bool:
    """Return whether two names differ at most by one added or changed letter, or two swapped ones."""
    while one and one[0] == other[:1]:
        one, other = one[1:], other[1:]
    return one[1:] in (other, other[1:]) or one in (other[1:], other[:2][::-1] + other[2:])
