"""Nodes that divide their cards in different ways, and jobs that ask for a part."""

from collections.abc import Mapping
from fractions import Fraction
from typing import NamedTuple

from support.objects import devices
from support.objects.build import Manifest
from support.objects.job_objects import new_job, owned
from support.questions.creating import CREATED, spec_of, thing

GPU = "nvidia.com/gpu"
_NONE: Mapping[str, object] = {}


class GpuSharing(NamedTuple):
    """A way to offer `cards`, and the spec and annotations of a Pod that has `each` of them."""

    cards: int
    each: Fraction
    offers: Mapping[str, object] = _NONE
    labels: Mapping[str, object] = _NONE
    limits: Mapping[str, object] = _NONE
    spec: Mapping[str, object] = _NONE
    annotations: Mapping[str, object] = _NONE
    is_shared: bool = False

    def of(self, pods: int) -> Fraction:
        return self.each * (min(pods, 1) if self.is_shared else pods)


_KAI = {"schedulerName": "kai-scheduler"}
_MIG, _CORE = "nvidia.com/mig-1g.10gb", "aws.amazon.com/neuroncore"
WAYS = {
    "whole": GpuSharing(8, Fraction(2), {GPU: "8"}, limits={GPU: "2"}),
    "mig": GpuSharing(2, Fraction(1, 7), {_MIG: "14"}, limits={_MIG: "1"}),
    "mig-single": GpuSharing(
        3, Fraction(3, 7), {GPU: "7"}, {f"{GPU}.product": "A100-SXM4-80GB-MIG-3g.40gb"}, {GPU: "1"}
    ),
    "time-slices": GpuSharing(
        2, Fraction(1, 4), {GPU: "8"}, {f"{GPU}.replicas": "4", f"{GPU}.product": "T4-SHARED"}, {GPU: "1"}
    ),
    "fraction": GpuSharing(4, Fraction(3, 10), {GPU: "4"}, spec=_KAI, annotations={"gpu-fraction": "0.3"}),
    "fractions": GpuSharing(
        8,
        Fraction(1),
        {GPU: "8"},
        spec=_KAI,
        annotations={"gpu-fraction": "0.5", "gpu-fraction-num-devices": "2"},
    ),
    "memory": GpuSharing(
        4,
        Fraction(1, 8),
        {GPU: "4"},
        {f"{GPU}.memory": "16000"},
        spec=_KAI,
        annotations={"gpu-memory": "2000"},
    ),
    "claims": GpuSharing(
        8, Fraction(2), spec={"resourceClaims": [{"name": "gpu", "resourceClaimTemplateName": "two"}]}
    ),
    "shared-claim": GpuSharing(8, Fraction(2), is_shared=True),
    "neuron": GpuSharing(4, Fraction(1, 2), {_CORE: "8", "aws.amazon.com/neuron": "4"}, limits={_CORE: "1"}),
    "uinput": GpuSharing(
        0, Fraction(0), {"smarter-devices/uinput": "8"}, limits={"smarter-devices/uinput": "1"}
    ),
}


def node_objects(way: str) -> list[Manifest]:
    """The node that is named as the `way`, with what its claims need."""
    has = {"cpu": "64", "memory": "64Gi", "pods": "110", **WAYS[way].offers}
    node = thing("Node", way, namespace="", status={"allocatable": has})
    node["metadata"]["labels"] = {"way": way, **WAYS[way].labels}
    if "claim" not in way:
        return [node]
    template = _in_team(devices.resource("ResourceClaimTemplate", "two", spec=_two_gpu_claim("")["spec"]))
    return [node, devices.resource("DeviceClass", "gpu"), devices.pool(devices.gpus(8), way), template]


def job_with(way: str, name: str, count: int, *phases: str, **fields: object) -> list[Manifest]:
    """A Job of `count` Pods for that node. Those that exist are Unbound, or in a phase on the node."""
    how = WAYS[way]
    spec = spec_of({"cpu": "1"}, how.limits, nodeSelector={"way": way}, **how.spec)
    if how.is_shared:
        spec["resourceClaims"] = [{"name": "gpu", "resourceClaimName": name}]
    template = {"metadata": {"annotations": how.annotations}, "spec": spec}
    job = new_job("Job", name, template=template, parallelism=count, completions=count, **fields)
    found = [job, *([_in_team(_two_gpu_claim(name))] if how.is_shared else [])]
    for index, phase in enumerate(phases):
        is_bound = phase != "Unbound"
        status = {"phase": phase, "startTime": CREATED} if is_bound else {"phase": "Pending"}
        pod = thing(
            "Pod", f"{name}-{index}", spec=spec | ({"nodeName": way} if is_bound else {}), status=status
        )
        pod["metadata"]["annotations"] = dict(how.annotations)
        found.append(owned(pod, job))
    return found


def _two_gpu_claim(name: str) -> Manifest:
    return devices.claim(name, devices.request(count=2))


def _in_team(manifest: Manifest) -> Manifest:
    manifest["metadata"]["namespace"] = "team"
    return manifest
