"""Rules 1 to 3 of the policy gpu: where a Pod goes, which gang goes first, and when one is tried again."""

import pytest

from ganger.domain import events as ev
from ganger.testing.manifests import configuration, group, node, pod
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes


@pytest.mark.parametrize(("policy", "starts"), [("gpu", True), ("kube-scheduler", False)])
def test_gpu_policy_packs_small_pods_so_whole_nodes_stay_free(policy, starts):
    cluster = GpuCluster(*nodes(8), policy=policy)
    cluster.submit(*(job(f"small-{n}", 1, cpu=4000) for n in range(8))).submit(job("big", 8))
    assert (cluster.node_of("big") is not None) is starts


@pytest.mark.parametrize("pods", [3, 40])
def test_a_gang_fills_the_fullest_nodes_first(pods):
    cluster = GpuCluster(*nodes(8)).submit(job("a", 6, node="n5"), job("b", 3, node="n2"))
    expected = ["n5"] * 2 + ["n2"] * 5 + [f"n{n}" for n in (0, 1, 3, 4, 6) for _ in range(8)]
    assert cluster.submit(job("g", 1, pods)).nodes_of("g") == sorted(expected[:pods])


def test_pod_without_gpus_avoids_gpu_nodes_if_another_node_fits():
    cluster = GpuCluster(*nodes(1), node("plain", cpu="2"))
    cluster.submit(job("first", 0, cpu=1500), job("second", 0, cpu=1500))
    assert (cluster.node_of("first"), cluster.node_of("second")) == ("plain", "n0")


def test_preferred_node_affinity_of_weight_one_overrides_bin_packing():
    prefers = {"weight": 1, "preference": {"matchExpressions": [{"key": "fast", "operator": "Exists"}]}}
    affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [prefers]}}
    cluster = GpuCluster(*nodes(1), *nodes(1, prefix="f", fast="yes")).submit(job("a", 7, node="n0"))
    assert cluster.submit(job("b", 1, affinity=affinity)).node_of("b") == "f0"


def test_scoring_strategy_of_profile_overrides_bin_packing():
    cluster = GpuCluster(*nodes(2))
    scoring = {"type": "LeastAllocated", "resources": [{"name": "nvidia.com/gpu"}]}
    profile = {"pluginConfig": [{"name": "NodeResourcesFit", "args": {"scoringStrategy": scoring}}]}
    cluster.configure(configuration(profiles=[profile], ganger={"policy": "gpu"}))
    assert cluster.submit(job("a", 1), job("b", 1)).node_of("b") == "n1"


@pytest.mark.parametrize(("order", "first"), [("smallest", "small"), ("oldest", "large")])
def test_order_setting_starts_smallest_or_oldest_pending_gang_first(order, first):
    cluster = GpuCluster(*nodes(1), order=order).submit(job("running", 8, runs=60))
    cluster.submit(job("large", 8)).run(5).submit(job("small", 4)).run(55)
    assert [name for name in ("large", "small") if cluster.node_of(name)] == [first]


def test_freed_capacity_goes_to_higher_priority_gang_at_once():
    cluster = GpuCluster(*nodes(2)).submit(job("running", 8, 2, **HIGH))
    cluster.submit(job("important", 8, 2, **HIGH), job("small", 1))
    cluster.end("running-0", "Succeeded")
    assert cluster.node_of("small") is not None, "nothing is held yet"
    cluster.end("small", "Succeeded").apply(job("later", 1))
    cluster.delete("Pod", "default/running-1", grace=0)
    assert (cluster.run(0).nodes_of("important"), cluster.node_of("later")) == (["n0", "n1"], None)


def test_unschedulable_gang_is_retried_only_once_it_can_fit():
    cluster = GpuCluster(*nodes(2), holdAfter="never").submit(job("long", 1, runs=1000))
    cluster.submit(*(job(f"big-{n}", 8, 2, runs=1) for n in range(3)))
    for number in range(20):
        cluster.submit(job(f"small-{number}", 8, runs=5)).run(10)
    assert [cluster.attempts(f"big-{n}") for n in range(3)] == [1, 1, 1]
    assert all(cluster.state.pods[f"default/big-{n}-0"].condition.reason == "Unschedulable" for n in range(3))
    cluster.run(1000)
    assert [cluster.attempts(f"big-{n}") for n in range(3)] == [2, 2, 2]


def test_pod_blocked_by_anti_affinity_starts_when_conflicting_pod_ends():
    apart = {"labelSelector": {"matchLabels": {"app": "a"}}, "topologyKey": "kubernetes.io/hostname"}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]}}
    cluster = GpuCluster(node("n0", gpu=8, labels={"kubernetes.io/hostname": "n0"}))
    cluster.submit(job("a", 1, runs=30, labels={"app": "a"}), job("b", 1, affinity=affinity))
    assert cluster.submit(job("other", 1, runs=5)).run(29).node_of("b") is None
    assert (cluster.run(1).node_of("b"), cluster.attempts("b")) == ("n0", 2)


def test_pod_with_failed_binding_is_retried_only_after_backoff():
    cluster = GpuCluster(*nodes(1))
    cluster.apply(job("a", 1))
    cluster.decide()
    uid = cluster.state.pods["default/a"].uid
    cluster.append(ev.BindingFailed(pod="default/a", uid=uid, node="n0", message="refused"))
    assert cluster.run(0).node_of("a") is None
    assert cluster.run(3).node_of("a") == "n0"


@pytest.mark.parametrize("policies", [("gpu", "kube-scheduler"), ("kube-scheduler", "gpu")])
def test_unschedulable_gang_is_still_retried_after_policy_change(policies):
    cluster = GpuCluster(*nodes(2), policy=policies[0]).submit(job("a", 8, runs=60), job("g", 8, 2))
    cluster.run(20).configure(configuration(ganger={"policy": policies[1]}))
    assert cluster.run(60).nodes_of("g") == ["n0", "n1"]


@pytest.mark.parametrize("sizes", [(2, 2, 6, 6), (6, 2, 2, 6), (1, 3, 5, 7)])
def test_the_pods_with_the_most_gpus_are_placed_first(sizes):
    gang = [group("g", 4), *(pod(f"g-{n}", gpu=gpus, cpu=8000, group="g") for n, gpus in enumerate(sizes))]
    assert GpuCluster(*nodes(2)).submit(gang).nodes_of("g") == ["n0", "n0", "n1", "n1"]


def test_workers_with_affinity_to_launcher_are_placed_after_it():
    term = {"labelSelector": {"matchLabels": {"role": "launcher"}}, "topologyKey": "rack"}
    near = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    members = [pod("a", group="g", labels={"role": "launcher"}), pod("b", group="g", gpu=8, affinity=near)]
    assert GpuCluster(*nodes(1, per_rack=1)).submit([group("g", 2), *members]).nodes_of("g") == ["n0", "n0"]
