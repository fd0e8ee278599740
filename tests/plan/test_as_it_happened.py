"""A run replays what happened: nodes come and go, and users delete jobs that wait."""

import pytest
from msgspec import Raw
from msgspec.structs import replace

from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND
from ganger.domain.log.events import PodTimes, PodUpdated
from ganger.plan.load import drop_jobs_fitting_no_node
from ganger.plan.node_pool import default_node_pool, describe_nodes_column, pool_of_nodes_like
from ganger.plan.withdrawals import Withdrawn
from ganger.testing.manifests import node, pod, priority_class
from ganger.worker.clocks import VIRTUAL_START_US
from support.objects.gpu_cluster import HIGH, job, nodes
from support.objects.job_objects import batch_job, owned
from tests.plan.test_runs import Story, run, run_times

LEAVING = {"taints": [{"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}]}


def remove(story, *names):
    story.cluster.delete([(kind_named("Node"), name) for name in names])
    return story.then(0)


def two_jobs():
    return [*job("a", 8, runs=100), *job("b", 8, runs=100)]


def test_a_node_comes_at_its_time_but_a_number_of_nodes_holds_for_the_whole_run(sqlite_store):
    first, second = nodes(2)
    load = Story(sqlite_store, first, *two_jobs()).then(40, second).then(500).load()
    assert (run(load).wait_seconds.max, run(load).gpu_use) == (40, round(200 / 240, 3))
    assert [run(load, count=count).wait_seconds.max for count in (1, 2, 3)] == [100, 0, 0]
    assert "whole run" in describe_nodes_column(load, pool_of_nodes_like(load, None))


@pytest.mark.parametrize("spec", [{"unschedulable": True}, LEAVING], ids=["cordoned", "tainted"])
def test_a_node_is_out_of_service_only_for_its_time_and_keeps_its_kind(sqlite_store, spec):
    first, second = nodes(2)
    story = Story(sqlite_store, first, second).then(10, second | {"spec": spec}).then(10, *two_jobs())
    load = story.then(30, second).then(500, second | {"spec": spec}).then(5000, node("other")).load()
    assert run(load).wait_seconds.max == 30
    assert len(pool_of_nodes_like(load, "n1")) == 2
    assert run(load, count=2, like="n1").wait_seconds.max == 0


def test_nodes_that_replace_others_do_not_add_up(sqlite_store):
    old, new = nodes(2)
    load = remove(Story(sqlite_store, old).then(10), "n0").then(10, new, *two_jobs()).then(500).load()
    assert (len(pool_of_nodes_like(load, "n1")), len(default_node_pool(load))) == (1, 1)
    assert [each.wait_seconds.max for each in (run(load), run(load, count=1))] == [100, 100]


def test_nodes_of_another_kind_come_as_recorded_whatever_the_number(sqlite_store):
    story = Story(sqlite_store, node("small", cpu="1"), *two_jobs()).then(40, *nodes(2)).then(500)
    load = drop_jobs_fitting_no_node(story.load())
    assert (run(load, count=5, like="small").jobs, run(load, count=5, like="small").wait_seconds.max) == (
        2,
        40,
    )


@pytest.mark.parametrize("busy", ["n0", "n1"])
def test_the_idle_node_goes_wherever_the_run_has_put_the_jobs(sqlite_store, busy):
    idle = next(each for each in nodes(2) if each["metadata"]["name"] != busy)
    (first,) = job("first", 8, runs=100)
    story = Story(sqlite_store, *nodes(2)).then(1, idle | {"spec": LEAVING}).then(1, first).then(1, idle)
    load = remove(story.then(7), idle["metadata"]["name"]).then(12, *job("b", 8, runs=1)).then(500).load()
    # Without the taint, the run puts the first job on one node in both cases.
    plain = [replace(each, history=each.history[:1] + each.history[3:]) for each in load.nodes]
    assert run(replace(load, nodes=tuple(plain))).wait_seconds.max == 80


def test_a_node_goes_when_its_pods_have_ended_and_returns_for_jobs_that_are_left(sqlite_store):
    story = Story(sqlite_store, *nodes(1), *job("a", 8, runs=100)).then(200, *job("b", 8, runs=10)).then(20)
    ran = run(remove(story, "n0").load().with_speedup(10))
    assert (ran.never_started, ran.wait_seconds.max) == (0, 80)


def test_the_pods_of_daemon_sets_come_and_go_with_their_node(sqlite_store):
    def daemon(name):
        owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "d", "uid": "d"}}
        return owned(pod(name, gpu=1, node="n0"), owner)

    story = Story(sqlite_store, node("plain")).then(10, *nodes(1), daemon("d-1")).then(10).delete("d-1")
    story = remove(story, "n0").then(10, *nodes(1), daemon("d-2"))
    ran = run(story.then(1, *job("whole", 8, runs=1), *job("most", 7, runs=1)).load())
    assert (ran.jobs, ran.never_started) == (2, 1)


@pytest.mark.parametrize("policy", ["gpu", "kube-scheduler"])
def test_a_job_that_was_deleted_while_it_waited_is_deleted_then(sqlite_store, policy):
    story = Story(sqlite_store, *nodes(1), *job("a", 8, runs=100)).then(10, *job("typo", 8)).then(20)
    load = story.delete("typo").then(80, *job("b", 8, runs=1)).then(5).load()
    ran = run(load, policy)
    assert (ran.jobs, ran.never_started, ran.wait_seconds.max) == (3, 1, 0)
    assert ran.withdrawn == Withdrawn(jobs=1, max=20)
    assert run(load, policy, count=2).withdrawn == Withdrawn()
    assert run(load.with_speedup(10), policy).withdrawn == Withdrawn(jobs=1, max=20)


def test_a_pod_that_ended_in_a_gap_of_the_record_ran_until_it_finished(sqlite_store):
    story = Story(sqlite_store, *nodes(1), *job("a", 8)).then(1000)
    times, status = PodTimes(finished=VIRTUAL_START_US + 30 * SECOND), Raw(b'{"phase":"Succeeded"}')
    story.cluster.append(
        [PodUpdated(key="default/a", node="n0", status=status, times=times)], actor="kubelet"
    )
    assert run_times(story.load()) == {"a": [30]}


def test_the_successor_of_a_preempted_pod_is_no_further_pod(sqlite_store):
    low, again = (owned(*job(name, 8), batch_job("low")) for name in ("low-1", "low-2"))
    story = Story(sqlite_store, priority_class("high", 100), *nodes(1), low)
    story.then(10, *job("vip", 8, runs=20, **HIGH)).then(30, again).then(120).delete("low-2")
    first, _ = story.load().jobs
    assert ([each.run_us for each in first.pods], first.later) == ([100 * SECOND], ())
