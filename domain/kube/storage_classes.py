"""The annotations about StorageClasses."""

from collections.abc import Mapping
from typing import Any, Final

CLASS_ANNOTATION: Final = "volume.beta.kubernetes.io/storage-class"
"""The older way in which a volume or a claim names its class."""

DEFAULT_CLASS_ANNOTATIONS: Final = (
    "storageclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
)


def is_default_class(storage_class: Mapping[str, Any]) -> bool:
    annotations = storage_class["metadata"].get("annotations") or {}
    return any(annotations.get(key) == "true" for key in DEFAULT_CLASS_ANNOTATIONS)
