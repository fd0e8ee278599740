"""A run replays what happened: nodes come and go, and users delete jobs that wait."""

import pytest
from msgspec import Raw
from msgspec.structs import replace

from ganger.domain.events import PodTimes, PodUpdated
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND
from ganger.plan.load import drop_jobs_fitting_no_node
from ganger.plan.node_pool import default_node_pool, indexes_of_similar_nodes, nodes_column_footnote
from ganger.plan.withdrawals import Withdrawn
from ganger.testing.manifests import node, pod, priority_class
from ganger.worker.clocks import VIRTUAL_START_US
from support.objects.gpu_cluster import HIGH, job, nodes
from support.objects.job_objects import batch_job, owned
from tests.plan.test_runs import LiveRun, run, run_times

LEAVING = {"taints": [{"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}]}


def delete_nodes(story, *names):
    story.cluster.delete([(kind_named("Node"), name) for name in names])
    return story.then(0)


def two_jobs():
    return [*job("a", 8, runs=100), *job("b", 8, runs=100)]


def test_node_joins_at_recorded_time_unless_run_has_fixed_node_count(sqlite_store):
    first, second = nodes(2)
    load = LiveRun(sqlite_store, first, *two_jobs()).then(40, second).then(500).load()
    assert (run(load).wait_seconds.max, run(load).gpu_use) == (40, round(200 / 240, 3))
    assert [run(load, count=count).wait_seconds.max for count in (1, 2, 3)] == [100, 0, 0]
    assert "whole run" in nodes_column_footnote(load, indexes_of_similar_nodes(load, None))


@pytest.mark.parametrize("spec", [{"unschedulable": True}, LEAVING], ids=["cordoned", "tainted"])
def test_cordoned_node_is_unusable_only_while_cordoned_and_stays_in_pool(sqlite_store, spec):
    first, second = nodes(2)
    story = LiveRun(sqlite_store, first, second).then(10, second | {"spec": spec}).then(10, *two_jobs())
    load = story.then(30, second).then(500, second | {"spec": spec}).then(5000, node("other")).load()
    assert run(load).wait_seconds.max == 30
    assert len(indexes_of_similar_nodes(load, "n1")) == 2
    assert run(load, count=2, like="n1").wait_seconds.max == 0


def test_replaced_node_and_its_replacement_count_as_one_node(sqlite_store):
    old, new = nodes(2)
    load = delete_nodes(LiveRun(sqlite_store, old).then(10), "n0").then(10, new, *two_jobs()).then(500).load()
    assert (len(indexes_of_similar_nodes(load, "n1")), len(default_node_pool(load))) == (1, 1)
    assert [each.wait_seconds.max for each in (run(load), run(load, count=1))] == [100, 100]


def test_nodes_outside_the_resized_pool_join_at_their_recorded_time(sqlite_store):
    story = LiveRun(sqlite_store, node("small", cpu="1"), *two_jobs()).then(40, *nodes(2)).then(500)
    load = drop_jobs_fitting_no_node(story.load())
    assert (run(load, count=5, like="small").jobs, run(load, count=5, like="small").wait_seconds.max) == (
        2,
        40,
    )


@pytest.mark.parametrize("busy", ["n0", "n1"])
def test_replayed_scale_down_removes_the_node_that_is_idle_in_the_run(sqlite_store, busy):
    idle = next(each for each in nodes(2) if each["metadata"]["name"] != busy)
    (first,) = job("first", 8, runs=100)
    story = LiveRun(sqlite_store, *nodes(2)).then(1, idle | {"spec": LEAVING}).then(1, first).then(1, idle)
    load = (
        delete_nodes(story.then(7), idle["metadata"]["name"]).then(12, *job("b", 8, runs=1)).then(500).load()
    )
    # Without the taint, the run puts the first job on one node in both cases.
    plain = [replace(each, history=each.history[:1] + each.history[3:]) for each in load.nodes]
    assert run(replace(load, nodes=tuple(plain))).wait_seconds.max == 80


def test_removed_node_lets_its_pods_finish_and_returns_for_pending_jobs(sqlite_store):
    story = LiveRun(sqlite_store, *nodes(1), *job("a", 8, runs=100)).then(200, *job("b", 8, runs=10)).then(20)
    ran = run(delete_nodes(story, "n0").load().with_speedup(10))
    assert (ran.never_started, ran.wait_seconds.max) == (0, 80)


def test_recreated_node_has_its_daemon_set_pod_exactly_once(sqlite_store):
    def daemon(name):
        owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "d", "uid": "d"}}
        return owned(pod(name, gpu=1, node="n0"), owner)

    story = LiveRun(sqlite_store, node("plain")).then(10, *nodes(1), daemon("d-1")).then(10).delete("d-1")
    story = delete_nodes(story, "n0").then(10, *nodes(1), daemon("d-2"))
    ran = run(story.then(1, *job("whole", 8, runs=1), *job("most", 7, runs=1)).load())
    assert (ran.jobs, ran.never_started) == (2, 1)


@pytest.mark.parametrize("policy", ["gpu", "kube-scheduler"])
def test_job_deleted_while_pending_is_withdrawn_after_same_wait_in_run(sqlite_store, policy):
    story = LiveRun(sqlite_store, *nodes(1), *job("a", 8, runs=100)).then(10, *job("typo", 8)).then(20)
    load = story.delete("typo").then(80, *job("b", 8, runs=1)).then(5).load()
    ran = run(load, policy)
    assert (ran.jobs, ran.never_started, ran.wait_seconds.max) == (3, 1, 0)
    assert ran.withdrawn == Withdrawn(jobs=1, max=20)
    assert run(load, policy, count=2).withdrawn == Withdrawn()
    assert run(load.with_speedup(10), policy).withdrawn == Withdrawn(jobs=1, max=20)


def test_run_time_of_pod_that_ended_in_record_gap_uses_its_finish_time(sqlite_store):
    story = LiveRun(sqlite_store, *nodes(1), *job("a", 8)).then(1000)
    times, status = PodTimes(finished=VIRTUAL_START_US + 30 * SECOND), Raw(b'{"phase":"Succeeded"}')
    story.cluster.append(
        [PodUpdated(key="default/a", node="n0", status=status, times=times)], actor="kubelet"
    )
    assert run_times(story.load()) == {"a": [30]}


def test_replacement_of_preempted_pod_is_not_counted_as_extra_pod(sqlite_store):
    low, again = (owned(*job(name, 8), batch_job("low")) for name in ("low-1", "low-2"))
    story = LiveRun(sqlite_store, priority_class("high", 100), *nodes(1), low)
    story.then(10, *job("vip", 8, runs=20, **HIGH)).then(30, again).then(120).delete("low-2")
    first, _ = story.load().jobs
    assert ([each.run_us for each in first.pods], first.later) == ([100 * SECOND], ())
