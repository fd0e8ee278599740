"""The fields of volumes and devices that a log keeps: those that scheduling reads or `get` shows.

What is for a driver stays out, since it can have secrets: parameters, volume attributes, mount options and
opaque configuration.
"""

from collections.abc import Mapping
from typing import Any, Final, TypeAlias

from ganger.domain.admission.api_types.structs import decode
from ganger.domain.admission.rules_by_kind import RULES
from ganger.domain.kube import kinds

_Fields: TypeAlias = Mapping[str, "_Fields | None"]
"""The kept fields of an object, or of each item of a list. None keeps all of a field."""


def _fields(whole: str = "", **in_part: _Fields) -> _Fields:
    return {**dict.fromkeys(whole.split()), **in_part}


_OF_VOLUME: Final = "accessModes storageClassName volumeAttributesClassName volumeMode"
_CLAIM_SPEC: Final = _fields(devices=_fields("constraints requests"))

_KEPT: Final[Mapping[kinds.Kind, _Fields]] = {
    kinds.STORAGE_CLASS: _fields(
        "allowVolumeExpansion allowedTopologies provisioner reclaimPolicy volumeBindingMode"
    ),
    kinds.CSI_DRIVER: _fields(
        spec=_fields(
            "attachRequired podInfoOnMount preventPodSchedulingIfMissing requiresRepublish "
            "storageCapacity volumeLifecycleModes"
        )
    ),
    kinds.CSI_NODE: _fields(spec=_fields(drivers=_fields("allocatable name"))),
    kinds.CSI_STORAGE_CAPACITY: _fields("capacity maximumVolumeSize nodeTopology storageClassName"),
    kinds.PERSISTENT_VOLUME: _fields(
        spec=_fields(
            f"{_OF_VOLUME} capacity nodeAffinity persistentVolumeReclaimPolicy",
            claimRef=_fields("name namespace uid"),
            csi=_fields("driver volumeHandle"),
        ),
        status=_fields("phase reason"),
    ),
    kinds.PERSISTENT_VOLUME_CLAIM: _fields(
        spec=_fields(f"{_OF_VOLUME} resources selector volumeName"),
        status=_fields("accessModes capacity phase"),
    ),
    kinds.VOLUME_ATTACHMENT: _fields(
        spec=_fields("attacher nodeName", source=_fields("persistentVolumeName")), status=_fields("attached")
    ),
    kinds.DEVICE_CLASS: _fields(spec=_fields("extendedResourceName selectors")),
    kinds.RESOURCE_SLICE: _fields("spec"),
    kinds.DEVICE_TAINT_RULE: _fields("spec"),
    kinds.RESOURCE_CLAIM_TEMPLATE: _fields(spec=_fields(spec=_CLAIM_SPEC)),
    kinds.RESOURCE_CLAIM: _fields(
        spec=_CLAIM_SPEC,
        status=_fields(
            "reservedFor",
            allocation=_fields("allocationTimestamp nodeSelector", devices=_fields("results")),
            devices=_fields("device driver pool shareID", conditions=_fields("status type")),
        ),
    ),
}


def kept_fields(kind: kinds.Kind, manifest: Mapping[str, Any]) -> dict[str, Any]:
    """What is kept of an object of one of CLAIM_KINDS, besides its type and metadata.

    Its quantities are canonical, as after admission. Raises BadRequest for a value of the wrong type.
    """
    return dict(decode(RULES[kind.name].model, kind, kind.version, _only(manifest, _KEPT[kind])).dump())


def upgrade_to_v1(kind: kinds.Kind, manifest: dict[str, Any]) -> None:
    """Move the fields that resource.k8s.io/v1beta1 (Kubernetes 1.32) has in other places than v1.

    The fields tell the version, since the items of a list do not name it.
    """
    spec = manifest.get("spec", {})
    if kind is kinds.RESOURCE_SLICE:
        for device in spec.get("devices", ()):
            device.update(device.pop("basic", {}))
    elif kind in (kinds.RESOURCE_CLAIM, kinds.RESOURCE_CLAIM_TEMPLATE):
        for request in spec.get("spec", spec).get("devices", {}).get("requests", ()):
            if request.get("deviceClassName"):
                request["exactly"] = {field: request.pop(field) for field in list(request) if field != "name"}


def _only(value: Any, fields: _Fields | None) -> Any:
    """A value of the wrong type stays, so that the check of types names it."""
    if fields is None or not isinstance(value, dict | list):
        return value
    if isinstance(value, list):
        return [_only(item, fields) for item in value]
    return {name: _only(item, fields[name]) for name, item in value.items() if name in fields}
