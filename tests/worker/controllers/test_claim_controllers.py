"""The simulated controllers of ResourceClaims, and the manager that runs them."""

from itertools import permutations

import pytest

from ganger.domain.kube.kinds import POD, RESOURCE_CLAIM
from ganger.domain.state.stored_manifests import RUN_SECONDS
from ganger.history.times.moments import Moment
from ganger.store.engine import Store
from ganger.testing.memory_cluster import MemoryCluster
from ganger.whatif.whatif import whatif
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.controllers.manager import ControllerManager
from ganger.worker.cycle_worker import Worker
from support.objects.build import group, node, pod
from support.objects.claim_users import FROM_TEMPLATE, GPU_NODE, TEMPLATE, gpu_user
from support.objects.devices import allocated, claim, request, resource

SHARING = (
    TEMPLATE,
    group("g", 2, resourceClaims=FROM_TEMPLATE),
    gpu_user("a", group="g"),
    gpu_user("b", group="g"),
)


def consumers(cluster: MemoryCluster) -> list[list[str] | None]:
    """Those of each claim; None if it is not allocated."""
    claims = cluster.settle().state.devices.claims.values()
    return [each.allocation and [user.name for user in each.reserved_for] for each in claims]


def test_controllers_have_no_work_in_cluster_without_claims() -> None:
    assert not MemoryCluster(node("n1"), pod("p")).controllers.has_work


def test_a_group_gets_one_claim_in_whichever_order_the_objects_come() -> None:
    for order in permutations(SHARING):
        cluster = MemoryCluster(*GPU_NODE)
        for manifest in order:
            cluster.settle().apply([manifest])
        assert consumers(cluster) == [["g"]]


def test_a_group_keeps_its_devices_until_it_is_deleted() -> None:
    cluster = MemoryCluster(*GPU_NODE, *SHARING).settle()
    assert {outcome.change for outcome in cluster.apply(SHARING)} == {"unchanged"}
    cluster.delete("Pod", "default/a")
    cluster.delete("Pod", "default/b")
    assert consumers(cluster) == [["g"]]
    cluster.delete("PodGroup", "default/g")
    assert consumers(cluster) == []


@pytest.mark.parametrize(("of", "left"), [("c", [None]), (None, [])])
def test_a_pod_which_has_ended_frees_its_devices(of: str | None, left: list[None]) -> None:
    cluster = MemoryCluster(
        *GPU_NODE, claim(of) if of else TEMPLATE, gpu_user("p", of, annotations={RUN_SECONDS: "5"})
    )
    assert consumers(cluster) == left
    assert cluster.state.pods["default/p"].phase == "Succeeded"


def test_a_deleted_claim_stays_until_its_last_consumer_is_gone() -> None:
    cluster = MemoryCluster(*GPU_NODE, claim("c"), gpu_user("a", "c"), gpu_user("b", "c")).settle()
    cluster.delete("ResourceClaim", "default/c")
    cluster.delete("Pod", "default/a")
    assert consumers(cluster) == [["b"]]
    cluster.delete("Pod", "default/b")
    assert consumers(cluster) == []


def test_a_new_pod_with_an_old_name_gets_a_new_claim() -> None:
    cluster = MemoryCluster(*GPU_NODE, TEMPLATE, gpu_user("p")).settle()
    (old,) = cluster.state.devices.claims
    cluster.delete("Pod", "default/p", grace=0)
    cluster.apply([gpu_user("p")])
    assert consumers(cluster) == [["p"]]
    assert old not in cluster.state.devices.claims


def test_deleted_claim_is_recreated_and_foreign_namesake_is_untouched() -> None:
    cluster = MemoryCluster(TEMPLATE, gpu_user("p")).settle()
    (key,) = cluster.state.devices.claims
    cluster.delete("ResourceClaim", key)
    assert list(cluster.settle().state.devices.claims) == [key]
    other = MemoryCluster(TEMPLATE, gpu_user("p"), *GPU_NODE, claim(key.partition("/")[2]))
    assert consumers(other) == [None, ["p"]]


def test_reserved_for_entry_of_unknown_kind_is_not_removed() -> None:
    held = allocated("c", "d0")
    held["status"]["reservedFor"] = [
        {"resource": name, "name": name, "uid": name} for name in ("vms", "pods")
    ]
    assert consumers(MemoryCluster(held)) == [["vms"]]


def test_rejected_claim_creation_does_not_block_other_pods(caplog: pytest.LogCaptureFixture) -> None:
    allowed = {"name": "default", "labels": {"resource.kubernetes.io/admin-access": "true"}}
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": allowed}
    admin = resource("ResourceClaimTemplate", "admin", spec=claim("", request(adminAccess=True))["spec"])
    cluster = MemoryCluster(*GPU_NODE, namespace, admin, TEMPLATE)
    both = [*FROM_TEMPLATE, {"name": "look", "resourceClaimTemplateName": "admin"}]
    cluster.apply(
        [{**namespace, "metadata": {"name": "default"}}, pod("bad", resourceClaims=both), gpu_user("p")]
    )
    assert consumers(cluster) == [["p"]]
    assert "Pod/default/bad" in caplog.text


def test_controller_restarts_produce_identical_event_log() -> None:
    logs = []
    for restarts in (False, True):
        cluster = MemoryCluster(*GPU_NODE, TEMPLATE, *map(gpu_user, "abc"))
        for name in "abc":
            cluster.settle().delete("Pod", f"default/{name}", grace=0)
            if restarts:
                cluster.controllers = ControllerManager(cluster.state)
        assert consumers(cluster) == []
        logs.append(cluster.events)
    assert logs[0] == logs[1]


def test_a_fork_runs_its_own_controllers(store: Store) -> None:
    clock = VirtualClock(VIRTUAL_START_US)
    cluster = Cluster.open(store, "s", clock=clock)
    cluster.apply([*GPU_NODE, TEMPLATE])
    before = Moment(cluster.position, VIRTUAL_START_US)
    cluster.apply([gpu_user(name) for name in "abc"])
    Worker(cluster).settle(clock)
    again = whatif(cluster, lambda _: [], at=before).recorded
    assert again is not None
    assert (again.requests, again.elsewhere) == (3, ())
    freed = whatif(cluster, lambda fork: fork.delete([(POD, "default/a")]))
    assert [each.entity for each in freed.differences if each.changed and each.changed.bound] == [
        "Pod/default/c"
    ]


def test_claim_update_replayed_in_fork_does_not_copy_its_allocation(store: Store) -> None:
    clock = VirtualClock(VIRTUAL_START_US)
    cluster = Cluster.open(store, "s", clock=clock)
    cluster.apply([*GPU_NODE, claim("c"), gpu_user("p", "c")])
    before = Moment(cluster.position, VIRTUAL_START_US)
    Worker(cluster).settle(clock)
    cluster.apply([{**claim("c"), "metadata": {"name": "c", "labels": {"team": "a"}}}])
    whatif(cluster, lambda fork: fork.apply([allocated("first", "d0")]), at=before, save="fork")
    shown = Cluster.open(store, "fork", clock=clock).get_object(RESOURCE_CLAIM, "default/c")
    assert shown is not None
    assert shown["metadata"]["labels"] == {"team": "a"}
    assert [each["device"] for each in shown["status"]["allocation"]["devices"]["results"]] == ["d1"]
