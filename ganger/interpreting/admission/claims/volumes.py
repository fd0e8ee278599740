"""PersistentVolumes, and the sources of volumes, which Pods have too: defaults and validation.

Source: Kubernetes 1.37, pkg/apis/core/validation.
"""

from collections.abc import Mapping
from typing import Any

from ganger.domain.kube.quantities import parse_quantity
from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.affinity import node_selector_faults
from ganger.interpreting.admission.api_types.core import SharedVolumeSources
from ganger.interpreting.admission.api_types.storage import (
    PersistentVolume,
    PersistentVolumeSource,
    PersistentVolumeSpec,
    PersistentVolumeStatus,
)
from ganger.interpreting.admission.api_types.structs import fields_of, json_field_name, plain_value_for_error
from ganger.interpreting.admission.claims.checks import (
    Faults,
    driver_name_faults,
    enum_faults,
    immutable_faults,
    missing_field_faults,
    optional_name_faults,
)
from ganger.interpreting.admission.claims.other_writers import preserve_controller_metadata
from ganger.interpreting.admission.claims.volume_claims import VOLUME_MODES, access_mode_faults

_RECLAIM_POLICIES = ("Delete", "Recycle", "Retain")

_REQUIRED_SOURCE_FIELDS = {
    "aws_elastic_block_store": ("volume_id",),
    "ephemeral": ("volume_claim_template",),
    "gce_persistent_disk": ("pd_name",),
    "iscsi": ("target_portal", "iqn"),
    "local": ("path",),
    "persistent_volume_claim": ("claim_name",),
    "rbd": ("monitors", "image"),
}


def set_defaults(volume: PersistentVolume) -> None:
    spec = _get_or_create_spec(volume)
    spec.persistent_volume_reclaim_policy = spec.persistent_volume_reclaim_policy or "Retain"
    if spec.volume_mode is None:
        spec.volume_mode = "Filesystem"
    volume.status = volume.status or PersistentVolumeStatus()
    volume.status.phase = volume.status.phase or "Pending"


def preserve_claim_ref(volume: PersistentVolume, old: PersistentVolume) -> None:
    """Copy controller metadata and claimRef from the old volume, unless the update sets another claimRef."""
    preserve_controller_metadata(volume, old)
    given, had = _get_or_create_spec(volume).claim_ref, _get_or_create_spec(old).claim_ref
    if had is not None and (given is None or given.dump().items() <= had.dump().items()):
        _get_or_create_spec(volume).claim_ref = had


def volume_faults(volume: PersistentVolume) -> Faults:
    spec = _get_or_create_spec(volume)
    yield from missing_field_faults("spec", spec, "access_modes")
    yield from access_mode_faults("spec.accessModes", spec.access_modes or ())
    yield from _capacity_faults(spec.capacity or {})
    yield from enum_faults(
        "spec.persistentVolumeReclaimPolicy", spec.persistent_volume_reclaim_policy, _RECLAIM_POLICIES
    )
    yield from _affinity_faults(spec)
    sources = volume_sources_of(spec, PersistentVolumeSource)
    yield from volume_source_faults("spec", sources)
    if not sources:
        yield faults.required("spec", "must specify a volume type")
    if spec.csi is not None:
        yield from missing_field_faults("spec.csi", spec.csi, "volume_handle")
    yield from optional_name_faults(
        "spec.storageClassName", spec.storage_class_name or None, names.subdomain_errors
    )
    yield from enum_faults("spec.volumeMode", spec.volume_mode, VOLUME_MODES)


def update_faults(volume: PersistentVolume, old: PersistentVolume) -> Faults:
    spec, before = _get_or_create_spec(volume), _get_or_create_spec(old)
    if volume_sources_of(spec, PersistentVolumeSource) != volume_sources_of(before, PersistentVolumeSource):
        path = "spec.persistentvolumesource"
        yield faults.forbidden(path, f"{path} is immutable after creation")
    yield from immutable_faults("volumeMode", spec.volume_mode, before.volume_mode)
    if before.node_affinity is not None:
        yield from immutable_faults("nodeAffinity", spec.node_affinity, before.node_affinity)


def _capacity_faults(capacity: Mapping[str, str]) -> Faults:
    if not capacity:
        yield faults.required("spec.capacity")
    if list(capacity) != ["storage"]:
        yield faults.not_supported("spec.capacity", plain_value_for_error(capacity) or None, ["storage"])
    for name, amount in sorted(capacity.items()):
        if parse_quantity(amount) <= 0:
            yield faults.invalid(f"spec.capacity[{name}]", amount, "must be greater than zero")


def _affinity_faults(spec: PersistentVolumeSpec) -> Faults:
    if spec.node_affinity is None:
        if spec.local is not None:
            yield faults.required("spec.nodeAffinity", "Local volume requires node affinity")
    elif spec.node_affinity.required is None:
        yield faults.required("spec.nodeAffinity.required", "must specify required node constraints")
    else:
        yield from node_selector_faults("spec.nodeAffinity.required", spec.node_affinity.required)


def _get_or_create_spec(volume: PersistentVolume) -> PersistentVolumeSpec:
    volume.spec = volume.spec or PersistentVolumeSpec()
    return volume.spec


# Validates where the data of a volume is, as far as scheduling reads that.


def volume_sources_of(volume: SharedVolumeSources, among: type[SharedVolumeSources]) -> dict[str, Any]:
    """Return the volume's set source fields (csi, nfs, ...) by name. The class `among` lists the fields."""
    return {name: source for name in fields_of(among) if (source := getattr(volume, name)) is not None}


def volume_source_faults(path: str, sources: Mapping[str, Any]) -> Faults:
    for index, (name, source) in enumerate(sources.items()):
        at = f"{path}.{json_field_name(name)}"
        if index > 0:
            yield faults.forbidden(at, "may not specify more than 1 volume type")
        elif name == "csi":
            yield from driver_name_faults(f"{at}.driver", source.driver)
        elif name in _REQUIRED_SOURCE_FIELDS:
            yield from missing_field_faults(at, source, *_REQUIRED_SOURCE_FIELDS[name])
