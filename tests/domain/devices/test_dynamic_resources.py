"""The plugin DynamicResources at each of its extension points."""

import json

import numpy as np
import pytest
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.devices.resource_claims import ClaimEntry
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.nodes.plugins.claims.claim_cycle import (
    FITS,
    Claimant,
    ClaimCluster,
    ClaimStatuses,
    ContainerRequest,
    NodeResult,
    PodRefused,
)
from ganger.domain.nodes.plugins.claims.dynamic_resources import (
    CANNOT_ALLOCATE,
    NOT_AVAILABLE,
    DeviceCycle,
    DynamicResources,
    FirstAvailableScore,
)
from ganger.domain.nodes.plugins.claims.extended_resources import devices_to_claim
from ganger.domain.volumes.objects import VolumeObjects
from support.objects.devices import (
    DRIVER,
    N1,
    N2,
    Manifest,
    allocated,
    claim,
    device,
    device_objects,
    gpus,
    pool,
    request,
    resource,
)

PLUGIN = DynamicResources()
GPU = "example.com/gpu"
SERVING = resource("DeviceClass", "gpu", extendedResourceName=GPU)


def cluster(*manifests: Manifest) -> ClaimCluster:
    return ClaimCluster(VolumeObjects(), device_objects(*manifests))


def pod(name: str, *claims: str) -> Claimant:
    return Claimant(f"default/{name}", name, entries=tuple(ClaimEntry(one, one) for one in claims))


def answer(cycle: DeviceCycle, asking: Claimant, node: NodeFacts) -> NodeResult:
    demand = cycle.pre_filter(asking)
    assert demand is not None
    return cycle.filter(demand, node)


def reserved(*pods: str) -> Manifest:
    held = allocated("c", "d0")
    held["status"]["reservedFor"] = [{"resource": "pods", "name": name, "uid": name} for name in pods]
    return held


@pytest.mark.parametrize(
    ("generated", "expected"),
    [
        ((), 'pod "default/p": ResourceClaim not created yet'),
        ((("e", None),), None),
        ((("e", "gone"),), 'could not find ResourceClaim "default/gone"'),
        ((("e", "c"),), "ResourceClaim default/c was not created for pod default/p (pod is not owner)"),
    ],
)
def test_pre_enqueue_gates_a_pod_until_its_generated_claim_exists(
    generated: ClaimStatuses, expected: str | None
) -> None:
    asking = pod("p")._replace(entries=(ClaimEntry("e", template="t"),), generated=generated)
    assert PLUGIN.pre_enqueue(asking, cluster(claim("c"))) == expected


def test_later_pods_see_a_reservation_until_it_is_undone() -> None:
    cycle = PLUGIN.begin_cycle(cluster(pool(gpus(1)), pool(gpus(1), "n2"), claim("c"), claim("d")))
    cycle.reserve(pod("p", "c"), N1)
    copied = cycle.copy()
    cycle.unreserve(pod("p", "c"), N1)
    assert answer(copied, pod("q", "d"), N1).reasons == (CANNOT_ALLOCATE,)
    assert answer(copied, pod("q", "c"), N2).reasons == (NOT_AVAILABLE,)
    assert answer(cycle, pod("q", "d"), N1) == answer(cycle, pod("q", "c"), N2) == FITS


@pytest.mark.parametrize(("reach", "local"), [({}, True), ({"nodeName": None, "allNodes": True}, False)])
def test_reservation_is_node_local_unless_devices_serve_all_nodes(reach: Manifest, local: bool) -> None:
    assert (
        PLUGIN.begin_cycle(cluster(pool(gpus(1), **reach), claim("c"))).reserve(pod("p", "c"), N1).local
        is local
    )


def test_a_claim_which_is_named_twice_is_allocated_once() -> None:
    events = PLUGIN.begin_cycle(cluster(pool(gpus(1)), claim("c"))).reserve(pod("p", "c", "c"), N1).events
    assert list(map(type, events)) == [ev.DevicesAllocated, ev.ClaimReserved]


def test_a_claim_has_at_most_256_consumers() -> None:
    cycle = PLUGIN.begin_cycle(cluster(reserved(*map(str, range(255)))))
    assert answer(cycle, pod("p", "c"), N1) == FITS
    cycle.reserve(pod("p", "c"), N1)
    with pytest.raises(PodRefused, match="more than 256 consumers"):
        cycle.pre_filter(pod("q", "c"))


def test_earlier_alternatives_score_higher() -> None:
    pools = pool([device("d0", "B")]), pool([device("d0", "A")], "n2")
    cycle = PLUGIN.begin_cycle(cluster(*pools, claim("c", [request("A"), request("B")])))
    raw = np.array([answer(cycle, pod("p", "c"), node).score for node in (N1, N2)])
    assert FirstAvailableScore().points(raw).tolist() == [87, 100]


@pytest.mark.parametrize(("consumers", "given_back"), [((), True), (("p",), True), (("p", "q"), False)])
def test_post_filter_deallocates_only_claims_no_other_pod_uses(
    consumers: tuple[str, ...], given_back: bool
) -> None:
    event = PLUGIN.begin_cycle(cluster(reserved(*consumers))).post_filter(pod("p", "c"), [N2])
    assert event == (ev.DevicesDeallocated(claim="default/c") if given_back else None)


def test_binding_waits_for_device_conditions_and_fails_on_failure_ones() -> None:
    def waits_for(condition: str, status: str) -> str | None:
        held = allocated("c", "d0", bindingConditions=["Ready"], bindingFailureConditions=["Failed"])
        conditions = [{"type": condition, "status": status}]
        held["status"]["devices"] = [
            {"driver": DRIVER, "pool": "n1", "device": "d0", "conditions": conditions}
        ]
        return PLUGIN.describe_prebind_wait(pod("p", "c"), N1, cluster(held))

    assert waits_for("Ready", "False") == f"the binding condition Ready of device {DRIVER}/n1/d0"
    assert waits_for("Ready", "True") is None
    with pytest.raises(PodRefused, match="failed to bind"):
        waits_for("Failed", "True")


@pytest.mark.parametrize(
    ("init", "expected"),
    [(2, {"container-1-request-1": 2}), (3, {"container-0-request-0": 1, "container-1-request-1": 2})],
)
def test_init_container_reuses_extended_devices_of_later_containers(
    init: int, expected: dict[str, int]
) -> None:
    requests = (
        ContainerRequest("init", 0, 0, GPU, init, ends_early=True),
        ContainerRequest("main", 1, 1, GPU, 2),
    )
    spec = devices_to_claim(requests, N1, device_objects(SERVING))
    assert spec is not None
    assert {one.name: one.count for (one,) in spec.requests} == expected
    assert devices_to_claim(requests, replace(N1, allocatable={GPU: 1}), device_objects(SERVING)) is None


def test_the_claim_for_extended_resources_is_made_once() -> None:
    asking = pod("p")._replace(extended=(ContainerRequest("main", 0, 0, GPU, 1),))
    added, *rest = PLUGIN.begin_cycle(cluster(SERVING, pool(gpus(1)))).reserve(asking, N1).events
    assert isinstance(added, ev.ResourceClaimAdded)
    again = PLUGIN.begin_cycle(cluster(SERVING, pool(gpus(1)), json.loads(bytes(added.object))))
    assert list(again.reserve(asking, N1).events) == rest


def test_newest_device_class_serves_an_extended_resource() -> None:
    years = {"a": 2025, "c": 2026, "b": 2026}
    metadata = (
        {"name": name, "creationTimestamp": f"{year}-01-01T00:00:00Z"} for name, year in years.items()
    )
    objects = device_objects(*({**SERVING, "metadata": one} for one in metadata))
    assert objects.class_for_extended_resource(GPU) is objects.classes["b"]
