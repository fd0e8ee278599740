"""Finds invalid quantities in a quota or a LimitRange. Files need not come from an API server."""

from collections.abc import Iterator, Mapping
from typing import Any

from ganger.domain.kube.quantities import parse_quantity
from ganger.interpreting.workloads.trimming.declaration import FieldContent, Fields, ReadKind


def invalid_quantity_message(kind: ReadKind, manifest: Mapping[str, Any]) -> str | None:
    """Describe the first invalid quantity of an object, with its field and value; None if it has none."""
    found = next(_quantity_errors(manifest, kind.kept, ""), None)
    return found and f"{kind.kind.name} {manifest['metadata']['name']}: {found.lstrip('.')}"


def _quantity_errors(value: Any, kept: Fields | FieldContent, path: str) -> Iterator[str]:
    if value is None or (isinstance(kept, FieldContent) and kept is not FieldContent.AMOUNTS):
        return
    if isinstance(value, list) and kept is not FieldContent.AMOUNTS:
        yield from (fault for item in value for fault in _quantity_errors(item, kept, path))
    elif not isinstance(value, dict):
        yield f"{path}: Invalid value: {value!r}: must be an object"
    elif isinstance(kept, FieldContent):
        for name, quantity in value.items():
            try:
                parse_quantity(quantity)
            except ValueError:
                yield f"{path}.{name}: Invalid value: {quantity!r}: must be a quantity"
    else:
        for name, inner in kept.items():
            yield from _quantity_errors(value.get(name), inner, f"{path}.{name}")
