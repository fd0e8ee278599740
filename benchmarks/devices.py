"""Decide for a gang whose Pods each claim one GPU."""

import gc
import statistics
import time
import uuid
from typing import Any

from benchmarks.harness import Row, sized
from benchmarks.workbench import scratch_store
from ganger.domain.cycle import decide
from ganger.domain.events import DevicesAllocated
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from ganger.testing.manifests import Manifest, group, node, topology_constraint
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cluster import Cluster

NODES = sized(1_000, tiny=4)
GPUS = 8
PODS = sized(64, tiny=4)
RACKS = sized(50, tiny=2)
RUNS = sized(7, tiny=1)
DRIVER = "gpu.nvidia.com"
RESOURCE_API = "resource.k8s.io/v1"


def measure() -> list[Row]:
    """Cold is the first decision which looks at the slices. Warm is the same decision again."""
    gangs = {
        f"decide for {PODS} Pods with a claim each, on {NODES:,} nodes of {GPUS} GPUs": _waiting_gang(),
        "the same, each also with a device that all nodes can use": _waiting_gang(with_channel=True),
        f"the same in one of {RACKS} racks": _waiting_gang(**topology_constraint("rack")),
    }
    return [row for what, state in gangs.items() for row in _cold_and_warm(what, state)]


def _cold_and_warm(what: str, state: State) -> list[Row]:
    copies = (copy_state(state) for _ in range(RUNS))
    runs = [(_decide_ms(copy), _decide_ms(copy)) for copy in copies]
    return [
        Row("P38", f"{what}: {when}", "cpu time", taken, " ms")
        for when, taken in zip(("cold", "warm"), map(statistics.median, zip(*runs, strict=True)), strict=True)
    ]


def _decide_ms(state: State) -> float:
    gc.collect()
    began = time.process_time()
    decision = decide(state, VIRTUAL_START_US)
    taken = time.process_time() - began
    assert decision is not None
    assert sum(isinstance(payload, DevicesAllocated) for payload in decision.payloads) == PODS
    return taken * 1000


def _waiting_gang(*, with_channel: bool = False, **of_group: Any) -> State:
    whole = f'device.driver == "{DRIVER}" && device.attributes["{DRIVER}"].type == "gpu"'
    manifests = [
        _object(RESOURCE_API, "DeviceClass", "gpu", selectors=[{"cel": {"expression": whole}}]),
        *(_channels() if with_channel else ()),
        group("train", PODS, **of_group),
        *(each for number in range(NODES) for each in _node(f"node-{number:04}", number % RACKS)),
        *(each for number in range(PODS) for each in _member(f"train-{number:02}", with_channel)),
    ]
    with scratch_store() as store:
        cluster = Cluster.open(store, "gpus", clock=VirtualClock(VIRTUAL_START_US))
        cluster.apply(manifests)
    return cluster.state


def _object(api_version: str, kind: str, name: str, **spec: object) -> Manifest:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def _channels() -> list[Manifest]:
    """Devices that all nodes can use, and their class."""
    driver, pool = "example.com", {"name": "channels", "generation": 1, "resourceSliceCount": 1}
    selectors = [{"cel": {"expression": f'device.driver == "{driver}"'}}]
    devices = [{"name": f"channel-{number}"} for number in range(PODS)]
    return [
        _object(RESOURCE_API, "DeviceClass", "channel", selectors=selectors),
        _object(
            RESOURCE_API,
            "ResourceSlice",
            "channels",
            driver=driver,
            pool=pool,
            allNodes=True,
            devices=devices,
        ),
    ]


def _node(name: str, rack: int) -> list[Manifest]:
    pool = {"name": name, "generation": 1, "resourceSliceCount": 1}
    devices = [_gpu(name, number) for number in range(GPUS)]
    return [
        node(name, cpu="96", memory="1Ti", labels={"rack": f"rack-{rack}"}),
        _object(
            RESOURCE_API, "ResourceSlice", name, driver=DRIVER, pool=pool, nodeName=name, devices=devices
        ),
    ]


def _gpu(host: str, number: int) -> Manifest:
    attributes = {
        "type": {"string": "gpu"},
        "uuid": {"string": f"GPU-{uuid.uuid5(uuid.NAMESPACE_OID, f'{host}/{number}')}"},
        "productName": {"string": "NVIDIA H100 80GB HBM3"},
        "brand": {"string": "Nvidia"},
        "architecture": {"string": "Hopper"},
        "cudaComputeCapability": {"version": "9.0.0"},
        "driverVersion": {"version": "580.159.4"},
        "cudaDriverVersion": {"version": "13.0.0"},
        "resource.kubernetes.io/pcieRoot": {"string": f"pci0000:{number // 2:02}"},
    }
    return {"name": f"gpu-{number}", "attributes": attributes, "capacity": {"memory": {"value": "80Gi"}}}


def _member(name: str, with_channel: bool) -> list[Manifest]:
    large = f'device.capacity["{DRIVER}"].memory.compareTo(quantity("40Gi")) >= 0'
    request = {
        "name": "gpu",
        "exactly": {"deviceClassName": "gpu", "selectors": [{"cel": {"expression": large}}]},
    }
    channels = [{"name": "channel", "exactly": {"deviceClassName": "channel"}}] if with_channel else []
    resources = {"requests": {"cpu": "8", "memory": "64Gi"}, "claims": [{"name": "gpu"}]}
    spec = {
        "schedulingGroup": {"podGroupName": "train"},
        "resourceClaims": [{"name": "gpu", "resourceClaimName": name}],
        "containers": [{"name": "main", "image": "app", "resources": resources}],
    }
    claim = _object(RESOURCE_API, "ResourceClaim", name, devices={"requests": [request, *channels]})
    return [claim, _object("v1", "Pod", name, **spec)]
