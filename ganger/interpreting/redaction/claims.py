"""The rules of redaction for volumes and devices.

A selector can compute with the texts that it reads, so no pseudonym can stand for them. Selectors therefore
stay, and so do the drivers and attributes that they can read. They describe hardware, as the names of
resources do. The exception is in `device_identifiers`. The name of a DeviceClass stays only if a Pod
requests it as a resource.
"""

import re
from collections.abc import Iterator
from typing import Final

import msgspec

from ganger.domain import events as ev
from ganger.domain.devices.device_objects import CLASS_RESOURCE_PREFIX
from ganger.domain.devices.resource_claims import (
    DELETE_PROTECTION,
    ENTRY_ANNOTATION,
    EXTENDED_RESOURCE_ANNOTATION,
)
from ganger.domain.kube.gpu_names import is_gpu_device_class_name
from ganger.domain.kube.kinds import DEVICE_CLASS
from ganger.domain.kube.storage_classes import CLASS_ANNOTATION, DEFAULT_CLASS_ANNOTATIONS
from ganger.domain.volumes.facts import BIND_COMPLETED, BOUND_BY_CONTROLLER, NO_PROVISIONER, SELECTED_NODE
from ganger.domain.volumes.topology import ZONE_KEYS

BOOLEAN_KEYS: Final = frozenset(
    {*DEFAULT_CLASS_ANNOTATIONS, EXTENDED_RESOURCE_ANNOTATION, "resource.kubernetes.io/admin-access"}
)
"""Labels and annotations whose value `true` has a meaning."""

WELL_KNOWN: Final = frozenset(
    {
        *BOOLEAN_KEYS,
        *ZONE_KEYS,
        BIND_COMPLETED,
        BOUND_BY_CONTROLLER,
        CLASS_ANNOTATION,
        DELETE_PROTECTION,
        ENTRY_ANNOTATION,
        NO_PROVISIONER,
        SELECTED_NODE,
        "kubernetes.io/pv-protection",
        "kubernetes.io/pvc-protection",
    }
)

DRIVER_FIELDS: Final = frozenset(
    "attachmentMetadata config data mountOptions networkData options parameters volumeAttributes".split()
)

PRESERVED_VOLUME_FIELDS: Final = frozenset(
    (
        "accessModes capacity fsGroupPolicy lastPhaseTransitionTime maximumVolumeSize "
        "persistentVolumeReclaimPolicy reclaimPolicy volumeBindingMode volumeLifecycleModes volumeMode"
    ).split()
)

PRESERVED_DEVICE_FIELDS: Final = frozenset(
    (
        "allocationMode allocationTimestamp consumedCapacity counters distinctAttribute "
        "driver extendedResourceName matchAttribute"
    ).split()
)

KUBERNETES_VALUES: Final = {
    "apiGroup": re.compile(r"scheduling\.k8s\.io"),
    "apiVersion": re.compile(r"(scheduling\.k8s\.io/)?v1\w*"),
    "kind": re.compile("Pod|PodGroup"),
    "resource": re.compile("pods|podgroups"),
    **dict.fromkeys(("name", "request"), re.compile(r"container-\d+-request-\d+")),
}
"""By field, the texts with which a ResourceClaim names its owner, its consumers, and extended resources."""

_EXPRESSION: Final = re.compile(rb'"expression":("(?:[^"\\]|\\.)*")')
_CLASS_RESOURCE: Final = re.compile(rb'"(%b[^"]+)"' % re.escape(CLASS_RESOURCE_PREFIX).encode())
_SHARE: Final = re.compile(r'"shareID":"([^"]+)"')


def words_in_device_selectors(payload: ev.Payload) -> Iterator[str]:
    """Yield the words of an event's CEL device selectors, and its resource names that name a DeviceClass."""
    if isinstance(payload, ev.Added | ev.Updated | ev.PodAdded) and payload.object is not msgspec.UNSET:
        yield from map(bytes.decode, _CLASS_RESOURCE.findall(bytes(payload.object)))
        for expression in _EXPRESSION.findall(bytes(payload.object)):
            yield from re.findall(r"\w+", msgspec.json.decode(expression))


def gpu_device_class_names(payload: ev.Payload) -> list[str]:
    """Return the name of the DeviceClass in `payload`, if that name shows that it is for GPUs."""
    if isinstance(payload, ev.Added | ev.Updated) and ev.kind_of(payload) == DEVICE_CLASS.name:
        return [payload.key] if is_gpu_device_class_name(payload.key) else []
    return []


def scheduler_generated_names(payload: ev.Payload) -> list[str]:
    """Return the claim names, uids and share IDs in `payload` that were computed from other names."""
    match payload:
        case ev.ResourceClaimAdded():
            metadata = msgspec.json.decode(payload.object)["metadata"]
            return [payload.key, metadata["name"], metadata["uid"]]
        case ev.DevicesAllocated():
            return _SHARE.findall(str(payload.allocation, "utf-8"))
        case _:
            return []
