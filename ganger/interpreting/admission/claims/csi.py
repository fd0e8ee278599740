"""CSINodes, CSIDrivers, CSIStorageCapacities and VolumeAttachments: defaults and validation.

Source: Kubernetes 1.37, pkg/apis/storage/validation.
"""

from ganger.domain.kube.quantities import parse_quantity
from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.api_types.meta import label_selector_faults
from ganger.interpreting.admission.api_types.storage import (
    CSIDriver,
    CSIDriverSpec,
    CSINode,
    CSINodeDriver,
    CSIStorageCapacity,
    VolumeAttachment,
    VolumeAttachmentSpec,
)
from ganger.interpreting.admission.claims.checks import (
    Faults,
    driver_name_faults,
    duplicate_faults,
    enum_faults,
    immutable_faults,
    items_with_paths,
    missing_field_faults,
    optional_name_faults,
)

_DRIVER_DEFAULTS = {
    "attachRequired": True,
    "fsGroupPolicy": "ReadWriteOnceWithFSType",
    "podInfoOnMount": False,
    "requiresRepublish": False,
    "seLinuxMount": False,
    "storageCapacity": False,
    "volumeLifecycleModes": ["Persistent"],
}


def csi_node_faults(node: CSINode) -> Faults:
    for at, driver in items_with_paths("spec.drivers", _drivers_of(node)):
        yield from driver_name_faults(f"{at}.name", driver.name)
        yield from missing_field_faults(at, driver, "node_id")
        if driver.allocatable is not None and (driver.allocatable.count or 0) < 0:
            yield faults.below_minimum(f"{at}.allocatable.count", driver.allocatable.count, 0)
    yield from duplicate_faults("spec.drivers", [driver.name for driver in _drivers_of(node)], ".name")


def csi_node_update_faults(node: CSINode, old: CSINode) -> Faults:
    """Validate a CSINode update: an existing driver's nodeID and topologyKeys must not change."""
    had = {driver.name: driver for driver in _drivers_of(old)}
    for at, driver in items_with_paths("spec.drivers", _drivers_of(node)):
        before = had.get(driver.name, driver)
        yield from immutable_faults(f"{at}.nodeID", driver.node_id, before.node_id)
        yield from immutable_faults(
            f"{at}.topologyKeys", driver.topology_keys or None, before.topology_keys or None
        )


def set_driver_defaults(driver: CSIDriver) -> None:
    driver.spec = CSIDriverSpec.read(_DRIVER_DEFAULTS | (driver.spec or CSIDriverSpec()).dump())


def driver_faults(driver: CSIDriver) -> Faults:
    spec = driver.spec or CSIDriverSpec()
    yield from enum_faults(
        "spec.fsGroupPolicy", spec.fs_group_policy, ("File", "None", "ReadWriteOnceWithFSType")
    )
    for mode in spec.volume_lifecycle_modes or ():
        yield from enum_faults("spec.volumeLifecycleModes", mode, ("Persistent", "Ephemeral"))


def driver_update_faults(driver: CSIDriver, old: CSIDriver) -> Faults:
    spec, before = driver.spec or CSIDriverSpec(), old.spec or CSIDriverSpec()
    yield from immutable_faults("spec.attachRequired", spec.attach_required, before.attach_required)
    yield from immutable_faults(
        "spec.volumeLifecycleModes", spec.volume_lifecycle_modes, before.volume_lifecycle_modes
    )


def storage_capacity_faults(capacity: CSIStorageCapacity) -> Faults:
    yield from label_selector_faults("nodeTopology", capacity.node_topology)
    yield from optional_name_faults(
        "storageClassName", capacity.storage_class_name or "", names.subdomain_errors
    )
    if parse_quantity(capacity.capacity or 0) < 0:
        yield faults.below_minimum("capacity", capacity.capacity, 0)


def storage_capacity_update_faults(new: CSIStorageCapacity, old: CSIStorageCapacity) -> Faults:
    yield from immutable_faults("nodeTopology", new.node_topology, old.node_topology)
    yield from immutable_faults("storageClassName", new.storage_class_name, old.storage_class_name)


def attachment_faults(attachment: VolumeAttachment) -> Faults:
    return missing_field_faults(
        "spec", attachment.spec or VolumeAttachmentSpec(), "attacher", "source", "node_name"
    )


def attachment_update_faults(new: VolumeAttachment, old: VolumeAttachment) -> Faults:
    return immutable_faults("spec", new.spec, old.spec)


def _drivers_of(node: CSINode) -> list[CSINodeDriver]:
    return [] if node.spec is None else node.spec.drivers or []
