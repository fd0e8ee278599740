"""Rule 4 of the policy gpu: a gang that has waited long holds nodes."""

import pytest

from ganger.domain.cycle import next_decision_time
from ganger.domain.events import BindingFailed, NodesHeld
from ganger.domain.kube.times import SECOND
from ganger.domain.scheduling.gpu.draining import blocking_pods_by_node
from ganger.domain.scheduling.gpu.holds import NoHoldReason, explain_no_hold
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.state.deadlines import deadline_of
from ganger.testing.manifests import composite, group, node, pod, topology_constraint
from support.objects.claiming import claim_refs
from support.objects.devices import claim, gpus, pool, request, resource
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes


def busy_cluster(count=4, **settings):
    """Each node has a job of 1 GPU. That on n0 is the oldest. A hold never runs out."""
    cluster = GpuCluster(*nodes(count, per_rack=2), **{"holdAfter": "1m", "holdFactor": 0, **settings})
    for number in range(count):
        cluster.submit(job(f"on-{number}", 1, node=f"n{number}")).run(10)
    return cluster


@pytest.mark.parametrize(("policy", "starts"), [("gpu", True), ("kube-scheduler", False)])
def test_a_large_gang_starts_although_small_jobs_keep_coming(policy, starts):
    settings = {"holdAfter": "20s"} if policy == "gpu" else {}
    cluster = GpuCluster(*nodes(4), policy=policy, **settings)
    for number in range(12):
        big = [job("big", 8, 4)] if number == 1 else []
        cluster.submit(job(f"small-{number}", 1, runs=15), *big).run(10)
    assert bool(cluster.nodes_of("big")) is starts


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("launcher", [[], [pod("launcher", group="big", restartPolicy="Never")]])
def test_gang_starts_in_bounded_time_under_stream_of_similar_jobs(launcher):
    """The gang starts while the stream goes on, so a longer stream would change nothing."""
    cluster = GpuCluster(*nodes(8), holdAfter="10s")
    for number in range(32 + 10 + 6 * 20):  # `holdAfter`, and `holdFactor` + 2 times the longest job
        big = [*job("big", 8, 4, minimum=4 + len(launcher)), *launcher] if number == 32 else []
        cluster.apply([*job(f"small-{number}", 4, runs=16 + number * 7 % 5), *big])
        cluster.run_kubelet_and_controllers().decide()
        cluster.now += SECOND
        if cluster.nodes_of("big"):
            break
    assert cluster.nodes_of("big")


def test_gang_holds_nodes_with_youngest_jobs_once_hold_after_elapses():
    cluster = busy_cluster().submit(job("big", 8, 2))
    assert cluster.run(59).held() == {}
    assert next_decision_time(cluster.state, cluster.now) == cluster.now + SECOND
    assert cluster.run(1).held() == {"big": ("n2", "n3")}
    (hold,) = active_reservations(cluster.state, cluster.now)
    left = {
        node: [pod.name for pod in pods]
        for node, pods in blocking_pods_by_node(cluster.state, hold.entity, hold.shares).items()
    }
    assert left == {"n2": ["on-2"], "n3": ["on-3"]}
    assert cluster.evicted() == []


def test_held_node_accepts_only_higher_priority_or_non_competing_pods():
    cluster = busy_cluster(2).submit(job("big", 8, 2, cpu=60_000)).run(60)
    cluster.submit(
        job("small", 1), job("light", 0, cpu=1000), job("heavy", 0, cpu=8000), job("vip", 1, **HIGH)
    )
    assert [name for name in ("small", "light", "heavy", "vip") if cluster.node_of(name)] == ["light", "vip"]


def test_job_blocked_by_node_hold_starts_when_holder_is_deleted():
    cluster = busy_cluster(2).submit(job("on-0-too", 6, node="n0")).run(1).submit(job("young", 1, node="n1"))
    cluster.submit(job("big", 8)).run(60).submit(job("small", 2))
    assert (cluster.held(), cluster.node_of("small")) == ({"big": ("n1",)}, None)
    cluster.delete("Pod", "default/big")
    assert cluster.run(0).node_of("small") == "n1"


def test_small_jobs_get_only_the_freed_nodes_that_a_hold_does_not_need():
    cluster = GpuCluster(*nodes(5), holdAfter="1m", holdFactor=0)
    cluster.submit(job("old", 8, 2), job("ends", 8, 3, runs=100))
    cluster.submit(job("big", 8, 4)).run(70).submit(*(job(f"small-{n}", 8) for n in range(3))).run(30)
    assert [cluster.node_of(f"small-{n}") for n in range(3)] == ["n4", None, None]


def test_holding_gang_gets_freed_node_before_smaller_gangs():
    cluster = busy_cluster(1).submit(job("big", 8)).run(60).submit(job("small", 1))
    cluster.end("on-0", "Succeeded")
    assert (cluster.node_of("big"), cluster.node_of("small")) == ("n0", None)


@pytest.mark.parametrize(
    "stays", [{"restartPolicy": "Always"}, {"annotations": {"kubernetes.io/config.mirror": "x"}}]
)
def test_a_node_is_not_held_whose_pods_never_end(stays):
    cluster = busy_cluster(2).submit(job("service", 1, node="n1", **stays))
    assert cluster.submit(job("one", 8)).run(60).held() == {"one": ("n0",)}


def test_gang_that_can_never_fit_leaves_node_hold_to_next_gang():
    cluster = busy_cluster().submit(job("too-large", 8, 5)).run(1).submit(job("big", 8, 2)).run(1)
    assert cluster.submit(job("next", 8)).run(60).held() == {"big": ("n2", "n3")}


def test_hold_after_timer_starts_when_last_gang_member_is_created():
    *most, last = job("big", 8, 2)
    cluster = busy_cluster().submit(most).run(600)
    assert cluster.submit([last]).run(59).held() == {}
    assert list(cluster.run(1).held()) == ["big"]


def test_hold_ends_when_terminating_member_leaves_gang_incomplete():
    gang, running, pending = job("big", 8, 2)
    running["spec"]["nodeName"] = "n0"
    cluster = GpuCluster(*nodes(2), holdAfter="0s", holdForLostMember="never")
    cluster.submit(job("other", 1, node="n1"), [gang, running, pending])
    assert cluster.held() == {"big": ("n1",)}
    cluster.delete("Pod", "default/big-0")
    cluster.decide()
    assert (cluster.nodes_of("big"), cluster.held()) == (["n0"], {})


def test_second_gang_holds_nodes_only_in_a_different_node_pool():
    cluster = busy_cluster()
    for name, rack in (("a", "r0"), ("b", "r0"), ("c", "r1")):
        cluster.submit(job(name, 8, nodeSelector={"rack": rack})).run(1)
    assert cluster.run(60).held() == {"a": ("n1",), "c": ("n3",)}


def test_a_hold_respects_a_required_rack():
    cluster = (
        busy_cluster().end("on-0", "Succeeded").submit(job("big", 8, 2, of_group=topology_constraint("rack")))
    )
    assert cluster.run(60).held() == {"big": ("n2", "n3")}


def test_gang_with_mixed_pod_shapes_holds_nodes_where_all_members_fit():
    gang, *workers = job("mpi", 8, 2, minimum=3)
    launcher = pod("launcher", cpu=1000, group="mpi", nodeSelector={"rack": "r1"})
    cluster = busy_cluster().submit([gang, launcher, *workers]).run(60)
    assert cluster.held() == {"mpi": ("n2", "n3")}
    assert len(cluster.end("on-2", "Succeeded").end("on-3", "Succeeded").nodes_of("mpi")) == 3


def no_hold_reason(cluster, name):
    return explain_no_hold(
        cluster.state, cluster.state.queue.entities[f"PodGroup/default/{name}"], cluster.now
    )


def test_hold_blocked_by_endless_job_expires_and_next_gang_holds():
    cluster = GpuCluster(*nodes(4), holdAfter="1m").submit(job("all", 8, 4, runs=300), job("big", 8, 4))
    cluster.run(299).submit(job("endless", 1, node="n0")).run(1).submit(job("small", 8, runs=1000))
    assert (cluster.held(), cluster.node_of("small")) == ({"big": ("n0", "n1", "n2", "n3")}, None)
    # The gang has waited 299 + t seconds, and the job has run for t.
    assert cluster.run(98).held() != {}
    assert (cluster.run(1).held(), cluster.node_of("small")) == ({}, "n1")
    assert no_hold_reason(cluster, "big").reason is NoHoldReason.TOO_LONG
    cluster.submit(job("three", 8, 3)).run(60).submit(job("young", 1, node="n2")).end("small", "Succeeded")
    assert cluster.held() == {"three": ("n1", "n2", "n3")}
    assert len(cluster.end("young", "Succeeded").nodes_of("three")) == 3


def test_unchanging_cluster_ends_its_hold_and_has_no_timer_left():
    cluster = (
        busy_cluster(holdFactor=4)
        .submit(job("big", 8, 2))
        .run(600)
        .end("on-3")
        .submit(job("new", 1, node="n2"))
    )
    cluster.end("on-2").run(10**6)
    assert [len(each.room) for each in cluster.told(NodesHeld)][-2:] == [2, 0]
    assert next_decision_time(cluster.state, cluster.now) is None


@pytest.mark.parametrize(
    ("kind", "name", "starts"), [("Pod", "on-0", True), ("Job", "on-0", False), ("Pod", "no-gpu", False)]
)
def test_pod_may_use_held_node_if_its_owner_pod_blocks_the_holder(kind, name, starts):
    cluster = busy_cluster(2).submit(job("no-gpu", 0), job("big", 8, 2)).run(60)
    owner = {"apiVersion": "v1", "kind": kind, "name": name, "uid": cluster.state.pods[f"default/{name}"].uid}
    (executor,) = job("executor", 1)
    executor["metadata"]["ownerReferences"] = [owner]
    cluster.submit(job("other", 1), [executor])
    assert (cluster.node_of("other"), bool(cluster.node_of("executor"))) == (None, starts)


def test_active_deadline_lets_hold_begin_and_shorter_jobs_backfill():
    cluster = GpuCluster(*nodes(2), holdAfter="1m").submit(job("a", 1, node="n0", activeDeadlineSeconds=1000))
    began = cluster.now
    assert no_hold_reason(cluster.submit(job("big", 8, 2)), "big") == (
        NoHoldReason.TOO_YOUNG,
        began + 60 * SECOND,
        None,
        None,
    )
    assert no_hold_reason(cluster.run(799), "big")[:2] == (NoHoldReason.TOO_LONG, began + 800 * SECOND)
    assert cluster.run(1).held() == {"big": ("n0", "n1")}
    cluster.submit(*(job(f"for-{limit}", 1, runs=9, activeDeadlineSeconds=limit) for limit in (201, 200)))
    assert (cluster.node_of("for-201"), cluster.node_of("for-200")) == (None, "n0")
    assert cluster.run(200).nodes_of("big") == ["n0", "n1"]


def test_the_deadline_of_a_pod_whose_binding_has_failed_counts_from_its_next_start():
    cluster = GpuCluster(*nodes(1)).submit(job("a", 1, activeDeadlineSeconds=100)).run(30)
    uid = cluster.state.pods["default/a"].uid
    cluster.append(BindingFailed(pod="default/a", uid=uid, node="n0", message="refused"))
    ends = deadline_of(cluster.state, cluster.state.pods["default/a"], cluster.now)
    assert ends == cluster.now + 100 * SECOND


@pytest.mark.parametrize("sizes", [(8, 8), (8, 7)])
def test_a_gang_holds_the_gpus_of_a_dra_driver(sizes):
    def claiming(manifest, count):
        name = manifest["metadata"]["name"]
        manifest["spec"]["resourceClaims"] = claim_refs(name)
        return [claim(name, request(count=count)), manifest]

    machines = [each for name in ("n0", "n1") for each in (node(name, cpu="64"), pool(gpus(8), name))]
    cluster = GpuCluster(resource("DeviceClass", "gpu"), *machines, holdAfter="1m", holdFactor=0)
    gang, *members = job("big", 0, 2)
    cluster.submit(claiming(*job("a", 0), 2), [gang], *map(claiming, members, sizes, strict=False)).run(60)
    cluster.submit(claiming(*job("small", 0), 2))
    assert (cluster.held(), cluster.node_of("small")) == ({"big": ("n0", "n1")}, None)


def test_pod_deadline_on_unusable_node_gives_no_expected_hold_time():
    pools = node("a100", gpu=8, labels={"pool": "a100"}), node("h100", gpu=8)
    cluster = GpuCluster(*pools, holdAfter="1m")
    cluster.submit(job("endless", 8, node="a100"), job("short", 8, node="h100", activeDeadlineSeconds=1000))
    cluster.submit(job("big", 4, 2, nodeSelector={"pool": "a100"})).run(100)
    assert no_hold_reason(cluster, "big")[:2] == (NoHoldReason.TOO_LONG, None)


@pytest.mark.parametrize(("siblings", "node_of_next"), [("greedy", "n0"), ("lean", None)])
@pytest.mark.parametrize("seconds_until_extra_pod", [0, 20])
def test_tree_holds_no_nodes_if_one_child_would_take_all_of_them(
    siblings, node_of_next, seconds_until_extra_pod
):
    cluster = GpuCluster(*nodes(1), holdAfter="10s", holdFactor=0, siblings=siblings).submit(job("busy", 4))
    tree = [composite("top", 2), group("a", 1, parent="top"), group("b", 1, parent="top")]
    cluster.submit([*tree, pod("a0", gpu=4, group="a"), pod("b0", gpu=4, group="b")])
    cluster.run(seconds_until_extra_pod).submit([pod("a1", gpu=4, group="a")]).run(20)
    assert cluster.submit(job("next", 4)).node_of("next") == node_of_next
