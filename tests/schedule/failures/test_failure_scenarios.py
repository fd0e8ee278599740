"""The policy `gpu` under one failure at a time. Safety and progress are checked in each test."""

from collections import Counter
from itertools import pairwise

import pytest

from ganger.domain import events as ev
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.store.log_reader import LogReader
from support.failing_cluster.cluster import FailingCluster
from support.failing_cluster.jobs import Job
from support.failing_cluster.kubelets import Fault
from support.failing_cluster.objects import DAY, HOUR, MINUTE

REFUSING = [Fault.REJECTS, Fault.DENIED, Fault.DENIED_LATE]


class Situation(FailingCluster):
    def submit(self, key, size=1, *, gpus=8, priority=0, work=DAY, **more):
        """Submit a Job, which is a gang if it has several Pods, and let the scheduler decide."""
        job = Job(*key.split("/"), size, gpus, size if size > 1 else None, priority, work, **more)
        self.jobs.submit(job)
        self.run(0)
        return job

    def run(self, length):
        self.run_until(self.objects.now + length)
        state = self.world.state
        assert decode_state(encode_state(state)).gpu.setbacks == state.gpu.setbacks

    def nodes_of(self, job):
        return sorted(each.node for each in self.jobs.working(job))

    def told(self, kind):
        return self.world.facts(kind)

    def times_of(self, kind):
        return [event.at for event in self.world.committed if isinstance(event.payload, kind)]


@pytest.fixture
def cluster_of(sqlite_store):
    def make(nodes, *, evicts_others=False, **settings):
        return Situation(
            LogReader(sqlite_store, "failing"), nodes, GpuPolicy(**settings), evicts_others=evicts_others
        )

    return make


def seconds_between(times):
    return [(later - earlier) // SECOND for earlier, later in pairwise(sorted(set(times)))]


# A Pod that does not stop is stuck.


def preempt_hanging_victim(cluster):
    """Returns the preemptor, which has just evicted a Pod from n1."""
    cluster.submit("red/old")
    cluster.run(HOUR)
    cluster.submit("red/young")
    cluster.kubelets.break_node("n1", Fault.HANGS)
    return cluster.submit("blue/urgent", 3, priority=100)


def test_a_preemptor_takes_another_victim_when_the_first_is_stuck(cluster_of):
    cluster = cluster_of(4)
    urgent = preempt_hanging_victim(cluster)
    cluster.run((30 + 119) * SECOND)
    assert (cluster.told(ev.PodStuck), cluster.safety.evictions) == ([], 1)
    cluster.run((1 + 30) * SECOND)
    assert [(each.node, each.unreachable) for each in cluster.told(ev.PodStuck)] == [("n1", False)]
    assert cluster.nodes_of(urgent) == ["n0", "n2", "n3"]


def test_a_terminating_pod_on_an_unreachable_node_is_stuck_at_once(cluster_of):
    cluster = cluster_of(4)
    urgent = preempt_hanging_victim(cluster)
    cluster.kubelets.break_node("n1", Fault.DIES)
    cluster.run(30 * SECOND)
    assert [(each.node, each.unreachable) for each in cluster.told(ev.PodStuck)] == [("n1", True)]
    assert cluster.nodes_of(urgent) == ["n0", "n2", "n3"]


def test_no_job_is_evicted_beside_a_stuck_pod_until_that_pod_stops(cluster_of):
    cluster = cluster_of(1)
    hanging, healthy = cluster.submit("red/hanging", gpus=4), cluster.submit("red/healthy", gpus=4)
    cluster.kubelets.break_node("n0", Fault.HANGS)
    cluster.jobs.delete(hanging)
    cluster.run(10 * MINUTE)
    urgent = cluster.submit("blue/urgent", priority=100)
    cluster.run(HOUR)
    assert cluster.nodes_of(healthy) == ["n0"]
    cluster.kubelets.repair("n0")
    cluster.run(MINUTE)
    assert (cluster.nodes_of(urgent), cluster.world.state.gpu.setbacks.stuck) == (["n0"], {})


@pytest.mark.parametrize("replaces_terminating", [True, False])
def test_the_spare_node_is_reserved_for_a_member_whose_node_has_died(cluster_of, replaces_terminating):
    cluster = cluster_of(3)
    cluster.submit("red/train", 2, replaces_terminating=replaces_terminating)
    cluster.kubelets.break_node("n1", Fault.DIES)
    cluster.run(5 * MINUTE)
    assert cluster.nodes_of(cluster.submit("blue/small", gpus=1)) == []


# A gang keeps its capacity while its owner wants the Pods.


def test_a_gang_whose_members_all_fail_gets_its_nodes_back(cluster_of):
    cluster = cluster_of(2)
    train, small = cluster.submit("red/train", 2), cluster.submit("blue/small", gpus=1)
    cluster.jobs.fail(cluster.jobs.working(train))
    cluster.run(MINUTE)
    assert (cluster.nodes_of(train), cluster.nodes_of(small)) == (["n0", "n1"], [])


def test_a_failed_gang_returns_to_its_own_nodes_although_packing_prefers_others(cluster_of):
    cluster = cluster_of(3)
    first, train = cluster.submit("blue/first"), cluster.submit("red/train", 2)
    cluster.jobs.delete(first)
    cluster.run(MINUTE)
    cluster.jobs.fail(cluster.jobs.working(train))
    cluster.run(MINUTE)
    assert cluster.nodes_of(train) == ["n1", "n2"]


def test_an_older_gang_that_needs_another_node_leaves_a_failed_gang_its_own_nodes(cluster_of):
    cluster = cluster_of(4)
    older, train = cluster.submit("blue/older", 2), cluster.submit("red/train", 2)
    train.failures = 2  # so its Pods come after those of the older gang
    cluster.kubelets.break_node("n1", Fault.REJECTS)
    cluster.jobs.fail(cluster.jobs.working(older)[1:])
    cluster.run(20 * SECOND)
    cluster.jobs.fail(cluster.jobs.working(train))
    cluster.run(2 * MINUTE)
    assert cluster.nodes_of(train) == ["n2", "n3"]


def test_the_capacity_of_a_failed_gang_is_free_when_its_job_is_deleted(cluster_of):
    cluster = cluster_of(2)
    train, small = cluster.submit("red/train", 2), cluster.submit("blue/small", gpus=1)
    cluster.jobs.fail(cluster.jobs.working(train))
    cluster.run(SECOND)
    cluster.jobs.delete(train)
    cluster.run(0)
    assert (cluster.nodes_of(small), cluster.world.state.gpu.vacancies) == (["n0"], {})


# A node that refuses Pods is avoided.


@pytest.mark.parametrize("size", [1, 2])
@pytest.mark.parametrize("fault", REFUSING)
def test_job_moves_to_other_nodes_after_a_node_refuses_its_pod_once(cluster_of, fault, size):
    cluster = cluster_of(3)
    cluster.kubelets.break_node("n0", fault)
    train = cluster.submit("red/train", size)
    cluster.run(MINUTE)
    assert cluster.nodes_of(train) == ["n1", "n2"][:size]
    assert [each.node for each in cluster.told(ev.NodeRefused)] == ["n0"]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("fault", REFUSING)
def test_job_retries_only_node_with_backoff_and_starts_after_its_repair(cluster_of, fault):
    cluster = cluster_of(1)
    cluster.kubelets.break_node("n0", fault)
    train = cluster.submit("red/train")
    cluster.run(2 * HOUR)
    assert seconds_between(cluster.times_of(ev.NodeRefused))[-1] > 100
    cluster.kubelets.repair("n0")
    cluster.run(6 * MINUTE)
    assert cluster.nodes_of(train) == ["n0"]
    assert cluster.world.state.gpu.setbacks.refusals == {}


def test_replacement_pods_back_off_from_refusing_node_without_controller_backoff(cluster_of):
    cluster = cluster_of(1)
    cluster.kubelets.break_node("n0", Fault.REJECTS)
    web = cluster.submit("red/web", backs_off=False)
    cluster.run(20 * MINUTE)
    assert seconds_between(cluster.times_of(ev.NodeRefused)) == [1, 60, 61, 122, 244, 300, 300]
    cluster.kubelets.repair("n0")
    cluster.run(5 * MINUTE)
    assert cluster.nodes_of(web) == ["n0"]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("size", [1, 2])
@pytest.mark.parametrize("fault", REFUSING)
def test_cordon_and_uncordon_end_the_avoidance_of_a_repaired_node(cluster_of, fault, size):
    cluster = cluster_of(size + 1, hold_after_us=MINUTE, hold_factor_millionths=0)
    cluster.submit("blue/running")
    cluster.kubelets.break_node(f"n{size}", fault)
    train = cluster.submit("red/train", size, backs_off=False, patience=MINUTE)
    cluster.run(3 * HOUR)
    cluster.kubelets.repair(f"n{size}")
    for is_cordoned in (True, False):
        cluster.world.server.edit("Node", f"n{size}", "spec", unschedulable=is_cordoned)
        cluster.run(0)
    cluster.run(10 * SECOND)
    assert len(cluster.nodes_of(train)) == size


@pytest.mark.parametrize("fault", [Fault.REJECTS, Fault.DENIED_LATE])
def test_a_gang_that_needs_a_refusing_node_leaves_the_healthy_nodes_to_others(cluster_of, fault):
    cluster = cluster_of(2)
    cluster.kubelets.break_node("n1", fault)
    cluster.submit("red/train", 2, patience=10 * MINUTE)
    cluster.submit("blue/other", work=HOUR)
    cluster.run(3 * HOUR)
    assert cluster.jobs.completed == 1


def test_a_new_job_is_refused_only_once_by_a_node_that_its_namespace_skips(cluster_of):
    cluster = cluster_of(2)
    cluster.submit("red/running")
    cluster.kubelets.break_node("n1", Fault.DENIED)
    cluster.submit("red/first")
    cluster.run(10 * MINUTE)
    cluster.submit("red/second")
    cluster.submit("blue/other")
    cluster.run(5 * MINUTE)
    refused = Counter(each.pod.split("-")[0] for each in cluster.told(ev.NodeRefused))
    assert (refused["red/second"], refused["blue/other"] > 1) == (1, True)


def test_job_retains_its_queue_position_after_a_refused_binding(cluster_of):
    cluster = cluster_of(2)
    cluster.submit("red/running", work=HOUR)
    cluster.kubelets.break_node("n1", Fault.DENIED)
    first = cluster.submit("red/first")
    cluster.run(MINUTE)
    cluster.submit("red/second", gpus=8)
    cluster.run(HOUR)
    assert cluster.nodes_of(first) == ["n0"]


def test_gang_that_holds_nodes_does_not_retry_the_refusing_node(cluster_of):
    cluster = cluster_of(3, hold_after_us=MINUTE, hold_factor_millionths=0)
    cluster.submit("blue/short", work=HOUR)
    cluster.submit("blue/long", work=3 * HOUR)
    cluster.kubelets.break_node("n2", Fault.DENIED)
    big = cluster.submit("red/big", 2)
    cluster.run(3 * HOUR)
    assert cluster.nodes_of(big) == ["n0", "n1"]
    assert cluster.times_of(ev.NodeRefused)[-1] < cluster.times_of(ev.NodesHeld)[-1]


def test_a_preemptor_waits_for_its_victims_and_does_not_return_to_the_refusing_node(cluster_of):
    cluster = cluster_of(3)
    cluster.submit("blue/quick", grace_s=5)
    cluster.submit("blue/slow", grace_s=300)
    cluster.kubelets.break_node("n2", Fault.DENIED)
    urgent = cluster.submit("red/urgent", 2, priority=100)
    cluster.run(305 * SECOND)
    assert cluster.nodes_of(urgent) == ["n0", "n1"]


def test_single_node_refusal_causes_no_preemption_on_another_node(cluster_of):
    cluster = cluster_of(2)
    cluster.submit("blue/low")
    cluster.kubelets.break_node("n1", Fault.REJECTS)
    urgent = cluster.submit("red/urgent", priority=100)
    cluster.kubelets.repair("n1")
    cluster.run(MINUTE)
    assert (cluster.nodes_of(urgent), cluster.safety.evictions) == (["n1"], 0)


def test_a_preemptor_spares_the_victim_on_a_node_that_refuses_its_dry_run(cluster_of):
    cluster = cluster_of(2)
    cluster.submit("red/old")
    cluster.run(HOUR)
    young = cluster.submit("red/young")
    cluster.kubelets.break_node("n1", Fault.DENIED)
    urgent = cluster.submit("blue/urgent", priority=100)
    cluster.run(MINUTE)
    assert (cluster.nodes_of(urgent), cluster.nodes_of(young), cluster.safety.evictions) == (
        ["n0"],
        ["n1"],
        1,
    )


def reject_three_jobs(cluster, teams):
    cluster.kubelets.break_node("n0", Fault.REJECTS)
    for number, team in enumerate(teams):
        cluster.jobs.delete(cluster.submit(f"{team}/rejected-{number}"))
    assert len(cluster.told(ev.NodeRefused)) == 3


def test_node_with_device_errors_is_avoided_with_exponential_backoff(cluster_of):
    cluster = cluster_of(2)
    reject_three_jobs(cluster, ["red", "green", "red"])
    for number in range(16):
        cluster.run(30 * SECOND)
        cluster.jobs.delete(cluster.submit(f"blue/next-{number}", gpus=8, grace_s=0))
    assert seconds_between(cluster.times_of(ev.NodeRefused)) == [60, 120, 240]
    cluster.kubelets.repair("n0")
    cluster.run(8 * MINUTE)
    assert cluster.nodes_of(cluster.submit("blue/probe", gpus=1)) == ["n0"]
    assert cluster.world.state.gpu.setbacks.device_errors == {}


def test_the_device_errors_of_one_tenant_close_a_node_only_to_that_tenant(cluster_of):
    cluster = cluster_of(2)
    reject_three_jobs(cluster, ["red"] * 3)
    cluster.kubelets.repair("n0")
    assert cluster.nodes_of(cluster.submit("red/next")) == ["n1"]
    assert cluster.nodes_of(cluster.submit("blue/valid")) == ["n0"]


# An eviction must pay.


def test_the_pauses_of_a_preemptor_double_while_another_scheduler_refills_its_node(cluster_of):
    cluster = cluster_of(1, evicts_others=True)
    cluster.kubelets.break_node("n0", Fault.REFILLED)
    cluster.submit("red/urgent", priority=100)
    cluster.run(20 * MINUTE)
    assert seconds_between(cluster.times_of(ev.PodEvicted)) == [30 + 60, 30 + 120, 30 + 240, 30 + 480]


@pytest.mark.slow(ci_one_in=2)
@pytest.mark.parametrize("size", [1, 2])
def test_a_preemptor_whose_victims_were_all_spared_is_not_paused(cluster_of, size):
    cluster = cluster_of(6)
    for number in range(6):
        cluster.submit(f"blue/low-{number}")
    cluster.world.server.denied_namespaces.add("red")
    urgent = cluster.submit("red/urgent", size, priority=100)
    cluster.run(50 * MINUTE)
    assert (cluster.safety.evictions, cluster.told(ev.PreemptionPaused)) == (0, [])
    assert {each.message for each in cluster.told(ev.NodeRefused)} == {"the namespace is frozen"}
    assert len(set(cluster.times_of(ev.NodeRefused))) < 100
    cluster.world.server.denied_namespaces.clear()
    cluster.run(HOUR)
    assert len(cluster.nodes_of(urgent)) == size


@pytest.mark.slow(one_in=6, ci_one_in=6)
@pytest.mark.parametrize("seconds", [10, 25, 40, 55, 70, 600])
def test_temporary_binding_denial_on_all_nodes_causes_no_extra_eviction(cluster_of, seconds):
    cluster = cluster_of(6)
    cluster.submit("blue/low", 4)
    small = cluster.submit("blue/small")
    cluster.world.server.denied_namespaces.add("red")
    urgent = cluster.submit("red/urgent", 4, priority=100)
    cluster.run(seconds * SECOND)
    cluster.world.server.denied_namespaces.clear()
    cluster.run(6 * MINUTE)
    assert (len(cluster.nodes_of(urgent)), cluster.safety.evictions) == (4, 4)
    assert cluster.nodes_of(small) == ["n4"]


def test_paused_preemptor_does_not_evict_the_victim_of_another_preemptor(cluster_of):
    cluster = cluster_of(1, evicts_others=True)
    cluster.kubelets.break_node("n0", Fault.REFILLED)
    cluster.submit("red/urgent", priority=100)
    cluster.run(20 * MINUTE)
    evictions = cluster.safety.evictions
    cluster.submit("blue/less-urgent", priority=10)
    assert cluster.safety.evictions == len(cluster.told(ev.PodEvicted)) == evictions + 1


def test_ungrouped_pods_of_one_job_share_their_preemption_pauses(cluster_of):
    cluster = cluster_of(1, evicts_others=True)
    cluster.kubelets.break_node("n0", Fault.REFILLED)
    cluster.jobs.submit(Job("red", "sweep", size=20, gpus=8, minimum=None, priority=100, work=DAY))
    cluster.run(HOUR)
    assert cluster.safety.evictions == 6


def test_after_its_pause_a_preemptor_tries_the_refilled_node_last(cluster_of):
    cluster = cluster_of(2, evicts_others=True)
    cluster.submit("blue/old")
    cluster.run(HOUR)
    cluster.kubelets.break_node("n1", Fault.REFILLED)
    urgent = cluster.submit("red/urgent", priority=100)
    cluster.run(3 * MINUTE)
    assert [each.node for each in cluster.told(ev.PodEvicted)] == ["n1", "n0"]
    assert (cluster.nodes_of(urgent), cluster.world.state.gpu.setbacks.preemptions) == (["n0"], {})


# Holds


def test_deadline_added_to_running_job_lets_waiting_gang_hold_nodes(cluster_of):
    cluster = cluster_of(2, hold_after_us=MINUTE)
    cluster.submit("red/long", gpus=1)
    cluster.run(10 * HOUR)
    cluster.submit("blue/big", 2)
    cluster.run(HOUR)
    assert cluster.told(ev.NodesHeld) == []
    cluster.world.server.edit("Job", "red/long", "spec", activeDeadlineSeconds=(11 * HOUR + MINUTE) // SECOND)
    cluster.run(0)
    assert [each.entity for each in cluster.told(ev.NodesHeld)] == ["PodGroup/blue/big"]
