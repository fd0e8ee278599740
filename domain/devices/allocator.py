"""The allocator: which devices the claims of a Pod get on one node.

The search is depth first: claims, requests, alternatives and devices, each in their order. The devices of one
request are a combination, never a permutation. The first whole solution is the answer. An error in a selector
ends the search, but only if the search comes to that device. For a request with `allocationMode: All`, the
selectors are evaluated on every device before the search begins.

For example, a node has an H100 and an A100, in that order. The first request takes any GPU, and the second
needs an H100. The first request picks the H100, so the second finds no device. The search goes back, the
first request picks the A100, and the second gets the H100.

All picks are on one stack. Each request has a generator, which pushes one way to serve the request, yields,
and pops that way when it is resumed. So the stack always has one partial solution that breaks no constraint,
and a generator that ends leaves the stack as it found it.

Kubernetes tries every combination, for ten seconds at most. A replay cannot read a clock, so ganger counts
steps. Two rules save steps. They leave out only branches which have neither a solution nor an error:

- A request stops when fewer candidates are left than it needs.
- After a device has led to no solution, devices which no request can distinguish from it are not tried in its
  place.

Source: k8s.io/dynamic-resource-allocation 0.37, structured.Allocator.
"""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import takewhile

from ganger.domain.devices.cel.errors import SelectorCompileError
from ganger.domain.devices.cel.selector import compile_selector
from ganger.domain.devices.device_objects import DeviceObjects, DeviceUsage
from ganger.domain.devices.obstacles import ConstraintBroken, DeviceObstacle
from ganger.domain.devices.picks import DevicePick, DevicePicks
from ganger.domain.devices.pools import AttributeNames
from ganger.domain.devices.resource_claims import ClaimedDevices, RequestFacts, ResourceClaimFacts
from ganger.domain.devices.resource_slices import PublishedDevice
from ganger.domain.errors import GangerError
from ganger.domain.kube.node_facts import NodeFacts

MAX_DEVICES_OF_CLAIM = 32
MAX_STEPS = 200_000
"""The most device lookups in the search for one node. The work of selectors counts too."""
TIMED_OUT = "timed out trying to allocate devices"


class AllocationError(GangerError):
    """A device allocation error that aborts the Pod's attempt on all nodes, with Kubernetes' message."""

    def __init__(self, claim: ResourceClaimFacts, request: RequestFacts, text: str) -> None:
        super().__init__(text)
        self.claim = claim
        self.request = request


class DeviceSearch:
    """A depth-first search for devices that satisfy a Pod's ResourceClaims on one node.

    The claims' DeviceClasses must exist. If `run` fails, `reached` is the index of the first request that
    cannot be satisfied along with the earlier ones, and `before` has the devices first picked for those.
    """

    def __init__(
        self,
        objects: DeviceObjects,
        usage: DeviceUsage,
        claims: Sequence[ResourceClaimFacts],
        node: NodeFacts,
    ) -> None:
        self._node = node
        self._picks = DevicePicks(objects, usage, node)
        self._if_unused = DevicePicks(objects, DeviceUsage(), node)
        self._steps = 0
        self._all: dict[tuple[str, str], list[DevicePick]] = {}
        """The picks that each request for all devices needs, by claim and request."""
        self._kinds: dict[PublishedDevice, Hashable] = {}
        self.pools = objects.pools.usable_on_node(node)
        self.devices = [
            one for part in self.pools if part.pool.complete and part.valid for one in part.devices
        ]
        self.requests = [(claim, alternatives) for claim in claims for alternatives in claim.spec.requests]
        self.reached = 0
        self.before: tuple[DevicePick, ...] = ()

    @property
    def steps(self) -> int:
        return self._steps + self._picks.steps

    @property
    def invalid_pools(self) -> list[str]:
        return [str(part.pool) for part in self.pools if part.pool.complete and not part.valid]

    def run(self) -> list[DevicePick] | None:
        """Return the first set of devices that satisfies all requests, or None. Raises AllocationError."""
        self._check_claim_sizes()
        # One generator for each request which is served now. Each step of it puts its next way on the picks.
        served: list[Iterator[bool]] = []
        while len(served) < len(self.requests):
            if len(served) > self.reached:
                self.reached, self.before = len(served), tuple(self._picks.stack)
            served.append(self._try_alternatives(*self.requests[len(served)]))
            # If this request has no further way, the request before it must try its next way.
            while not next(served[-1], False):
                served.pop()
                if not served:
                    return None
        return self._picks.stack

    def _check_claim_sizes(self) -> None:
        """Raise AllocationError if a claim needs more than 32 devices even with its smallest alternatives."""
        counted: dict[str, int] = {}
        for claim, alternatives in self.requests:
            least = min(self._count_needed_devices(claim, request) for request in alternatives)
            before = counted.get(claim.key, 0)
            if before + least > MAX_DEVICES_OF_CLAIM:
                raise AllocationError(
                    claim,
                    alternatives[0],
                    f"claim {claim.key}, request {alternatives[0].name.partition('/')[0]}: "
                    f"adding {least} devices exceeds the claim limit of {MAX_DEVICES_OF_CLAIM}, "
                    f"with {before} already accounted for",
                )
            counted[claim.key] = before + least

    def _count_needed_devices(self, claim: ResourceClaimFacts, request: RequestFacts) -> int:
        return len(self._picks_for_mode_all(claim, request)) if request.count is None else request.count

    def _picks_for_mode_all(self, claim: ResourceClaimFacts, request: RequestFacts) -> list[DevicePick]:
        """Return all devices that match an `All` request. Raises if a pool is incomplete or invalid."""
        if (claim.key, request.name) not in self._all:
            needed = self._all[claim.key, request.name] = []
            for part in self.pools:
                if not (part.pool.complete and part.valid):
                    state = "invalid" if part.pool.complete else "being updated"
                    text = f"asks for all devices, but resource pool {part.pool} is currently {state}"
                    raise _allocation_error_for_request(claim, request, text)
                for pick in (DevicePick(claim, request, device) for device in part.devices):
                    self._count_step_or_time_out()
                    if self._matches_selectors(pick) and not self._if_unused.capacity_obstacle(pick):
                        needed.append(pick)
        return self._all[claim.key, request.name]

    def _try_alternatives(
        self, claim: ResourceClaimFacts, alternatives: Sequence[RequestFacts]
    ) -> Iterator[bool]:
        """Backtrack over the ways to satisfy a request, yielding True while each is on the pick stack."""
        remaining = MAX_DEVICES_OF_CLAIM - sum(pick.claim is claim for pick in self._picks.stack)
        for request in alternatives:
            if not 0 < self._count_needed_devices(claim, request) <= remaining:
                continue
            if request.count is None:
                yield from self._try_mode_all_request(self._picks_for_mode_all(claim, request))
            else:
                yield from self._try_combinations(claim, request, request.count, 0)

    def _try_mode_all_request(self, needed: Sequence[DevicePick]) -> Iterator[bool]:
        height = len(self._picks.stack)
        for pick in needed:
            self._count_step_or_time_out()
            obstacle = self._picks.in_use_obstacle(pick) or self._picks.fit_obstacle(pick)
            if isinstance(obstacle, ConstraintBroken):
                text = f"cannot add device {pick.device.id} because a claim constraint would not be satisfied"
                raise _allocation_error_for_request(pick.claim, pick.request, text)
            if obstacle:
                break
            self._picks.push(pick)
        else:
            yield True
        while len(self._picks.stack) > height:
            self._picks.pop()

    def _try_combinations(
        self, claim: ResourceClaimFacts, request: RequestFacts, count: int, start: int
    ) -> Iterator[bool]:
        """Backtrack over the choices of `count` devices from index `start` on, yielding True for each."""
        picks = self._picks
        failed: set[Hashable] = set()
        for index in range(start, len(self.devices)):
            self._count_step_or_time_out()
            pick = DevicePick(claim, request, self.devices[index])
            if failed and self._interchangeable_device_key(pick.device) in failed:
                continue
            if picks.in_use_obstacle(pick) or not self._matches_selectors(pick) or picks.fit_obstacle(pick):
                continue
            picks.push(pick)
            if count == 1:
                yield True
            else:
                # Only later devices follow, so each set of devices is tried in one order.
                yield from self._try_combinations(claim, request, count - 1, index + 1)
            picks.pop()
            # This device has led to no solution. The module's two rules now save steps.
            if count > 1 and self._has_too_few_devices(claim, request, count, index + 1):
                return
            failed.add(self._interchangeable_device_key(pick.device))

    def _matches_selectors(self, pick: DevicePick) -> bool:
        refusal = self._picks.selector_obstacle(pick)
        if refusal is not None and refusal.error is not None:
            owner = f"class {refusal.device_class}" if refusal.device_class else f"claim {pick.claim.key}"
            text = f"{owner}: selector #{refusal.index} on device {pick.device.id}: {refusal.error}"
            raise AllocationError(pick.claim, pick.request, text)
        return refusal is None

    def _has_too_few_devices(
        self, claim: ResourceClaimFacts, request: RequestFacts, count: int, start: int
    ) -> bool:
        """Return whether fewer than `count` usable devices remain from index `start` on.

        Selectors cannot raise an error here: the search has already evaluated them on these devices.
        """
        for device in self.devices[start:]:
            self._count_step_or_time_out()
            pick = DevicePick(claim, request, device)
            count -= not (
                self._picks.in_use_obstacle(pick)
                or self._picks.selector_obstacle(pick)
                or self._picks.fit_obstacle(pick)
            )
            if count == 0:
                return False
        return True

    def _interchangeable_device_key(self, device: PublishedDevice) -> Hashable:
        """A value which is equal for devices that can take each other's place in every solution."""
        if self._all or not self._picks.is_unused(device):  # errors of "all" depend on the order of devices
            return device
        if device not in self._kinds:
            picks = (DevicePick(claim, one, device) for claim, requests in self.requests for one in requests)
            self._kinds[device] = (
                device.counters and (device.id.pool_id, device.counters),
                device.shared and repr(device.manifest.get("capacity")),
                *map(self._obstacle_and_attributes, picks),
            )
        return self._kinds[device]

    def _obstacle_and_attributes(self, pick: DevicePick) -> Hashable:
        """Return why a request cannot use a free device, if so, and the attributes that constraints read."""
        self._count_step_or_time_out()
        obstacle = (
            self._picks.selector_obstacle(pick)
            or self._picks.capacity_obstacle(pick)
            or self._picks.taint_obstacle(pick)
        )
        return obstacle, *(pick.device.attribute(one.attribute) for one in pick.claim.spec.constraints)

    def _count_step_or_time_out(self) -> None:
        self._steps += 1
        if self.steps > MAX_STEPS:
            claim, alternatives = self.requests[self.reached]
            raise AllocationError(claim, alternatives[0], f"node {self._node.name}: {TIMED_OUT}")


def _allocation_error_for_request(
    claim: ResourceClaimFacts, request: RequestFacts, text: str
) -> AllocationError:
    return AllocationError(
        claim, request, f"claim {claim.key}, request {request.name.rpartition('/')[2]}: {text}"
    )


# Which nodes are equal for the allocator, so that one search answers for all of them.
#
# Nodes of one type have the same devices, but for strings such as `uuid`, which claims rarely read. A search
# sees nothing of a node but its pools, their use and the DeviceTaintRules for them. Names of nodes and pools
# appear only in its texts and in its picks.


def attributes_read_by(specs: Iterable[ClaimedDevices], objects: DeviceObjects) -> AttributeNames:
    """Return the device attribute names, qualified and bare, that the claims read; None if unknown."""
    names: set[str] = set()
    for spec in specs:
        names.update(constraint.attribute for constraint in spec.constraints)
        for request in (one for alternatives in spec.requests for one in alternatives):
            for expression in (*objects.classes[request.device_class].selectors, *request.selectors):
                if (read := _attributes_read_by_selector(expression)) is None:
                    return None
                names |= read
    return frozenset(names | {name.rpartition("/")[2] for name in names})


def _attributes_read_by_selector(expression: str) -> AttributeNames:
    try:
        return compile_selector(expression).attributes_read
    except SelectorCompileError:  # the search reports it, on any device
        return frozenset()


def node_equivalence_key(
    node: NodeFacts, read: AttributeNames, objects: DeviceObjects, usage: DeviceUsage
) -> Hashable:
    """Return a cache key that is equal for nodes on which device allocation has the same result."""
    key: list[Hashable] = []
    for pool in (one.restricted_to_node_slices(node) for one in objects.pools.candidates_for_node(node.name)):
        if any(reached := pool.reachable_flags(node)):
            rules = [name for name, rule in objects.taint_rules.items() if rule.applies_to(pool.id)]
            key.append((pool.digest(read), reached, usage.of_pool(pool.id).usage_signature, *rules))
    return tuple(key)


# Why the claims of a Pod cannot be allocated on a node.


@dataclass(frozen=True)
class UnservedRequest:
    """A device request that failed: the devices that it could use, and why it cannot use each other one.

    With constraints or shared counters, another choice might give more usable devices, but still too few. The
    lists are cut short if evaluating the selectors exceeds the step limit.
    """

    request: RequestFacts
    usable: tuple[PublishedDevice, ...]
    obstacles: tuple[tuple[PublishedDevice, DeviceObstacle], ...]


@dataclass(frozen=True)
class Unallocatable:
    """Why a Pod's claims cannot be allocated on a node: the first request that fails or raises an error.

    `served` counts the requests satisfied before it. `alternatives` has one entry per subrequest, or a single
    one for an `exactly` request. The incomplete and invalid pools, named `driver/pool`, were not searched.
    """

    claim: str
    served: int
    alternatives: tuple[UnservedRequest, ...]
    incomplete_pools: tuple[str, ...]
    invalid_pools: tuple[str, ...]
    error: str | None


def find_why_unallocatable(
    objects: DeviceObjects, usage: DeviceUsage, claims: Sequence[ResourceClaimFacts], node: NodeFacts
) -> Unallocatable | None:
    """Return why `claims` cannot be allocated together; None if they can. Their classes must exist."""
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
            _diagnose_request(DevicePicks(objects, usage, node, before), claim, one, search.devices)
            for one in requests
        ),
        incomplete_pools=tuple(str(part.pool) for part in search.pools if not part.pool.complete),
        invalid_pools=tuple(search.invalid_pools),
        error=error,
    )


def _diagnose_request(
    picks: DevicePicks, claim: ResourceClaimFacts, request: RequestFacts, devices: Sequence[PublishedDevice]
) -> UnservedRequest:
    usable, obstacles = [], []
    for device in takewhile(lambda _: picks.steps <= MAX_STEPS, devices):
        pick = DevicePick(claim, request, device)
        # Selectors and taints come first: it does not help to free a device that the request cannot have.
        obstacle = (
            picks.selector_obstacle(pick)
            or picks.taint_obstacle(pick)
            or picks.in_use_obstacle(pick)
            or picks.fit_obstacle(pick)
        )
        if obstacle is None:
            picks.push(pick)
            usable.append(device)
        else:
            obstacles.append((device, obstacle))
    return UnservedRequest(request, tuple(usable), tuple(obstacles))
