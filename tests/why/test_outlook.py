"""The outlook of a job, its queue position, and the advice that follows from them."""

import re

import pytest
from msgspec import json

from ganger.cli.text.why import render_why
from ganger.counterfactuals import more_nodes, search_budget
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Audience
from ganger.why.answer.headline import describe_remedy, headline_of, rival_jobs_caveat
from ganger.why.question import why_job
from support.objects.build import group, node, pod
from support.objects.job_objects import NODE, batch_job, owned
from support.questions.asking import answer, case_of
from support.questions.creating import spec_of, thing
from support.running.observed import refused

TRAIN = "Job/team/train"


def job(name, cpu, minute=0, namespace="team", **fields):
    spec = spec_of({"cpu": str(cpu)}, **fields)
    owner = batch_job(name, template={"spec": spec})
    pod = owned(thing("Pod", f"{name}-0", spec=spec, status={"phase": "Running"}), owner)
    for each in (owner, pod):
        each["metadata"] |= {"namespace": namespace, "creationTimestamp": f"2026-01-01T00:{minute:02}:00Z"}
    return owner, pod if "nodeName" in fields else refused(
        pod, "0/1 nodes are available: 1 Insufficient cpu."
    )


def headline(*objects):
    return answer([NODE, *objects], TRAIN).findings[0]


def ask_why(*objects):
    return answer([NODE, *objects], TRAIN, forks=300)


def default_advice(answered):
    return [describe_remedy(each) for each in answered.would_help if each.level == 1]


def server(cpu):
    _, pod = job("server", cpu, nodeName="n", restartPolicy="Always")
    del pod["metadata"]["ownerReferences"]
    return pod


def test_finding_of_queued_job_names_jobs_ahead_and_resource_users():
    running = *job("small", 16, nodeName="n"), *job("large", 48, nodeName="n")
    ahead = *job("older", 8, 1), *job("urgent", 8, 3, priority=5, preemptionPolicy="Never")
    no_rivals = *job("elsewhere", 8, 1, nodeSelector={"pool": "other"}), *job("huge", 65, 1)
    told = answer([NODE, *running, *ahead, *no_rivals, *job("train", 8, 2), *job("younger", 8, 4)], TRAIN)
    found = told.findings[0]
    assert found.standing == "is waiting behind 2 jobs"
    assert (found.shortage.resource, found.shortage.needed, found.shortage.room) == ("cpu", 1, 0)
    assert default_advice(told)[0].startswith("wait for Job urgent, Job older, which are ahead of it")
    assert re.fullmatch(r"cpu is used by Job large \(48.*\), Job small \(16.*\)", found.clauses[1])


def test_job_is_queued_ahead_of_older_job_with_lower_priority():
    running, train = job("large", 64, nodeName="n", priority=9), job("train", 8, 2, priority=5)
    assert headline(*running, *job("low", 8, 1), *train).standing == "is waiting"


def test_job_behind_never_ending_pods_cannot_start_and_gets_node_advice():
    answered = ask_why(server(64), *job("train", 8, 2))
    assert headline_of(answered).line.startswith("Job team/train cannot start: it needs a node with 8 cpu")
    assert "Pod/team/server-0" in answered.findings[0].objects
    assert "restartPolicy" in answered.findings[0].text
    assert default_advice(answered)[0] == "add a node like n (tested)"


@pytest.mark.parametrize(("kind", "ends"), [("RayJob", True), ("RayCluster", False)])
def test_job_is_waiting_behind_ray_job_but_stuck_behind_ray_cluster(kind, ends):
    template = {"spec": spec_of({"cpu": "60"}, restartPolicy="Always" if ends else "Never")}
    spec = {"headGroupSpec": {"template": template}}
    ray = thing(kind, "ray", api="ray.io/v1", spec={"rayClusterSpec": spec} if ends else spec)
    head = thing("Pod", "ray-head", spec=template["spec"] | {"nodeName": "n"}, status={"phase": "Running"})
    answered = ask_why(ray, owned(head, ray), *job("train", 8, 2))
    assert (answered.outlook, answered.would_help[0].kind == "waitForJobs") == (
        ("stuck", "waiting")[ends],
        ends,
    )


def test_oversized_request_is_lowered_to_node_size_not_to_free_capacity():
    answered = ask_why(*job("large", 24, nodeName="n"), *job("train", 80, 2))
    assert headline_of(answered).line.endswith(
        "cannot start: it requests 80 cpu, and the largest node has only 64"
    )
    then = "(tested, but it must then wait)"
    assert default_advice(answered) == [
        f"lower the request for cpu from 80 to 64 in the template of Job train, and submit it again {then}",
        "add a node with 80 cpu (tested)",
    ]


def test_first_remedy_in_a_full_cluster_is_untested_and_the_job_then_waits():
    answered = ask_why(*job("large", 64, nodeName="n"), *job("train", 8, 2, nodeSelector={"pool": "none"}))
    assert answered.would_help[0].then_waits
    assert not answered.would_help[0].proved


@pytest.mark.slow(one_in=6, ci_one_in=6)
@pytest.mark.parametrize(("busy", "best"), [("x", "y"), ("y", "x"), ("xy", "x")])
@pytest.mark.parametrize("small_racks", [0, 70])
@pytest.mark.parametrize("kind", ["labelNodes", "uncordon"])
def test_remedy_that_ends_in_a_wait_opens_the_emptiest_node_that_helps(busy, best, small_racks, kind):
    def closed_node(name, rack):
        is_cordoned = kind == "uncordon"
        return node(name, labels={"rack": rack, **(pool if is_cordoned else {})}, unschedulable=is_cordoned)

    pool = {"pool": "train"}
    in_one_rack = {"schedulingConstraints": {"topology": [{"key": "rack"}]}} if small_racks else {}
    objects = [
        node("n", labels={"rack": "large", **pool}),
        *(closed_node(name, "large") for name in "xy"),
        *(closed_node(f"alone-{each}", f"small-{each}") for each in range(small_racks)),
        *(each for name in ("n", *busy) for each in job(f"on-{name}", 8, nodeName=name)),
        group("train", 2, **in_one_rack),
        *(pod(f"train-{each}", cpu="8", group="train", nodeSelector=pool) for each in range(2)),
    ]
    answered = answer(objects, "PodGroup/default/train", forks=300)
    (remedy,) = (each for each in answered.would_help if each.kind == kind)
    assert (remedy.then_waits, remedy.subjects) == (True, (f"Node/{best}",))


def service_and_barred_job():
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "train"}}}
    service, (train, member) = server(1), job("train", 4, 2)
    service["spec"]["affinity"] = {
        "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
    }
    member["metadata"]["labels"] = {"app": "train"}
    return service, train, member


def test_job_is_not_told_to_wait_if_the_anti_affinity_of_a_service_bars_its_only_node():
    objects = [node("n"), *service_and_barred_job(), *job("large", 7, nodeName="n")]
    answered = answer(objects, TRAIN, forks=300)
    assert answered.outlook == answer(objects, TRAIN).outlook == "stuck"
    assert default_advice(answered)[0] == "add a node like n (tested)"
    assert b"Pod team/server-0 on n must not run in the same" in json.encode(answered.findings[0])


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("forks", [0, 300])
@pytest.mark.parametrize(("priority", "outlook"), [(0, "stuck"), (-1, "waiting")])
@pytest.mark.parametrize("obstacle", ["anti-affinity", "requests"])
def test_lower_priorities_give_hope_only_if_the_service_in_the_way_has_one(
    obstacle, priority, outlook, forks
):
    service, *waiting = service_and_barred_job()
    service = service if obstacle == "anti-affinity" else server(5)
    service["spec"]["priority"] = priority
    waiting[1]["spec"]["containers"][0]["resources"]["requests"]["cpu"] = "6"
    others = *job("large", 3, nodeName="n"), *job("filler", 1, nodeName="small", priority=-10)
    objects = [node("n"), node("small", cpu="1"), service, *waiting, *others]
    assert answer(objects, TRAIN, forks=forks).outlook == outlook


@pytest.mark.parametrize(("minimum", "outlook"), [(2, "stuck"), (1, "waiting")])
def test_gang_is_stuck_if_it_needs_a_member_that_a_service_bars(minimum, outlook):
    members = [pod(app, namespace="team", group="g", labels={"app": app}) for app in ("other", "train")]
    gang = group("g", minimum, namespace="team"), *(refused(each, "") for each in members)
    objects = [node("n"), service_and_barred_job()[0], *job("large", 7, nodeName="n"), *gang]
    assert answer(objects, "PodGroup/team/g").outlook == outlook


def test_free_node_that_bars_the_job_is_no_spare_room_against_a_rival():
    others = *job("large", 8, nodeName="m"), *job("rival", 8, 1)
    wait = answer([node("n"), node("m"), *service_and_barred_job(), *others], TRAIN, forks=300).would_help[0]
    assert (wait.subjects, wait.rivals) == (("Job/team/large",), ("Job/team/rival",))


def test_cause_names_the_barring_pod_on_a_node_that_the_job_could_use():
    service, *barred = service_and_barred_job()
    elsewhere = thing("Pod", "elsewhere", spec=service["spec"] | {"nodeName": "a"}, status=service["status"])
    text = json.encode(answer([node("a", cpu="2"), node("n"), elsewhere, service, *barred], TRAIN).findings)
    assert b"server-0 on n must not run" in text
    assert b"on a must not run" not in text


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("rivals", "has_time"), [((), True), (job("small", 8, 1), True), (job("older", 64, 1), False)]
)
def test_active_deadline_bounds_the_wait_only_if_no_job_is_ahead(rivals, has_time):
    owner, pod = job("large", 64, nodeName="n", activeDeadlineSeconds=10**9)
    wait = ask_why(owner, pod, *rivals, *job("train", 8, 2)).would_help[0]
    assert (wait.subjects, bool(wait.free_by), "takes at most" in wait.change) == (
        ("Job/team/large",),
        has_time,
        has_time,
    )


def test_wait_remedy_names_running_job_with_earliest_deadline():
    limits = {"early": 10**9, "late": 2 * 10**9}
    limited = (job(name, 16, nodeName="n", activeDeadlineSeconds=limits[name]) for name in limits)
    running = [*job("a", 32, nodeName="n"), *(each for pair in limited for each in pair)]
    assert ask_why(*running, *job("train", 8, 2)).would_help[0].subjects == ("Job/team/early",)


def test_a_job_that_can_miss_its_own_deadline_is_warned():
    owner, pod = job("train", 8, 2)
    owner["spec"]["activeDeadlineSeconds"], owner["status"] = 10**9, {"startTime": "2026-01-01T00:02:00Z"}
    assert (
        "raise the deadline of Job train"
        in ask_why(*job("large", 64, nodeName="n"), owner, pod).would_help[0].change
    )


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("mode", "completions", "first"),
    [("Indexed", 2, "delete"), ("Indexed", 500, "waitForJobs"), ("NonIndexed", 2, "waitForJobs")],
)
def test_first_remedy_deletes_deadlocked_jobs_but_waits_for_sweep_jobs(mode, completions, first):
    others = []
    for name in "ab":
        (owner, running), (_, waiting) = job(name, 32, nodeName="n"), job(name, 32)
        owner["spec"] |= {"parallelism": 2, "completions": completions, "completionMode": mode}
        waiting["metadata"] |= {"name": f"{name}-1", "uid": f"{name}-1"}
        others += owner, running, waiting
    assert ask_why(*others, *job("train", 8, 2)).would_help[0].kind == first


@pytest.mark.parametrize(("mode", "waits"), [("NonIndexed", True), ("Indexed", False)])
def test_advice_lets_pods_run_in_turn_only_for_non_indexed_job(mode, waits):
    (owner, first), (_, second) = job("train", 32, 2), job("train", 32, 2)
    owner["spec"] |= {"parallelism": 2, "completions": 2, "completionMode": mode}
    second["metadata"] |= {"name": "train-1", "uid": "train-1"}
    answered = ask_why(server(32), *job("large", 32, nodeName="n"), owner, first, second)
    assert ("starts some of its Pods" in answered.would_help[0].change) == waits
    assert ("if its Pods need each other" in answered.findings[0].text) == waits


def test_equal_node_is_not_advised_if_daemon_set_pods_leave_it_too_small():
    agents = thing("DaemonSet", "agent", api="apps/v1")
    answered = ask_why(owned(server(1), agents), *job("train", 64, 2))
    assert default_advice(answered) == [
        "lower the request for cpu from 64 to 63 in the template of Job train, and submit it again (tested)",
        "add a node with 65 cpu, including what DaemonSets take (tested)",
    ]


def test_first_remedy_shrinks_gang_that_exceeds_its_resource_quota():
    quota = thing("ResourceQuota", "cpu", spec={"hard": {"requests.cpu": "16"}})
    workers = {"Worker": {"replicas": 4, "template": {"spec": spec_of({"cpu": "8"})}}}
    gang = thing("PyTorchJob", "train", api="kubeflow.org/v1", spec={"pytorchReplicaSpecs": workers})
    first = answer([NODE, quota, gang], "PyTorchJob/team/train", forks=300).would_help[0]
    assert (first.kind, first.after, first.proved) == ("lowerMinimum", "2", True)


def test_tenant_sees_no_names_of_queued_jobs_in_other_namespaces():
    others = *job("secret-a", 64, 0, "other", nodeName="n"), *job("secret-b", 64, 1, "other")
    with case_of([NODE, *others, *job("train", 8, 2)], TRAIN) as case:
        seen = why_job(
            case.cluster, case.ref, budget=SearchBudget(100), sees=Audience.for_tenant("team").sees
        )
    assert "a Job in another namespace, which is ahead of it" in seen.would_help[0].change
    assert seen.would_help[0].rivals
    assert b"secret" not in json.encode((seen.findings, seen.would_help))


def test_remedies_are_marked_tested_alone_if_rivals_can_take_the_room():
    rivals = [each for name in "abc" for each in job(name, 1, 3)]
    answered = ask_why(*job("large", 64, nodeName="n"), *job("train", 64, 2), *rivals)
    wait, add = default_advice(answered)[:2]
    assert wait.startswith("wait for Job large")
    assert wait.endswith("such as Job a")
    assert add.startswith("add a node like n (tested")
    assert "waiting jobs" in add
    assert "Job a" not in rival_jobs_caveat(answered.would_help)
    assert rival_jobs_caveat(answered.would_help[1:]).endswith("such as Job a")
    assert [each.level for each in answered.would_help if each.kind == "delete"] == [2]


def test_remedy_lists_only_other_jobs_that_also_start_in_simulation():
    others = *job("fits", 8, 3), *job("elsewhere", 8, 3, nodeSelector={"pool": "other"})
    answered = ask_why(*job("large", 64, nodeName="n"), *job("train", 8, 2), *others)
    assert "add a node like n (tested; also starts Job fits)" in default_advice(answered)


def test_quota_and_nodes_remedy_is_sized_for_the_job_not_its_rivals():
    hard = {"requests.cpu": "64"}
    quota = thing("ResourceQuota", "cpu", spec={"hard": hard}, status={"hard": hard, "used": hard})
    without_pods = [job(name, 64, 2)[0] for name in ("train", "rival")]
    answered = ask_why(quota, *job("large", 64, nodeName="n"), *without_pods)
    (both,) = (each for each in answered.would_help if each.kind == "raiseQuota+addNodes")
    assert (both.proved, both.for_job, both.rivals) == (True, 1, ("Job/team/rival",))
    assert both.change.endswith("to 128, and first add a node like n")


def test_quota_beside_new_nodes_is_sized_for_the_time_after_the_running_jobs():
    hard = {"requests.cpu": "64"}
    quota = thing("ResourceQuota", "cpu", spec={"hard": hard}, status={"hard": hard, "used": hard})
    train, _ = job("train", 64, 2)
    train["spec"] |= {"parallelism": 2, "completions": 2, "completionMode": "Indexed"}
    answered = ask_why(quota, *job("large", 64, nodeName="n"), train)
    (both,) = (each for each in answered.would_help if each.kind == "raiseQuota+addNodes")
    assert both.then_waits
    assert both.change.endswith("to 128, and first add a node like n")


def test_with_host_ports_each_fitting_job_counts_as_rival_for_new_node():
    waiting = [job(name, 1, 2) for name in ("train", "rival")]
    for _, member in waiting:
        member["spec"]["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}]
    answered = ask_why(*job("large", 64, nodeName="n"), *(each for pair in waiting for each in pair))
    assert {each.rivals for each in answered.would_help if each.kind == "addNodes"} == {("Job/team/rival",)}


def test_exception_in_one_remedy_search_is_reported_and_others_survive(monkeypatch):
    monkeypatch.setattr(search_budget, "SURVIVED_ERRORS", (Exception,))
    monkeypatch.setattr(more_nodes, "_model_nodes", lambda context: {}["gone"])
    answered = ask_why(*job("large", 64, nodeName="n"), *job("train", 8, 2))
    assert answered.findings[0].code == "scheduling.resources"
    assert {"waitForJobs", "delete"} <= {each.kind for each in answered.would_help}
    assert "the search for more nodes failed with KeyError" in render_why(answered).plain
