"""Nodes share one device search only if they are equivalent for it."""

import pytest

from ganger.domain.devices.allocator import attributes_read_by, node_equivalence_key
from ganger.domain.devices.cel.selector import compile_selector
from support.objects.devices import (
    DRIVER,
    N1,
    N2,
    Manifest,
    allocated,
    claim,
    device,
    device_objects,
    model_is,
    outcome,
    pool,
    request,
    resource,
    search,
)

A, B = device("d0", "A"), device("d0", "B")
SHARED = device("d0", allowMultipleAllocations=True, capacity={"memory": {"value": "2"}})
TAINT = {"key": "broken", "effect": "NoSchedule"}


def _are_equal(*manifests: Manifest) -> tuple[bool, bool]:
    """Whether the keys of two nodes are equal, and the outcomes. `manifests` replace those of equal nodes."""
    objects = device_objects(pool([A]), pool([A], "n2"), claim("c"), *manifests)
    read = attributes_read_by([objects.claims["default/c"].spec], objects)
    keys = {node_equivalence_key(node, read, objects, objects.usage) for node in (N1, N2)}
    return len(keys) == 1, outcome(search(objects, N1)) == outcome(search(objects, N2))


def _selecting(expression: str) -> Manifest:
    return resource("DeviceClass", "gpu", selectors=[{"cel": {"expression": expression}}])


def _with_version(node: str, version: str) -> Manifest:
    return pool([device("d0", attributes={"v": {"version": version}})], node)


def _with_slots(node: str, slots: str) -> Manifest:
    part = device("d0", consumesCounters=[{"counterSet": "chip", "counters": {"slots": {"value": "1"}}}])
    return pool([part], node, sharedCounters=[{"name": "chip", "counters": {"slots": {"value": slots}}}])


def _with_share(node: str, amount: str) -> list[Manifest]:
    return [
        pool([SHARED], node),
        allocated(node, "d0", pool=node, shareID="1", consumedCapacity={"memory": amount}),
    ]


def test_attributes_that_no_claim_reads_do_not_change_the_node_key() -> None:
    assert _are_equal(pool([B]), _selecting(f'device.driver == "{DRIVER}"')) == (True, True)


DIFFERENCES: dict[str, list[Manifest]] = {
    "selector of the request": [pool([B]), claim("c", request("A"))],
    "selector of the class": [pool([B]), _selecting(model_is("A"))],
    "computed name": [pool([B]), _selecting(f'device.attributes["{DRIVER}"]["mod" + "el"] == "A"')],
    "constraint": [
        pool([A, device("d1", "A")]),
        pool([A, device("d1", "B")], "n2"),
        claim("c", request(count=2), constraints=[{"matchAttribute": f"{DRIVER}/model"}]),
    ],
    "driver": [pool([A], driver="other.org"), _selecting(f'device.driver == "{DRIVER}"')],
    "invalid value": [
        _with_version("n1", "1.0.0"),
        _with_version("n2", "x"),
        _selecting(f'has(device.attributes["{DRIVER}"].v)'),
    ],
    "holder": [allocated("other", "d0")],
    "size of a share": [*_with_share("n1", "0"), *_with_share("n2", "1")],
    "counters": [_with_slots("n1", "0"), _with_slots("n2", "1")],
    "taint": [pool([{**A, "taints": [TAINT]}])],
    "taint rule": [resource("DeviceTaintRule", "rule", taint=TAINT, deviceSelector={"pool": "n1"})],
    "incomplete pool": [pool([A], pool={"name": "n1", "generation": 1, "resourceSliceCount": 2})],
    "reach of devices": [
        pool([device(node, nodeName=node) for node in ("n1", "n2")], "a", perDeviceNodeSelection=True)
    ],
}


@pytest.mark.parametrize("manifests", DIFFERENCES.values(), ids=list(DIFFERENCES))
def test_nodes_with_different_allocation_outcomes_get_different_keys(manifests: list[Manifest]) -> None:
    assert _are_equal(*manifests) == (False, False)


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ('"memory" in device.capacity["d"]', set()),
        ('device.attributes["d"].?a.orValue("") == device.attributes["e"]["b"]', {"d/a", "e/b"}),
        ('cel.bind(all, device.attributes["d"], all.a == "")', {"d/a"}),
        ('cel.bind(all, device.attributes["d"], all).a == ""', None),
        ('device.attributes[device.driver].a == ""', None),
        ('device.attributes["d"] == device.attributes["e"]', None),
        ('[device].exists(one, one.attributes["d"].a == "")', None),
    ],
)
def test_selector_lists_the_attributes_it_reads_or_none_if_dynamic(
    expression: str, expected: set[str] | None
) -> None:
    assert compile_selector(expression).attributes_read == expected
