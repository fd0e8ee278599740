"""One small, valid object of each kind that the strategies do not generate, for `situations.py`.

The objects of one call have the same `name`, by which they refer to each other.
"""

from typing import Any, Final

from ganger.domain.kube import kinds
from ganger.testing.manifests import Manifest

_DISK: Final = {"storage": "1Gi"}


def volume_objects(name: str, node: str) -> list[Manifest]:
    """Return a PersistentVolumeClaim, and a driver on `node` that provisions it once a Pod has its node."""
    other_volume = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": _DISK,
        "csi": {"driver": name, "volumeHandle": name},
    }
    attachment = {"attacher": name, "nodeName": node, "source": {"persistentVolumeName": name}}
    return [
        _manifest(kinds.STORAGE_CLASS, name, provisioner=name, volumeBindingMode="WaitForFirstConsumer"),
        _manifest(kinds.CSI_DRIVER, name, spec={"storageCapacity": True}),
        _manifest(kinds.CSI_NODE, node, spec={"drivers": [{"name": name, "nodeID": node}]}),
        _manifest(kinds.CSI_STORAGE_CAPACITY, name, storageClassName=name, nodeTopology={}, capacity="1Ti"),
        _manifest(kinds.PERSISTENT_VOLUME, name, spec=other_volume),
        _manifest(kinds.VOLUME_ATTACHMENT, name, spec=attachment),
        _manifest(kinds.PERSISTENT_VOLUME_CLAIM, name, spec=volume_claim_spec(name)),
    ]


def volume_claim_spec(storage_class: str) -> Manifest:
    return {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": _DISK},
        "storageClassName": storage_class,
    }


def device_objects(name: str, node: str) -> list[Manifest]:
    """Return a ResourceClaimTemplate for one device, and two devices on `node`, of which one is tainted."""
    driver = "gpu.example.com"
    devices = {
        "driver": driver,
        "nodeName": node,
        "pool": {"name": name, "generation": 1, "resourceSliceCount": 1},
        "devices": [{"name": "broken"}, {"name": "sound"}],
    }
    taint = {
        "deviceSelector": {"driver": driver, "pool": name, "device": "broken"},
        "taint": {"key": "repair", "effect": "NoSchedule"},
    }
    claim = {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": name}}]}}
    return [
        _manifest(kinds.DEVICE_CLASS, name, spec={}),
        _manifest(kinds.RESOURCE_SLICE, name, spec=devices),
        _manifest(kinds.DEVICE_TAINT_RULE, name, spec=taint),
        _manifest(kinds.RESOURCE_CLAIM_TEMPLATE, name, spec={"spec": claim}),
    ]


def namespace_and_workload(name: str) -> list[Manifest]:
    template = {"name": "leaf", "schedulingPolicy": {"basic": {}}}
    return [
        _manifest(kinds.NAMESPACE, name),
        _manifest(kinds.WORKLOAD, name, spec={"podGroupTemplates": [template]}),
    ]


def _manifest(kind: kinds.Kind, name: str, **fields: Any) -> Manifest:
    metadata = {"name": name, "namespace": "default"} if kind.namespaced else {"name": name}
    return {"apiVersion": kind.api_version, "kind": kind.name, "metadata": metadata, **fields}
