"""Access to the cluster's other objects, and the metadata that controllers add to an object."""

from collections.abc import Iterable, Mapping
from typing import Any, Protocol

from ganger.interpreting.admission.api_types.meta import Object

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
    """Read access to the stored objects of a cluster, for rules that depend on other objects."""

    def get(self, kind: str, key: str) -> Mapping[str, Any] | None:
        """Return the stored manifest, including its current node and deletion fields."""

    def keys_of(self, kind: str) -> Iterable[str]:
        """The keys of all objects of a kind."""


def preserve_controller_metadata(new: Object, old: Object) -> None:
    """Copy the annotations and finalizers that controllers gave `old`, as `kubectl apply` does."""
    metadata, old_metadata = new.meta, old.meta
    annotations = {
        key: text
        for key, text in (old_metadata.annotations or {}).items()
        if key.startswith(_CONTROLLER_PREFIXES)
    }
    if annotations:
        metadata.annotations = annotations | (metadata.annotations or {})
    finalizers = [name for name in old_metadata.finalizers or () if name.startswith(_CONTROLLER_PREFIXES)]
    metadata.finalizers = list(dict.fromkeys([*(metadata.finalizers or ()), *finalizers])) or None
