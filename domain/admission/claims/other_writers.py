"""Access to the cluster's other objects, and the metadata that controllers add to an object."""

from collections.abc import Iterable, Mapping
from typing import Any, Protocol

from ganger.domain.admission.api_types.meta import Object

_CONTROLLER_PREFIXES = (
    "kubernetes.io/pv-protection",
    "kubernetes.io/pvc-protection",
    "pv.kubernetes.io/",
    "resource.kubernetes.io/",
    "volume.beta.kubernetes.io/storage-provisioner",
    "volume.kubernetes.io/",
)
"""The prefixes of the annotations and finalizers that the scheduler and controllers write."""


class OtherObjects(Protocol):
    """The objects of a cluster."""

    def get(self, kind: str, key: str) -> Mapping[str, Any] | None:
        """The object as stored, with its node and deletion."""

    def keys_of(self, kind: str) -> Iterable[str]:
        """The keys of all objects of a kind."""


def preserve_controller_metadata(new: Object, old: Object) -> None:
    """Copy the annotations and finalizers that controllers gave `old`, as `kubectl apply` does."""
    given, had = new.meta, old.meta
    kept = {
        key: text for key, text in (had.annotations or {}).items() if key.startswith(_CONTROLLER_PREFIXES)
    }
    if kept:
        given.annotations = kept | (given.annotations or {})
    finalizers = [name for name in had.finalizers or () if name.startswith(_CONTROLLER_PREFIXES)]
    given.finalizers = list(dict.fromkeys([*(given.finalizers or ()), *finalizers])) or None
