"""`why` names the claim, the request, the selector and the device that keep a Pod off nodes."""

from typing import Any

import pytest

from ganger.explaining.map_of_nodes import build_node_map
from ganger.history.wait import current_wait_and_competitors
from ganger.interpreting.describing.figures.causes import Cause, CauseKind
from ganger.testing.manifests import (
    Manifest,
    composite,
    group,
    node,
    pod,
    priority_class,
    topology_constraint,
)
from support.objects.claim_users import GPU_CLASS, GPU_NODE, TEMPLATE, gpu_user
from support.objects.devices import COSTLY, DRIVER, allocated, claim, device, gpus, model_is, pool, request
from support.objects.memory_clusters import MemoryCluster
from support.questions.analysis import analysis_of

MODEL = f"attribute {DRIVER}/model"
TAINT = {"key": "broken", "effect": "NoSchedule"}
ONE = pool(gpus(1))

CASES: dict[str, list[Manifest]] = {
    "ResourceClaim x does not exist in namespace default": [],
    "DeviceClass tpu does not exist; ResourceClaim x (request r0)": [
        claim("x", request(deviceClassName="tpu"))
    ],
    "needs 1 device of DeviceClass gpu, and n1 has no matching device": [claim("x")],
    "needs 3 devices of DeviceClass gpu, and n2 has 2 of 2 free": [
        ONE,
        pool(gpus(2), "n2"),
        claim("x", request(count=3)),
    ],
    f'device d0 on n2, the selector `{model_is("h100")}` is false: {MODEL} is "t4"': [
        pool([device("d0", "t4")], "n2"),
        claim("x", request("h100")),
    ],
    f"device d1 on n2, the selector `{model_is('h100')}` fails (no such key: model): {MODEL} is missing": [
        pool([device("d0", "t4"), device("d1")], "n2"),
        claim("x", request("h100")),
    ],
    "n1 has 0 of 1 free; ResourceClaim default/y uses 1 device on n1": [
        ONE,
        allocated("y", "d0"),
        claim("x"),
    ],
    "n1 has 0 of 1 free; its other requests need 1 device on n1": [ONE, claim("x", request(), request())],
    "(request r0/a1) needs 2 devices": [ONE, claim("x", [request(count=3), request(count=2)])],
    "the taint broken:NoSchedule of the driver is not tolerated": [
        pool([device("d0", taints=[TAINT])]),
        claim("x"),
    ],
    f"d1 on n1, matchAttribute is not met: {MODEL} is l4": [
        pool([device("d0", "t4"), device("d1", "l4")]),
        claim("x", request(count=2), constraints=[{"matchAttribute": f"{DRIVER}/model"}]),
    ],
    f"d1 on n1, distinctAttribute is not met: {MODEL} is [l4, t4]": [
        pool([device("d0", "t4"), device("d1", attributes={"model": {"strings": ["l4", "t4"]}})]),
        claim("x", request(count=2), constraints=[{"distinctAttribute": f"{DRIVER}/model"}]),
    ],
    f"pool {DRIVER}/n2 are incomplete": [
        pool(gpus(1), "n2", pool={"name": "n2", "generation": 1, "resourceSliceCount": 2}),
        claim("x"),
    ],
    "n3 has the devices, but is cordoned": [
        node("n3", unschedulable=True, labels={"rack": "a"}),
        pool(gpus(1), "n3"),
        claim("x"),
    ],
    "x is already allocated, and only n1 can use its devices": [
        ONE,
        claim("x"),
        gpu_user("first", "x", cpu="8"),
    ],
}

ABOVE: dict[str, list[Manifest]] = {
    "Pod": [],
    "gang": [group("g", 1)],
    "rack": [group("g", 1, **topology_constraint("rack"))],
    "tree": [
        composite("top", 1),
        group(
            "g",
            1,
            parentCompositePodGroupName="top",
            workloadRef={"workloadName": "job", "templateName": "g"},
        ),
    ],
}


def cause_of(cluster: MemoryCluster, subject: str) -> Cause:
    cause = analysis_of(cluster.settle(), subject).cause
    assert cause is not None
    return cause


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("above", ABOVE)
@pytest.mark.parametrize("expected", CASES)
def test_why_names_the_claim_selector_or_device_that_blocks_a_pod(expected: str, above: str) -> None:
    nodes = (node(name, labels={"rack": "a"}) for name in ("n1", "n2"))
    cluster = MemoryCluster(*nodes, GPU_CLASS, *CASES[expected]).settle()
    manifests = [*ABOVE[above], gpu_user("p", "x", cpu="1", group="g" if ABOVE[above] else None)]
    cluster.apply(manifests)
    for each in manifests:
        cause = cause_of(cluster, f"{each['kind']}/default/{each['metadata']['name']}")
        assert expected in cause.text
        assert cause.kind is (CauseKind.TOPOLOGY if cause.topology_key else CauseKind.RESOURCE_CLAIMS)


def test_why_names_a_missing_resource_claim_template() -> None:
    cause = cause_of(MemoryCluster(*GPU_NODE, gpu_user("p")), "Pod/default/p")
    assert cause.text == "ResourceClaimTemplate t does not exist in namespace default"


@pytest.mark.parametrize("priority", [0, 9])
def test_why_separates_devices_used_by_other_pods_from_members_needs(priority: int) -> None:
    cluster = MemoryCluster(*GPU_NODE, TEMPLATE, priority_class("own", priority), gpu_user("low")).settle()
    own: dict[str, Any] = {"priorityClassName": "own"}
    cluster.apply([group("g", 2, **own), gpu_user("a", group="g", **own), gpu_user("b", group="g", **own)])
    cause = cause_of(cluster, "PodGroup/default/g")
    assert "n1 has 0 of 2 free; Pod default/low uses 1 device on n1" in cause.text
    assert "other members need 1 device on n1" in cause.text
    assert ("Kubernetes does not evict Pods for devices" in cause.text) is (priority > 0)
    assert "Pod/default/low" in cause.objects


@pytest.mark.parametrize(("count", "expected"), [(2, ["Pod/default/on-n1"]), (3, [])])
def test_cpu_users_count_as_blockers_only_on_nodes_with_enough_devices(
    count: int, expected: list[str]
) -> None:
    others = (pod(f"on-{name}", cpu="4", node=name) for name in ("n1", "n2"))
    own = claim("x", request(count=count)), gpu_user("p", "x", cpu="1")
    state = MemoryCluster(*GPU_NODE, node("n2"), *others, *own).settle().state
    wait = current_wait_and_competitors(state, state.pods["default/p"])
    assert wait is not None
    assert [each.subject for each in wait.holders] == expected


@pytest.mark.parametrize("count", [1, 2])
def test_cpu_shortage_cause_mentions_devices_only_if_they_are_short_too(count: int) -> None:
    cluster = MemoryCluster(*GPU_NODE, TEMPLATE, gpu_user("first", cpu="4")).settle()
    cluster.apply([claim("x", request(count=count)), gpu_user("p", "x", cpu="1")])
    cause = cause_of(cluster, "Pod/default/p")
    assert cause.kind is CauseKind.RESOURCES
    assert ("Pod default/first uses 1 device on n1" in cause.text) is (count == 2)


def test_node_map_limits_pods_per_node_by_its_device_count() -> None:
    members = (gpu_user(name, group="g") for name in "abc")
    cluster = MemoryCluster(*GPU_NODE, TEMPLATE, group("g", 3), *members)
    cluster.settle().apply([pool(gpus(3)), group("g", 4), gpu_user("d", group="g")])
    found = build_node_map(cluster.state, analysis_of(cluster, "PodGroup/default/g"))
    assert [each.takes for domain in found.domains for each in domain.nodes] == [3]


@pytest.mark.parametrize("constraint", [{}, topology_constraint("rack")], ids=["anywhere", "in one rack"])
def test_device_search_times_out_on_a_step_budget_across_all_nodes(constraint: Manifest) -> None:
    names = [f"n{number}" for number in range(20)]
    cluster = MemoryCluster(
        GPU_CLASS,
        *(node(name, labels={"rack": name}) for name in names),
        *(pool([device(f"of-{name}")], name) for name in names),
        claim("x", request(selectors=COSTLY * 32)),
        group("g", 1, **constraint),
        gpu_user("p", "x", group="g"),
    ).settle()
    told = str(analysis_of(cluster, "PodGroup/default/g"))
    assert "timed out trying to allocate devices" in told
    assert constraint or "too many steps on all nodes together" in told
