"""Under the policy gpu, terminating members do not count, and a gang that cannot start keeps no nodes."""

import pytest

from ganger.domain import events as ev
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND
from ganger.domain.state.gpu.timeouts import next_timeout
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.replay.replay import StoredLog, replay
from ganger.testing.manifests import composite, configuration, group, pod, priority_class
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import VIRTUAL_START_US
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes
from support.objects.memory_clusters import Lines, lines_of

HOUR = 3600
SLOW = {"terminationGracePeriodSeconds": HOUR}
WHOLE = {"disruptionMode": {"all": {}}}


def members(name, *numbers, **spec):
    return [pod(f"{name}-{number}", group=name, gpu=8, **SLOW, **spec) for number in numbers]


def lasting(cluster, prefix):
    pods = cluster.state.pods.values()
    return sorted(
        each.name for each in pods if each.name.startswith(prefix) and each.node and not each.deletion
    )


def delete(cluster, *names, grace=None):
    for name in names:
        cluster.delete("Pod", name, grace=grace)
    return cluster.run(0)


def test_replacements_of_terminating_members_start_together():
    cluster = GpuCluster(*nodes(3)).submit(job("old", 8, 2, **SLOW))
    delete(cluster, "old-0", "old-1").submit(members("old", 2, 3))
    assert lasting(cluster, "old") == []
    (finding,) = cluster.told(ev.GroupAttempted)[-1].groups
    assert (finding.scheduled, finding.created) == (1, 2)
    assert lasting(cluster.run(HOUR), "old") == ["old-2", "old-3"]


def test_kube_scheduler_counts_terminating_members():
    cluster = GpuCluster(*nodes(3), policy="kube-scheduler").submit(job("old", 8, 2, **SLOW))
    assert lasting(delete(cluster, "old-0", "old-1").submit(members("old", 2, 3)), "old") == ["old-2"]


def test_single_terminating_member_is_replaced_at_once():
    cluster = GpuCluster(*nodes(3)).submit(job("old", 8, 2, **SLOW))
    assert lasting(delete(cluster, "old-0").submit(members("old", 2)), "old") == ["old-1", "old-2"]


def test_no_pod_is_evicted_for_a_part_of_the_replacements():
    middle = {"priorityClassName": "middle"}
    cluster = GpuCluster(*nodes(3), priority_class("middle", 50)).submit([pod("low", gpu=8, nodeName="n2")])
    cluster.submit([group("old", 2, **middle, **WHOLE), *members("old", 0, 1, **middle)])
    cluster.submit(
        [pod(f"vip-{n}", gpu=8, nodeSelector={"kubernetes.io/hostname": f"n{n}"}, **HIGH) for n in (0, 1)]
    )
    cluster.submit(members("old", 2, 3, **middle)).run(2 * HOUR)
    assert cluster.evicted() == ["old-0", "old-1"]
    assert lasting(cluster, "old") == []


def test_child_group_with_terminating_members_does_not_count_for_its_tree():
    tree = [composite("top", 2), group("a", 1, parent="top"), group("b", 1, parent="top")]
    cluster = GpuCluster(*nodes(3)).submit([*tree, *members("a", 0), *members("b", 0)])
    delete(cluster, "a-0", "b-0").submit(members("b", 1))
    assert lasting(cluster, "b") == []
    cluster.submit(members("a", 1), nodes(1, prefix="more"))
    assert lasting(cluster, "") == ["a-1", "b-1"]


def test_gang_with_only_terminating_members_on_nodes_may_hold():
    cluster = GpuCluster(*nodes(3), holdAfter="10s", holdFactor=0).submit(job("old", 8, 2, **SLOW))
    delete(cluster, "old-0", "old-1").submit(members("old", 2, 3)).run(20)
    assert len(cluster.held()["old"]) == 2


def preemptor_without_quorum(**settings):
    cluster = GpuCluster(*nodes(2), **settings).submit(job("low-0", 8), job("low-1", 8))
    cluster.submit(job("vip", 8, 2, **HIGH))
    return delete(cluster, "vip-1").submit(job("next", 8, 2))


def test_gated_preemptor_keeps_its_nodes_only_for_the_time_of_a_lost_member():
    cluster = preemptor_without_quorum().run(119)
    assert cluster.nodes_of("next") == []
    assert cluster.run(1).nodes_of("next") == ["n0", "n1"]
    assert [each.pod for each in cluster.told(ev.PodNominated) if each.node is None] == ["default/vip-0"]


def test_gated_preemptor_starts_on_its_nodes_if_its_member_returns_in_time():
    cluster = preemptor_without_quorum().run(100).submit([pod("vip-2", group="vip", gpu=8, **HIGH)])
    assert cluster.run(60).nodes_of("vip") == ["n0", "n1"]
    assert cluster.evicted() == ["low-0", "low-1"]


def test_gated_preemptor_keeps_nothing_if_lost_members_keep_nothing():
    assert list(preemptor_without_quorum(holdForLostMember="never").state.nominated) == []


def test_further_changes_of_a_gated_preemptor_do_not_prolong_its_nominations():
    cluster = preemptor_without_quorum().run(100).submit([group("vip", 3, **HIGH)])
    assert cluster.run(20).nodes_of("next") == ["n0", "n1"]


def test_preemptor_whose_group_is_deleted_and_not_created_again_loses_its_nodes():
    cluster = GpuCluster(*nodes(2)).submit(job("low-0", 8), job("low-1", 8))
    assert cluster.submit(job("vip", 8, 2, **HIGH)).evicted() == ["low-0", "low-1"]
    cluster.append(ev.PodGroupDeleted(key="default/vip", uid=cluster.state.groups["default/vip"].uid))
    assert cluster.submit(job("next", 8, 2)).run(120).nodes_of("next") == ["n0", "n1"]


def test_preemptor_that_has_its_quorum_only_with_terminating_members_loses_its_nodes():
    """It waits for a slow victim on one node, and the other nominated node is free."""
    cluster = GpuCluster(*nodes(3)).submit([group("vip", 3, **HIGH), *members("vip", 0, 1, 2, **HIGH)])
    cluster.submit([*nodes(2, prefix="x"), pod("low", gpu=8, nodeName="x0", **SLOW)])
    delete(cluster, "vip-0", "vip-1").submit(members("vip", 3, 4, **HIGH))
    assert cluster.evicted() == ["low"]
    delete(cluster, "vip-2").submit(job("next", 8))
    assert cluster.run(119).node_of("next") is None
    assert cluster.run(1).node_of("next") == "x1"


@pytest.mark.parametrize(("selector", "is_kept"), [({}, True), ({"pool": "gone"}, False)])
def test_another_node_is_kept_beyond_its_time_only_for_a_replacement_that_can_start(selector, is_kept):
    cluster = GpuCluster(*nodes(3)).submit(job("g", 8, 2), job("busy", 4))
    cluster.delete("Node", cluster.node_of("g-1"))
    cluster.run(100).submit([pod("g-2", group="g", gpu=8, nodeSelector=selector)]).run(HOUR)
    assert ("g" in cluster.held()) == is_kept


def test_expired_nomination_replays():
    cluster = preemptor_without_quorum().run(120)
    assert cluster.nodes_of("next") == ["n0", "n1"]
    assert replay(Lines(lines_of(cluster))).same


@pytest.mark.parametrize(("seconds", "node"), [(119, None), (120, "n1")])
def test_replay_finds_a_lone_nomination_that_the_rule_does_not_give(seconds, node):
    cluster = preemptor_without_quorum().run(119).wait(seconds - 119)
    nominated = cluster.state.pods["default/vip-0"]
    cluster.append(ev.PodNominated(group=nominated.group, node=node, pod=nominated.key, uid=nominated.uid))
    assert replay(Lines(lines_of(cluster))).divergence.position == cluster.state.position


def test_worker_ends_an_expired_nomination(sqlite_store):
    clock = VirtualClock(VIRTUAL_START_US)
    cluster = Cluster.open(sqlite_store, "c", clock=clock)
    cluster.configure(configuration(ganger={"policy": "gpu"}))
    cluster.apply([priority_class("high", 100), *nodes(2), *job("low-0", 8), *job("low-1", 8)])
    worker = Worker(cluster)
    worker.settle(clock)
    cluster.apply(job("vip", 8, 2, **HIGH))
    worker.advance(clock, clock.now() + SECOND)
    cluster.delete([(kind_named("Pod"), "default/vip-1")])
    assert list(cluster.state.nominated) == ["default/vip-0"]
    worker.settle(clock)
    assert list(cluster.state.nominated) == []
    assert replay(StoredLog(cluster.log)).same


def test_snapshot_knows_when_a_nomination_expires():
    cluster = preemptor_without_quorum().run(60)
    assert next_timeout(decode_state(encode_state(cluster.state))) == cluster.now + 60 * SECOND
    assert cluster.run(60).state.gpu.gated_preemptors == {}


def test_gang_holds_the_rack_of_its_terminating_members_although_another_is_free():
    one_rack = {"schedulingConstraints": {"topology": [{"key": "rack"}]}}
    cluster = GpuCluster(*nodes(4, per_rack=2), holdAfter="10s", holdFactor=0)
    own = cluster.submit(job("old", 8, 2, of_group=one_rack, **SLOW)).nodes_of("old")
    delete(cluster, "old-0", "old-1").submit(members("old", 2, 3)).run(20)
    assert sorted(cluster.held()["old"]) == own
    assert len(cluster.submit(job("next", 8, 2)).nodes_of("next")) == 2
    assert cluster.run(HOUR).nodes_of("old") == own
