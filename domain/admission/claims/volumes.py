"""PersistentVolumes, and the sources of volumes, which Pods have too: defaults and validation.

Source: Kubernetes 1.37, pkg/apis/core/validation.
"""

from collections.abc import Mapping
from typing import Any

from ganger.domain.admission import faults, names
from ganger.domain.admission.affinity import node_selector_faults
from ganger.domain.admission.api_types.core import SharedVolumeSources
from ganger.domain.admission.api_types.storage import (
    PersistentVolume,
    PersistentVolumeSource,
    PersistentVolumeSpec,
    PersistentVolumeStatus,
)
from ganger.domain.admission.api_types.structs import as_go_prints, fields_of, json_name
from ganger.domain.admission.claims.checks import (
    Faults,
    driver_name,
    one_of,
    optional_name,
    required_fields,
    unchanged,
)
from ganger.domain.admission.claims.other_writers import keep_of_controllers
from ganger.domain.admission.claims.volume_claims import VOLUME_MODES, access_mode_faults
from ganger.domain.kube.quantities import parse_quantity

_RECLAIM_POLICIES = ("Delete", "Recycle", "Retain")

_REQUIRED = {
    "aws_elastic_block_store": ("volume_id",),
    "ephemeral": ("volume_claim_template",),
    "gce_persistent_disk": ("pd_name",),
    "iscsi": ("target_portal", "iqn"),
    "local": ("path",),
    "persistent_volume_claim": ("claim_name",),
    "rbd": ("monitors", "image"),
}


def set_defaults(volume: PersistentVolume) -> None:
    spec = _spec(volume)
    spec.persistent_volume_reclaim_policy = spec.persistent_volume_reclaim_policy or "Retain"
    if spec.volume_mode is None:
        spec.volume_mode = "Filesystem"
    volume.status = volume.status or PersistentVolumeStatus()
    volume.status.phase = volume.status.phase or "Pending"


def keep_binding(volume: PersistentVolume, old: PersistentVolume) -> None:
    """Keep the claim that `old` is bound to, unless `volume` names another one."""
    keep_of_controllers(volume, old)
    given, had = _spec(volume).claim_ref, _spec(old).claim_ref
    if had is not None and (given is None or given.dump().items() <= had.dump().items()):
        _spec(volume).claim_ref = had


def volume_faults(volume: PersistentVolume) -> Faults:
    spec = _spec(volume)
    yield from required_fields("spec", spec, "access_modes")
    yield from access_mode_faults("spec.accessModes", spec.access_modes or ())
    yield from _capacity_faults(spec.capacity or {})
    yield from one_of(
        "spec.persistentVolumeReclaimPolicy", spec.persistent_volume_reclaim_policy, _RECLAIM_POLICIES
    )
    yield from _affinity_faults(spec)
    sources = sources_in(spec, PersistentVolumeSource)
    yield from source_faults("spec", sources)
    if not sources:
        yield faults.required("spec", "must specify a volume type")
    if spec.csi is not None:
        yield from required_fields("spec.csi", spec.csi, "volume_handle")
    yield from optional_name("spec.storageClassName", spec.storage_class_name or None, names.subdomain)
    yield from one_of("spec.volumeMode", spec.volume_mode, VOLUME_MODES)


def change_faults(volume: PersistentVolume, old: PersistentVolume) -> Faults:
    spec, before = _spec(volume), _spec(old)
    if sources_in(spec, PersistentVolumeSource) != sources_in(before, PersistentVolumeSource):
        path = "spec.persistentvolumesource"
        yield faults.forbidden(path, f"{path} is immutable after creation")
    yield from unchanged("volumeMode", spec.volume_mode, before.volume_mode)
    if before.node_affinity is not None:
        yield from unchanged("nodeAffinity", spec.node_affinity, before.node_affinity)


def _capacity_faults(capacity: Mapping[str, str]) -> Faults:
    if not capacity:
        yield faults.required("spec.capacity")
    if list(capacity) != ["storage"]:
        yield faults.not_supported("spec.capacity", as_go_prints(capacity) or None, ["storage"])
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


def _spec(volume: PersistentVolume) -> PersistentVolumeSpec:
    volume.spec = volume.spec or PersistentVolumeSpec()
    return volume.spec


# Validates where the data of a volume is, as far as scheduling reads that.


def sources_in(volume: SharedVolumeSources, among: type[SharedVolumeSources]) -> dict[str, Any]:
    """The fields of the struct `among` that `volume` sets."""
    return {name: source for name in fields_of(among) if (source := getattr(volume, name)) is not None}


def source_faults(path: str, sources: Mapping[str, Any]) -> Faults:
    for index, (name, source) in enumerate(sources.items()):
        at = f"{path}.{json_name(name)}"
        if index > 0:
            yield faults.forbidden(at, "may not specify more than 1 volume type")
        elif name == "csi":
            yield from driver_name(f"{at}.driver", source.driver)
        elif name in _REQUIRED:
            yield from required_fields(at, source, *_REQUIRED[name])
