"""Holds under a long backlog: namespaces take turns, and a hold that does not help is paused."""

import pytest

from ganger.domain.events import HoldPaused
from ganger.domain.scheduling.gpu.holds import NoHoldReason, explain_no_hold
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes

QUICK = {"holdAfter": "1m", "holdFactor": 0}


def is_bound(cluster, key):
    return cluster.state.pods[key].node is not None


def test_node_holds_rotate_among_namespaces_despite_older_backlog():
    cluster = GpuCluster(*nodes(1), **QUICK)
    cluster.submit(*(job(f"sweep-{n}", 8, runs=100, namespace="busy") for n in range(8))).run(150)
    cluster.submit(job("one", 8, namespace="idle")).run(250)
    assert is_bound(cluster, "idle/one")
    assert not is_bound(cluster, "busy/sweep-4")


def test_fair_order_ignores_gpu_usage_of_namespace_in_other_node_pool():
    cluster = GpuCluster(*nodes(2, prefix="t", pool="t"), *nodes(2, prefix="h", pool="h"), holdAfter="never")
    in_t, in_h = ({"nodeSelector": {"pool": pool}} for pool in "th")
    cluster.submit(*(job(f"long-{n}", 8, namespace="both", **in_t) for n in range(2)))
    cluster.submit(*(job(f"sweep-{n}", 8, runs=100 + n, namespace="busy", **in_h) for n in range(4))).run(1)
    cluster.submit(job("one", 8, namespace="both", **in_h)).run(99)
    assert is_bound(cluster, "both/one")


def test_a_gang_of_small_pods_reserves_places_beside_jobs_that_do_not_end():
    cluster = GpuCluster(*nodes(2), holdAfter="1m", holdFactor=1)
    cluster.submit(*(job(f"endless-{n}", 1, node=f"n{n}") for n in range(2))).run(10_000)
    cluster.submit(*(job(f"short-{n}", 7, runs=100 + 50 * n, node=f"n{n}") for n in range(2)))
    cluster.submit(job("many", 1, 14), *(job(f"next-{n}", 7, runs=100) for n in range(6))).run(500)
    assert len(cluster.nodes_of("many")) == 14


def test_preemptible_job_does_not_prevent_gang_from_holding_its_node():
    cluster = GpuCluster(*nodes(2), holdAfter="1m", holdFactor=1)
    cluster.submit(job("low", 1, node="n0")).run(10_000)
    cluster.submit(job("equal", 8, node="n1", activeDeadlineSeconds=100, **HIGH), job("big", 8, 2, **HIGH))
    assert (cluster.run(60).held(), cluster.evicted()) == ({"big": ("n0", "n1")}, [])


@pytest.mark.parametrize(("deadline", "held"), [(None, {}), (1000, {"big": ("n0",)})])
def test_node_with_service_pod_is_held_only_if_pod_has_active_deadline(deadline, held):
    limit = {} if deadline is None else {"activeDeadlineSeconds": deadline}
    cluster = GpuCluster(*nodes(1), **QUICK).submit(job("service", 1, restartPolicy="Always", **limit))
    assert cluster.submit(job("big", 8)).run(60).held() == held


def test_hold_overtaken_by_higher_priorities_pauses_with_growing_backoff():
    cluster = GpuCluster(*nodes(2), **QUICK).submit(job("high-0", 1, runs=30, **HIGH), job("big", 8, 2))
    for number in range(1, 25):
        cluster.run(20).submit(job(f"high-{number}", 1, runs=30, **HIGH))
        if len(pauses := [each for each in cluster.events if isinstance(each.payload, HoldPaused)]) == 2:
            break
    first, second = (each.payload.until - each.at for each in pauses)
    assert second > 1.5 * first
    found = explain_no_hold(cluster.state, cluster.state.queue.entities["PodGroup/default/big"], cluster.now)
    assert (cluster.held(), found.reason) == ({}, NoHoldReason.PASSED)
    assert cluster.run(30).nodes_of("big") == ["n0", "n1"]
