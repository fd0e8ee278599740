"""Finds what is no quantity in a quota or a LimitRange. Files need not come from an API server."""

from collections.abc import Iterator, Mapping
from typing import Any

from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.workloads.kept.declaration import Fields, ReadKind, Value


def wrong_amount(kind: ReadKind, manifest: Mapping[str, Any]) -> str | None:
    """The first such field of an object, with its value and the rule."""
    found = next(_faults(manifest, kind.kept, ""), None)
    return found and f"{kind.kind.name} {manifest['metadata']['name']}: {found.lstrip('.')}"


def _faults(value: Any, kept: Fields | Value, path: str) -> Iterator[str]:
    if value is None or (isinstance(kept, Value) and kept is not Value.AMOUNTS):
        return
    if isinstance(value, list) and kept is not Value.AMOUNTS:
        yield from (fault for item in value for fault in _faults(item, kept, path))
    elif not isinstance(value, dict):
        yield f"{path}: Invalid value: {value!r}: must be an object"
    elif isinstance(kept, Value):
        for name, quantity in value.items():
            try:
                parse_quantity(quantity)
            except ValueError:
                yield f"{path}.{name}: Invalid value: {quantity!r}: must be a quantity"
    else:
        for name, inner in kept.items():
            yield from _faults(value.get(name), inner, f"{path}.{name}")
