"""The objects of a declared kind in a State."""

from collections.abc import Iterator
from typing import Any

from ganger.domain.state.state import State
from ganger.interpreting.workloads.read_scope import has_unreadable
from ganger.interpreting.workloads.trimming.declaration import ReadKind


def find_manifest(state: State, kind: ReadKind, key: str) -> dict[str, Any] | None:
    """Return the trimmed manifest of an object; None if it does not exist or was not read."""
    found = state.read_objects.get(kind.name, {}).get(key)
    return None if found is None else found.manifest


def manifests_of_kind(state: State, kind: ReadKind, namespace: str = "") -> Iterator[dict[str, Any]]:
    """Yield the trimmed manifests of all objects of a kind, or of those in one namespace, by key."""
    found = state.read_objects.get(kind.name, {})
    prefix = f"{namespace}/" if namespace else ""
    return (found[key].manifest for key in sorted(key for key in found if key.startswith(prefix)))


def is_kind_read(state: State, kind: ReadKind, namespace: str = "") -> bool:
    """Whether all objects of a kind were read, so that one which the State lacks does not exist.

    For a dump, one object of the kind is proof enough. For an audit log it is not, since that has only the
    objects that changed while it was written.
    """
    if has_unreadable(state, kind.kind.name, namespace):
        return False
    if (kind.name, "") in state.listed or (kind.name, namespace) in state.listed:
        return True
    if namespace and any(name == kind.name for name, _ in state.listed):
        return False  # it was listed in other namespaces
    is_audited = state.observed is not None and "audit" in state.observed.source.split()
    return kind.name in state.read_objects and not is_audited
