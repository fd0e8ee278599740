"""A job that crashes, is drained or is evicted keeps its place for a limited time. The judges watch too."""

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain import events as ev
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.interpreting.describing.next_try import _describe_why_ahead_in_queue
from ganger.why.case.case import Case
from ganger.why.checks.runner import findings_of
from ganger.why.question import why_job
from support.failing_cluster.jobs import Job
from support.failing_cluster.kubelets import Fault
from support.failing_cluster.objects import DAY, HOUR, MINUTE
from tests.schedule.failures.test_failure_scenarios import cluster_of  # noqa: F401


@pytest.fixture
def cluster(cluster_of):  # noqa: F811
    """Five nodes, on which `train` has run for a day, while `small` waits."""
    cluster = cluster_of(5)
    cluster.train = cluster.submit("red/train", 5, work=100 * DAY)
    cluster.run(DAY)
    cluster.small = cluster.submit("blue/small", gpus=1, work=12 * HOUR)
    return cluster


def runs(cluster, job):
    return len(cluster.nodes_of(job)) == job.size


def crash(cluster, job):
    cluster.jobs.fail(cluster.jobs.working(job))
    cluster.run(0)


def findings(cluster, job):
    case = Case(cluster.world.cluster, cluster.world.state, cluster.objects.now, Ref.parse(f"Job/{job.key}"))
    return findings_of(case)


def summaries(cluster, job):
    return [each.summary[0] for each in findings(cluster, job)]


def test_crashed_gang_keeps_its_nodes_and_restarts_after_job_backoff(cluster):
    crash(cluster, cluster.train)
    end = rfc3339(cluster.objects.now + 160 * SECOND)
    assert f"its nodes are reserved until {end}, by when the Job controller replaces its Pods" in summaries(
        cluster, cluster.train
    )
    assert decode_state(encode_state(cluster.world.state)).gpu.jobs == cluster.world.state.gpu.jobs
    cluster.run(160 * SECOND)
    assert (runs(cluster, cluster.train), runs(cluster, cluster.small)) == (True, False)


def test_no_nodes_are_said_to_be_kept_for_a_deleted_job(cluster):
    crash(cluster, cluster.train)
    assert "scheduling.roomKept" in [each.code for each in findings(cluster, cluster.train)]
    cluster.jobs.delete(cluster.train)
    cluster.run(SECOND)
    told = why_job(cluster.world.cluster, Ref.parse("Job/red/train"), now=cluster.objects.now)
    codes = [each.code for each in told.findings]
    assert "controller.deleted" in codes
    assert "scheduling.roomKept" not in codes


def test_kept_nodes_are_freed_two_minutes_after_backoff_without_new_pods(cluster):
    cluster.train.failures = 10  # so the Job controller waits for longer than its Pods and its status tell
    cluster.jobs.fail(cluster.jobs.working(cluster.train))
    cluster.train.is_suspended = True  # and then it is down
    cluster.run((160 + 119) * SECOND)
    assert not runs(cluster, cluster.small)
    cluster.run(SECOND)
    assert runs(cluster, cluster.small)


def test_suspending_crashed_job_frees_its_nodes_and_drops_its_record(cluster):
    crash(cluster, cluster.train)
    cluster.jobs.suspend(cluster.train)
    cluster.run(0)
    assert runs(cluster, cluster.small)
    assert list(cluster.world.state.gpu.jobs) == ["Job/blue/small"]


@pytest.mark.parametrize("is_replaced", [False, True], ids=["a drained node", "a spot node"])
def test_gang_keeps_its_other_nodes_while_one_is_drained_or_deleted(cluster, is_replaced):
    (cluster.kubelets.delete_node if is_replaced else cluster.kubelets.drain)("n0")
    cluster.run(2 * MINUTE)
    crash(cluster, cluster.train)
    cluster.run(20 * MINUTE)
    cluster.kubelets.add_node() if is_replaced else cluster.kubelets.uncordon("n0")
    cluster.run(0)
    assert (runs(cluster, cluster.train), runs(cluster, cluster.small)) == (True, False)


def test_an_evicted_gang_returns_when_its_preemptor_has_ended(cluster):
    cluster.submit("green/urgent", priority=100, work=10 * MINUTE)
    cluster.run(11 * MINUTE)
    assert (cluster.jobs.completed, runs(cluster, cluster.train)) == (1, True)


def test_an_endless_preemptor_idles_the_other_nodes_for_an_hour_at_most(cluster):
    cluster.submit("green/endless", gpus=1, priority=100, work=100 * DAY)
    cluster.run(59 * MINUTE)
    assert cluster.jobs.working(cluster.small) == []
    cluster.run(MINUTE)
    assert runs(cluster, cluster.small)
    assert "its nodes are no longer reserved" in summaries(cluster, cluster.train)


def test_a_gang_that_always_crashes_loses_its_place_after_an_hour(cluster):
    began = cluster.objects.now
    while not runs(cluster, cluster.small):
        crash(cluster, cluster.train)
        cluster.run(MINUTE)
        assert cluster.objects.now - began <= HOUR + 13 * MINUTE
    assert cluster.objects.now - began > HOUR


def test_evicted_gang_retains_earlier_wait_time_excluding_its_runtime(cluster_of):  # noqa: F811
    cluster = cluster_of(2)
    cluster.submit("blue/first", 2, work=3 * HOUR)
    cluster.submit("red/train", 2, work=100 * DAY)
    cluster.run(DAY)
    cluster.submit("green/urgent", priority=100)
    cluster.run(20 * SECOND)
    waited = cluster.objects.now - cluster.world.state.queue.entities["PodGroup/red/train"].timestamp
    assert waited == 3 * HOUR


def test_an_evicted_pod_goes_first_in_its_namespace_but_passes_no_other_team(cluster_of):  # noqa: F811
    cluster = cluster_of(3)
    cluster.submit("red/steady", work=100 * DAY)
    cluster.submit("red/ending", work=3 * HOUR)
    cluster.run(HOUR)
    victim = cluster.submit("red/victim")
    peer, other = cluster.submit("red/peer", gpus=4), cluster.submit("blue/other", work=10 * MINUTE)
    cluster.run(HOUR + 50 * MINUTE)
    cluster.submit("green/urgent", priority=100)
    cluster.run(11 * MINUTE)
    assert [runs(cluster, each) for each in (other, victim, peer)] == [True, False, False]
    cluster.run(10 * MINUTE)
    assert [runs(cluster, each) for each in (victim, peer)] == [True, False]


def test_an_evicted_gang_does_not_take_the_nodes_that_another_gang_holds(cluster_of):  # noqa: F811
    cluster = cluster_of(2, hold_after_us=HOUR, hold_factor_millionths=0)
    train = cluster.submit("red/train", 2)
    holder = cluster.submit("blue/holder", 2)
    cluster.run(2 * HOUR)
    cluster.submit("green/urgent", priority=100, work=10 * MINUTE)
    cluster.run(11 * MINUTE)
    assert (runs(cluster, holder), runs(cluster, train)) == (True, False)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("size", [1, 2], ids=["a Pod", "a gang"])
def test_preemptor_rejected_by_kubelet_backs_off_between_evictions(cluster_of, size):  # noqa: F811
    cluster = cluster_of(size)
    cluster.kubelets.break_node("n0", Fault.REJECTS_LARGE)
    for number in range(2 * size):
        cluster.submit(f"red/low-{number}", gpus=4, work=100 * DAY, backs_off=False, grace_s=5)
    cluster.submit("green/urgent", size, priority=100, backs_off=False, patience=MINUTE)
    cluster.run(5 * MINUTE)
    assert 1 <= len(set(cluster.times_of(ev.PodEvicted))) <= 3
    cluster.run(DAY)
    assert len(set(cluster.times_of(ev.PodEvicted))) <= 12


def test_crash_looping_gang_loses_nodes_despite_long_lost_member_timeout(cluster_of):  # noqa: F811
    cluster = cluster_of(2, hold_for_lost_member_us=20 * MINUTE)
    cluster.submit("red/broken", 2, crashes_after=5 * SECOND)
    small = cluster.submit("blue/small", gpus=1)
    cluster.run(2 * HOUR)
    assert runs(cluster, small)


def test_gang_evicted_again_soon_after_restart_retains_its_wait_time(cluster_of):  # noqa: F811
    cluster = cluster_of(2)
    train = cluster.submit("red/train", 2, work=9 * DAY, grace_s=5)
    cluster.run(HOUR)
    cluster.submit("blue/urgent", 2, priority=100, work=10 * HOUR)
    cluster.run(10 * HOUR + 5 * MINUTE)
    assert runs(cluster, train)
    cluster.submit("blue/again", 2, priority=100)
    cluster.run(5 * MINUTE)
    assert cluster.objects.now - cluster.world.state.queue.entities["PodGroup/red/train"].timestamp > 9 * HOUR


def test_evicted_gang_gets_a_node_hold_after_its_kept_capacity_expires(cluster_of):  # noqa: F811
    cluster = cluster_of(2, hold_after_us=MINUTE, hold_factor_millionths=0)
    cluster.submit("red/train", 2, grace_s=5)
    cluster.run(HOUR)
    cluster.submit("blue/urgent", priority=100)
    cluster.run(2 * HOUR)
    assert list(cluster.world.state.gpu.holds) == ["PodGroup/red/train"]


def test_refused_binding_does_not_release_capacity_kept_for_crashed_gang(cluster_of):  # noqa: F811
    cluster = cluster_of(3)
    train = cluster.submit("red/train", 2)
    cluster.kubelets.break_node("n2", Fault.DENIED)
    cluster.run(HOUR)
    cluster.kubelets.drain("n1")
    crash(cluster, train)
    small = cluster.submit("blue/small", gpus=1)
    cluster.run(10 * MINUTE)
    assert cluster.told(ev.NodeRefused)
    assert not runs(cluster, small)


def test_replacement_pod_stays_first_in_queue_after_refused_binding(cluster_of):  # noqa: F811
    cluster = cluster_of(3)
    cluster.submit("blue/short", work=HOUR)
    lost = cluster.submit("red/lost")
    cluster.kubelets.break_node("n2", Fault.DENIED)
    cluster.submit("red/other")
    cluster.run(30 * MINUTE)
    cluster.kubelets.drain("n1")
    cluster.run(HOUR)
    assert cluster.nodes_of(lost) == ["n0"]


def test_replacement_pod_does_not_block_node_hold_of_longer_waiting_pod(cluster_of):  # noqa: F811
    cluster = cluster_of(2, hold_after_us=HOUR, hold_factor_millionths=0)
    for key in ("blue/long", "red/young", "red/old"):
        cluster.submit(key)
    cluster.run(50 * MINUTE)
    cluster.kubelets.drain("n1")
    cluster.run(30 * MINUTE)
    (holder,) = cluster.world.state.gpu.holds
    assert holder.startswith("Pod/red/old")


@pytest.mark.parametrize(("size", "grace_s"), [(2, 300), (3, 5)], ids=["slow to stop", "elastic"])
def test_an_evicted_gang_keeps_its_nodes_although_it_has_pending_pods(cluster_of, size, grace_s):  # noqa: F811
    cluster = cluster_of(2)
    cluster.jobs.submit(Job("red", "train", size, 8, 2, 0, DAY, grace_s=grace_s))
    cluster.run(HOUR)
    cluster.submit("blue/urgent", priority=100)
    small = cluster.submit("blue/small", gpus=1)
    cluster.run(20 * MINUTE)
    assert not runs(cluster, small)


def test_a_gang_keeps_its_old_node_while_its_bindings_to_others_may_fail(cluster_of):  # noqa: F811
    cluster = cluster_of(4)
    first, train = cluster.submit("green/first", 2), cluster.submit("red/train", 2)
    cluster.run(HOUR)
    cluster.kubelets.break_node("n1", Fault.DENIED)
    cluster.kubelets.drain("n2")
    cluster.jobs.fail(cluster.jobs.working(train))
    cluster.jobs.suspend(first)
    others = [cluster.submit(key) for key in ("blue/a", "blue/b")]
    cluster.run(10 * MINUTE)
    assert "n3" not in [node for each in others for node in cluster.nodes_of(each)]


def test_partially_bound_gang_retains_its_accumulated_wait_time(cluster_of):  # noqa: F811
    cluster = cluster_of(2)
    cluster.submit("blue/first", 2, work=5 * HOUR)
    cluster.submit("red/train", 2, patience=MINUTE)
    cluster.kubelets.break_node("n1", Fault.DENIED_LATE)
    cluster.run(5 * HOUR + 5 * MINUTE)
    assert cluster.objects.now - cluster.world.state.queue.entities["PodGroup/red/train"].timestamp > 4 * HOUR


def test_evicted_gang_does_not_block_node_hold_of_identical_gang(cluster_of):  # noqa: F811
    cluster = cluster_of(4, hold_after_us=10 * MINUTE, hold_factor_millionths=0)
    cluster.submit("red/train", 2, grace_s=5)
    cluster.submit("green/top", 2, priority=1)
    cluster.run(HOUR)
    cluster.submit("green/urgent", priority=1)
    cluster.run(MINUTE)
    cluster.submit("red/twin", 2)
    cluster.run(30 * MINUTE)
    assert list(cluster.world.state.gpu.holds) == ["PodGroup/red/twin"]


@pytest.mark.slow
def test_crashing_gang_backs_off_preemption_for_members_above_minimum(cluster_of):  # noqa: F811
    cluster = cluster_of(2)
    cluster.submit("green/top", gpus=4, priority=1000)
    cluster.submit("blue/low", grace_s=5, backs_off=False)
    cluster.jobs.submit(Job("red", "broken", 2, 4, 1, 100, DAY, crashes_after=20 * SECOND))
    cluster.run(4 * HOUR)
    assert 1 <= len(set(cluster.times_of(ev.PodEvicted))) <= 9


@pytest.mark.slow
def test_refused_binding_does_not_reset_eviction_backoff_of_crashing_gang(cluster_of):  # noqa: F811
    cluster = cluster_of(3)
    cluster.kubelets.break_node("n2", Fault.DENIED_LATE)
    for number in range(40):
        cluster.submit(f"blue/low-{number}", grace_s=5)
    cluster.submit("red/broken", 2, priority=100, crashes_after=20 * SECOND)
    cluster.run(3 * HOUR)
    assert 1 <= len(set(cluster.times_of(ev.PodEvicted))) <= 9


def test_gang_with_too_few_pods_releases_its_nominated_nodes(cluster_of):  # noqa: F811
    cluster = cluster_of(3, hold_for_lost_member_us=None)
    train = cluster.submit("red/train", 2, priority=100, replaces_terminating=False)
    low = cluster.submit("blue/low", grace_s=300)
    cluster.kubelets.drain("n1")
    cluster.run(MINUTE)
    assert cluster.world.state.nominated
    cluster.jobs.fail(cluster.jobs.working(train))
    train.is_suspended = True  # its controller is down
    cluster.kubelets.drain("n0")
    cluster.run(HOUR)
    assert runs(cluster, low)


def test_higher_priority_pod_may_hold_node_kept_for_evicted_gang(cluster_of):  # noqa: F811
    cluster = cluster_of(1, hold_after_us=10 * MINUTE, hold_factor_millionths=0)
    cluster.jobs.submit(Job("red", "evicted", 1, 1, 1, 0, DAY, grace_s=5))
    cluster.run(HOUR)
    cluster.submit("green/urgent", priority=100)
    cluster.run(MINUTE)
    cluster.submit("green/next", priority=100)
    cluster.submit("blue/small", gpus=2)
    cluster.run(20 * MINUTE)
    assert [each.entity[:14] for each in cluster.told(ev.NodesHeld)] == ["Pod/green/next"]


def test_the_new_pod_of_a_service_tries_its_old_node_first(cluster_of):  # noqa: F811
    cluster = cluster_of(2)
    other, web = cluster.submit("blue/other"), cluster.submit("red/web", gpus=1, is_service=True)
    cluster.jobs.suspend(other)
    cluster.run(HOUR)
    crash(cluster, web)
    cluster.run(MINUTE)
    assert cluster.nodes_of(web) == ["n1"]


def test_elastic_gang_counts_as_started_if_only_spare_binding_fails(cluster_of):  # noqa: F811
    cluster = cluster_of(3)
    cluster.kubelets.break_node("n2", Fault.DENIED_LATE)
    cluster.jobs.submit(Job("red", "elastic", 3, 8, 2, 0, DAY))
    cluster.run(SECOND)
    assert cluster.world.state.gpu.jobs["PodGroup/red/elastic"].whole_us is not None
    assert not active_reservations(cluster.world.state, cluster.objects.now)


def test_wait_time_of_crashed_elastic_gang_is_not_counted_twice(cluster_of):  # noqa: F811
    cluster = cluster_of(2)
    cluster.submit("blue/first", 2, work=5 * HOUR)
    submitted = cluster.objects.now
    cluster.jobs.submit(train := Job("red", "train", 3, 8, 2, 0, DAY))
    cluster.run(6 * HOUR)
    crash(cluster, train)
    assert cluster.world.state.queue.entities["PodGroup/red/train"].timestamp >= submitted


def test_a_preemptor_starts_on_free_capacity_instead_of_waiting_for_its_victim(cluster_of):  # noqa: F811
    cluster = cluster_of(3)
    web = cluster.submit("red/web", priority=100, is_service=True, grace_s=5)
    other = cluster.submit("green/other", priority=100, grace_s=5)
    cluster.submit("blue/low", grace_s=300)
    cluster.kubelets.drain("n0")
    cluster.run(10 * SECOND)
    cluster.jobs.delete(other)
    cluster.run(20 * SECOND)
    assert cluster.nodes_of(web) == ["n1"]


def test_the_queue_says_why_the_replacement_of_a_lost_pod_is_ahead(cluster_of):  # noqa: F811
    cluster = cluster_of(1)
    cluster.submit("red/evicted", grace_s=5)
    cluster.submit("red/small", gpus=1)
    cluster.submit("blue/urgent", priority=100)
    cluster.run(MINUTE)
    evicted, small = sorted(cluster.world.state.queue.entities.values(), key=lambda each: each.name)
    assert _describe_why_ahead_in_queue(cluster.world.state, evicted, small, ()) == "replaces a lost Pod"


def test_elastic_gang_at_its_minimum_does_not_block_node_hold_of_pod(cluster_of):  # noqa: F811
    cluster = cluster_of(2, hold_after_us=10 * MINUTE, hold_factor_millionths=0)
    cluster.jobs.submit(Job("blue", "elastic", 2, 8, 1, 0, DAY))
    cluster.run(MINUTE)
    cluster.submit("red/urgent", priority=100)
    cluster.run(5 * MINUTE)
    cluster.submit("blue/later")
    cluster.run(20 * MINUTE)
    assert [each.entity[:14] for each in cluster.told(ev.NodesHeld)] == ["Pod/blue/later"]


def test_binding_failure_long_after_crash_preserves_gang_queue_timestamp(cluster_of):  # noqa: F811
    cluster = cluster_of(2, hold_for_lost_member_us=None)
    cluster.submit("blue/first", 2, work=5 * HOUR)
    train = cluster.submit("red/train", 2)
    cluster.run(6 * HOUR)
    crash(cluster, train)
    cluster.submit("green/urgent", 2, priority=100, work=2 * HOUR)
    cluster.run(HOUR)
    before = cluster.world.state.queue.entities["PodGroup/red/train"].timestamp
    cluster.kubelets.break_node("n0", Fault.DENIED)
    cluster.run(2 * HOUR)
    assert cluster.told(ev.BindingFailed)
    assert cluster.world.state.queue.entities["PodGroup/red/train"].timestamp == before


def test_a_gang_keeps_its_nodes_while_one_of_its_pods_terminates(cluster_of):  # noqa: F811
    cluster = cluster_of(2)
    train = cluster.submit("red/train", 2, grace_s=300, replaces_terminating=False)
    cluster.submit("blue/small", gpus=1)
    cluster.run(HOUR)
    evicted, other = cluster.jobs.working(train)
    cluster.objects.server.delete_pod(evicted.key)
    cluster.jobs.fail([other])
    cluster.run(6 * MINUTE)
    assert runs(cluster, train)


def test_pod_failures_missing_from_job_status_still_count_after_resume(cluster):
    crash(cluster, cluster.train)
    cluster.objects.server.edit("Job", "red/train", "status", failed=0)  # as a podFailurePolicy does
    cluster.jobs.delete(cluster.small)
    cluster.run(HOUR)
    cluster.jobs.suspend(cluster.train)
    cluster.run(HOUR)
    cluster.jobs.resume(cluster.train)
    cluster.run(HOUR)
    cluster.objects.server.edit("Pod", cluster.jobs.working(cluster.train)[0].key, "status", phase="Failed")
    cluster.world.settle()
    assert cluster.world.state.gpu.jobs["PodGroup/red/train"].failures == 6
    cluster.jobs.delete(cluster.train)
    cluster.run(0)
    assert not cluster.world.state.gpu.failures


def test_a_pod_on_a_deleted_node_does_not_count_toward_the_minimum(cluster_of):  # noqa: F811
    cluster = cluster_of(3)
    train = cluster.submit("red/train", 3)
    cluster.run(HOUR)
    cluster.kubelets.delete_node("n0")
    cluster.jobs.fail([each for each in cluster.jobs.working(train) if each.node != "n0"])
    cluster.run(5 * MINUTE)
    assert cluster.nodes_of(train) == []


def answer(cluster, job):
    ref, budget = Ref.parse(f"Job/{job.key}"), SearchBudget(200)
    return why_job(cluster.world.cluster, ref, now=cluster.objects.now, budget=budget)


def delete_pods(cluster, job):
    for each in cluster.jobs.working(job):
        cluster.objects.server.delete_pod(each.key)
    cluster.run(MINUTE)


def test_why_advises_job_blocked_by_kept_capacity_to_wait_for_expiry(cluster):
    crash(cluster, cluster.train)
    told = answer(cluster, cluster.small)
    assert told.would_help[0].change.startswith("wait until the reservation expires")
    assert f"most until {rfc3339(cluster.objects.now + HOUR)} if its new Pods wait" in told.findings[0].text


def test_why_names_lost_pods_of_gang_and_advises_waiting_for_job_backoff(cluster):
    delete_pods(cluster, cluster.train)
    told = answer(cluster, cluster.train)
    assert "it has lost 5 Pods since" in told.findings[0].text
    assert "its 5 Pods would fit on the nodes" in [each.summary for each in told.findings]
    assert [each.change for each in told.would_help] == ["wait for the backoff of the Job controller"]


def test_why_finds_remedy_while_another_gang_keeps_nodes_without_pods(cluster):
    cluster.kubelets.add_node("n5")
    huge = cluster.submit("green/huge", 7)
    delete_pods(cluster, cluster.train)
    assert any(each.then_waits for each in answer(cluster, huge).would_help)
    assert not answer(cluster, huge).would_help_failures


def test_why_advises_gang_to_wait_for_its_own_terminating_pod(cluster_of):  # noqa: F811
    cluster = cluster_of(2)
    train = cluster.submit("red/train", 2, grace_s=300)
    cluster.submit("blue/small", gpus=1)
    evicted, other = cluster.jobs.working(train)
    cluster.objects.server.delete_pod(evicted.key)
    cluster.jobs.fail([other])
    cluster.run(MINUTE)
    told = answer(cluster, train)
    assert told.would_help[0].change == "wait until its own terminating Pods are gone"
    assert told.findings[0].summary == "it needs 2 nodes with 8 nvidia.com/gpu free, and only 1 is available"


def test_a_hold_waits_for_the_kept_capacity_of_a_lower_priority_and_why_says_so(cluster_of):  # noqa: F811
    cluster = cluster_of(3, hold_after_us=HOUR, hold_factor_millionths=0)
    low = cluster.submit("red/low", 2, work=DAY)
    cluster.submit("blue/peer", priority=100, work=DAY)
    large = cluster.submit("green/large", 3, priority=100, work=DAY)
    cluster.run(HOUR - 10 * SECOND)
    crash(cluster, low)
    cluster.run(15 * SECOND)
    [no_hold] = (each for each in findings(cluster, large) if each.code == "scheduling.holdsLater")
    assert "reserved for another job's next Pods" in str(no_hold.summary)
    assert "will not fit" not in str(no_hold.facts)
    cluster.run(5 * MINUTE)
    assert list(cluster.world.state.gpu.holds) == [f"PodGroup/{large.key}"]
