"""PersistentVolumeClaims: defaults and validation.

Source: Kubernetes 1.37, pkg/apis/core/validation and the admission plugin DefaultStorageClass.
"""

from collections.abc import Sequence
from typing import Any

from ganger.domain.kube.kinds import STORAGE_CLASS
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.storage_classes import CLASS_ANNOTATION, is_default_class
from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.api_types.core import PersistentVolumeClaimSpec
from ganger.interpreting.admission.api_types.meta import label_selector_faults
from ganger.interpreting.admission.api_types.storage import PersistentVolumeClaim, PersistentVolumeClaimStatus
from ganger.interpreting.admission.api_types.structs import plain_value_for_error
from ganger.interpreting.admission.claims.checks import Faults, enum_faults, optional_name_faults
from ganger.interpreting.admission.claims.other_writers import OtherObjects, preserve_controller_metadata

VOLUME_MODES = ("Block", "Filesystem")

_ACCESS_MODES = ("ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod")
_IMMUTABLE_SPEC_MESSAGE = (
    "spec is immutable after creation except resources.requests and volumeAttributesClassName "
    "for bound claims"
)


def set_defaults(claim: PersistentVolumeClaim) -> None:
    if _get_or_create_spec(claim).volume_mode is None:
        _get_or_create_spec(claim).volume_mode = "Filesystem"
    claim.status = claim.status or PersistentVolumeClaimStatus()
    claim.status.phase = claim.status.phase or "Pending"


def set_default_class(others: OtherObjects, claim: PersistentVolumeClaim) -> Faults:
    if _get_or_create_spec(claim).storage_class_name is None and CLASS_ANNOTATION not in (
        claim.meta.annotations or {}
    ):
        _get_or_create_spec(claim).storage_class_name = default_storage_class_name(others)
    return ()


def default_storage_class_name(others: OtherObjects) -> str | None:
    """Return the name of the newest default StorageClass, or None. Ties go to the first name."""
    classes = (others.get(STORAGE_CLASS.name, key) for key in sorted(others.keys_of(STORAGE_CLASS.name)))
    defaults = [each["metadata"] for each in classes if each is not None and is_default_class(each)]
    newest = max(defaults, key=lambda metadata: metadata.get("creationTimestamp", ""), default=None)
    return None if newest is None else str(newest["name"])


def preserve_binding(claim: PersistentVolumeClaim, old: PersistentVolumeClaim) -> None:
    """Copy volumeName, storageClassName and controller metadata from the old PVC, where omitted."""
    preserve_controller_metadata(claim, old)
    spec, before = _get_or_create_spec(claim), _get_or_create_spec(old)
    spec.volume_name = spec.volume_name or before.volume_name
    if spec.storage_class_name is None:
        spec.storage_class_name = before.storage_class_name


def claim_faults(claim: PersistentVolumeClaim) -> Faults:
    return claim_spec_faults("spec", _get_or_create_spec(claim))


def claim_spec_faults(path: str, spec: PersistentVolumeClaimSpec) -> Faults:
    """The errors in the spec of a claim, or of the template of an ephemeral volume."""
    if not spec.access_modes:
        yield faults.required(f"{path}.accessModes", "at least 1 access mode is required")
    yield from label_selector_faults(f"{path}.selector", spec.selector)
    yield from access_mode_faults(f"{path}.accessModes", spec.access_modes or ())
    if (size := _storage_request(spec)) is None:
        yield faults.required(f"{path}.resources[storage]")
    elif parse_quantity(size) <= 0:
        yield faults.invalid(f"{path}.resources[storage]", size, "must be greater than zero")
    yield from optional_name_faults(
        f"{path}.storageClassName", spec.storage_class_name or None, names.subdomain_errors
    )
    yield from enum_faults(f"{path}.volumeMode", spec.volume_mode, VOLUME_MODES)


def access_mode_faults(path: str, modes: Sequence[str]) -> Faults:
    for mode in modes:
        yield from enum_faults(path, mode, _ACCESS_MODES)
    if "ReadWriteOncePod" in modes and len(set(modes).intersection(_ACCESS_MODES)) > 1:
        yield faults.forbidden(path, "may not use ReadWriteOncePod with other access modes")


def update_faults(claim: PersistentVolumeClaim, old: PersistentVolumeClaim) -> Faults:
    """Validate a PVC update: volumeName and the class can be set once; only a bound PVC can be resized."""
    if _immutable_spec_values(_get_or_create_spec(claim), old) != _immutable_spec_values(
        _get_or_create_spec(old), old
    ):
        yield faults.forbidden("spec", _IMMUTABLE_SPEC_MESSAGE)
    size, before = (parse_quantity(_storage_request(_get_or_create_spec(each)) or 0) for each in (claim, old))
    capacity = (old.status.capacity if old.status else None) or {}
    if size < before and size <= parse_quantity(capacity.get("storage", 0)):
        yield faults.forbidden(
            "spec.resources.requests.storage", "field can not be less than status.capacity"
        )


def _immutable_spec_values(spec: PersistentVolumeClaimSpec, old: PersistentVolumeClaim) -> dict[str, Any]:
    """Return the PVC spec fields that are immutable, given whether the old PVC is bound or has a class."""
    bound = old.status is not None and old.status.phase == "Bound"
    free = {
        "volumeName": not _get_or_create_spec(old).volume_name,
        "storageClassName": _get_or_create_spec(old).storage_class_name is None,
        "resources": bound,
        "volumeAttributesClassName": bound,
    }
    return {field: value for field, value in plain_value_for_error(spec).items() if not free.get(field)}


def _storage_request(spec: PersistentVolumeClaimSpec) -> str | None:
    return None if spec.resources is None else (spec.resources.requests or {}).get("storage")


def _get_or_create_spec(claim: PersistentVolumeClaim) -> PersistentVolumeClaimSpec:
    claim.spec = claim.spec or PersistentVolumeClaimSpec()
    return claim.spec
