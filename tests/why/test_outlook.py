"""The outlook of a job, its line, and the advice that follows from them."""

import re

import pytest
from msgspec import json

from ganger.cli.text.why import render_why
from ganger.domain.findings.phrase import Audience
from ganger.why.answer.headline import describe_test_result, headline_of, rival_jobs_caveat
from ganger.why.counterfactuals import more_nodes, search_budget
from ganger.why.counterfactuals.search_budget import SearchBudget
from ganger.why.question import why_job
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


def told(*objects):
    return answer([NODE, *objects], TRAIN, forks=300)


def default_advice(answered):
    return [
        f"{each.change} ({describe_test_result(each)})" for each in answered.would_help if each.level == 1
    ]


def server(cpu):
    _, pod = job("server", cpu, nodeName="n", restartPolicy="Always")
    del pod["metadata"]["ownerReferences"]
    return pod


def test_a_job_in_a_line_is_told_the_jobs_ahead_and_the_users():
    running = *job("small", 16, nodeName="n"), *job("large", 48, nodeName="n")
    ahead = *job("older", 8, 1), *job("urgent", 8, 3, priority=5, preemptionPolicy="Never")
    no_rivals = *job("elsewhere", 8, 1, nodeSelector={"pool": "other"}), *job("huge", 65, 1)
    found = headline(*running, *ahead, *no_rivals, *job("train", 8, 2), *job("younger", 8, 4))
    assert found.summary == "it waits its turn, behind 2 jobs; its Pod does not fit"
    assert found.clauses[1] == "2 jobs are ahead of it: Job urgent, Job older"
    assert re.fullmatch(r"cpu is used by Job large \(48.*\), Job small \(16.*\)", found.clauses[2])


def test_jobs_of_lower_priority_are_behind_it():
    running, train = job("large", 64, nodeName="n", priority=9), job("train", 8, 2, priority=5)
    assert headline(*running, *job("low", 8, 1), *train).summary.startswith(
        "it waits its turn, first of 2 jobs"
    )


def test_behind_pods_that_never_end_it_cannot_start_and_new_nodes_come_first():
    answered = told(server(64), *job("train", 8, 2))
    assert headline_of(answered).line == (
        "Job team/train cannot start: its Pod does not fit, even after all jobs that can end have ended"
    )
    assert default_advice(answered)[0] == "add a node like n (tested)"


@pytest.mark.parametrize(("kind", "ends"), [("RayJob", True), ("RayCluster", False)])
def test_the_kind_of_a_job_tells_whether_it_ends(kind, ends):
    template = {"spec": spec_of({"cpu": "64"}, restartPolicy="Always" if ends else "Never")}
    spec = {"headGroupSpec": {"template": template}}
    ray = thing(kind, "ray", api="ray.io/v1", spec={"rayClusterSpec": spec} if ends else spec)
    head = thing("Pod", "ray-head", spec=template["spec"] | {"nodeName": "n"}, status={"phase": "Running"})
    answered = told(ray, owned(head, ray), *job("train", 8, 2))
    assert (answered.outlook, answered.would_help[0].kind == "waitForJobs") == (
        ("stuck", "waiting")[ends],
        ends,
    )


def test_a_job_that_exceeds_the_largest_node_is_fitted_to_that_and_not_to_what_is_free():
    answered = told(*job("large", 24, nodeName="n"), *job("train", 80, 2))
    assert headline_of(answered).line.endswith(
        "cannot start: its Pod does not fit, even if all other jobs end"
    )
    then = "(then it waits for running jobs)"
    assert default_advice(answered) == [
        f"lower the request for cpu from 80 to 64 in the template of Job train, and submit it again {then}",
        "add a node with 80 cpu (tested)",
    ]


def test_a_repair_comes_first_although_the_cluster_is_full():
    answered = told(*job("large", 64, nodeName="n"), *job("train", 8, 2, nodeSelector={"pool": "none"}))
    assert answered.would_help[0].then_waits
    assert not answered.would_help[0].proved


@pytest.mark.parametrize(("rivals", "has_time"), [((), True), (job("older", 8, 1), False)])
def test_time_limits_give_the_latest_time_if_no_job_is_ahead(rivals, has_time):
    owner, pod = job("large", 64, nodeName="n", activeDeadlineSeconds=10**9)
    wait = told(owner, pod, *rivals, *job("train", 8, 2)).would_help[0]
    assert (wait.subjects, bool(wait.free_by), "free within" in wait.change) == (
        ("Job/team/large",),
        has_time,
        has_time,
    )


def test_it_waits_for_the_job_whose_time_limit_comes_first():
    limits = {"early": 10**9, "late": 2 * 10**9}
    limited = (job(name, 16, nodeName="n", activeDeadlineSeconds=limits[name]) for name in limits)
    running = [*job("a", 32, nodeName="n"), *(each for pair in limited for each in pair)]
    assert told(*running, *job("train", 8, 2)).would_help[0].subjects == ("Job/team/early",)


def test_a_job_that_can_miss_its_own_deadline_is_warned():
    owner, pod = job("train", 8, 2)
    owner["spec"]["activeDeadlineSeconds"], owner["status"] = 10**9, {"startTime": "2026-01-01T00:02:00Z"}
    assert (
        "its own deadline passes in" in told(*job("large", 64, nodeName="n"), owner, pod).would_help[0].change
    )


@pytest.mark.parametrize(("completions", "first"), [(2, "delete"), (500, "waitForJobs")])
def test_a_deadlock_in_the_way_is_removed_first_but_two_sweeps_are_none(completions, first):
    others = []
    for name in "ab":
        (owner, running), (_, waiting) = job(name, 32, nodeName="n"), job(name, 32)
        owner["spec"] |= {"parallelism": 2, "completions": completions}
        waiting["metadata"] |= {"name": f"{name}-1", "uid": f"{name}-1"}
        others += owner, running, waiting
    assert told(*others, *job("train", 8, 2)).would_help[0].kind == first


@pytest.mark.parametrize(("mode", "waits"), [("NonIndexed", True), ("Indexed", False)])
def test_the_pods_of_a_plain_job_can_run_in_turn(mode, waits):
    (owner, first), (_, second) = job("train", 32, 2), job("train", 32, 2)
    owner["spec"] |= {"parallelism": 2, "completions": 2, "completionMode": mode}
    second["metadata"] |= {"name": "train-1", "uid": "train-1"}
    answered = told(server(32), *job("large", 32, nodeName="n"), owner, first, second)
    assert ("can run in turn" in answered.would_help[0].change) == waits


def test_a_new_node_has_the_daemon_set_pods_of_its_model():
    agents = thing("DaemonSet", "agent", api="apps/v1")
    answered = told(owned(server(1), agents), *job("train", 64, 2))
    assert default_advice(answered) == [
        "lower the request for cpu from 64 to 63 in the template of Job train, and submit it again (tested)"
    ]


def test_a_gang_that_exceeds_its_resource_quota_is_made_smaller_first():
    quota = thing("ResourceQuota", "cpu", spec={"hard": {"requests.cpu": "16"}})
    workers = {"Worker": {"replicas": 4, "template": {"spec": spec_of({"cpu": "8"})}}}
    gang = thing("PyTorchJob", "train", api="kubeflow.org/v1", spec={"pytorchReplicaSpecs": workers})
    first = answer([NODE, quota, gang], "PyTorchJob/team/train", forks=300).would_help[0]
    assert (first.kind, first.after, first.proved) == ("lowerMinimum", "2", True)


def test_a_tenant_sees_no_names_of_other_namespaces_in_the_line():
    others = *job("secret-a", 64, 0, "other", nodeName="n"), *job("secret-b", 64, 1, "other")
    with case_of([NODE, *others, *job("train", 8, 2)], TRAIN) as case:
        seen = why_job(
            case.cluster, case.ref, budget=SearchBudget(100), sees=Audience.for_tenant("team").sees
        )
    assert "1 job is ahead of it: a Job in another namespace" in seen.findings[0].text
    assert seen.would_help[0].rivals
    assert b"secret" not in json.encode((seen.findings, seen.would_help))


def test_small_later_jobs_can_take_a_new_node_and_nothing_is_stopped_for_that():
    rivals = [each for name in "abc" for each in job(name, 1, 3)]
    answered = told(*job("large", 64, nodeName="n"), *job("train", 64, 2), *rivals)
    assert default_advice(answered)[:2] == [
        "wait for the end of Job large (tested alone)",
        "add a node like n (tested alone)",
    ]
    assert (
        rival_jobs_caveat(answered.would_help)
        == "tested alone: another job can take the room first, such as Job a"
    )
    assert [each.level for each in answered.would_help if each.kind == "delete"] == [2]


def test_only_the_jobs_that_start_on_the_copy_gain():
    others = *job("fits", 8, 3), *job("elsewhere", 8, 3, nodeSelector={"pool": "other"})
    answered = told(*job("large", 64, nodeName="n"), *job("train", 8, 2), *others)
    assert "add a node like n (tested; also starts Job fits)" in default_advice(answered)


def test_quota_and_nodes_are_for_the_job_itself():
    hard = {"requests.cpu": "64"}
    quota = thing("ResourceQuota", "cpu", spec={"hard": hard}, status={"hard": hard, "used": hard})
    without_pods = [job(name, 64, 2)[0] for name in ("train", "rival")]
    answered = told(quota, *job("large", 64, nodeName="n"), *without_pods)
    (both,) = (each for each in answered.would_help if each.kind == "raiseQuota+addNodes")
    assert (both.proved, both.for_job, both.rivals) == (True, 1, ("Job/team/rival",))
    assert both.change.endswith("to 128, and add a node like n")


def test_where_a_count_cannot_tell_each_job_that_fits_is_a_rival():
    waiting = [job(name, 1, 2) for name in ("train", "rival")]
    for _, pod in waiting:
        pod["spec"]["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}]
    answered = told(*job("large", 64, nodeName="n"), *(each for pair in waiting for each in pair))
    assert {each.rivals for each in answered.would_help if each.kind == "addNodes"} == {("Job/team/rival",)}


def test_a_search_that_fails_costs_only_its_remedy(monkeypatch):
    monkeypatch.setattr(search_budget, "SURVIVED_ERRORS", (Exception,))
    monkeypatch.setattr(more_nodes, "_model_nodes", lambda context: {}["gone"])
    answered = told(*job("large", 64, nodeName="n"), *job("train", 8, 2))
    assert answered.findings[0].code == "scheduling.resources"
    assert {"waitForJobs", "delete"} <= {each.kind for each in answered.would_help}
    assert "the search for more nodes failed with KeyError" in render_why(answered).plain
