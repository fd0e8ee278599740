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
from ganger.domain.devices.resource_claims import DeviceRequest, ResourceClaimFacts
from ganger.domain.devices.resource_slices import CounterId, Device, PoolId
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import NODE_NAME_FIELD, Term, equality
from ganger.domain.kube.quantities import canonical_quantity, parse_quantity, quantity_like
from ganger.domain.kube.taints import NO_EXECUTE, NO_SCHEDULE, tolerated
from ganger.domain.kube.uids import uid_text

_SELECTOR_STEPS = 10
"""So many steps of a selector take about as long as one step of a search."""

_KEPT_ANSWERS = 32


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


def allocation_for(claim: str, picks: Iterable[DevicePick], node: str) -> Allocation:
    """The allocation of the claim with the key `claim`, from a solution for `node`."""
    own = [pick for pick in picks if pick.claim.key == claim]
    return Allocation(
        devices=tuple(map(_allocated, own)), node_selector=_node_selector([pick.device for pick in own], node)
    )


def _allocated(pick: DevicePick) -> AllocatedDevice:
    device = pick.device
    share = pick.share if device.shared else {}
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
    """Kubernetes takes a random UUID. This one is the same in every replay."""
    share = f"{pick.claim.key} {pick.request.name} {pick.device.id}"
    return uid_text(hashlib.sha256(share.encode()).digest()[:16])


def _node_selector(devices: Sequence[Device], node: str) -> tuple[Term, ...] | None:
    """The nodes which can use all of `devices`. The API allows one term in the selector of each."""
    if any(device.reach.node_name or device.manifest.get("bindsToNode") for device in devices):
        return (Term(labels=(), fields=(equality(NODE_NAME_FIELD, node),)),)
    terms = [term for device in devices for term in device.reach.selector or ()]
    labels = tuple(dict.fromkeys(one for term in terms for one in term.labels))
    fields = tuple(dict.fromkeys(one for term in terms for one in term.fields))
    return (Term(labels, fields),) if terms else None


# How much of the capacity of a device a request consumes. Source: KEP-5075.


def consumption(capacity: Mapping[str, Any], requested: str | None) -> str | None:
    """The quantity that a share takes of one `capacity`; None if its `requestPolicy` forbids the request.

    A request is rounded up to what the policy allows. Without one, a share takes the default, or else all.
    """
    policy = capacity.get("requestPolicy") or {}
    if requested is None:
        default = policy.get("default")
        return canonical_quantity(capacity.get("value") or 0 if default is None else default)
    if values := policy.get("validValues"):
        enough = (value for value in values if parse_quantity(value) >= parse_quantity(requested))
        return min(map(canonical_quantity, enough), key=parse_quantity, default=None)
    if valid_range := policy.get("validRange"):
        return _in_range(valid_range, requested)
    return canonical_quantity(requested)


def _in_range(valid_range: Mapping[str, Any], requested: str) -> str | None:
    least, step, most = valid_range.get("min") or 0, valid_range.get("step") or 0, valid_range.get("max")
    above = parse_quantity(requested) - parse_quantity(least)
    if above < 0:
        rounded = canonical_quantity(least)
    elif size := parse_quantity(step):
        rounded = quantity_like(parse_quantity(least) + ceil(above / size) * size, step)
    else:
        rounded = canonical_quantity(requested)
    return rounded if most is None or parse_quantity(rounded) <= parse_quantity(most) else None


def selector_answer(expression: str, device: Device) -> tuple[bool | str, int]:
    """Whether the selector `expression` matches, or the text of its error; and its steps."""
    answer = device.answers.get(expression)
    if answer is None:
        if len(device.answers) >= _KEPT_ANSWERS:
            device.answers.clear()
        answer = device.answers[expression] = _evaluate(expression, device)
    return answer


def _evaluate(expression: str, device: Device) -> tuple[bool | str, int]:
    try:
        selector = compile_selector(expression)
    except SelectorCompileError as error:
        return f"CEL compile error: {error}", len(expression)
    view = selector_view(device)
    try:
        return selector.matches(view), selector.steps(view)
    except SelectorRuntimeError as error:
        return f"CEL runtime error: {error}", selector.steps(view)


def selector_view(device: Device) -> DeviceView:
    return device_view(device.id.driver, device.manifest)
