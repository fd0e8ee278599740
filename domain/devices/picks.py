"""The devices that a search has chosen so far, the rules for choosing one more, and the allocation.

Each rule returns an obstacle or None. So the allocator and its explanation use the same rules.
"""

import hashlib
from collections.abc import Iterable, Mapping, Sequence
from fractions import Fraction
from math import ceil
from typing import Any, NamedTuple

from ganger.domain.devices.allocations import AllocatedDevice, Allocation
from ganger.domain.devices.cel.errors import SelectorCompileError, SelectorRuntimeError
from ganger.domain.devices.cel.selector import compile_selector
from ganger.domain.devices.cel.view import DeviceView, device_view
from ganger.domain.devices.device_objects import DeviceObjects, DeviceUsage
from ganger.domain.devices.obstacles import (
    CapacityShort,
    ConstraintBroken,
    CounterShort,
    DeviceInUse,
    DeviceObstacle,
    DeviceTainted,
    NotSelected,
    ShareNotAllowed,
)
from ganger.domain.devices.resource_claims import RequestFacts, ResourceClaimFacts
from ganger.domain.devices.resource_slices import CounterId, PoolId, PublishedDevice
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import NODE_NAME_FIELD, SelectorTerm, equals_requirement
from ganger.domain.kube.quantities import canonical_quantity, format_in_notation_of, parse_quantity
from ganger.domain.kube.taints import NO_EXECUTE, NO_SCHEDULE, is_taint_tolerated
from ganger.domain.kube.uids import unpack_uid

_SELECTOR_STEPS = 10
"""So many steps of a selector take about as long as one step of a search."""

_MAX_CACHED_ANSWERS = 32


class DevicePick(NamedTuple):
    claim: ResourceClaimFacts
    request: RequestFacts
    device: PublishedDevice

    @property
    def consumed_by_capacity_name(self) -> dict[str, str | None]:
        """The quantity that the request would consume of each of the device's capacities, sorted by name.

        A quantity is None if the `requestPolicy` forbids it. For a device that is not shared, these are the
        requested quantities.
        """
        requested = dict(self.request.capacity)
        if not self.device.shared:
            return {**requested}
        capacities = sorted((self.device.manifest.get("capacity") or {}).items())
        return {
            name: capacity_consumed_by_share(capacity, requested.get(name)) for name, capacity in capacities
        }


class DevicePicks:
    """A stack of the devices tentatively chosen for one Pod's claims on a node, for backtracking."""

    def __init__(
        self, objects: DeviceObjects, usage: DeviceUsage, node: NodeFacts, picks: Iterable[DevicePick] = ()
    ) -> None:
        self._objects = objects
        self._usage = usage
        self._node = node
        self.stack: list[DevicePick] = []
        self._by_device: dict[PublishedDevice, list[DevicePick]] = {}
        self._counters: dict[PoolId, dict[CounterId, Fraction]] = {}
        self._refusals: dict[tuple[RequestFacts, PublishedDevice], NotSelected | None] = {}
        self.steps = 0
        """The cost of selectors, in steps of a search. No cache outside this object changes it."""
        for pick in picks:
            self.push(pick)

    def push(self, pick: DevicePick) -> None:
        self._adjust_counters(pick.device, -1)
        self.stack.append(pick)
        self._by_device.setdefault(pick.device, []).append(pick)

    def pop(self) -> None:
        device = self.stack.pop().device
        self._by_device[device].pop()
        self._adjust_counters(device, 1)

    def is_unused(self, device: PublishedDevice) -> bool:
        return not self._by_device.get(device) and not self._usage.users_of(device.id)

    def in_use_obstacle(self, pick: DevicePick) -> DeviceInUse | None:
        """Return the claims that already use a candidate device and so block it; None if none does.

        Admin access conflicts only within its claim, and a share only with a user of the whole device.
        """
        device = pick.device
        if self.is_unused(device):
            return None
        claims = set() if device.shared else {other.claim.key for other in self._by_device.get(device, ())}
        if pick.request.admin_access:
            claims &= {pick.claim.key}
        else:
            holders = self._usage.users_of(device.id)
            claims.update(one.claim for one in holders if not (device.shared and one.allocated.share_id))
        return DeviceInUse(tuple(sorted(claims))) if claims else None

    def selector_obstacle(self, pick: DevicePick) -> NotSelected | None:
        """Return the first CEL selector that rejects the device (the DeviceClass's first), or None."""
        key = pick.request, pick.device
        if key not in self._refusals:
            self._refusals[key] = self._find_failing_selector(pick)
        return self._refusals[key]

    def _find_failing_selector(self, pick: DevicePick) -> NotSelected | None:
        device_class = self._objects.classes[pick.request.device_class]
        for owner, selectors in ((device_class.name, device_class.selectors), (None, pick.request.selectors)):
            for index, expression in enumerate(selectors):
                answer, steps = cached_selector_result(expression, pick.device)
                self.steps += 1 + steps // _SELECTOR_STEPS
                if answer is not True:
                    return NotSelected(owner, index, expression, answer or None)
        return None

    def fit_obstacle(self, pick: DevicePick) -> DeviceObstacle | None:
        """Return why a device fails on counters, taints, constraints or capacity; None if it passes."""
        return (
            self._counter_obstacle(pick.device)
            or self.taint_obstacle(pick)
            or self._constraint_obstacle(pick)
            or self.capacity_obstacle(pick)
        )

    def capacity_obstacle(self, pick: DevicePick) -> CapacityShort | ShareNotAllowed | None:
        if not (pick.device.shared or pick.request.capacity):
            return None
        capacities = pick.device.manifest.get("capacity") or {}
        for name, requested in pick.request.capacity:
            if name not in capacities:
                return CapacityShort(name, requested, None)
        for name, needed in pick.consumed_by_capacity_name.items():
            if needed is None:
                return ShareNotAllowed(name)
            total = capacities[name].get("value") or 0
            free = parse_quantity(total) - self._consumed_capacity(pick.device, name)
            if parse_quantity(needed) > free:
                return CapacityShort(name, needed, format_in_notation_of(free, total))
        return None

    def _consumed_capacity(self, device: PublishedDevice, capacity: str) -> Fraction:
        shares = self._by_device.get(device, ()) if device.shared else ()
        picked = sum(parse_quantity(pick.consumed_by_capacity_name[capacity] or 0) for pick in shares)
        return self._usage.consumed_capacity(device.id, capacity) + picked

    def taint_obstacle(self, pick: DevicePick) -> DeviceTainted | None:
        for taint, rule in self._objects.taints_of(pick.device):
            if taint.effect in (NO_SCHEDULE, NO_EXECUTE) and not is_taint_tolerated(
                taint, pick.request.tolerations
            ):
                return DeviceTainted(taint, rule)
        return None

    def _constraint_obstacle(self, pick: DevicePick) -> ConstraintBroken | None:
        """Return the first constraint that the device breaks, together with the devices chosen so far.

        For matchAttribute, one value must be common to all devices. For distinctAttribute, no two devices may
        share a value. Source: k8s.io/api, DeviceConstraint.
        """
        for constraint in pick.claim.spec.constraints:
            if not constraint.covers_request(pick.request):
                continue
            value = pick.device.attribute(constraint.attribute)
            if value is None:
                return ConstraintBroken(constraint, None)
            chosen = (
                one.device.attribute(constraint.attribute)
                for one in self.stack
                if one.claim is pick.claim and constraint.covers_request(one.request)
            )
            others = [each for each in chosen if each is not None]
            if constraint.distinct:
                is_met = not any(map(value.shares_a_value_with, others))
            else:
                is_met = value.shares_a_value_with(*others)
            if not is_met:
                return ConstraintBroken(constraint, str(value))
        return None

    def _counter_obstacle(self, device: PublishedDevice) -> CounterShort | None:
        """Return a shared counter with too little left for the device; None if there is none.

        An overdrawn counter also blocks the pool's devices that consume only other counters.
        """
        if self._consumes_counters(device):
            needed = dict(device.counters)
            for counter, free in self._free_counters(device).items():
                if free < needed.get(counter, 0):
                    return CounterShort(*counter, needed.get(counter, Fraction()), free)
        return None

    def _adjust_counters(self, device: PublishedDevice, sign: int) -> None:
        if self._consumes_counters(device):
            free = self._free_counters(device)
            for counter, amount in device.counters:
                free[counter] += sign * amount

    def _consumes_counters(self, device: PublishedDevice) -> bool:
        """Return True if allocating the device would consume counters. A shared one does so only once."""
        return bool(device.counters) and (not device.shared or self.is_unused(device))

    def _free_counters(self, device: PublishedDevice) -> dict[CounterId, Fraction]:
        """Return the remaining counters of the pool of `device`."""
        if device.id.pool_id not in self._counters:
            pool = self._objects.pools.get(device.id.pool_id).restricted_to_node_slices(self._node)
            free = self._counters[pool.id] = dict(pool.counters)
            allocated = (one for one in pool.devices if self._usage.users_of(one.id))
            for counter, amount in (consumed for one in allocated for consumed in one.counters):
                free[counter] -= amount
        return self._counters[device.id.pool_id]


def build_claim_allocation(claim: str, picks: Iterable[DevicePick], node: str) -> Allocation:
    """Build a claim's allocation from the devices that were chosen for it on a node."""
    own = [pick for pick in picks if pick.claim.key == claim]
    return Allocation(
        devices=tuple(map(_to_allocated_device, own)),
        node_selector=_node_selector_for_devices([pick.device for pick in own], node),
    )


def _to_allocated_device(pick: DevicePick) -> AllocatedDevice:
    device = pick.device
    share = pick.consumed_by_capacity_name if device.shared else {}
    return AllocatedDevice(
        request=pick.request.name,
        driver=device.id.driver,
        pool=device.id.pool,
        device=device.id.name,
        admin_access=pick.request.admin_access,
        share_id=_share_id(pick) if device.shared else None,
        consumed_capacity=tuple((name, amount) for name, amount in share.items() if amount is not None),
        binding_conditions=tuple(device.manifest.get("bindingConditions") or ()),
        binding_failure_conditions=tuple(device.manifest.get("bindingFailureConditions") or ()),
    )


def _share_id(pick: DevicePick) -> str:
    """Return a deterministic UUID for a device share, so that replays match. Kubernetes uses a random one."""
    share = f"{pick.claim.key} {pick.request.name} {pick.device.id}"
    return unpack_uid(hashlib.sha256(share.encode()).digest()[:16])


def _node_selector_for_devices(
    devices: Sequence[PublishedDevice], node: str
) -> tuple[SelectorTerm, ...] | None:
    """Return a node selector for the nodes that can access all the devices; None if every node can.

    The terms can be merged because the API allows only one in each device's selector.
    """
    if any(device.reach.node_name or device.manifest.get("bindsToNode") for device in devices):
        return (SelectorTerm(labels=(), fields=(equals_requirement(NODE_NAME_FIELD, node),)),)
    terms = [term for device in devices for term in device.reach.selector or ()]
    labels = tuple(dict.fromkeys(one for term in terms for one in term.labels))
    fields = tuple(dict.fromkeys(one for term in terms for one in term.fields))
    return (SelectorTerm(labels, fields),) if terms else None


# How much of the capacity of a device a request consumes. Source: KEP-5075.


def capacity_consumed_by_share(capacity: Mapping[str, Any], requested: str | None) -> str | None:
    """Return how much of a shared device's capacity a request uses; None if `requestPolicy` forbids it.

    The amount is rounded up to an allowed value. A request without an amount consumes the policy's default,
    or else the whole capacity.
    """
    policy = capacity.get("requestPolicy") or {}
    if requested is None:
        default = policy.get("default")
        return canonical_quantity(capacity.get("value") or 0 if default is None else default)
    if values := policy.get("validValues"):
        enough = (value for value in values if parse_quantity(value) >= parse_quantity(requested))
        return min(map(canonical_quantity, enough), key=parse_quantity, default=None)
    if valid_range := policy.get("validRange"):
        return _round_up_into_range(valid_range, requested)
    return canonical_quantity(requested)


def _round_up_into_range(valid_range: Mapping[str, Any], requested: str) -> str | None:
    least, step, most = valid_range.get("min") or 0, valid_range.get("step") or 0, valid_range.get("max")
    above = parse_quantity(requested) - parse_quantity(least)
    if above < 0:
        rounded = canonical_quantity(least)
    elif size := parse_quantity(step):
        rounded = format_in_notation_of(parse_quantity(least) + ceil(above / size) * size, step)
    else:
        rounded = canonical_quantity(requested)
    return rounded if most is None or parse_quantity(rounded) <= parse_quantity(most) else None


def cached_selector_result(expression: str, device: PublishedDevice) -> tuple[bool | str, int]:
    """Evaluate a CEL selector on a device, with caching. Return the bool or error text, and the cost."""
    answer = device.answers.get(expression)
    if answer is None:
        if len(device.answers) >= _MAX_CACHED_ANSWERS:
            device.answers.clear()
        answer = device.answers[expression] = _evaluate_selector(expression, device)
    return answer


def _evaluate_selector(expression: str, device: PublishedDevice) -> tuple[bool | str, int]:
    try:
        selector = compile_selector(expression)
    except SelectorCompileError as error:
        return f"CEL compile error: {error}", len(expression)
    view = device_view_for_selectors(device)
    try:
        return selector.matches(view), selector.cost_in_steps(view)
    except SelectorRuntimeError as error:
        return f"CEL runtime error: {error}", selector.cost_in_steps(view)


def device_view_for_selectors(device: PublishedDevice) -> DeviceView:
    return device_view(device.id.driver, device.manifest)
