"""Pods with volumes and devices: waiting to be bound, errors of filters, preemption, outdated decisions."""

from typing import Any

import pytest

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.errors import CorruptLog
from ganger.domain.kube.times import SECOND
from ganger.domain.scheduling.commit_check import is_still_valid
from ganger.domain.state.snapshots.codec import copy_state
from ganger.explaining.proofs.feasibility import NOT_FOUND, check_feasibility
from ganger.interpreting.describing.queue_listing import list_queue
from ganger.store.engine import Store
from ganger.testing.machine import ClusterMachine
from ganger.testing.manifests import Manifest, configuration, group, group_with_pods, node, pod
from ganger.testing.memory_cluster import MemoryCluster
from ganger.whatif.whatif import whatif
from ganger.worker.object_views import as_api_object
from support.objects.claiming import (
    CLASSES,
    OWN_GPU,
    SLOW_DEVICE,
    claim_refs,
    claim_volumes,
    disk_claim,
    volume_limit,
)
from support.objects.devices import allocated, claim, device, gpus, pool, request

WAITING_GANG = (
    disk_claim("d", "never"),
    *group_with_pods("g", 2, [4, 4], pods={"volumes": claim_volumes("d")}),
)


def settled(*manifests: Manifest) -> MemoryCluster:
    return MemoryCluster(*CLASSES, node("n1"), *manifests).settle()


def condition(cluster: MemoryCluster, name: str) -> str:
    found = cluster.state.pods[f"default/{name}"].condition
    return "" if found is None else f"{found.reason}: {found.message}"


def test_an_assumed_pod_has_its_resources_but_no_node_name() -> None:
    cluster = settled(*WAITING_GANG, pod("late", cpu=1000))
    member = cluster.state.pods["default/g-0"]
    shown = as_api_object(member, cluster.manifest_at(member.manifest))
    assert "nodeName" not in shown["spec"]
    assert "conditions" not in shown["status"]
    assert (shown["status"]["phase"], shown["status"]["nominatedNodeName"]) == ("Pending", "n1")
    assert "Insufficient cpu" in condition(cluster, "late")
    waiters = list_queue(cluster.state, cluster.now).waiters
    assert [(each.lane, each.pods) for each in waiters] == [("binding", 2), ("unschedulable", 1)]


def test_an_assumed_pod_can_be_changed_and_deleted() -> None:
    cluster = settled(*WAITING_GANG)
    cluster.apply([pod("g-0", cpu=4000, group="g", volumes=claim_volumes("d"), labels={"new": "label"})])
    cluster.delete("Pod", "default/g-1")
    assert list(cluster.state.assumed) == list(cluster.state.pods) == ["default/g-0"]
    assert cluster.state.nodes.used("n1")["cpu"] == 4000


def test_pending_binding_fails_when_its_node_is_deleted() -> None:
    cluster = settled(*WAITING_GANG)
    cluster.delete("Node", "n1")
    assert condition(cluster.run_kubelet_and_controllers(), "g-0") == 'SchedulerError: node "n1" not found'


def test_a_binding_fails_after_ten_minutes_and_a_fork_does_not_wait_for_that(sqlite_store: Store) -> None:
    machine = ClusterMachine(sqlite_store)
    machine.apply([*CLASSES, node("n1"), *WAITING_GANG])
    began = machine.clock.now()
    machine.worker.advance(machine.clock, began + 600 * SECOND - 1)
    assert len(machine.state.assumed) == 2
    assert whatif(machine.cluster, lambda fork: fork.apply([node("n2")])).complete
    machine.worker.advance(machine.clock, began + 600 * SECOND)
    text = 'running PreBind plugin "VolumeBinding": binding volumes: context deadline exceeded'
    found = {(each.node, each.condition and each.condition.message) for each in machine.state.pods.values()}
    assert found == {(None, text)}


@pytest.mark.parametrize(
    "needs", [{"resourceClaims": OWN_GPU}, {"gpu": 1}], ids=["claim", "extended resource"]
)
def test_device_binding_timeout_deallocates_the_claim(needs: dict[str, Any]) -> None:
    cluster = settled(pool([device("d0", **SLOW_DEVICE)]), pod("p", **needs))
    cluster.wait(600)
    assert "device binding timeout" in condition(cluster.run_kubelet_and_controllers(), "p")
    assert not any(each.allocation for each in cluster.state.devices.claims.values())
    assert list(cluster.settle().state.assumed) == ["default/p"]


def test_filter_error_of_one_member_fails_whole_gang_until_fixed() -> None:
    members = pod("a", group="g", resourceClaims=OWN_GPU), pod("b", group="g", resourceClaims=claim_refs("c"))
    cluster = settled(pool(gpus(2)), claim("c", request("x")), group("g", 1), *members)
    assert condition(cluster, "a").startswith(
        "SchedulerError: failed to schedule other pod from a pod group: r"
    )
    assert condition(cluster, "b").startswith('SchedulerError: running "DynamicResources" filter plugin: ')
    assert not any(each.allocation for each in cluster.state.devices.claims.values())
    cluster.apply([pool([device("d0", "x"), device("d1", "x")])])
    assert [each.node for each in cluster.settle().state.pods.values()] == ["n1", "n1"]


@pytest.mark.parametrize("in_group", [None, "g"])
def test_preemption_for_a_volume_limit_evicts_no_more_than_it_must(in_group: str | None) -> None:
    disks = [disk_claim(name, "made") for name in "abc"]
    cluster = settled(
        volume_limit("n1", 2),
        *disks,
        pod("plain"),
        *(pod(name, volumes=claim_volumes(name)) for name in "ab"),
    )
    urgent = pod("c", group=in_group, volumes=claim_volumes("c"), priorityClassName="high")
    cluster.apply([group("g", 1, priorityClassName="high"), urgent])
    assert [each.name for each in cluster.settle().state.pods.values() if each.bound_to] == [
        "plain",
        "a",
        "c",
    ]


def test_an_extended_resource_comes_from_the_node_or_else_from_devices() -> None:
    cluster = settled(
        pool(gpus(1)),
        node("n2", gpu=1),
        pool(gpus(4), "n2"),
        *group_with_pods("g", 2, [1, 1, 1], pods={"gpu": 1}),
    )
    assert [each.node for each in cluster.state.pods.values()] == ["n1", "n2", None]
    assert "1 Insufficient nvidia.com/gpu, 1 cannot allocate all claims" in condition(cluster, "g-2")
    first = cluster.state.pods["default/g-0"]
    status = as_api_object(first, cluster.manifest_at(first.manifest))["status"][
        "extendedResourceClaimStatus"
    ]
    assert list(cluster.state.devices.claims) == [f"default/{status['resourceClaimName']}"]
    assert [each["requestName"] for each in status["requestMappings"]] == ["container-0-request-1"]


def test_a_gang_which_other_devices_would_start_is_not_called_infeasible() -> None:
    members = [pod(name, group="g", resourceClaims=claim_refs(name)) for name in "ab"]
    models = [device(f"d{number}", model) for number, model in enumerate("xyzz")]
    claims = claim("a", request("x"), request()), claim("b", request("y"), request())
    state = settled(pool(models), *claims, group("g", 2), *members).state
    assert check_feasibility(state, state.queue.entities["PodGroup/default/g"], state.at).proof == NOT_FOUND


def test_disabling_dynamic_resources_plugin_ungates_pod_with_missing_claim() -> None:
    cluster = settled(pod("p", resourceClaims=claim_refs("missing")))
    assert cluster.state.queue.entities["Pod/default/p"].gate is not None
    off = {"multiPoint": {"disabled": [{"name": "DynamicResources"}]}}
    cluster.configure(configuration(profiles=[{"plugins": off}]))
    assert cluster.settle().state.pods["default/p"].node == "n1"


def test_device_allocation_to_other_pod_does_not_retry_waiting_pod() -> None:
    cluster = settled(pool(gpus(1)), claim("c", request(count=2)), pod("p", resourceClaims=claim_refs("c")))
    cluster.apply([pod("other", resourceClaims=OWN_GPU)])
    assert cluster.settle().state.queue.entities["Pod/default/p"].attempts == 1


@pytest.mark.parametrize("has_claims", [True, False])
@pytest.mark.parametrize(
    "change",
    [
        allocated("other", "d0"),
        pool([]),
        volume_limit("n1", 0),
        pod("user", node="n9", volumes=claim_volumes("d")),
    ],
    ids=lambda change: change["kind"],
)
def test_a_change_of_volumes_or_devices_outdates_only_decisions_about_claims(
    change: Manifest, has_claims: bool
) -> None:
    cluster = settled(pool(gpus(1)), claim("c"), disk_claim("d", "made", "ReadWriteOncePod"))
    cluster.apply(
        [pod("p", resourceClaims=claim_refs("c"), volumes=claim_volumes("d")) if has_claims else pod("p")]
    )
    snapshot, decision = copy_state(cluster.state), decide(cluster.state, cluster.now)
    assert decision is not None
    cluster.apply([change])
    assert is_still_valid(decision, cluster.events[-1], snapshot) is not has_claims


@pytest.mark.parametrize("kind", [ev.DevicesAllocated, ev.PodAssumed, ev.BindingCompleted])
def test_a_log_that_repeats_a_step_is_corrupt(kind: type) -> None:
    cluster = settled(
        pool(gpus(1)), disk_claim("d", "made"), pod("p", resourceClaims=OWN_GPU, volumes=claim_volumes("d"))
    )
    (again,) = (event.payload for event in cluster.events if type(event.payload) is kind)
    with pytest.raises(CorruptLog):
        cluster.append(again)
