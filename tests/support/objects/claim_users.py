"""A node with GPUs and a disk, and Pods which claim them."""

from typing import Any

from support.objects.build import node, pod
from support.objects.devices import Manifest, claim, gpus, pool, resource

GPU_CLASS = resource("DeviceClass", "gpu")
GPU_NODE = (node("n1", cpu="4"), GPU_CLASS, pool(gpus(2)))
TEMPLATE = resource("ResourceClaimTemplate", "t", spec=claim("")["spec"])
FROM_TEMPLATE = [{"name": "gpu", "resourceClaimTemplateName": "t"}]


def gpu_user(name: str, of: str | None = None, **more: Any) -> Manifest:
    """A Pod which uses the ResourceClaim `of`, or else the template."""
    return pod(
        name, resourceClaims=[{"name": "gpu", "resourceClaimName": of}] if of else FROM_TEMPLATE, **more
    )


def disk_user(name: str, of: str, **more: Any) -> Manifest:
    return pod(name, volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": of}}], **more)


def delayed_class(name: str) -> Manifest:
    """A StorageClass with the provisioner `<name>.example.com`."""
    head = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": name}}
    return {**head, "provisioner": f"{name}.example.com", "volumeBindingMode": "WaitForFirstConsumer"}


def disk_claim(name: str, of_class: str) -> Manifest:
    spec = {
        "storageClassName": of_class,
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
    }
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}
