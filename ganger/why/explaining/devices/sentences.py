"""What a request finds among the devices of one node, as clauses of a sentence."""

from collections.abc import Iterator
from typing import assert_never

from ganger.domain.devices import obstacles as kinds
from ganger.domain.devices.cel.errors import SelectorCompileError
from ganger.domain.devices.cel.selector import compile_selector
from ganger.domain.devices.device import Device
from ganger.domain.devices.selection import selector_view
from ganger.domain.devices.unallocatable import UnservedRequest
from ganger.domain.kube.wording import named, number_of, so_many

_MOST_CLAUSES = 3


def matching(found: UnservedRequest) -> int:
    """How many devices of the node the selectors accept, free or not."""
    return len(found.usable) + sum(not isinstance(why, kinds.NotSelected) for _, why in found.obstacles)


def needs_and_has(found: UnservedRequest, node: str) -> str:
    request, count = found.request, matching(found)
    asked = "all matching devices" if request.count is None else so_many(request.count, "device")
    needs = f"needs {asked} of DeviceClass {request.device_class}"
    if not count:
        return f"{needs}, and {node} has no matching device"
    only_held = all(isinstance(why, kinds.NotSelected | kinds.DeviceInUse) for _, why in found.obstacles)
    return f"{needs}, and {node} has {len(found.usable)} of {count} {'free' if only_held else 'usable'}"


def unsuitable_devices(found: UnservedRequest, node: str) -> Iterator[str]:
    """Why devices do not serve the request, apart from those which are in use.

    Devices of other classes are named only if the node has no others.
    """
    of_class = [
        (device, why)
        for device, why in found.obstacles
        if not (isinstance(why, kinds.NotSelected) and why.device_class)
    ]
    alike: dict[str, list[str]] = {}
    for device, why in of_class if of_class or found.usable else found.obstacles:
        if text := _obstacle(device, why):
            alike.setdefault(text, []).append(device.id.name)
    for text, names in list(alike.items())[:_MOST_CLAUSES]:
        yield f"for {number_of(len(names), 'device', 'devices')} {named(names)} on {node}, {text}"


def _obstacle(device: Device, why: kinds.DeviceObstacle) -> str | None:
    match why:
        case kinds.DeviceInUse():
            return None
        case kinds.NotSelected():
            return selector_result(device, why)
        case kinds.CapacityShort():
            has = "missing" if why.free is None else f"{why.free} free"
            return f"capacity {why.capacity} is too small: {why.needed} needed, {has}"
        case kinds.ShareNotAllowed():
            return f"the requestPolicy does not allow so much of capacity {why.capacity}"
        case kinds.CounterShort():
            return f"too little is left of the shared counter {why.counter} of {why.counter_set}"
        case kinds.DeviceTainted():
            source = f"DeviceTaintRule {why.rule}" if why.rule else "the driver"
            return f"the taint {why.taint.key}:{why.taint.effect} of {source} is not tolerated"
        case kinds.ConstraintBroken():
            rule = "distinctAttribute" if why.constraint.distinct else "matchAttribute"
            return f"{rule} is not met: attribute {why.constraint.attribute} is {why.value or 'missing'}"
        case unknown:
            assert_never(unknown)


def selector_result(device: Device, why: kinds.NotSelected) -> str:
    """The part of the selector which decides, and the values of `device` that it reads."""
    owner = f" of DeviceClass {why.device_class}" if why.device_class else ""
    try:
        mismatch = compile_selector(why.expression).mismatch(selector_view(device))
    except SelectorCompileError:  # only in an observed cluster, whose objects skip admission
        return f"selector #{why.index}{owner} does not compile"
    assert mismatch is not None, "the selector has not accepted the device"
    result = "is false" if mismatch.error is None else f"fails ({mismatch.error})"
    text = f"the selector `{' '.join(mismatch.part.split())}`{owner} {result}"
    return f"{text}: {named(dict.fromkeys(map(str, mismatch.reads)))}" if mismatch.reads else text
