"""Finds invalid quantities in a quota or a LimitRange. Files need not come from an API server."""

from collections.abc import Iterator, Mapping
from typing import Any

from ganger.domain.errors import FieldError
from ganger.domain.kube.quantities import parse_quantity
from ganger.interpreting.workloads.trimming.declaration import FieldContent, Fields, ReadKind


def invalid_quantity_message(kind: ReadKind, manifest: Mapping[str, Any]) -> str | None:
    """Describe the first invalid quantity of an object, with its field and value; None if it has none."""
    found = first_invalid_quantity(kind, manifest)
    return None if found is None else f"{kind.kind.name} {manifest['metadata']['name']}: {found}"


def first_invalid_quantity(kind: ReadKind, manifest: Mapping[str, Any]) -> FieldError | None:
    for path, value, rule in _quantity_errors(manifest, kind.kept, ""):
        return FieldError("FieldValueInvalid", f"Invalid value: {value!r}: {rule}", path.lstrip("."))
    return None


def _quantity_errors(value: Any, kept: Fields | FieldContent, path: str) -> Iterator[tuple[str, Any, str]]:
    if value is None or (isinstance(kept, FieldContent) and kept is not FieldContent.AMOUNTS):
        return
    if isinstance(value, list) and kept is not FieldContent.AMOUNTS:
        yield from (fault for item in value for fault in _quantity_errors(item, kept, path))
    elif not isinstance(value, dict):
        yield path, value, "must be an object"
    elif isinstance(kept, FieldContent):
        for name, quantity in value.items():
            try:
                parse_quantity(quantity)
            except ValueError:
                yield f"{path}.{name}", quantity, "must be a quantity"
    else:
        for name, inner in kept.items():
            yield from _quantity_errors(value.get(name), inner, f"{path}.{name}")
