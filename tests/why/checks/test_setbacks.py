"""`why` under the policy gpu: avoided nodes, stuck Pods, paused preemptions and head Pods."""

import re

import pytest

from ganger.cli.text.short_answer import MAX_ANSWER_LINES
from ganger.cli.text.why import render_why
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.events import PreemptionPaused
from ganger.domain.kube import messages
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.state.gpu.minimum import TASK_LABEL
from ganger.domain.state.stored_manifests import TASK_MINIMUMS
from ganger.explaining.map_of_nodes import build_node_map
from ganger.interpreting.describing.setbacks import describe_rejection_or_pause
from ganger.store.log_reader import LogReader
from ganger.testing.manifests import group, node, pod
from ganger.why.question import why, why_job
from support.failing_cluster.kubelets import Fault
from support.failing_cluster.objects import DAY, HOUR
from support.failing_cluster.run import Run
from support.objects.build import VIRTUAL_START_US
from support.objects.devices import gpus, pool, resource
from support.objects.gpu_cluster import GpuCluster, job, nodes
from support.questions.asking import answer, in_log
from support.running.observed import refused
from support.running.staged_failures import StagedFailures


@pytest.fixture
def staged(sqlite_store):
    return lambda count, **policy: StagedFailures(LogReader(sqlite_store, "real"), count, **policy)


@pytest.fixture
def simulated(sqlite_store):
    def ask(memory, subject, level=1):
        kind, name = subject.split("/")
        cluster = in_log(memory, LogReader(sqlite_store, "simulated"))
        return assert_short(
            why(cluster, kind_named(kind), f"default/{name}", level=level, budget=SearchBudget(200))
        )

    return ask


def ask(cluster, key="red/train", **how):
    return assert_short(
        why_job(cluster.world.cluster, Ref.parse(f"Job/{key}"), budget=SearchBudget(200), **how)
    )


def assert_short(told):
    text = render_why(told).plain
    assert len(text.splitlines()) <= MAX_ANSWER_LINES
    assert "--force" not in text
    return told


def texts(told):
    found = (each for each in told.findings if not each.is_about_unread)
    return {each.code.removeprefix("scheduling."): each.text for each in found}


def proved(told):
    return {each.change for each in told.would_help if each.proved}


def untested(told):
    return {each.change for each in told.would_help if not each.proved}


def close(cluster, name):
    """Three jobs of two other namespaces get device errors on the node, which is the first with room."""
    cluster.break_node(name, Fault.REJECTS)
    for key in ("blue/secret-a", "green/secret-b", "green/secret-c"):
        cluster.submit(key).delete(key)
    return cluster


# Avoided nodes


@pytest.mark.parametrize(
    ("fault", "seconds", "reason", "step"),
    [
        pytest.param(
            Fault.REJECTS,
            40,
            "the kubelet of n1 rejected its Pods 2 times in a row (UnexpectedAdmissionError)",
            "check the devices and the device plugin of n1",
            id="kubelet",
        ),
        pytest.param(
            Fault.DENIED,
            100,
            "the API server rejected its binding to n1",
            "check which admission policy or webhook rejects bindings to n1",
            id="binding",
        ),
    ],
)
def test_avoided_node_finding_names_node_reason_and_remedies(staged, fault, seconds, reason, step):
    cluster = staged(2).submit("blue/other").break_node("n1", fault).submit("red/train").run(seconds)
    told = ask(cluster, level=3)
    assert list(texts(told)) == ["nodeAvoided", "holdsLater"]
    assert "it skips n1 until 2026-01-01T00:0" in told.findings[0].text
    assert reason in told.findings[0].text
    assert told.outlook == "waiting"
    assert step in untested(told)
    assert {"add a node like n0", "delete Job blue/other"} <= proved(told)
    (domain,) = build_node_map(cluster.world.state, ask(cluster)).domains
    assert [each.finding for each in domain.nodes] == ["full", "ruledOut"]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("priority", [0, 100])
def test_no_remedy_is_tested_for_a_job_whose_bindings_are_refused_everywhere(staged, priority):
    cluster = staged(5)
    for number in range(5 if priority else 1):
        cluster.submit(f"blue/low-{number}")
    cluster.world.server.denied_namespaces.add("red")
    cluster.submit("red/train", 2, priority=priority).run(30)
    for _ in range(12):
        told = ask(cluster.run(7))
        said = " ".join(render_why(told).plain.split())
        assert "the namespace is frozen" in said
        assert "paused" not in said
        assert proved(told) == set()
        assert "check which admission policy or webhook rejects its bindings" in untested(told)


def test_a_closed_node_is_named_but_not_the_jobs_that_closed_it(staged):
    cluster = close(staged(2).submit("blue/secret"), "n1").submit("red/train")
    told = ask(cluster, level=3, sees=Audience.for_tenant("red").sees)
    cause = told.findings[0]
    assert (cause.code, told.outlook) == ("scheduling.nodeAvoided", "waiting")
    assert re.search("n1 is closed until .*T00:01:00Z.* 3 jobs .*UnexpectedAdmissionError", cause.text)
    assert "secret" not in render_why(told, level=3).plain


@pytest.mark.parametrize(
    ("size", "headline"),
    [
        pytest.param(2, "nodeAvoided", id="needs the node"),
        pytest.param(3, "resources", id="too large anyway"),
    ],
)
def test_waiting_does_not_help_a_gang_that_needs_the_closed_node(staged, size, headline):
    told = ask(close(staged(2).submit("blue/other"), "n1").submit("red/train", size))
    assert (next(iter(texts(told))), told.outlook) == (headline, "stuck")
    assert "n1 is closed" in texts(told)["nodeAvoided"]
    assert not any(each.startswith("delete") for each in proved(told))


def test_avoided_node_is_not_reported_as_lacking_pod_slots(staged):
    cluster = staged(3).submit("blue/other").break_node("n1", Fault.DENIED).submit("blue/more").run(30)
    cluster.submit("red/train", gpus=4).run(100)
    pinned = pod("pinned", gpu=8, node="n1", schedulerName="default-scheduler", priority=0)
    cluster.world.server.put(pinned | {"status": {"phase": "Running"}})
    cluster.world.settle()
    told = ask(cluster)
    assert list(texts(told))[:2] == ["resources", "nodeAvoided"]
    assert "pods" not in texts(told)["resources"]
    assert not any("slots" in each for each in untested(told))


def test_refused_binding_to_only_node_is_reported_as_main_cause(staged):
    told = ask(staged(1).break_node("n0", Fault.DENIED).submit("red/train").run(100))
    assert "the API server rejected its binding to n0" in told.findings[0].text
    assert told.findings[0].code == "scheduling.nodeRefuses"
    assert not any(each.startswith("delete") for each in proved(told))


def test_old_and_spare_node_are_reported_as_kept_for_one_lost_member(staged):
    cluster = staged(3).submit("red/train", 2).break_node("n0", Fault.REJECTS)
    lost = next(each.key for each in cluster.objects.on_nodes() if each.node == "n0")
    cluster.world.server.edit("Pod", lost, "status", phase="Failed")
    kept = texts(ask(cluster.run(15)))["roomKept"]
    assert re.search("replaces its Pods.* lost 1 Pod", kept)
    assert "capacity on n0, n2 is reserved" in kept
    cluster.submit("blue/other")
    assert "n0, n2 is reserved for a lost member" in " ".join(texts(ask(cluster, "blue/other")).values())


# Withheld preemptions


def test_never_ending_pods_are_named_as_reason_for_no_reservation(staged):
    cluster = staged(1).break_node("n0", Fault.REFILLED).submit("red/train").run(10)
    told = texts(ask(cluster))
    assert "will not fit even when" in told["holdsLater"]
    assert "until it is deleted" in told["resources"]


def test_pod_warning_events_are_not_attributed_to_the_gang(staged):
    cluster = staged(2)
    for name in ("n0", "n1"):
        cluster.break_node(name, Fault.DENIED)
    world = cluster.submit("red/train", 2).run(5).world
    for each in world.state.pods.values():
        about = {"kind": "Pod", "namespace": "red", "name": each.name, "uid": each.uid}
        metadata = {"name": f"{each.name}.1", "namespace": "red", "uid": f"event-{each.name}"}
        said = {"type": "Warning", "reason": "Odd", "message": "it is odd", "involvedObject": about}
        event = {"apiVersion": "v1", "kind": "Event", "metadata": metadata, **said}
        world.server.put(event | {"lastTimestamp": "2026-01-01T00:00:05Z"})
    world.settle()
    warned = [ref for each in ask(cluster).warnings if each.reason == "Odd" for ref in each.objects]
    assert [Ref.parse(each).kind for each in warned] == ["Pod", "Pod"]


def test_paused_preemption_finding_gives_end_time_of_pause(staged):
    cluster = staged(1).break_node("n0", Fault.REFILLED).submit("red/train", priority=10).run(140)
    told = ask(cluster, level=3)
    assert told.findings[0].code == "scheduling.preemptionPaused"
    assert "paused until 2026-01-01T00:04:00Z" in told.findings[0].summary
    assert "put on n0 without ganger" in told.findings[0].text
    assert "resources" not in texts(told)
    assert "add a node like n0" in proved(told)
    assert not any(each.evicts for each in told.would_help)


def test_nothing_is_preempted_for_an_extended_resource_of_a_device_class(staged):
    world = staged(0).world
    for manifest in (
        node("n1", cpu="1"),
        resource("DeviceClass", "gpu", extendedResourceName="nvidia.com/gpu"),
        pool(gpus(1)),
    ):
        world.server.put(manifest)
    world.add_pod("low", {"priority": 0})
    world.settle()
    world.server.put(pod("high", cpu="1", gpu=1, priority=10, schedulerName="ganger"))
    world.settle()
    told = assert_short(why(world.cluster, kind_named("Pod"), "default/high", budget=SearchBudget(200)))
    assert not world.state.evicted
    assert [each.code for each in told.findings if not each.repeats] == ["scheduling.resourceOfDeviceClass"]
    assert "ganger schedule rejects" in told.findings[0].text
    assert (told.outlook, proved(told)) == ("stuck", set())
    assert untested(told)


# Stuck Pods


@pytest.mark.parametrize(
    ("fault", "priority", "seconds", "reason"),
    [
        pytest.param(Fault.HANGS, 10, 150, "within the grace period", id="its victim hangs"),
        pytest.param(Fault.DIES, 0, 300, "the node is unreachable", id="at once on a dead node"),
    ],
)
def test_stuck_terminating_pod_using_needed_node_is_main_cause(staged, fault, priority, seconds, reason):
    cluster = staged(1).submit("blue/old", replaces_terminating=False).break_node("n0", fault)
    told = ask(cluster.submit("red/train", priority=priority).run(seconds))
    assert told.findings[0].code == "scheduling.heldByTerminating"
    assert "Pod blue/old-0-1" in told.findings[0].summary
    assert re.search(f"on n0 .*{reason}", told.findings[0].text)
    assert {each.kind for each in told.would_help if each.proved} == {"addNodes"}
    hidden = ask(cluster, level=3, sees=Audience.for_tenant("red").sees)
    assert "blue" not in render_why(hidden, level=3).plain


@pytest.mark.parametrize(("size", "outlook"), [(1, "waiting"), (2, "stuck")])
def test_a_stuck_pod_leaves_a_job_stuck_only_if_no_other_node_would_do(staged, size, outlook):
    cluster = staged(2).submit("blue/old", replaces_terminating=False).break_node("n0", Fault.DIES).run(300)
    told = ask(cluster.submit("blue/other").submit("red/train", size))
    assert told.outlook == outlook


def test_no_tested_remedy_deletes_a_job_whose_pod_is_stuck(staged):
    cluster = staged(2).submit("blue/old", 2, replaces_terminating=False).break_node("n1", Fault.HANGS)
    stuck = next(each.key for each in cluster.objects.on_nodes() if each.node == "n1")
    cluster.world.server.delete_pod(stuck)
    told = ask(cluster.run(150).submit("red/train", 2))
    tested = [each.kind for each in told.would_help if each.proved or each.then_waits]
    assert tested
    assert "delete" not in tested


@pytest.mark.parametrize(("seconds", "status"), [(300, "waits"), (1000, "blocks")])
def test_a_stuck_member_that_is_not_replaced_is_the_cause(staged, seconds, status):
    cluster = staged(3).submit("red/train", 2, replaces_terminating=False).break_node("n1", Fault.DIES)
    told = ask(cluster.run(seconds))
    assert (told.findings[0].code, told.findings[0].status) == ("scheduling.memberStuck", status)
    assert "its controller has not replaced it" in told.findings[0].text
    assert [each.kind for each in told.would_help] == ["repairNode"]


@pytest.mark.parametrize(("count", "is_told"), [(2, True), (3, False)])
def test_stuck_member_is_reported_until_its_replacement_runs(staged, count, is_told):
    told = ask(staged(count).submit("red/train", 2).break_node("n1", Fault.DIES).run(330))
    assert ("memberStuck" in texts(told)) is is_told
    assert told.started is not is_told


def test_simulated_cluster_reports_pod_stuck_on_unreachable_node(simulated):
    cluster = GpuCluster(*nodes(1)).submit(job("old", 8, terminationGracePeriodSeconds=3600))
    unreachable = {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}
    cluster.submit([{**nodes(1)[0], "spec": {"taints": [unreachable]}}]).delete("Pod", "default/old")
    told = simulated(cluster.run(1).submit(job("new", 8)), "Pod/new")
    assert re.search("Pod default/old .*on n0 .*unreachable", texts(told)["heldByTerminating"])
    assert not any(each.commands for each in told.would_help if not each.proved)


# Members that are not alike


def test_a_head_that_does_not_fit_is_named_although_enough_workers_fit(simulated):
    workers = [pod(f"worker-{number}", gpu=1, group="g") for number in range(2)]
    cluster = GpuCluster(*nodes(2)).submit([group("g", 2), *workers, pod("head", cpu="100", group="g")])
    told = simulated(cluster, "PodGroup/g", level=3)
    assert list(texts(told)) == ["resources"]
    assert re.search("100 cpu.* 64.* head .* minimum", told.findings[0].text)
    assert not told.missed


def test_a_task_that_lacks_pods_is_named(simulated):
    minimums = [{"task": task, "count": 1} for task in ("master", "worker")]
    workers = [pod(f"w{number}", gpu=1, group="g", labels={TASK_LABEL: "worker"}) for number in range(2)]
    cluster = GpuCluster(*nodes(2)).submit([group("g", 2, **{TASK_MINIMUMS: minimums}), *workers])
    found = texts(simulated(cluster, "PodGroup/g"))
    assert list(found) == ["minimum"]
    assert re.search("task master has 0 Pods.* minTaskMember .* 1", found["minimum"])


@pytest.mark.parametrize(("size", "outlook"), [(2, "waiting"), (3, "stuck")])
def test_pod_affinity_among_members_is_reported_as_rack_topology(simulated, size, outlook):
    term = {"labelSelector": {"matchLabels": {"app": "g"}}, "topologyKey": "rack"}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    cluster = GpuCluster(*nodes(4, per_rack=2)).submit(job("a", 1, node="n0"), job("b", 1, node="n2"))
    told = simulated(
        cluster.submit(job("g", 8, size, labels={"app": "g"}, affinity=affinity)), "PodGroup/g", 3
    )
    assert "the required Pod affinity among its members keeps them in one rack" in texts(told)["topology"]
    assert (told.outlook, told.missed) == (outlook, ())


# Without the store of `ganger schedule`


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("others", [[], [pod("low", gpu=8, node="n1", priority=0)]], ids=["room", "victims"])
@pytest.mark.parametrize(
    ("said", "code"),
    [
        (messages.AVOIDED_NODES_MESSAGE, "nodeAvoided"),
        (f"preemption: {messages.preemption_paused_text('2026-01-01T00:02:00Z')}", "preemptionPaused"),
        (
            "preemption: not attempted, since the binding would fail: ResourceClaim a.b/c is odd.",
            "wouldNotBind",
        ),
        (messages.unread_claims_text("resourceslices.resource.k8s.io"), "wouldNotBind"),
        (messages.NEEDED_MEMBER, "neededMember"),
        ("waiting for the minTaskMember pods of each task to appear in scheduling queue", "neededMember"),
    ],
)
def test_setback_in_pod_condition_overrides_dry_run_result(others, said, code):
    waiting = pod("p", gpu=8, schedulerName="ganger", priority=10)
    message = f"0/1 nodes are available: 1 Insufficient nvidia.com/gpu. {said}"
    told = assert_short(
        answer([node("n1", gpu=8), *others, refused(waiting, message)], "Pod/default/p", forks=50)
    )
    assert list(texts(told)) == [code]
    assert (told.verdict, told.findings[0].agrees) == ("Unschedulable", None)
    assert untested(told)
    assert code == "preemptionPaused" or not proved(told)


@pytest.mark.parametrize("others", [[], [pod("low", gpu=8, node="n1", priority=0)]], ids=["room", "victims"])
def test_a_refused_binding_is_read_from_the_condition(others):
    denial = "pods \"p\" is forbidden: ValidatingAdmissionPolicy 'frozen' with binding 'b' denied request: no"
    waiting = pod("p", gpu=8, schedulerName="ganger", priority=10)
    waiting = refused(waiting, messages.binding_refused_text("default/p", "n1", denial))
    waiting["status"]["conditions"][0]["reason"] = "SchedulerError"
    told = assert_short(answer([node("n1", gpu=8), *others, waiting], "Pod/default/p", forks=50))
    assert list(texts(told)) == ["binding.failed"]
    assert "ValidatingAdmissionPolicy frozen did not allow the binding" in told.findings[0].text
    assert told.verdict != "WaitingOnPreemption"
    assert not proved(told)


@pytest.mark.parametrize(("until", "code"), [("00:02:00", "preemptionPaused"), ("00:00:30", "resources")])
def test_preemption_pause_is_read_from_event_until_it_expires(until, code):
    waiting = pod("p", gpu=8, schedulerName="ganger", priority=10)
    waiting["metadata"]["uid"] = "uid-p"
    pause = PreemptionPaused(entity="Pod/default/p", until=parse_rfc3339(f"2026-01-01T{until}Z"))
    event = {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": "p.1", "namespace": "default", "creationTimestamp": "2026-01-01T00:01:00Z"},
        "involvedObject": {"kind": "Pod", "namespace": "default", "name": "p", "uid": "uid-p"},
        "type": "Warning",
        "reason": "PreemptionPaused",
        "message": f"This job {describe_rejection_or_pause(pause)}.",
        "lastTimestamp": "2026-01-01T00:01:00Z",
    }
    waiting = refused(waiting, "0/1 nodes are available: 1 Insufficient nvidia.com/gpu.")
    low = pod("low", gpu=8, node="n1", priority=0)
    told = assert_short(answer([node("n1", gpu=8), low, waiting, event], "Pod/default/p"))
    assert list(texts(told)) == [code]
    assert told.verdict == "Unschedulable"
    assert ("has not preempted" in told.findings[0].text) is (code == "resources")


# Any failure


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize("seed", [3, 5, 6])
def test_no_waiting_job_of_failing_cluster_is_reported_as_fitting(sqlite_store, seed):
    run, asked_at, codes = Run(seed, LogReader(sqlite_store, "failing")), {}, set()
    world = run.world
    while (now := run.objects.now) < VIRTUAL_START_US + DAY // 2:
        run._step()
        for key, each in run.jobs.jobs.items():
            if each.runs_since is not None or now < asked_at.get(key, 0) + HOUR:
                continue
            asked_at[key] = now
            found = texts(told := why_job(world.cluster, Ref.parse(f"Job/{key}")))
            assert found or told.started, run.description()  # a Pod on a dead node seems to run for a while
            assert not {"fits", "fitsNow", "nothingFound", "controller.nothingFound"} & found.keys()
            if not codes.issuperset(found):  # remedies take long, so each cause gets them once
                codes.update(found)
                assert ask(run, key, level=2).would_help, run.description()
        world.clock.advance_to(run._next_time())
    assert codes
