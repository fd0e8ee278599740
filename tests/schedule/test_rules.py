"""What ganger decides in the log of a real cluster, without a server."""

from io import BytesIO

import pytest

from ganger.api.monitoring.metrics import Metrics
from ganger.cli.text.why import render_why
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.errors import Forbidden
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND
from ganger.domain.reducer import fold
from ganger.domain.state.conditions import with_current_condition
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.domain.state.snapshots.codec import copy_state, decode_state, encode_state
from ganger.domain.state.state import State
from ganger.exporting.redact import redact_log
from ganger.history.lookup.partial_names import find_by_partial_name
from ganger.history.times.moments import Moment
from ganger.interpreting.observing.observer import Observation, Observer
from ganger.replay.replay import StoredLog, replay
from ganger.store.files.importing import import_log
from ganger.whatif.whatif import whatif
from ganger.why.question import why
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects import build
from support.objects.build import VIRTUAL_START_US
from support.objects.claiming import claim_refs
from support.objects.devices import claim, request, resource

DENIED = 'admission webhook "no.example.com" denied the request'


def manifest(api_version, kind, name, spec, **metadata):
    metadata = {"name": name, "namespace": "default", "uid": f"uid-{name}", **metadata}
    metadata["creationTimestamp"] = "2026-12-17T07:00:00Z"
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}


def node(name, gpus):
    made = manifest("v1", "Node", name, {})
    del made["metadata"]["namespace"]
    return {**made, "status": {"allocatable": {"nvidia.com/gpu": str(gpus), "pods": "110"}}}


def pod(name, *, scheduler="ganger", on=None, phase="Pending", priority=0, gates=(), owner=None, **metadata):
    spec = {
        "containers": [{"name": "main", "resources": {"requests": {"nvidia.com/gpu": "1"}}}],
        "schedulerName": scheduler,
        "priority": priority,
        "schedulingGates": [{"name": gate} for gate in gates],
        **({"nodeName": on} if on else {}),
    }
    if owner:
        job = {"apiVersion": "batch/v1", "kind": "Job", "name": owner, "uid": owner, "controller": True}
        metadata["ownerReferences"] = [job]
    return {**manifest("v1", "Pod", name, spec, **metadata), "status": {"phase": phase}}


def member(name, minimum, **more):
    return pod(name, labels={GANG_NAME: name.partition("-")[0], GANG_MINIMUM: str(minimum)}, **more)


def gang(name, size, **more):
    return [member(f"{name}-{number}", size, **more) for number in range(size)]


class SchedulerWorld:
    """A log with one node, and a cycle that runs when it is asked to."""

    def __init__(self, gpus=4, schedules=("ganger",), evicts_others=False):
        self.state, self.now, self.log = State(), VIRTUAL_START_US, []
        self.observer = Observer(schedules=lambda: self.state.schedules)
        self.add(ev.ClusterObserved(source="watch", schedules=schedules, evicts_others=evicts_others))
        self.see(node("n", gpus))

    def add(self, *payloads):
        self.log.append(payloads)
        first = self.state.position + 1
        fold(self.state, [ev.Event(first + n, self.now, each) for n, each in enumerate(payloads)])
        again = decode_state(encode_state(self.state))
        assert decide(again, self.now) == decide(self.state, self.now)

    def see(self, *manifests, change="MODIFIED"):
        for each in manifests:
            seen = Observation(change, each["apiVersion"].rpartition("/")[0], each["kind"], each)
            payloads = list(self.observer.observe(seen, self.now))
            assert not any(isinstance(payload, ev.NotUnderstood) for payload in payloads), payloads
            if payloads:
                self.add(*payloads)

    def run(self):
        """The names of the Pods that get a node now."""
        placed = []
        while (decision := decide(self.state, self.now)) is not None:
            assert all(isinstance(each, ev.PodAssumed) for each in decision.bindings)
            self.add(*decision.payloads)
            placed += [each.pod.partition("/")[2] for each in decision.bindings]
        return placed

    def end_bindings(self, kind, names, **more):
        pods = [self.pod(name) for name in names]
        self.add(*(kind(pod=each.key, uid=each.uid, group=each.group, node="n", **more) for each in pods))

    def refuse(self, *names, message=DENIED):
        self.end_bindings(ev.BindingFailed, names, message=message)

    def pod(self, name):
        return self.state.pods[f"default/{name}"]

    def reason(self, name):
        return with_current_condition(self.state, self.pod(name), self.now).condition.message


@pytest.mark.parametrize("completed", [False, True])
def test_watch_confirms_binding_and_succeeded_pod_frees_its_node(completed):
    world = SchedulerWorld(gpus=1)
    world.see(pod("a"), pod("b"))
    assert world.run() == ["a"]
    if completed:
        world.end_bindings(ev.BindingCompleted, ["a"])
    world.see(pod("a", on="n"))
    assert world.pod("a").bound_to == "n"
    world.see(pod("a", on="n", phase="Succeeded"))
    assert world.run() == ["b"]


@pytest.mark.parametrize("completed", [False, True])
def test_stale_pod_update_without_node_name_does_not_undo_placement(completed):
    world = SchedulerWorld()
    world.see(pod("a"))
    world.run()
    if completed:
        world.end_bindings(ev.BindingCompleted, ["a"])
    world.see(pod("a", labels={"new": "label"}))
    assert (world.pod("a").node, bool(world.state.assumed), world.run()) == ("n", not completed, [])


def test_pod_update_with_node_name_completes_the_binding():
    world = SchedulerWorld()
    world.see(pod("a"))
    world.run()
    world.see(pod("a", on="n", labels={"new": "label"}))
    assert (world.pod("a").bound_to, world.state.assumed) == ("n", {})


def test_a_takeover_counts_the_gpus_that_running_pods_request_and_claim():
    world = SchedulerWorld(schedules=())
    world.add(ev.SchedulerConfigured(gpu=GpuPolicy()))
    claiming = pod("claims", on="n")
    claiming["spec"]["resourceClaims"] = claim_refs("three")
    three = claim("three", request(count=3))
    three["metadata"] |= {"namespace": "default", "uid": "claim"}
    of_gpus = resource("DeviceClass", "gpu")
    of_gpus["metadata"]["uid"] = "class"
    world.see(of_gpus, three, claiming, pod("requests", on="n"))
    world.add(*world.state.observed.scheduler_change_events(("ganger",)))
    assert world.state.gpu.in_use == copy_state(world.state).gpu.in_use == {"default": 5}


def test_queue_has_only_own_pods_while_scheduling_and_all_when_recording():
    world = SchedulerWorld(schedules=())
    world.see(pod("ours"), pod("theirs", scheduler="default-scheduler"))
    world.add(*world.state.observed.scheduler_change_events(("ganger",)))
    assert world.run() == ["ours"]
    world.add(*world.state.observed.scheduler_change_events(()))
    assert sorted(world.state.queue.entities) == ["Pod/default/ours", "Pod/default/theirs"]
    assert (world.pod("ours").node, world.state.assumed) == (None, {})


@pytest.mark.parametrize("allowed", [False, True])
def test_pods_of_other_schedulers_are_preempted_only_if_allowed(allowed):
    world = SchedulerWorld(gpus=1, evicts_others=allowed)
    world.see(pod("theirs", scheduler="default-scheduler", on="n"), pod("ours", priority=9))
    world.run()
    assert bool(world.state.evicted) is allowed


@pytest.mark.parametrize("minimum", [1, 2])
def test_a_gang_with_two_scheduler_names_is_not_bound(minimum):
    world = SchedulerWorld()
    world.see(member("g-0", minimum), member("g-1", minimum, scheduler="other"))
    assert world.run() == []
    assert "same .spec.schedulerName" in world.reason("g-0")


def _in_volcano(name, **more):
    return pod(name, annotations={"scheduling.k8s.io/group-name": "g"}, **more)


def _in_coscheduling(name, **more):
    return pod(name, labels={"scheduling.x-k8s.io/pod-group": "g"}, **more)


def _in_set(name, size="2", **more):
    labels = {"leaderworkerset.sigs.k8s.io/name": "g", "leaderworkerset.sigs.k8s.io/group-index": "0"}
    return pod(name, labels=labels, annotations={"leaderworkerset.sigs.k8s.io/size": size}, **more)


WAYS = [
    pytest.param(lambda name, **more: member(name, 2, **more), None, id="labels"),
    pytest.param(_in_set, None, id="LeaderWorkerSet"),
    pytest.param(_in_volcano, "scheduling.volcano.sh/v1beta1", id="Volcano"),
    pytest.param(_in_coscheduling, "scheduling.x-k8s.io/v1alpha1", id="coscheduling"),
]


@pytest.mark.parametrize(("make", "api_version"), WAYS)
def test_gang_starts_whole_and_counts_succeeded_pods_of_the_same_job(make, api_version):
    world = SchedulerWorld()
    world.see(make("g-0", owner="job"))
    if api_version:
        assert (world.run(), world.reason("g-0")) == ([], "pod group default/g not found in workload forest")
        world.see(manifest(api_version, "PodGroup", "g", {"minMember": 2}))
    world.see(make("g-1", owner="job", gates=["example.com/wait"]))
    assert world.run() == []
    world.see(make("g-1", owner="job"))
    assert world.run() == ["g-0", "g-1"]
    world.see(*(make(name, owner="job", on="n", phase="Succeeded") for name in ("g-0", "g-1")))
    world.see(other := make("g-other", owner="next"))
    assert world.run() == []
    world.see(other, change="DELETED")
    world.see(make("g-2", owner="job"))
    assert world.run() == ["g-2"]


def test_gang_that_lost_members_waits_until_all_are_replaced():
    world = SchedulerWorld()
    world.see(*gang("a", 3, on="n", phase="Running"))
    world.see(member("a-1", 3), member("a-2", 3), change="DELETED")
    world.see(member("a-3", 3))
    assert world.run() == []
    world.see(member("a-4", 3))
    assert world.run() == ["a-3", "a-4"]


def test_reused_gang_name_takes_the_minimum_of_its_new_pods():
    world = SchedulerWorld()
    world.see(member("g-old", 1, on="n", phase="Succeeded"), member("g-0", 3))
    assert world.run() == []
    world.see(member("g-1", 3), member("g-2", 3))
    assert len(world.run()) == 3


@pytest.mark.parametrize("text", ["two", "0", "-1", ""])
@pytest.mark.parametrize("bad_first", [False, True])
def test_invalid_minimum_label_blocks_gang_and_shows_in_pod_condition(text, bad_first):
    world, pods = SchedulerWorld(), [member("g-0", 1), member("g-1", text)]
    world.see(*(pods[::-1] if bad_first else pods))
    assert world.run() == []
    assert f'pod g-1: metadata.labels[{GANG_MINIMUM}]: Invalid value: "{text}"' in world.reason("g-0")
    world.see(member("g-1", 2))
    assert len(world.run()) == 2


def test_invalid_lws_size_annotation_blocks_gang_and_shows_in_condition():
    world = SchedulerWorld()
    world.see(_in_set("g-0", size="two"))
    assert world.run() == []
    assert "annotations[leaderworkerset.sigs.k8s.io/size]: must be a whole number" in world.reason("g-0")


def test_gang_labels_take_precedence_over_a_kueue_workload():
    world = SchedulerWorld()
    job = {"apiVersion": "batch/v1", "kind": "Job", "name": "job", "uid": "job", "controller": True}
    spec = {"podSets": [{"name": "main", "count": 4, "template": {"spec": {}}}]}
    world.see(manifest("kueue.x-k8s.io/v1beta1", "Workload", "job-1", spec, ownerReferences=[job]))
    world.see(*gang("g", 2, owner="job"))
    assert world.run() == ["g-0", "g-1"]


def test_backoff_grows_with_each_failed_binding():
    world, pauses = SchedulerWorld(), []
    world.see(*gang("g", 3))
    for _ in range(4):
        world.refuse(*world.run())
        due = world.state.queue.next_due_time()
        pauses.append((due - world.now) // SECOND)
        world.now = due
    assert pauses == [2, 3, 5, 9]


def test_a_gang_that_is_always_refused_starves_no_other():
    world = SchedulerWorld(gpus=2)
    world.see(*gang("bad", 2, priority=9), *gang("good", 2))
    world.refuse(*world.run())
    assert world.run() == ["good-0", "good-1"]


def short_gang():
    world = SchedulerWorld(gpus=2)
    world.see(*gang("g", 2), pod("other"))
    assert world.run() == ["g-0", "g-1"]
    world.see(member("g-0", 2, on="n"))
    world.refuse("g-1")
    return world


def test_partly_bound_gang_is_retried_first_once_then_yields_to_others():
    world = short_gang()
    assert world.run() == ["g-1"]
    world.refuse("g-1")
    assert world.run() == ["other"]


def stored_cluster(world, store):
    """The log of `world`, in which no time has passed, as a cluster."""
    cluster = Cluster.open(store, "default", clock=VirtualClock(VIRTUAL_START_US))
    for payloads in world.log:
        if isinstance(payloads[0], ev.GroupAttempted):
            cluster.append(payloads, actor="scheduler")
        else:
            cluster.append_observed(payloads)
    return cluster


def codes_of(cluster, kind, name):
    told = why(cluster, kind_named(kind), f"default/{name}", level=2, budget=SearchBudget(None))
    return [each.code for each in told.findings if not each.code.endswith("notRead")]


def test_why_reports_binding_resource_and_minimum_findings_from_the_log(sqlite_store):
    world = short_gang()
    world.run()
    world.refuse("g-1")
    world.see(*gang("big", 3), member("odd-0", "two"), pod("theirs", scheduler="default-scheduler"))
    world.run()
    cluster = stored_cluster(world, sqlite_store)
    assert codes_of(cluster, "podgroup", "g") == ["binding.failed", "binding.short"]
    assert codes_of(cluster, "podgroup", "big")[0] == "scheduling.resources"
    assert why(cluster, kind_named("podgroup"), "default/big").attempt is not None
    assert "no message from" not in render_why(why(cluster, kind_named("podgroup"), "default/big")).plain
    assert codes_of(cluster, "pod", "odd-0") == ["scheduling.minimum"]
    assert codes_of(cluster, "pod", "theirs")[0].startswith("scheduling.")


@pytest.mark.slow(one_in=8)
@pytest.mark.parametrize(
    ("scheduler", "priority", "size", "helps"),
    [
        pytest.param("default-scheduler", 9, 2, True, id="only the flag is missing"),
        pytest.param("default-scheduler", 0, 2, False, id="no higher priority"),
        pytest.param("default-scheduler", 9, 3, False, id="too large in any case"),
        pytest.param("ganger", 9, 2, False, id="it preempts without the flag"),
    ],
)
@pytest.mark.parametrize("asked", ["pod/g-0", "podgroup/g"])
def test_why_suggests_preempt_others_flag_only_if_it_would_start_the_gang(
    sqlite_store, asked, scheduler, priority, size, helps
):
    world = SchedulerWorld(gpus=2)
    world.see(pod("low", scheduler=scheduler, on="n"), *gang("g", size, priority=priority))
    world.run()
    kind, name = asked.split("/")
    told = why(
        stored_cluster(world, sqlite_store), kind_named(kind), f"default/{name}", budget=SearchBudget(None)
    )
    found = [(each.proved, each.evicts) for each in told.would_help if "--preempt-others" in each.change]
    assert found == ([(True, ("default/low",))] if helps else [])


def test_why_finds_gang_with_invalid_minimum_by_name_and_suggests_fixing_it(sqlite_store):
    world = SchedulerWorld()
    world.see(member("odd-0", "two"), member("odd-1", "two"))
    cluster = stored_cluster(world, sqlite_store)
    (found,) = find_by_partial_name(cluster, cluster.state, "odd", "default")
    told = why(cluster, found.kind, found.key, level=2, budget=SearchBudget(None))
    assert 'Invalid value: "two"' in told.summary
    assert [each.kind for each in told.would_help] == ["fixMinimum"]
    assert told.woken_by == ("PodUpdated", "PodDeleted")


def test_why_names_the_policy_that_refused_a_binding(sqlite_store):
    world = short_gang()
    world.run()
    world.refuse("g-1", message="ValidatingAdmissionPolicy 'guard' with binding 'all' denied request: no")
    told = why(stored_cluster(world, sqlite_store), kind_named("podgroup"), "default/g")
    assert "ValidatingAdmissionPolicy guard did not allow the binding" in told.findings[0].text


def test_next_metrics_scrape_counts_attempts_logged_by_another_process(sqlite_store):
    reader, metrics = Cluster.open(sqlite_store, "default", clock=VirtualClock(VIRTUAL_START_US)), Metrics()
    metrics.add_cluster(reader)
    world = SchedulerWorld()
    world.see(*gang("g", 2))
    world.run()
    stored_cluster(world, sqlite_store)
    labels = {"cluster": "default", "profile": "ganger", "result": "scheduled"}
    assert metrics.registry.get_sample_value("scheduler_podgroup_schedule_attempts_total", labels) == 1


def test_scheduler_log_replays_also_when_redacted_and_rejects_apply(sqlite_store):
    world = SchedulerWorld(gpus=2, schedules=())
    world.see(*gang("g", 2), member("odd-0", "two"), pod("theirs", scheduler="secret"))
    world.add(*world.state.observed.scheduler_change_events(("secret-name", "ganger")))
    world.refuse(*world.run())
    world.see(pod("late", scheduler="secret-name"))
    assert world.run() == ["late"]
    cluster, file = stored_cluster(world, sqlite_store), BytesIO()
    redact_log(cluster.log, file, codes={}, spool=BytesIO)
    assert b"secret" not in file.getvalue()
    file.seek(0)
    import_log(sqlite_store, "shared", file)
    for log in (cluster.log, Cluster.open(sqlite_store, "shared", clock=cluster.clock).log):
        result = replay(StoredLog(log))
        assert (result.same, result.attempts) == (True, 2)
    with pytest.raises(Forbidden, match="that `ganger schedule` schedules"):
        cluster.apply([build.node("more")])


def test_replay_differs_if_log_has_pod_bound_instead_of_pod_assumed(sqlite_store):
    world = SchedulerWorld()
    world.see(pod("a"))
    world.add(
        decide(world.state, VIRTUAL_START_US).attempt, ev.PodBound(pod="default/a", uid="uid-a", node="n")
    )
    assert not replay(StoredLog(stored_cluster(world, sqlite_store).log)).same


@pytest.mark.parametrize("from_the_start", [False, True])
def test_whatif_and_why_both_show_that_adding_a_node_starts_the_gang(sqlite_store, from_the_start):
    world = SchedulerWorld(gpus=3)
    begin = Moment(world.state.position, VIRTUAL_START_US) if from_the_start else None
    world.see(pod("theirs", scheduler="other"), pod("theirs", scheduler="other", on="n"), *gang("g", 3))
    assert world.run() == []
    cluster = stored_cluster(world, sqlite_store)
    found = whatif(cluster, lambda fork: fork.apply([build.node("more", gpu=1)]), at=begin)
    assert [(each.without.bound, each.changed.bound) for each in found.differences] == [(0, 3)]
    told = why(cluster, kind_named("podgroup"), "default/g", budget=SearchBudget(None))
    assert ("addNodes", True) in [(each.kind, each.proved) for each in told.would_help]


@pytest.mark.parametrize(("policy", "evicts"), [("PreemptLowerPriority", True), ("Never", False)])
def test_a_labelled_gang_preempts_only_if_its_pods_allow_it(policy, evicts):
    world, members = SchedulerWorld(gpus=2), gang("g", 2, priority=9)
    members[1]["spec"]["preemptionPolicy"] = policy
    world.see(pod("low", on="n"), *members)
    world.run()
    assert bool(world.state.evicted) is evicts
