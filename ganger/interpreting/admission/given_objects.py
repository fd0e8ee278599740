"""The forms in which a Python program can give an object: as plain data, or as a model."""

from collections.abc import Mapping
from typing import Any, Protocol, runtime_checkable


@runtime_checkable
class ObjectModel(Protocol):
    """A model of `ganger.models`. That package imports pydantic, which its users alone should wait for."""

    def to_manifest(self) -> dict[str, Any]: ...


ManifestOrModel = Mapping[str, Any] | ObjectModel


def as_manifest(given: ManifestOrModel) -> dict[str, Any]:
    """Return the object as plain data. A dict is not copied."""
    if isinstance(given, dict):  # first, since the check of a protocol is slow
        return given
    return given.to_manifest() if isinstance(given, ObjectModel) else dict(given)
