"""The devices that a search has chosen so far, and the rules for choosing one more.

Each rule returns an obstacle or None. So the allocator and its explanation use the same rules.
"""

from collections.abc import Iterable
from fractions import Fraction
from typing import NamedTuple

from ganger.domain.devices.device import CounterId, Device
from ganger.domain.devices.device_objects import DeviceObjects
from ganger.domain.devices.device_usage import DeviceUsage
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
from ganger.domain.devices.resource_claims import DeviceRequest, ResourceClaimFacts
from ganger.domain.devices.resource_slices import PoolId
from ganger.domain.devices.selection import selector_answer
from ganger.domain.devices.shares import consumption
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.quantities import parse_quantity, quantity_like
from ganger.domain.kube.taints import NO_EXECUTE, NO_SCHEDULE, tolerated

_SELECTOR_STEPS = 10
"""So many steps of a selector take about as long as one step of a search."""


class DevicePick(NamedTuple):
    claim: ResourceClaimFacts
    request: DeviceRequest
    device: Device

    @property
    def share(self) -> dict[str, str | None]:
        """The `consumption` of each capacity, sorted. Of a whole device it is what the request names."""
        requested = dict(self.request.capacity)
        if not self.device.shared:
            return {**requested}
        capacities = sorted((self.device.manifest.get("capacity") or {}).items())
        return {name: consumption(capacity, requested.get(name)) for name, capacity in capacities}


class DevicePicks:
    """A stack of picks for the claims of one Pod on `node`, on top of `usage`."""

    def __init__(
        self, objects: DeviceObjects, usage: DeviceUsage, node: NodeFacts, picks: Iterable[DevicePick] = ()
    ) -> None:
        self._objects = objects
        self._usage = usage
        self._node = node
        self.stack: list[DevicePick] = []
        self._by_device: dict[Device, list[DevicePick]] = {}
        self._counters: dict[PoolId, dict[CounterId, Fraction]] = {}
        self._refusals: dict[tuple[DeviceRequest, Device], NotSelected | None] = {}
        self.steps = 0
        """What selectors have cost, in steps of a search. No cache outside this object changes it."""
        for pick in picks:
            self.push(pick)

    def push(self, pick: DevicePick) -> None:
        self._count(pick.device, -1)
        self.stack.append(pick)
        self._by_device.setdefault(pick.device, []).append(pick)

    def pop(self) -> None:
        device = self.stack.pop().device
        self._by_device[device].pop()
        self._count(device, 1)

    def is_unused(self, device: Device) -> bool:
        return not self._by_device.get(device) and not self._usage.holders(device.id)

    def in_use(self, pick: DevicePick) -> DeviceInUse | None:
        """Admin access conflicts only within its claim, and a share only with a holder of the whole."""
        device = pick.device
        if self.is_unused(device):
            return None
        claims = set() if device.shared else {other.claim.key for other in self._by_device.get(device, ())}
        if pick.request.admin_access:
            claims &= {pick.claim.key}
        else:
            holders = self._usage.holders(device.id)
            claims.update(one.claim for one in holders if not (device.shared and one.allocated.share_id))
        return DeviceInUse(tuple(sorted(claims))) if claims else None

    def not_selected(self, pick: DevicePick) -> NotSelected | None:
        """The first selector which does not say true: those of the class, then those of the request."""
        key = pick.request, pick.device
        if key not in self._refusals:
            self._refusals[key] = self._ask_selectors(pick)
        return self._refusals[key]

    def _ask_selectors(self, pick: DevicePick) -> NotSelected | None:
        device_class = self._objects.classes[pick.request.device_class]
        for owner, selectors in ((device_class.name, device_class.selectors), (None, pick.request.selectors)):
            for index, expression in enumerate(selectors):
                answer, steps = selector_answer(expression, pick.device)
                self.steps += 1 + steps // _SELECTOR_STEPS
                if answer is not True:
                    return NotSelected(owner, index, expression, answer or None)
        return None

    def unfit(self, pick: DevicePick) -> DeviceObstacle | None:
        """The first obstacle for a device which is selected and not in use."""
        return self._counter(pick.device) or self.taint(pick) or self._constraint(pick) or self.capacity(pick)

    def capacity(self, pick: DevicePick) -> CapacityShort | ShareNotAllowed | None:
        if not (pick.device.shared or pick.request.capacity):
            return None
        capacities = pick.device.manifest.get("capacity") or {}
        for name, requested in pick.request.capacity:
            if name not in capacities:
                return CapacityShort(name, requested, None)
        for name, needed in pick.share.items():
            if needed is None:
                return ShareNotAllowed(name)
            total = capacities[name].get("value") or 0
            free = parse_quantity(total) - self._consumed(pick.device, name)
            if parse_quantity(needed) > free:
                return CapacityShort(name, needed, quantity_like(free, total))
        return None

    def _consumed(self, device: Device, capacity: str) -> Fraction:
        shares = self._by_device.get(device, ()) if device.shared else ()
        picked = sum(parse_quantity(pick.share[capacity] or 0) for pick in shares)
        return self._usage.consumed(device.id, capacity) + picked

    def taint(self, pick: DevicePick) -> DeviceTainted | None:
        for taint, rule in self._objects.taints_of(pick.device):
            if taint.effect in (NO_SCHEDULE, NO_EXECUTE) and not tolerated(taint, pick.request.tolerations):
                return DeviceTainted(taint, rule)
        return None

    def _constraint(self, pick: DevicePick) -> ConstraintBroken | None:
        for constraint in pick.claim.spec.constraints:
            if not constraint.covers(pick.request):
                continue
            value = pick.device.attribute(constraint.attribute)
            if value is None:
                return ConstraintBroken(constraint, None)
            others = (one for one in self.stack if one.claim is pick.claim and constraint.covers(one.request))
            if any(
                (one.device.attribute(constraint.attribute) == value) == constraint.distinct for one in others
            ):
                return ConstraintBroken(constraint, value[1])
        return None

    def _counter(self, device: Device) -> CounterShort | None:
        """A counter that is overdrawn already also stops the devices which consume other counters."""
        if self._consumes_counters(device):
            needed = dict(device.counters)
            for counter, free in self._free_counters(device).items():
                if free < needed.get(counter, 0):
                    return CounterShort(*counter, needed.get(counter, Fraction()), free)
        return None

    def _count(self, device: Device, sign: int) -> None:
        if self._consumes_counters(device):
            free = self._free_counters(device)
            for counter, amount in device.counters:
                free[counter] += sign * amount

    def _consumes_counters(self, device: Device) -> bool:
        """A shared device consumes them once, with its first share."""
        return bool(device.counters) and (not device.shared or self.is_unused(device))

    def _free_counters(self, device: Device) -> dict[CounterId, Fraction]:
        """What is left of the counters in the pool of `device`."""
        if device.id.pool_id not in self._counters:
            pool = self._objects.pools.get(device.id.pool_id).seen_from(self._node)
            free = self._counters[pool.id] = dict(pool.counters)
            allocated = (one for one in pool.devices if self._usage.holders(one.id))
            for counter, amount in (consumed for one in allocated for consumed in one.counters):
                free[counter] -= amount
        return self._counters[device.id.pool_id]
