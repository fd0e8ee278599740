"""The barrier, the answers of the API server, and preemption, one case at a time."""

import pytest
from msgspec.structs import replace

from ganger.domain.events import BindingCompleted, BindingFailed, PodAssumed, PodEvicted, SchedulerConfigured
from ganger.domain.kube.policy import GpuPolicy
from ganger.schedule.api_requests import no_response_placeholder
from ganger.schedule.binder import POSITION_ANNOTATION
from ganger.schedule.claims.readiness import ClaimsAwaited, ClaimsFailed
from ganger.store.log_reader import LogReader
from support.api_servers.unreliable_api_server import conditions_of, refusal, with_conditions
from support.running.binding_world import BindingWorld

ALL_KINDS = pytest.mark.parametrize(
    "add", [BindingWorld.add_gang, BindingWorld.add_native_gang, BindingWorld.add_tree]
)


@pytest.fixture
def world(sqlite_store):
    world = BindingWorld(LogReader(sqlite_store, "c"), {"n": 3})
    world.turn()
    return world


def pass_barrier(world, size=2):
    """The bindings of a gang are on their way."""
    world.add_gang("g", size)
    world.run(2)
    assert [request.path.rpartition("/")[2] for request, _ in world.server.requests] == ["binding"] * size


@ALL_KINDS
def test_pod_stays_assumed_until_the_watch_confirms_its_binding(world, add):
    add(world, "g", 3)
    world.run(2)
    world.server.serve_all()
    world.carry()
    assert len(world.server.nodes_of_pods()) == len(world.state.assumed) == 3
    world.watch()
    assert len(world.facts(BindingCompleted)) == 3
    for key, pod in world.server.pods().items():
        decided = world.cluster.event(int(pod["metadata"]["annotations"][POSITION_ANNOTATION])).payload
        assert (type(decided), decided.pod) == (PodAssumed, key)


@ALL_KINDS
def test_one_denied_binding_leaves_whole_gang_unbound_but_others_bind(world, add):
    add(world, "g", 3, priority=9)
    world.add_gang("other", 1)
    world.server.denied.add(refused := sorted(world.server.pods())[1])
    world.run(2)
    world.wait(1)
    world.run()
    assert list(world.server.nodes_of_pods()) == ["ns/other-0"]
    assert [each.message for each in world.facts(BindingFailed)] == [
        f"binding of Pod {refused} to node n was refused: denied by a policy"
    ] * 3


@ALL_KINDS
@pytest.mark.parametrize("restarts", [False, True])
def test_a_gang_that_loses_a_member_before_the_barrier_is_not_bound(world, add, restarts):
    add(world, "g", 3)
    world.turn()
    world.server.remove("Pod", min(world.server.pods()))
    if restarts:
        world.restart()
    world.run()
    assert (world.server.nodes_of_pods(), world.state.assumed) == ({}, {})


@pytest.mark.parametrize(
    ("gpu", "is_bound"), [(None, True), (GpuPolicy(), False)], ids=["kube-scheduler", "gpu"]
)
def test_new_leader_counts_a_lost_member_only_under_kube_scheduler(world, gpu, is_bound):
    world.commit([SchedulerConfigured(gpu=gpu)])
    world.server.put({**world.server.objects["Node", "n"], "metadata": {"name": "other"}})
    world.add_native_gang("g", 2)
    world.server.edit("Pod", "ns/g-0", "spec", nodeName="other")
    world.server.edit("Node", "other", "spec", unschedulable=True)
    world.watch()
    world.decide()
    assert list(world.state.assumed) == ["ns/g-1"]
    world.server.remove("Node", "other")
    world.watch()
    world.restart()
    world.run(seconds=1)
    assert ("ns/g-1" in world.server.nodes_of_pods()) == is_bound


@ALL_KINDS
def test_pods_assumed_before_a_crash_are_bound_after_restart(world, add):
    add(world, "g", 3)
    world.watch()
    world.decide()
    world.wait(3600)
    world.restart()
    world.run()
    assert (len(world.facts(BindingCompleted)), world.facts(BindingFailed)) == (3, [])


def test_gang_waits_for_one_members_claims_and_fails_if_they_are_refused(world):
    world.readiness["ns/g-1"] = ClaimsAwaited()
    world.add_gang("g", 2)
    world.run()
    assert (world.server.nodes_of_pods(), len(world.state.assumed)) == ({}, 2)
    world.readiness["ns/g-1"] = ClaimsFailed("no volume")
    world.turn()
    assert [each.message for each in world.facts(BindingFailed)] == ["no volume"] * 2


@pytest.mark.parametrize(
    ("change", "said"),
    [
        (lambda world: world.server.remove("Node", "n"), 'node "n" not found'),
        (lambda world: world.server.edit("Node", "n", "spec", unschedulable=True), "were unschedulable"),
        (lambda world: world.add_pod("p", {"nodeName": "n", "schedulerName": "x"}), "Insufficient cpu"),
    ],
)
def test_binding_fails_if_node_no_longer_fits_after_the_dry_run(world, change, said):
    world.add_gang("g", 3)
    world.turn()
    change(world)
    world.run()
    assert not world.server.bindings
    assert [said in each.message for each in world.facts(BindingFailed)] == [True] * 3


@pytest.mark.parametrize("arrives", [False, True])
def test_binding_request_without_response_is_retried_and_completes(world, arrives):
    pass_barrier(world)
    world.server.fail(0, no_response_placeholder("lost"), arrives_later=arrives)
    world.run(seconds=1)
    assert (len(world.facts(BindingCompleted)), world.facts(BindingFailed)) == (2, [])


def test_binding_completes_although_pod_resource_version_changed(world):
    pass_barrier(world)
    world.server.edit("Pod", "ns/g-0", "metadata", annotations={"a": "b"})
    world.run()
    assert (len(world.facts(BindingCompleted)), world.facts(BindingFailed)) == (2, [])


@pytest.mark.parametrize("code", [400, 404, 409, 500])
def test_a_webhook_that_always_refuses_fails_the_gang(world, code):
    world.add_gang("g", 1)
    world.turn()
    while not world.facts(BindingFailed) and world.clock.now() < world.state.at + 9_000_000:
        if world.server.requests and world.server.requests[0][0].method == "POST":
            world.server.fail(0, refusal(code, "says a webhook"))
        world.run(1, seconds=1)
    assert [each.message.endswith("says a webhook") for each in world.facts(BindingFailed)] == [True]


@pytest.mark.parametrize("code", [409, 500])
def test_binding_fails_only_after_a_minute_of_server_errors(world, code):
    pass_barrier(world, size=1)
    began = world.clock.now()
    while not world.facts(BindingFailed) and world.clock.now() < began + 99_000_000:
        if world.server.requests and world.server.requests[0][0].method == "POST":
            world.server.fail(0, refusal(code, "request timed out"))
        world.run(1, seconds=1)
    assert 60_000_000 <= world.clock.now() - began < 99_000_000


@pytest.mark.parametrize("code", [409, 500])
@pytest.mark.parametrize("gpu", [None, GpuPolicy()], ids=["kube-scheduler", "gpu"])
@pytest.mark.parametrize("is_given_up", [False, True])
def test_binding_that_timed_out_keeps_its_capacity_until_it_cannot_be_stored(world, code, gpu, is_given_up):
    """The API server answers a binding with 409 if etcd times out. etcd may store it later."""
    world.commit([SchedulerConfigured(gpu=gpu)])
    pass_barrier(world, size=1)
    late = world.server.requests[0]
    world.server.fail(0, refusal(code, "etcdserver: request timed out"))
    if is_given_up:
        world.server.denied.add("ns/g-0")
    world.add_gang("next", 3, priority=0)
    for _ in range(20):
        if not is_given_up:
            world.server.requests = [each for each in world.server.requests if "g-0/" not in each[0].path]
        world.run(1, seconds=0.1)
    world.server.denied.clear()
    world.server.requests.append(late)
    world.server.serve_all()
    expected = ["ns/next-0", "ns/next-1", "ns/next-2"] if is_given_up else ["ns/g-0"]
    assert sorted(world.server.nodes_of_pods()) == expected


def test_one_dry_run_that_times_out_does_not_fail_the_gang(world):
    world.add_gang("g", 2)
    world.turn()
    world.server.fail(0, refusal(409, "etcdserver: request timed out"))
    world.run(seconds=1)
    assert (len(world.facts(BindingCompleted)), world.facts(BindingFailed)) == (2, [])


def test_conflicts_with_another_writer_are_no_server_errors(world):
    pass_barrier(world, size=1)
    for number in range(100):
        world.server.edit("Pod", "ns/g-0", "metadata", annotations={"n": str(number)})
        world.run(1, seconds=1)
    assert not world.server.bindings
    world.run(seconds=10)
    assert (len(world.facts(BindingCompleted)), world.facts(BindingFailed)) == (1, [])


def test_throttled_binding_is_cancelled_if_its_node_is_cordoned(world):
    pass_barrier(world)
    world.server.fail(0, refusal(429, "wait"))
    world.turn()
    world.server.edit("Node", "n", "spec", unschedulable=True)
    world.turn()
    world.run(seconds=1)
    assert not world.server.bindings


def test_delayed_request_of_an_abandoned_binding_gets_409_conflict(world):
    pass_barrier(world)
    late, world.server.requests = world.server.requests, []
    world.restart()
    world.server.denied.add("ns/g-0")
    world.run(seconds=0.2)
    assert len(world.facts(BindingFailed)) == 2
    world.server.denied.clear()
    world.server.requests = list(late)
    world.server.serve_all()
    assert [future.result().code for _, future in late] == [409, 409]


def test_a_member_that_is_refused_after_the_barrier_is_bound_later(world):
    pass_barrier(world)
    world.server.fail(0, refusal(422, "not now"))
    world.run(2)
    assert [each.pod for each in world.facts(BindingFailed)] == ["ns/g-0"]
    world.run(seconds=5)
    assert len(world.server.nodes_of_pods()) == 2


def commit_evictions(world):
    """The eviction of three Pods is committed, and nothing was sent."""
    for name in "abc":
        world.add_pod(name)
    world.run()
    world.add_gang("high", 3, priority=9)
    world.watch()
    world.decide()
    assert len(world.facts(PodEvicted)) == 3


@pytest.mark.parametrize("turns_before_the_crash", range(5))
def test_victims_are_marked_and_deleted_also_after_a_crash(world, turns_before_the_crash):
    commit_evictions(world)
    world.run(turns_before_the_crash)
    world.server.requests.clear()
    world.restart()
    world.run()
    marks = [conditions_of(pod)["DisruptionTarget"] for pod in world.server.deleted]
    assert [(each["status"], each["reason"]) for each in marks] == [("True", "PreemptionByScheduler")] * 3
    world.end_deleted_pods()
    world.run(seconds=5)
    assert sorted(world.server.nodes_of_pods()) == ["ns/high-0", "ns/high-1", "ns/high-2"]


@pytest.mark.parametrize("gone", [1, 3])
def test_victims_are_spared_if_the_preemptor_cannot_start_any_more(world, gone):
    commit_evictions(world)
    world.run(3)
    late, world.server.requests = world.server.requests, []
    assert [request.method for request, _ in late] == ["DELETE"] * 3
    for number in range(gone):
        world.server.remove("Pod", f"ns/high-{number}")
    world.restart()
    world.run()
    world.server.requests = list(late)
    world.run()
    assert (world.server.deleted, world.state.evicted) == ([], {})
    assert not any(pod.deletion for pod in world.state.pods.values())
    assert conditions_of(world.server.pods()["ns/a"])["DisruptionTarget"]["status"] == "False"


def test_cancelled_eviction_writes_no_condition_to_an_unmarked_victim(world):
    commit_evictions(world)
    world.server.denied.add("ns/high-1")
    world.run()
    world.server.remove("Pod", "ns/high-1")
    world.run()
    assert not any(pod.deletion for pod in world.state.pods.values())
    assert not any("DisruptionTarget" in conditions_of(pod) for pod in world.server.pods().values())


@pytest.mark.parametrize("status", ["True", "False"])
@pytest.mark.parametrize("scheduler", ["ganger", "other"])
def test_non_victim_with_disruption_target_condition_is_not_evicted(world, status, scheduler):
    world.add_pod("a")
    world.add_pod("b")
    world.add_pod("neighbour", {"schedulerName": scheduler, "nodeName": "n", "priority": 1})
    world.run()
    condition = {"type": "DisruptionTarget", "status": status, "reason": "Any", "message": "any"}
    world.server.put(with_conditions(world.server.pods()["ns/neighbour"], [condition]))
    world.add_gang("high", 2, priority=9)
    for _ in range(2):
        world.run(seconds=5)
        world.end_deleted_pods()
    world.run(seconds=5)
    assert sorted(world.server.nodes_of_pods()) == ["ns/high-0", "ns/high-1", "ns/neighbour"]


def test_logged_eviction_of_another_schedulers_pod_is_not_carried_out(world):
    world.add_pod("theirs", {"schedulerName": "other", "nodeName": "elsewhere"})
    commit_evictions(world)
    theirs = {"pod": "ns/theirs", "uid": world.state.pods["ns/theirs"].uid, "node": "elsewhere"}
    world.commit([replace(world.facts(PodEvicted)[0], **theirs)])
    world.restart()
    world.run()
    assert sorted(pod["metadata"]["name"] for pod in world.server.deleted) == ["a", "b", "c"]
    assert world.state.pods["ns/theirs"].deletion is None


def test_no_victim_is_deleted_while_admission_denies_preemptor_binding(world):
    commit_evictions(world)
    world.server.denied.add("ns/high-1")
    world.run()
    assert world.server.deleted == []
    assert not any("DisruptionTarget" in conditions_of(pod) for pod in world.server.pods().values())
    world.server.denied.clear()
    world.run(seconds=100)
    assert len(world.server.deleted) == 3


def test_a_new_pod_with_the_name_of_a_victim_is_not_deleted(world):
    commit_evictions(world)
    world.run(3)
    world.server.remove("Pod", "ns/a")
    world.add_pod("a")
    world.run()
    assert [pod["metadata"]["name"] for pod in world.server.deleted] == ["b", "c"]
