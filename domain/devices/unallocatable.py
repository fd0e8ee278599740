"""Why the claims of a Pod cannot be allocated on a node."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import takewhile

from ganger.domain.devices.allocator import MAX_STEPS, AllocationError, DeviceSearch
from ganger.domain.devices.device_objects import DeviceObjects, DeviceUsage
from ganger.domain.devices.obstacles import DeviceObstacle
from ganger.domain.devices.picks import DevicePick, DevicePicks
from ganger.domain.devices.resource_claims import DeviceRequest, ResourceClaimFacts
from ganger.domain.devices.resource_slices import Device
from ganger.domain.kube.node_facts import NodeFacts


@dataclass(frozen=True)
class UnservedRequest:
    """What `request` finds if it takes each device of the node that it can, in order.

    With constraints or counters another choice may give more `usable` devices, but not enough. Later
    devices are left out if the selectors cost more than a search may.
    """

    request: DeviceRequest
    usable: tuple[Device, ...]
    obstacles: tuple[tuple[Device, DeviceObstacle], ...]


@dataclass(frozen=True)
class Unallocatable:
    """The first request which cannot be served together with those before it, or which ends in `error`.

    `alternatives` has one entry for an `exactly` request. The devices of incomplete and invalid pools, each
    `driver/pool`, are not looked at. `served` counts the requests before it.
    """

    claim: str
    served: int
    alternatives: tuple[UnservedRequest, ...]
    incomplete_pools: tuple[str, ...]
    invalid_pools: tuple[str, ...]
    error: str | None


def why_unallocatable(
    objects: DeviceObjects, usage: DeviceUsage, claims: Sequence[ResourceClaimFacts], node: NodeFacts
) -> Unallocatable | None:
    """None if the unallocated `claims` can be allocated together. Their DeviceClasses must exist."""
    search = DeviceSearch(objects, usage, claims, node)
    try:
        if search.run() is not None:
            return None
        error, (claim, requests), before = None, search.requests[search.reached], search.before
    except AllocationError as failure:
        error, claim, requests, before = str(failure), failure.claim, (failure.request,), ()
    return Unallocatable(
        claim=claim.key,
        served=search.reached,
        alternatives=tuple(
            _unserved(DevicePicks(objects, usage, node, before), claim, one, search.devices)
            for one in requests
        ),
        incomplete_pools=tuple(str(part.pool) for part in search.pools if not part.pool.complete),
        invalid_pools=tuple(search.invalid_pools),
        error=error,
    )


def _unserved(
    picks: DevicePicks, claim: ResourceClaimFacts, request: DeviceRequest, devices: Sequence[Device]
) -> UnservedRequest:
    usable, obstacles = [], []
    for device in takewhile(lambda _: picks.steps <= MAX_STEPS, devices):
        pick = DevicePick(claim, request, device)
        # Selectors and taints come first: it does not help to free a device that the request cannot have.
        obstacle = picks.not_selected(pick) or picks.taint(pick) or picks.in_use(pick) or picks.unfit(pick)
        if obstacle is None:
            picks.push(pick)
            usable.append(device)
        else:
            obstacles.append((device, obstacle))
    return UnservedRequest(request, tuple(usable), tuple(obstacles))
