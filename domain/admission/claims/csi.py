"""CSINodes, CSIDrivers, CSIStorageCapacities and VolumeAttachments: defaults and validation.

Source: Kubernetes 1.37, pkg/apis/storage/validation.
"""

from ganger.domain.admission import faults, names
from ganger.domain.admission.api_types.meta import selector_faults
from ganger.domain.admission.api_types.storage import (
    CSIDriver,
    CSIDriverSpec,
    CSINode,
    CSINodeDriver,
    CSIStorageCapacity,
    VolumeAttachment,
    VolumeAttachmentSpec,
)
from ganger.domain.admission.claims.checks import (
    Faults,
    driver_name,
    items_at,
    one_of,
    optional_name,
    required_fields,
    unchanged,
    unique,
)
from ganger.domain.kube.quantities import parse_quantity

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
    for at, driver in items_at("spec.drivers", _drivers(node)):
        yield from driver_name(f"{at}.name", driver.name)
        yield from required_fields(at, driver, "node_id")
        if driver.allocatable is not None and (driver.allocatable.count or 0) < 0:
            yield faults.not_at_least(f"{at}.allocatable.count", driver.allocatable.count, 0)
    yield from unique("spec.drivers", [driver.name for driver in _drivers(node)], ".name")


def csi_node_change_faults(node: CSINode, old: CSINode) -> Faults:
    """Drivers can come and go. Of one that stays, only the limit can change."""
    had = {driver.name: driver for driver in _drivers(old)}
    for at, driver in items_at("spec.drivers", _drivers(node)):
        before = had.get(driver.name, driver)
        yield from unchanged(f"{at}.nodeID", driver.node_id, before.node_id)
        yield from unchanged(f"{at}.topologyKeys", driver.topology_keys or None, before.topology_keys or None)


def set_driver_defaults(driver: CSIDriver) -> None:
    driver.spec = CSIDriverSpec.read(_DRIVER_DEFAULTS | (driver.spec or CSIDriverSpec()).dump())


def driver_faults(driver: CSIDriver) -> Faults:
    spec = driver.spec or CSIDriverSpec()
    yield from one_of("spec.fsGroupPolicy", spec.fs_group_policy, ("File", "None", "ReadWriteOnceWithFSType"))
    for mode in spec.volume_lifecycle_modes or ():
        yield from one_of("spec.volumeLifecycleModes", mode, ("Persistent", "Ephemeral"))


def driver_change_faults(driver: CSIDriver, old: CSIDriver) -> Faults:
    spec, before = driver.spec or CSIDriverSpec(), old.spec or CSIDriverSpec()
    yield from unchanged("spec.attachRequired", spec.attach_required, before.attach_required)
    yield from unchanged(
        "spec.volumeLifecycleModes", spec.volume_lifecycle_modes, before.volume_lifecycle_modes
    )


def capacity_faults(made: CSIStorageCapacity) -> Faults:
    yield from selector_faults("nodeTopology", made.node_topology)
    yield from optional_name("storageClassName", made.storage_class_name or "", names.subdomain)
    if parse_quantity(made.capacity or 0) < 0:
        yield faults.not_at_least("capacity", made.capacity, 0)


def capacity_change_faults(made: CSIStorageCapacity, old: CSIStorageCapacity) -> Faults:
    yield from unchanged("nodeTopology", made.node_topology, old.node_topology)
    yield from unchanged("storageClassName", made.storage_class_name, old.storage_class_name)


def attachment_faults(made: VolumeAttachment) -> Faults:
    return required_fields("spec", made.spec or VolumeAttachmentSpec(), "attacher", "source", "node_name")


def attachment_change_faults(made: VolumeAttachment, old: VolumeAttachment) -> Faults:
    return unchanged("spec", made.spec, old.spec)


def _drivers(node: CSINode) -> list[CSINodeDriver]:
    return [] if node.spec is None else node.spec.drivers or []
