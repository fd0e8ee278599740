"""The fields of volumes and devices that a log stores: those that scheduling reads or `get` shows.

What is for a driver stays out, since it can have secrets: parameters, volume attributes, mount options and
opaque configuration.
"""

from collections.abc import Mapping
from typing import Any, Final

from ganger.domain.kube import kinds
from ganger.interpreting.admission.api_types.structs import decode
from ganger.interpreting.admission.rules_by_kind import RULES
from ganger.interpreting.workloads.trimming.declaration import FieldContent, Fields, fields

_OF_VOLUME: Final = "accessModes storageClassName volumeAttributesClassName volumeMode"
_CLAIM_SPEC: Final = fields(devices=fields("constraints requests"))

CLAIM_FIELDS: Final[Mapping[kinds.Kind, Fields]] = {
    kinds.STORAGE_CLASS: fields(
        "allowVolumeExpansion allowedTopologies provisioner reclaimPolicy volumeBindingMode"
    ),
    kinds.CSI_DRIVER: fields(
        spec=fields(
            "attachRequired podInfoOnMount preventPodSchedulingIfMissing requiresRepublish "
            "storageCapacity volumeLifecycleModes"
        )
    ),
    kinds.CSI_NODE: fields(spec=fields(drivers=fields("allocatable name"))),
    kinds.CSI_STORAGE_CAPACITY: fields("capacity maximumVolumeSize nodeTopology storageClassName"),
    kinds.PERSISTENT_VOLUME: fields(
        spec=fields(
            f"{_OF_VOLUME} capacity nodeAffinity persistentVolumeReclaimPolicy",
            claimRef=fields("name namespace uid"),
            csi=fields("driver volumeHandle"),
        ),
        status=fields("phase reason"),
    ),
    kinds.PERSISTENT_VOLUME_CLAIM: fields(
        spec=fields(f"{_OF_VOLUME} resources selector volumeName"),
        status=fields("accessModes capacity phase"),
    ),
    kinds.VOLUME_ATTACHMENT: fields(
        spec=fields("attacher nodeName", source=fields("persistentVolumeName")), status=fields("attached")
    ),
    kinds.DEVICE_CLASS: fields(spec=fields("extendedResourceName selectors")),
    kinds.RESOURCE_SLICE: fields("spec"),
    kinds.DEVICE_TAINT_RULE: fields("spec"),
    kinds.RESOURCE_CLAIM_TEMPLATE: fields(spec=fields(spec=_CLAIM_SPEC)),
    kinds.RESOURCE_CLAIM: fields(
        spec=_CLAIM_SPEC,
        status=fields(
            "reservedFor",
            allocation=fields("allocationTimestamp nodeSelector", devices=fields("results")),
            devices=fields("device driver pool shareID", conditions=fields("status type")),
        ),
    ),
}


def trim_claim_object(kind: kinds.Kind, manifest: Mapping[str, Any]) -> dict[str, Any]:
    """Trim a storage or DRA object to the fields that the log stores, without its type and metadata.

    Its quantities are canonical, as after admission. Raises BadRequest for a value of the wrong type.
    """
    return dict(
        decode(
            RULES[kind.name].model, kind, kind.version, _select_fields(manifest, CLAIM_FIELDS[kind])
        ).dump()
    )


def upgrade_to_v1(kind: kinds.Kind, manifest: dict[str, Any]) -> None:
    """Convert a DRA manifest from resource.k8s.io/v1beta1 (Kubernetes 1.32) to v1, in place.

    The old version is recognized by its fields, since the items of a list have no `apiVersion`.
    """
    spec = manifest.get("spec", {})
    if kind is kinds.RESOURCE_SLICE:
        for device in spec.get("devices", ()):
            device.update(device.pop("basic", {}))
    elif kind in (kinds.RESOURCE_CLAIM, kinds.RESOURCE_CLAIM_TEMPLATE):
        for request in spec.get("spec", spec).get("devices", {}).get("requests", ()):
            if request.get("deviceClassName"):
                request["exactly"] = {field: request.pop(field) for field in list(request) if field != "name"}


def _select_fields(value: Any, kept: Fields | FieldContent) -> Any:
    """Trim a JSON value to the declared fields. Leave values of a wrong type for validation to report."""
    if isinstance(kept, FieldContent) or not isinstance(value, dict | list):
        return value
    if isinstance(value, list):
        return [_select_fields(item, kept) for item in value]
    return {name: _select_fields(item, kept[name]) for name, item in value.items() if name in kept}
