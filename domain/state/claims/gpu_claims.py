"""What counts as a GPU under the policy `gpu`, and how many GPUs of a DRA driver each Pod claims.

The devices of a DeviceClass for GPUs appear as one more resource, `GPU_DEVICES`: a node has as many as its
ResourceSlices name, and the shape of a Pod requests as many as its claims do. So the rules that pack, order
and reserve need not know about claims. The number cannot tell whether a claim can be allocated: that is left
to DynamicResources. It refuses a Pod only on a node where such devices are reserved
(`NodeUsage.nodes_enforcing_resource`).

A Pod is counted when it is added to the State, and again when one of its claims or a DeviceClass changes.
A claim that several Pods name counts for each of them.
"""

from collections.abc import Iterable
from copy import copy
from typing import NamedTuple

from msgspec.structs import replace

from ganger.domain.caches import bounded_cache
from ganger.domain.devices.device_objects import DeviceObjects
from ganger.domain.devices.resource_claims import DeviceClassFacts
from ganger.domain.kube.gpu_names import is_gpu, is_gpu_device_class_name
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import GPU_DEVICES
from ganger.domain.objects import Pod
lazy from ganger.domain.devices.picks import cached_selector_result


class ClaimedGpus(NamedTuple):
    """The GPUs that a Pod gets through DRA beyond its requests, and the keys of its ResourceClaims."""

    gpus: int
    shape: PodShape
    claims: frozenset[str]


class GpuClaims:
    """An index of the GPUs that each Pod claims through DRA; empty without a DeviceClass for GPUs.

    It is mutable, owned by one State, and derived from it.
    """

    def __init__(self) -> None:
        self.named: tuple[str, ...] = ()
        """The setting `gpuResources`."""
        self.classes: dict[str, DeviceClassFacts] = {}
        self.most_on_a_node = 0
        """What a claim for all devices counts."""
        self.pods: dict[str, ClaimedGpus] = {}
        self.users: dict[str, set[str]] = {}
        """The keys of the Pods that name each claim."""

    def copy(self) -> GpuClaims:
        other = copy(self)
        other.pods, other.users = self.pods.copy(), {key: pods.copy() for key, pods in self.users.items()}
        return other

    def count_node_gpus(self, devices: DeviceObjects, node: str) -> int:
        """Count the GPUs in ResourceSlices that are local to `node`, not shared with other nodes."""
        return sum(
            any(
                all(cached_selector_result(selector, device)[0] is True for selector in each.selectors)
                for each in self.classes.values()
            )
            for pool in devices.pools.candidates_for_node(node)
            for device in pool.devices
            if device.reach.node_name == node
        )

    def count_pod_gpus(self, devices: DeviceObjects, pod: Pod) -> ClaimedGpus | None:
        """Count a Pod's DRA GPUs; None if it uses no DRA, or no DeviceClass is for GPUs.

        For a request with alternatives, only the first alternative counts.
        """
        if not self.classes:
            return None
        # 1. The GPUs of its claims. An entry names a claim, or one was generated for it from a template.
        generated = dict(pod.generated)
        names = (entry.claim or generated.get(entry.name) for entry in pod.spec.entries)
        claims = frozenset(f"{pod.namespace}/{name}" for name in names if name)
        claimed = sum(
            self.most_on_a_node if request.count is None else request.count
            for key in claims
            if key in devices.claims
            for request, *_ in devices.claims[key].spec.requests
            if request.device_class in self.classes and not request.admin_access
        )
        # 2. Its requests for extended resources that a DeviceClass for GPUs serves.
        served = {
            name: int(amount)
            for name, amount in (pod.spec.shape.requests if pod.spec.extended else ())
            if (serving := devices.class_for_extended_resource(name)) is not None
            and serving.name in self.classes
        }
        if not claims and not served:
            return None
        # 3. Both need devices. But `State.gpus_of` already counts a request that has the name of a GPU.
        shape = _shape_with_gpu_devices(pod.spec.shape, claimed + sum(served.values()))
        uncounted = sum(amount for name, amount in served.items() if not is_gpu(name, self.named))
        return ClaimedGpus(claimed + uncounted, shape, claims)

    def add(self, devices: DeviceObjects, pod: Pod) -> None:
        if (counted := self.count_pod_gpus(devices, pod)) is not None:
            self.pods[pod.key] = counted
            for claim in counted.claims:
                self.users.setdefault(claim, set()).add(pod.key)

    def remove(self, pod: str) -> None:
        for claim in self.pods.pop(pod).claims:
            self.users[claim].remove(pod)
            if not self.users[claim]:
                del self.users[claim]


def gpu_device_classes(
    classes: Iterable[DeviceClassFacts], named: tuple[str, ...]
) -> dict[str, DeviceClassFacts]:
    """Return the DeviceClasses whose name, or whose extended resource, is that of a GPU."""
    return {
        each.name: each
        for each in classes
        if is_gpu_device_class_name(each.name)
        or any(is_gpu(name, named) for name in (each.name, each.extended_resource or ""))
    }


@bounded_cache(1024, key_bytes=2048)
def _shape_with_gpu_devices(shape: PodShape, count: int) -> PodShape:
    if not count:
        return shape
    requests = tuple(sorted((*shape.requests, (GPU_DEVICES, count))))
    return replace(shape, requests=requests, from_devices=(GPU_DEVICES,))
