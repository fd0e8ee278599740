"""`why` names the Pods that have undone a preemption, and the nominated Pods that keep a job out."""

import pytest

from ganger.testing.manifests import priority_class
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes
from support.objects.rack_rules import alone_in_rack, spread_over_racks

TOP = {"priorityClassName": "top"}

both_policies = pytest.mark.parametrize("policy", ["kube-scheduler", "gpu"])


def told(cluster, name="podgroup/urgent"):
    answer = cluster.why(name)
    return " ".join(each.text for each in answer.findings), " ".join(
        each.change for each in answer.would_help
    )


def preempting(policy, gpus=8, **rules):
    """`urgent` has evicted `old` from n0 and n1. The node n2 of that rack is too small for its Pods."""
    cluster = GpuCluster(priority_class("top", 1000), *nodes(3, per_rack=3), policy=policy)
    cluster.submit(job("old", 8, 2, labels={"job": "old"}), job("pin", 7, node="n2", **TOP))
    cluster.submit(job("urgent", gpus, 2, labels={"job": "urgent"}, **HIGH, **rules))
    assert cluster.evicted()
    return cluster


def test_names_the_replacement_that_ganger_bound_in_the_rack():
    cluster = preempting("kube-scheduler", **alone_in_rack("urgent"))
    cluster.submit(job("again", 1, labels={"job": "old"}), job("harmless", 0)).run(40)
    findings, _ = told(cluster)
    assert "its preemption was undone by Pod default/again, which ganger then bound to n2" in findings
    assert "harmless" not in findings


@both_policies
def test_names_the_pod_of_higher_priority_and_suspects_no_other_scheduler(policy):
    cluster = preempting(policy, **alone_in_rack("urgent"))
    cluster.submit(job("boss", 1, labels={"job": "boss"}, **TOP)).run(40)
    findings, remedies = told(cluster)
    assert "its preemption was undone by Pod default/boss, which ganger then bound to n2" in findings
    assert "scheduler" not in remedies


@both_policies
def test_names_the_preemptor_that_took_the_nominated_node(policy):
    cluster = preempting(policy).submit(job("boss", 8, **TOP)).run(40)
    assert (
        f"undone by Pod default/boss, which ganger then bound to {cluster.node_of('boss')}"
        in told(cluster)[0]
    )


@both_policies
def test_names_the_pod_that_came_with_its_node_but_not_one_that_fits_beside(policy):
    cluster = preempting(policy, gpus=6)
    cluster.submit(job("small", 2, node="n0"), job("large", 4, node="n1")).run(40)
    findings, remedies = told(cluster)
    assert "its preemption was undone by Pod default/large, which was put on n1 without ganger" in findings
    assert ("taint" in remedies) == (policy == "gpu")


@both_policies
def test_preemption_that_is_under_way_is_not_undone(policy):
    cluster = preempting(policy).submit(job("harmless", 1)).run(20)
    assert "undone" not in told(cluster)[0]


@pytest.mark.parametrize(
    "rules", [alone_in_rack("urgent"), spread_over_racks("old", max_skew=1, minDomains=2)]
)
def test_names_the_nominated_pods_that_keep_a_job_out_of_their_rack(rules):
    cluster = preempting("gpu", **rules).submit(job("again", 0, 2, labels={"job": "old"}))
    findings, _ = told(cluster, "podgroup/again")
    assert "Pods default/urgent-0, default/urgent-1 are nominated to n" in findings
