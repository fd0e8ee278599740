"""Counts the DRA devices that waiting Pods request, where a count is as exact as the allocator.

That is so if any free devices that match a request will do, and each serves one Pod on one node:

- Each Pod has claims of its own, for a fixed number of devices, without constraints or alternatives.
- Each matching device is on one node, is not shared or partitioned, and matches only one of the resources.
- Each matching device is free, or one bound Pod uses it. So it is free when that Pod has ended.

Otherwise there is no count, and `ganger/explaining/misfits/devices.py` says what the allocator has found.
"""

from collections import Counter
from collections.abc import Hashable, Iterator, Sequence

import numpy as np
from msgspec.structs import replace

from ganger.domain.devices.allocations import DeviceId
from ganger.domain.devices.allocator import MAX_STEPS, attributes_read_by, node_equivalence_key
from ganger.domain.devices.device_objects import DeviceObjects, DeviceUsage
from ganger.domain.devices.picks import DevicePick, DevicePicks
from ganger.domain.devices.resource_claims import ClaimedDevices, RequestFacts, ResourceClaimFacts
from ganger.domain.devices.resource_slices import PublishedDevice
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.resources import GPU_DEVICES
from ganger.domain.nodes.node_columns import AmountArray
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.plugins.claims.dynamic_resources import DynamicResources
from ganger.domain.nodes.plugins.node_affinity import NodeAffinityPlugin
from ganger.domain.objects import Pod
from ganger.domain.state.claims.gpu_claims import gpu_device_classes
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import unread_device_kinds
from ganger.explaining.misfits.missing_drivers import nodes_without_driver
from ganger.interpreting.findings.shortage import NodesWithTrait
from ganger.interpreting.findings.shortage_resources import device_resource


class DeviceSupply:
    """The `devices` that a request accepts, each with the row of its node."""

    def __init__(
        self,
        devices: dict[DeviceId, int],
        node_count: int,
        faulty: Sequence[NodesWithTrait],
        *,
        are_gpus: bool,
    ) -> None:
        self.faulty = faulty
        self.devices = devices
        self._are_gpus = are_gpus
        self.total: AmountArray = np.bincount(list(devices.values()), minlength=node_count)

    def users(self, state: State) -> dict[str, int]:
        return Counter(pod.key for pod in self.user_of_each_used_device(state) if pod is not None)

    def user_of_each_used_device(self, state: State) -> Iterator[Pod | None]:
        """Yield None for a device whose claim is not reserved for exactly one bound Pod."""
        for device in self.devices:
            for user in state.devices.usage.users_of(device):
                yield _only_consumer(state, state.devices.claims[user.claim])

    def limit_in(self, usage: NodeUsage) -> AmountArray:
        column = usage.columns.column.get(GPU_DEVICES)
        if column is None or not self._are_gpus:
            return self.total
        return np.where(usage.nodes_enforcing_resource(column), usage.free(column), self.total)


def device_supplies(state: State, pods: Sequence[Pod]) -> dict[str, DeviceSupply] | None:
    """Return the devices for the waiting `pods`, by resource name; None if they cannot be counted."""
    if (requests := _requests_by_resource(state, pods)) is None:
        return None
    if not requests:
        return {}
    columns = state.nodes.current_columns()
    shapes = {pod.spec.shape for pod in pods if pod.spec.entries}
    refused = np.logical_and.reduce([NodeAffinityPlugin().refused_nodes(columns, each) for each in shapes])
    selected = {row: columns.facts[row] for row in np.flatnonzero(~refused).tolist()}
    gpu_classes = gpu_device_classes(state.devices.classes.values(), state.gpu_claims.named)
    supplies: dict[str, DeviceSupply] = {}
    for resource, request in requests.items():
        # If no device matches, the selector or the taint that rejects them says more than a count.
        if not (devices := _matching_devices(state.devices, request, selected)):
            return None
        faulty = _nodes_without_driver(state.devices, devices, selected)
        supply = DeviceSupply(devices, len(columns), faulty, are_gpus=request.device_class in gpu_classes)
        has_other_users = any(pod is None for pod in supply.user_of_each_used_device(state))
        overlaps = any(not devices.keys().isdisjoint(other.devices) for other in supplies.values())
        if has_other_users or overlaps:
            return None
        supplies[resource] = supply
    return supplies


def requested_devices(state: State, pod: Pod) -> list[RequestFacts] | None:
    """Return the requests of all the Pod's claims; None unless each is for a number of devices of its own."""
    claimant = state.claimant_of(pod)
    names = claimant.claim_names_by_entry()
    requests = []
    for entry in claimant.entries:
        is_of_group = claimant.group is not None and entry in claimant.group.entries
        if is_of_group or entry.template is None:
            return None
        if names.get(entry.name, "") is None:
            continue  # the Pod needs no claim for this entry
        claim = state.devices.claims.get(f"{pod.namespace}/{names.get(entry.name)}")
        spec = claim.spec if claim else state.devices.templates.get(f"{pod.namespace}/{entry.template}")
        keeps_devices = claim is not None and claim.allocation is not None and pod.node is None
        if spec is None or spec.constraints or keeps_devices:
            return None
        for request, *alternatives in spec.requests:
            if alternatives or request.count is None or request.admin_access:
                return None
            requests.append(request)
    return requests


def resource_of_request(request: RequestFacts) -> str:
    return device_resource(request.device_class, is_narrowed=bool(request.selectors or request.capacity))


def _requests_by_resource(state: State, pods: Sequence[Pod]) -> dict[str, RequestFacts] | None:
    """Return a request for one device of each resource; None if the Pods' requests cannot be counted."""
    if any(state.requests_served_by_devices(spec) for spec in {pod.spec for pod in pods}):
        return None  # a device plugin serves these requests on some nodes, and DRA on others
    claiming = [pod for pod in pods if pod.spec.entries]
    filters = (DynamicResources.name, NodeAffinityPlugin.name)
    if claiming and not all(map(state.profile_for(pods).has_filter, filters)):
        return None
    by_resource: dict[str, RequestFacts] = {}
    for pod in claiming:
        if any(unread_device_kinds(state, pod)) or (requests := requested_devices(state, pod)) is None:
            return None
        for request in requests:
            single = replace(request, name="", count=1)
            is_like_the_others = by_resource.setdefault(resource_of_request(request), single) == single
            if not is_like_the_others or request.device_class not in state.devices.classes:
                return None
    return by_resource


def _matching_devices(
    objects: DeviceObjects, request: RequestFacts, nodes: dict[int, NodeFacts]
) -> dict[DeviceId, int] | None:
    """Return the devices that `request` accepts, with their rows; None if one of them cannot be counted."""
    claim = ResourceClaimFacts(key="", spec=ClaimedDevices(requests=((request,),)))
    attributes = attributes_read_by([claim.spec], objects)
    unused = DeviceUsage()
    positions: dict[Hashable, list[int] | None] = {}  # selectors are slow, so equal nodes share their results
    matching = {}
    for row, node in nodes.items():
        pools = objects.pools.usable_on_node(node)
        if not all(each.pool.complete and each.valid for each in pools):
            return None
        devices = [device for each in pools for device in each.devices]
        key = node_equivalence_key(node, attributes, objects, unused)
        if key not in positions:
            picks = [DevicePick(claim, request, device) for device in devices]
            positions[key] = _accepted_positions(DevicePicks(objects, unused, node), picks)
        if (accepted := positions[key]) is None:
            return None
        for device in (devices[position] for position in accepted):
            if not _serves_one_pod_on(device, node):
                return None
            matching[device.id] = row
    return matching


def _nodes_without_driver(
    objects: DeviceObjects, devices: dict[DeviceId, int], nodes: dict[int, NodeFacts]
) -> list[NodesWithTrait]:
    def needed_drivers(node: NodeFacts) -> list[str]:
        return sorted({device.driver for device, row in devices.items() if nodes[row] is node})

    facts = list(nodes.values())
    return list(nodes_without_driver(objects.pools, facts, facts, needed_drivers))


def _accepted_positions(rules: DevicePicks, picks: Sequence[DevicePick]) -> list[int] | None:
    """Return the positions of the `picks` that are allowed; None if a selector fails or takes too long."""
    accepted = []
    for position, pick in enumerate(picks):
        refusal = rules.selector_obstacle(pick)
        if (refusal is not None and refusal.error) or rules.steps > MAX_STEPS:
            return None
        if not (refusal or rules.taint_obstacle(pick) or rules.capacity_obstacle(pick)):
            accepted.append(position)
    return accepted


def _serves_one_pod_on(device: PublishedDevice, node: NodeFacts) -> bool:
    return device.reach.node_name == node.name and not (device.shared or device.counters)


def _only_consumer(state: State, claim: ResourceClaimFacts) -> Pod | None:
    if len(claim.reserved_for) != 1 or claim.reserved_for[0].resource != POD.plural:
        return None
    pod = state.pods.get(f"{claim.key.partition('/')[0]}/{claim.reserved_for[0].name}")
    return pod if pod is not None and pod.node is not None and not pod.terminal else None
