"""Rules 6 and 7 of the policy gpu: when a gang is evicted as a whole."""

import pytest

from ganger.domain import events as ev
from ganger.testing.manifests import pod
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes


@pytest.mark.parametrize(
    ("policy", "foreign", "minimum", "asked", "victims"),
    [
        ("gpu", True, 4, 1, 4),
        ("gpu", True, 3, 1, 1),
        ("gpu", True, 3, 2, 4),
        ("gpu", False, 4, 1, 1),
        ("kube-scheduler", True, 4, 1, 1),
    ],
)
def test_label_based_gang_preempted_below_its_minimum_is_evicted_whole(
    policy, foreign, minimum, asked, victims
):
    cluster = GpuCluster(*nodes(4), policy=policy).submit(job("g", 8, 4, minimum=minimum, foreign=foreign))
    cluster.submit(job("vip", 8, asked, **HIGH)).run(60)
    assert len(cluster.evicted()) == victims
    assert cluster.nodes_of("vip") or cluster.node_of("vip")
    assert cluster.held() == {}, "the room of a victim is not kept"


def test_preemption_evicts_single_pod_rather_than_whole_gang():
    cluster = GpuCluster(*nodes(3)).submit(job("lone", 8)).run(5).submit(job("g", 8, 2, foreign=True))
    assert cluster.submit(job("vip", 8, **HIGH)).evicted() == ["lone"]


def short_gang(phase="Failed", gang=None, **settings):
    settings = {"releaseShortGangAfter": "1m", "holdForLostMember": "10s", **settings}
    return GpuCluster(*nodes(3), **settings).submit(job("g", 8, 3, **(gang or {}))).end("g-2", phase)


@pytest.mark.parametrize("policy", ["PreemptLowerPriority", "Never"])
def test_gang_below_minimum_is_evicted_after_timeout_for_pending_pod(policy):
    cluster = short_gang()
    cluster.add(pod("x", gpu=8, nodeName="n2"), pod("other", gpu=8, preemptionPolicy=policy))
    assert cluster.run(59).evicted() == []
    assert cluster.run(1).evicted() == ["g-0", "g-1"]
    assert all(each.released and "releasing" in each.message for each in cluster.told(ev.PodEvicted))
    assert cluster.run(30).node_of("other") == "n0"


@pytest.mark.parametrize(
    ("cluster", "pods"),
    [
        (lambda: short_gang(releaseShortGangAfter="never"), 2),
        (lambda: short_gang("Succeeded"), 2),
        (lambda: short_gang(gang=HIGH), 2),
        (short_gang, 4),
        (short_gang, 1),
    ],
    ids=["off", "succeeded", "higher-priority", "would-not-fit", "fits-beside"],
)
def test_gang_below_minimum_is_not_evicted_if_disabled_or_unjustified(cluster, pods):
    assert cluster().submit(job("other", 8, pods)).run(600).evicted() == []


def test_youngest_of_deadlocked_partial_gangs_is_evicted():
    cluster = GpuCluster(*nodes(4), releaseShortGangAfter="1m", holdForLostMember="never")
    cluster.submit(job("old", 8, 2)).run(1).submit(job("young", 8, 2)).end("young-1").end("old-1")
    cluster.submit(job("a", 8, restartPolicy="Always"), job("b", 8, restartPolicy="Always"))
    cluster.submit([pod("young-2", gpu=8, group="young")], [pod("old-2", gpu=8, group="old")]).run(120)
    assert (cluster.evicted(), cluster.nodes_of("old")) == (["young-0"], ["n0", "n2"])
