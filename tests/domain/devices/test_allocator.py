"""The rules of the allocator which the recorded problems do not cover, and its explanation."""

from collections.abc import Hashable
from fractions import Fraction
from random import Random

import pytest

from ganger.domain.devices import obstacles as ob
from ganger.domain.devices.allocations import dump_allocation, parse_allocation
from ganger.domain.devices.allocator import DeviceSearch, Unallocatable, find_why_unallocatable
from ganger.domain.devices.picks import build_claim_allocation, capacity_consumed_by_share
from ganger.domain.devices.resource_claims import ConstraintFacts, RequestFacts, ResourceClaimFacts
from ganger.domain.devices.resource_slices import PublishedDevice
from ganger.domain.kube.taints import Taint
from support.objects.devices import (
    COSTLY,
    DRIVER,
    N1,
    Manifest,
    allocated,
    claim,
    device,
    device_objects,
    gpus,
    model_is,
    outcome,
    pool,
    request,
    resource,
    search,
)
from support.suite.rounds import rounds

MODEL = f"{DRIVER}/model"
TAINT = {"key": "broken", "effect": "NoSchedule"}
MEMORY: Manifest = {"capacity": {"memory": {"value": "40Gi"}}}
SHARED: Manifest = {**MEMORY, "allowMultipleAllocations": True}
COUNTERS = [{"name": "chip", "counters": {"slots": {"value": "2"}}}]
IN_ZONE = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "zone", "operator": "Exists"}]}]}
ON_N1 = allocated("c", "d0")["status"]["allocation"]["nodeSelector"]
DIFFERENT = [device(f"d{number}", f"m{number}") for number in range(30)]


def memory(amount: str) -> Manifest:
    return request(capacity={"requests": {"memory": amount}})


def slots(count: int) -> Manifest:
    return {"consumesCounters": [{"counterSet": "chip", "counters": {"slots": {"value": str(count)}}}]}


def rule(**spec: object) -> Manifest:
    return resource("DeviceTaintRule", "rule", taint=TAINT, **spec)


def share(amount: str) -> Manifest:
    return allocated("other", "d0", shareID="1", consumedCapacity={"memory": amount})


def slices(*specs: Manifest, count: int) -> list[Manifest]:
    """Slices of one pool, by default on n1 and with the device d0."""
    usual = {"pool": {"name": "p", "generation": 1, "resourceSliceCount": count}, "nodeName": "n1"}
    return [pool(name=f"s{n}", **{**usual, "devices": gpus(1), **spec}) for n, spec in enumerate(specs)]


CASES: dict[str, tuple[list[Manifest], str | None]] = {
    "a rule taints one device": ([pool(gpus(2)), rule(deviceSelector={"device": "d0"}), claim("c")], "r0=d1"),
    "an empty selector taints all": ([pool(gpus(2)), rule(deviceSelector={}), claim("c")], None),
    "no selector taints none": ([pool(gpus(2)), rule(), claim("c")], "r0=d0"),
    "admin access holds nothing": (
        [pool(gpus(1)), allocated("a", "d0", adminAccess=True), claim("c")],
        "r0=d0",
    ),
    "binding conditions come last": (
        [pool([device("slow", bindingConditions=["x"])], "a", nodeName="n1"), pool(gpus(1)), claim("c")],
        "r0=d0",
    ),
    "but not in an incomplete pool": (
        [
            *slices({"devices": [device("slow", bindingConditions=["x"])]}, count=2),
            pool(gpus(1) * 2, "q", nodeName="n1"),
            claim("c", request(allocationMode="All")),
        ],
        (
            f"claim default/c, request r0: asks for all devices, but resource pool {DRIVER}/p is currently "
            "being updated"
        ),
    ),
    "a toleration without a key covers every key": (
        [pool([device("d0", taints=[TAINT])]), claim("c", request(tolerations=[{"effect": "NoSchedule"}]))],
        "r0=d0",
    ),
    "capacity filters whole devices": (
        [pool([device("d0"), device("d1", **MEMORY)]), claim("c", memory("1Gi"))],
        "r0=d1",
    ),
    "shares fill a device": (
        [
            pool([device("d0", **SHARED), device("d1", **SHARED)]),
            share("20Gi"),
            claim("c", *[memory("10Gi")] * 3),
        ],
        "r0=d0 r1=d0 r2=d1",
    ),
    "no share of a device which is held whole": (
        [pool([device("d0", **SHARED)]), allocated("other", "d0"), claim("c", memory("1Gi"))],
        None,
    ),
    "no device with shares is given whole": ([pool(gpus(1)), share("1Gi"), claim("c")], None),
    "all devices include one without enough free capacity": (
        [
            pool([device("d0", **SHARED), device("d1")]),
            share("1Gi"),
            claim("c", request(allocationMode="All")),
        ],
        None,
    ),
    "all devices leave out one which is too small": (
        [pool([device("d0"), device("d1", **SHARED)]), claim("c", memory("1Gi") | {"allocationMode": "All"})],
        "r0=d1",
    ),
    "shares consume counters once": (
        [
            pool([device("d0", **SHARED, **slots(2))], sharedCounters=COUNTERS),
            claim("c", *[memory("1Gi")] * 2),
        ],
        "r0=d0 r1=d0",
    ),
    "a shared device is tried after a whole one": (
        [
            pool([device("d0", **MEMORY), device("d1", **SHARED)]),
            claim("c", memory("1Gi"), memory("1Gi"), memory("40Gi")),
        ],
        "r0=d1 r1=d1 r2=d0",
    ),
    "a device with a share is tried after an unused one": (
        [
            pool([device("d1", **SHARED), device("d0", **SHARED)]),
            share("20Gi"),
            claim("c", memory("1Gi"), memory("40Gi")),
        ],
        "r0=d0 r1=d1",
    ),
    "an unknown counter spoils the pool": (
        [pool([device("d0"), device("d1", **slots(1))]), claim("c")],
        None,
    ),
    "so does one on another node": (
        [*slices({}, {"nodeName": "n2", "devices": [device("d1", **slots(1))]}, count=2), claim("c")],
        None,
    ),
    "so does a repeated counter set": (
        [*slices({}, *[{"devices": [], "sharedCounters": COUNTERS}] * 2, count=3), claim("c")],
        None,
    ),
    "two nodes publish the same pool": ([*slices({}, {"nodeName": "n2"}, count=1), claim("c")], "r0=d0"),
    "another node has a newer generation": (
        [*slices({}, {"nodeName": "n2", "pool": {"name": "p", "generation": 2}}, count=1), claim("c")],
        "r0=d0",
    ),
    "an alternative above the limit": (
        [pool(gpus(40)), claim("c", [request(count=33), request()])],
        "r0/a1=d0",
    ),
    "requests above the limit": (
        [claim("c", request(count=30), request(count=3))],
        (
            "claim default/c, request r1: adding 3 devices exceeds the claim limit of 32, "
            "with 30 already accounted for"
        ),
    ),
    "a failing selector is not reached": (
        [pool([device("d0", "A"), device("d1")]), claim("c", request("A"))],
        "r0=d0",
    ),
    "equal devices take few steps": (
        [pool(gpus(30)), claim("c", request(count=15), request(count=16))],
        None,
    ),
    "too few devices take few steps": (
        [pool(DIFFERENT), claim("c", request(count=31), constraints=[{"distinctAttribute": MODEL}])],
        None,
    ),
    "the steps run out": (
        [
            pool(DIFFERENT),
            claim(
                "c",
                request(count=15),
                request("none", count=1),
                constraints=[{"distinctAttribute": MODEL, "requests": ["r1"]}],
            ),
        ],
        "node n1: timed out trying to allocate devices",
    ),
}


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(("manifests", "expected"), CASES.values(), ids=list(CASES))
def test_allocator_picks_the_expected_devices_in_each_edge_case(
    manifests: list[Manifest], expected: str | None
) -> None:
    assert outcome(search(device_objects(*manifests))) == expected


@pytest.mark.parametrize(
    ("policy", "requested", "expected"),
    [
        ({}, None, "40Gi"),
        ({}, "1024Mi", "1Gi"),
        ({"default": "2Gi"}, None, "2Gi"),
        ({"validValues": ["2Gi", "8Gi", "16Gi"]}, "3Gi", "8Gi"),
        ({"validValues": ["2Gi"]}, "3Gi", None),
        ({"validRange": {"min": "2Gi"}}, "1Gi", "2Gi"),
        ({"validRange": {"min": "2Gi"}}, "3Gi", "3Gi"),
        ({"validRange": {"min": "1Gi", "step": "4Gi"}}, "6Gi", "9Gi"),
        ({"validRange": {"min": "1Gi", "step": "4Gi", "max": "8Gi"}}, "6Gi", None),
    ],
)
def test_capacity_request_is_defaulted_or_rounded_up_by_request_policy(
    policy: Manifest, requested: str | None, expected: str | None
) -> None:
    assert capacity_consumed_by_share({"value": "40Gi", "requestPolicy": policy}, requested) == expected


@pytest.mark.parametrize(
    ("reach", "fields", "expected"),
    [
        pytest.param({}, SHARED, ON_N1, id="one node"),
        pytest.param({"nodeName": None, "allNodes": True}, {}, None, id="all nodes"),
        pytest.param({"nodeName": None, "nodeSelector": IN_ZONE}, {}, IN_ZONE, id="a selector"),
        pytest.param({"nodeName": None, "allNodes": True}, {"bindsToNode": True}, ON_N1, id="bindsToNode"),
    ],
)
def test_allocation_node_selector_follows_where_devices_are_available(
    reach: Manifest, fields: Manifest, expected: Manifest | None
) -> None:
    objects = device_objects(
        pool([device("d0", **fields), device("d1")], **reach), claim("c", request(count=2))
    )
    allocation = build_claim_allocation("default/c", search(objects).run() or (), "n1")
    assert len(allocation.devices) == 2
    assert dump_allocation(allocation).get("nodeSelector") == expected
    assert parse_allocation(dump_allocation(allocation)) == allocation


@pytest.mark.parametrize("amount", [{"count": 30}, {"allocationMode": "All"}])
def test_cached_selectors_cost_as_many_search_steps_as_uncached_ones(amount: Manifest) -> None:
    objects = device_objects(pool(gpus(30)), claim("c", request(selectors=COSTLY * 2, **amount)))
    first, second = search(objects), search(objects)
    assert outcome(first) == outcome(second) == "node n1: timed out trying to allocate devices"
    assert first.steps == second.steps


def test_device_object_changes_affect_the_search_but_not_an_earlier_copy() -> None:
    objects = device_objects(pool(gpus(2)), allocated("other", "d0"), claim("c"))
    assert outcome(search(objects)) == "r0=d1"
    copied = objects.copy()
    objects.remove("ResourceClaim", "default/other")
    assert outcome(search(objects)) == "r0=d0"
    objects.put("ResourceSlice", "n1", pool([device("new")]))
    assert outcome(search(objects)) == "r0=new"
    objects.remove("ResourceSlice", "n1")
    assert outcome(search(objects)) is None
    assert outcome(search(copied)) == "r0=d1"


class FullSearch(DeviceSearch):
    """Tries every combination, as Kubernetes does."""

    def _interchangeable_device_key(self, device: PublishedDevice) -> Hashable:
        return device

    def _has_too_few_devices(
        self, claim: ResourceClaimFacts, request: RequestFacts, count: int, start: int
    ) -> bool:
        return False


def test_pruned_search_allocates_the_same_as_exhaustive_search() -> None:
    for seed in range(rounds(100, full=500)):
        objects = device_objects(*_random_problem(Random(seed)))
        assert outcome(search(objects)) == outcome(search(objects, kind=FullSearch)), f"seed {seed}"


def _random_problem(draw: Random) -> list[Manifest]:
    fields = [
        {},
        *draw.sample([MEMORY, SHARED, slots(1), slots(2), {"taints": [TAINT]}, SHARED | slots(1)], 2),
    ]
    devices = [device(f"d{n}", draw.choice([*"AB" * 8, None]), **draw.choice(fields)) for n in range(6)]
    requests = [
        request(),
        request("A"),
        request("B", count=2),
        request(count=2),
        request(adminAccess=True),
        request(tolerations=[{"operator": "Exists"}]),
        memory("20Gi"),
    ]
    constraints: list[list[Manifest]] = [[], [], [{"matchAttribute": MODEL}], [{"distinctAttribute": MODEL}]]
    return [
        pool(devices, sharedCounters=COUNTERS),
        share("20Gi"),
        claim("c", draw.sample(requests, 2), draw.choice(requests), constraints=draw.choice(constraints)),
        claim("d", draw.choice(requests)),
    ]


def _why(*manifests: Manifest) -> Unallocatable | None:
    objects = device_objects(*manifests)
    return find_why_unallocatable(objects, objects.usage, [objects.claims["default/c"]], N1)


OBSTACLES: list[tuple[list[Manifest], ob.DeviceObstacle]] = [
    ([pool(gpus(1)), allocated("other", "d0"), claim("c")], ob.DeviceInUse(("default/other",))),
    ([pool(gpus(1)), claim("c", request(), request())], ob.DeviceInUse(("default/c",))),
    (
        [pool([device("d0", "B")]), allocated("other", "d0"), claim("c", request("A"))],
        ob.NotSelected(None, 0, model_is("A"), None),
    ),
    (
        [pool(gpus(1)), rule(deviceSelector={}), claim("c")],
        ob.DeviceTainted(Taint("broken", "", "NoSchedule"), "rule"),
    ),
    (
        [pool([device("d0", **SHARED)]), share("32Gi"), claim("c", memory("16Gi"))],
        ob.CapacityShort("memory", "16Gi", "8Gi"),
    ),
    (
        [pool([device("d0", **slots(3))], sharedCounters=COUNTERS), claim("c")],
        ob.CounterShort("chip", "slots", Fraction(3), Fraction(2)),
    ),
    (
        [pool(DIFFERENT[:2]), claim("c", request(count=2), constraints=[{"matchAttribute": MODEL}])],
        ob.ConstraintBroken(ConstraintFacts(attribute=MODEL), "m1"),
    ),
]


@pytest.mark.parametrize(
    ("manifests", "expected"), OBSTACLES, ids=[type(one).__name__ for _, one in OBSTACLES]
)
def test_why_unallocatable_names_the_obstacle_of_each_device(
    manifests: list[Manifest], expected: ob.DeviceObstacle
) -> None:
    cause = _why(*manifests)
    assert cause is not None
    assert [obstacle for one in cause.alternatives for _, obstacle in one.obstacles] == [expected]


def test_why_unallocatable_names_request_and_device_of_a_selector_error() -> None:
    cause = _why(pool(gpus(2)), claim("c", request(), request("A")))
    assert cause is not None
    assert [one.request.name for one in cause.alternatives] == ["r1"]
    assert f"selector #0 on device {DRIVER}/n1/d1: CEL runtime error: no such key: model" in str(cause.error)


def test_why_unallocatable_returns_none_if_the_claim_fits() -> None:
    assert _why(pool(gpus(1)), claim("c")) is None
