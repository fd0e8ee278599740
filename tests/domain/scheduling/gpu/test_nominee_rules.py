"""Under the policy `gpu`, a nominated Pod counts in its whole topology domain."""

import pytest

from ganger.testing.manifests import priority_class
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes
from support.objects.rack_rules import alone_in_rack, in_rack_of, spread_over_racks

URGENT, OTHER = {"labels": {"job": "urgent"}}, {"labels": {"job": "other"}}
IN_FIRST_RACK = {"nodeSelector": {"rack": "r0"}}
ONE_RACK = {"schedulingConstraints": {"topology": [{"key": "rack"}]}}


def nominated(policy="gpu", **rules):
    """`urgent` is nominated to n0. The other node of its rack is n1. No bound Pod has a rule."""
    cluster = GpuCluster(*nodes(4, per_rack=2), policy=policy)
    cluster.submit(job("old", 8, node="n0"), job("pin", 1, node="n1", **HIGH))
    cluster.submit(job("urgent", 8, **URGENT, **HIGH, **IN_FIRST_RACK, **rules))
    assert cluster.state.pods["default/urgent"].nominated == "n0"
    return cluster


@pytest.mark.parametrize(("policy", "node"), [("gpu", None), ("kube-scheduler", "n1")])
@pytest.mark.parametrize(
    ("of_nominee", "of_new_pod"),
    [(alone_in_rack("urgent"), {}), ({}, alone_in_rack("other"))],
    ids=["of the nominated Pod", "of the new Pod"],
)
def test_anti_affinity_closes_the_whole_rack(policy, node, of_nominee, of_new_pod):
    cluster = nominated(policy, **of_nominee).submit(job("new", 1, **OTHER, **IN_FIRST_RACK, **of_new_pod))
    assert cluster.node_of("new") == node


@pytest.mark.parametrize(("priority", "node"), [(100, None), (101, "n1")])
def test_only_a_higher_priority_may_enter_the_rack(priority, node):
    cluster = nominated(**alone_in_rack("urgent"))
    new = job("new", 1, priorityClassName="own", **OTHER, **IN_FIRST_RACK)
    assert cluster.submit([priority_class("own", priority)], new).node_of("new") == node


def test_gang_that_needs_one_rack_takes_another():
    cluster = nominated(**alone_in_rack("urgent")).submit(job("new", 1, 2, of_group=ONE_RACK, **OTHER))
    assert cluster.nodes_of("new") == ["n2", "n2"]


def test_rack_opens_when_the_nomination_ends():
    cluster = nominated(**alone_in_rack("urgent")).submit(job("new", 1, **OTHER, **IN_FIRST_RACK))
    cluster.delete("Pod", "default/urgent")
    assert cluster.run(0).node_of("new") == "n1"


def test_nominated_pod_meets_no_affinity_until_it_is_bound():
    cluster = nominated().submit(job("new", 1, **in_rack_of("urgent")))
    assert cluster.node_of("new") is None
    assert cluster.run(30).node_of("new") == "n1"


def test_other_pods_use_only_the_skew_that_the_nominated_pod_can_spare():
    cluster = nominated(**spread_over_racks("urgent", max_skew=2, nodeAffinityPolicy="Ignore"))
    cluster.submit(*(job(name, 1, **URGENT, **IN_FIRST_RACK) for name in ("first", "second")))
    assert [cluster.node_of(name) for name in ("first", "second")] == ["n1", None]
    cluster.run(30)
    assert [cluster.node_of(name) for name in ("urgent", "second")] == ["n0", "n1"]
    assert cluster.evicted() == ["old"]


def test_spread_constraint_of_a_new_pod_holds_with_and_without_the_nominated_pod():
    spread = spread_over_racks("urgent", max_skew=1)
    cluster = nominated().submit(job("first", 1, **URGENT, **spread))
    assert cluster.node_of("first") == "n2"
    assert cluster.submit(job("second", 1, **URGENT, **spread)).node_of("second") == "n1"


def test_second_preemptor_waits_for_victims_that_balance_the_spread_of_the_first():
    cluster = GpuCluster(*nodes(3, per_rack=2))
    cluster.submit(job("old", 8, node="n0"), job("pin", 8, node="n1", **OTHER, **HIGH))
    cluster.submit(job("balance", 8, node="n2", **OTHER))
    spread = spread_over_racks("other", max_skew=1, nodeAffinityPolicy="Ignore")
    cluster.submit(job("first", 8, **OTHER, **HIGH, **IN_FIRST_RACK, **spread), job("second", 8, **HIGH))
    assert cluster.evicted() == ["old"]
    assert [cluster.run(60).node_of(name) for name in ("first", "second")] == ["n0", "n2"]
