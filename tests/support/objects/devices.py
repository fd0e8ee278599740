"""Builders of slices, classes and claims, and the allocator as a function of them."""

from collections.abc import Iterable
from typing import Any

from ganger.domain.devices.allocator import AllocationError, DeviceSearch
from ganger.domain.devices.device_objects import DeviceObjects
from ganger.domain.kube.node_facts import NodeFacts

Manifest = dict[str, Any]

DRIVER = "gpu.example.com"
COSTLY = [{"cel": {"expression": "lists.range(20000).exists(x, true)"}}]
"""Selectors which are true, after nearly as many steps as one device may take."""
N1 = NodeFacts(name="n1", labels={"zone": "a"}, allocatable={})
N2 = NodeFacts(name="n2", labels={"zone": "b"}, allocatable={})


def resource(kind: str, name: str, **spec: Any) -> Manifest:
    return {"apiVersion": "resource.k8s.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def device(name: str, model: str | None = None, **fields: Any) -> Manifest:
    return {"name": name, **({"attributes": {"model": {"string": model}}} if model else {}), **fields}


def gpus(count: int) -> list[Manifest]:
    return [device(f"d{number}") for number in range(count)]


def pool(devices: Iterable[Manifest], name: str = "n1", **spec: Any) -> Manifest:
    """The only slice of a pool, by default of the node with the same name."""
    whole = {"name": name, "generation": 1, "resourceSliceCount": 1}
    spec = {"driver": DRIVER, "pool": whole, "nodeName": name, "devices": list(devices), **spec}
    return resource("ResourceSlice", name, **spec)


def model_is(model: str) -> str:
    return f'device.attributes["{DRIVER}"].model == "{model}"'


def request(model: str | None = None, **fields: Any) -> Manifest:
    selectors = [{"cel": {"expression": model_is(model)}}] if model else []
    return {"deviceClassName": "gpu", "selectors": selectors, **fields}


def claim(name: str, *requests: Manifest | list[Manifest], **devices: Any) -> Manifest:
    """Its requests are r0, r1 and so on. A list stands for the alternatives a0, a1 and so on."""
    named = [
        {"name": f"r{number}", "firstAvailable": [{"name": f"a{n}", **each} for n, each in enumerate(one)]}
        if isinstance(one, list)
        else {"name": f"r{number}", "exactly": one}
        for number, one in enumerate(requests or [request()])
    ]
    return resource("ResourceClaim", name, devices={"requests": named, **devices})


def allocated(name: str, held: str, **result: Any) -> Manifest:
    """A claim which has the device `held` of n1."""
    results = [{"request": "r0", "driver": DRIVER, "pool": "n1", "device": held, **result}]
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]}
    allocation = {"devices": {"results": results}, "nodeSelector": {"nodeSelectorTerms": [term]}}
    return {**claim(name), "status": {"allocation": allocation}}


def device_objects(*manifests: Manifest) -> DeviceObjects:
    """With the class `gpu`, which selects every device."""
    objects = DeviceObjects()
    for manifest in (resource("DeviceClass", "gpu"), *manifests):
        kind, name = manifest["kind"], manifest["metadata"]["name"]
        objects.put(kind, f"default/{name}" if kind == "ResourceClaim" else name, manifest)
    return objects


def search(
    objects: DeviceObjects, node: NodeFacts = N1, kind: type[DeviceSearch] = DeviceSearch
) -> DeviceSearch:
    """The search for all claims which are not allocated."""
    return kind(objects, objects.usage, [one for one in objects.claims.values() if not one.allocation], node)


def outcome(started: DeviceSearch) -> str | None:
    """`r0=d0 r1=d1`, the text of the error, or None."""
    try:
        picks = started.run()
    except AllocationError as error:
        return str(error)
    return None if picks is None else " ".join(f"{one.request.name}={one.device.id.name}" for one in picks)
