"""Manifests of volumes, claims and CSI objects for tests. Sizes are in Gi."""

from typing import Any

from ganger.domain.volumes.facts import NO_PROVISIONER
from ganger.domain.volumes.topology import HOSTNAME, ZONE
from ganger.testing.manifests import Manifest, group, node, pod

DRIVER = "ebs.csi.aws.com"


def host(name: str, **fields: Any) -> Manifest:
    """A node in the zone that the first letter of its name says."""
    return node(name, labels={HOSTNAME: name, ZONE: name[0]}, **fields)


def user(name: str, *claims: str, **fields: Any) -> Manifest:
    volumes = [{"name": each, "persistentVolumeClaim": {"claimName": each}} for each in claims]
    return pod(name, volumes=volumes, **fields)


def gang(*claims: str, **fields: Any) -> list[Manifest]:
    """The gang `g`, with one member for each of `claims`."""
    members = [user(f"g-{number}", each, group="g", **fields) for number, each in enumerate(claims)]
    return [group("g", len(claims)), *members]


def claim(name: str, of: str = "", size: int = 10, **spec: Any) -> Manifest:
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": f"{size}Gi"}},
        "storageClassName": of,
        **spec,
    }
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}


def volume(name: str, of: str = "", size: int = 10, *, at: str = "", **spec: Any) -> Manifest:
    """`at` is a zone, which has one letter, or a node."""
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": f"{size}Gi"},
        "csi": {"driver": DRIVER, "volumeHandle": name},
        "storageClassName": of,
        **spec,
    }
    if at:
        required = {"key": ZONE if len(at) == 1 else HOSTNAME, "operator": "In", "values": [at]}
        spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [{"matchExpressions": [required]}]}}
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}


def disk(name: str, at: str = "", **spec: Any) -> list[Manifest]:
    """A claim, and the volume `pv-<name>` that it names."""
    return [volume(f"pv-{name}", at=at, **spec), claim(name, volumeName=f"pv-{name}", **spec)]


def storage(kind: str, name: str, **fields: Any) -> Manifest:
    return {"apiVersion": "storage.k8s.io/v1", "kind": kind, "metadata": {"name": name}, **fields}


def storage_class(name: str, provisioner: str = DRIVER, *, delayed: bool = True, zones: str = "") -> Manifest:
    mode = "WaitForFirstConsumer" if delayed else "Immediate"
    allowed = [{"matchLabelExpressions": [{"key": ZONE, "values": [zone]}]} for zone in zones]
    return storage(
        "StorageClass", name, provisioner=provisioner, volumeBindingMode=mode, allowedTopologies=allowed
    )


def local_class() -> Manifest:
    return storage_class("local", NO_PROVISIONER)


def limit(name: str, count: int) -> Manifest:
    return storage(
        "CSINode", name, spec={"drivers": [{"name": DRIVER, "nodeID": name, "allocatable": {"count": count}}]}
    )


def attachment(name: str, on: str) -> Manifest:
    """That of the volume of `disk(name)`."""
    spec = {"attacher": DRIVER, "nodeName": on, "source": {"persistentVolumeName": f"pv-{name}"}}
    return storage("VolumeAttachment", f"csi-{name}", spec=spec)


def with_metadata(manifest: Manifest, **fields: Any) -> Manifest:
    return {**manifest, "metadata": {**manifest["metadata"], **fields}}
