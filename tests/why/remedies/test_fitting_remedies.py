"""A remedy fits its cause, and is one that its reader can carry out."""

import json

import pytest
from msgspec.structs import replace

from ganger.why.checks.common.program_logs import scheduler_component
from support.commands.cli_world import Ganger
from support.objects.build import node
from support.objects.job_objects import batch_job, new_job, owned
from support.objects.queued_jobs import (
    FIT,
    KUEUE_API,
    full_kai_queue,
    full_kueue_queue,
    full_volcano_queue,
    volcano_pod_group,
)
from support.objects.small_jobs import running_job, waiting_job
from support.objects.trees_of_jobs import REFUSED
from support.paths import DATA
from support.questions.asking import answer, case_of, report
from support.questions.creating import spec_of, thing

GROUPS = "scheduling.k8s.io/v1beta1"
TAINT = {"key": "team", "value": "ml", "effect": "NoSchedule"}


def changes(told):
    return [each.change for each in told.would_help]


def bare_pod(name, cpu, on=None, **fields):
    spec = spec_of({"cpu": str(cpu)}, **fields) | ({"nodeName": on} if on else {})
    waiting = {"phase": "Pending", "conditions": [{**REFUSED, "message": "pod group is unschedulable"}]}
    return thing("Pod", name, spec=spec, status={"phase": "Running"} if on else waiting)


def gang(name, minimum):
    return thing("PodGroup", name, api=GROUPS, spec={"schedulingPolicy": {"gang": {"minCount": minimum}}})


def member(group, index, cpu, on=None):
    return bare_pod(f"{group}-{index}", cpu, on, schedulingGroup={"podGroupName": group})


@pytest.mark.parametrize("subject", ["Pod/team/train-0", "Job/team/train", "Pod/team/executor"])
def test_nobody_is_told_to_wait_for_the_pod_that_owns_the_job_or_to_delete_it(subject):
    driver, (job, pod) = bare_pod("driver", 6, "n"), waiting_job("train", 4)
    below = [owned(bare_pod("executor", 4), driver)] if "executor" in subject else [owned(job, driver), pod]
    told = answer([node("n"), driver, *below], subject, forks=50)
    assert told.outlook == "stuck"
    assert {each.kind for each in told.would_help} == {"addNodes", "lowerRequest"}
    assert not any("create it again" in each for each in changes(told))


def test_a_job_with_an_owner_waits_for_other_jobs():
    driver = bare_pod("driver", 4, "n")
    objects = [node("n"), driver, owned(bare_pod("executor", 4), driver), *running_job("other", 4)]
    wait = answer(objects, "Pod/team/executor", forks=50).would_help[0]
    assert (wait.kind, list(wait.subjects)) == ("waitForJobs", ["Job/team/other"])


def test_the_wait_is_for_the_job_after_which_the_queue_takes_back_its_quota():
    """The borrower has no time limit. Job probe frees 1 of the 9 lacking GPUs, within an hour."""
    objects = report("own-small-job", DATA / "saved_clusters" / "least_remedies")
    wait = answer(objects, "Job/lab/train", forks=300).would_help[0]
    assert (wait.kind, list(wait.subjects), wait.proved) == ("waitForJobs", ["Job/lab/probe"], True)
    assert [each.subject for each in wait.loses] == ["JobSet/other/guest"]


def test_the_pod_of_a_job_is_changed_in_the_template():
    told = answer([node("n"), *waiting_job("train", 12)], "Pod/team/train-0", forks=50)
    (lower,) = (each.change for each in told.would_help if each.kind == "lowerRequest")
    assert "in the template of Job train, and submit it again" in lower


def test_a_job_that_may_not_use_the_larger_node_is_no_rival():
    tainted = node("n") | {"spec": {"taints": [TAINT]}}
    objects = [tainted, *waiting_job("train", 12, tolerations=[TAINT]), *waiting_job("other", 8, minute=1)]
    (more,) = (
        each for each in answer(objects, "Job/team/train", forks=50).would_help if each.kind == "addNodes"
    )
    assert (more.change, list(more.rivals)) == ("add a node like n, but with 12 cpu", [])


def test_a_pod_with_the_same_owning_pod_is_not_another_job():
    driver = bare_pod("driver", 6, "n")
    executors = [owned(bare_pod(name, 6), driver) for name in ("a", "b")]
    told = answer([node("n"), driver, *executors], "Pod/team/b", forks=50)
    caveats = [each.caveat for each in told.would_help if each.caveat]
    assert caveats
    assert all(each.startswith("other Pods of the same job") for each in caveats)


def queue_with_older_job(system, cpu, **fields):
    spec = spec_of({"cpu": str(cpu)}, schedulerName=system, **fields)
    job, pod = batch_job("older", template={"spec": spec}), thing("Pod", "older-0", spec=spec)
    if system == "volcano":
        objects, group = full_volcano_queue(), volcano_pod_group("pg", "Pending")
        group["spec"]["minResources"] = {"cpu": str(cpu)}
    else:
        objects = full_kai_queue()
        group = thing("PodGroup", "pg", api="scheduling.run.ai/v2alpha2", spec={"minMember": 1, "queue": "q"})
    key = "scheduling.k8s.io/group-name" if system == "volcano" else "pod-group-name"
    pod["metadata"]["annotations"] = {key: "pg"}
    for each in (job, group, pod):
        each["metadata"]["creationTimestamp"] = "2025-12-31T00:00:00Z"
    return [*objects, job, owned(group, job), owned(pod, job)]


@pytest.mark.parametrize("system", ["volcano", "kai-scheduler"])
@pytest.mark.parametrize(
    ("cpu", "of_wait", "of_limit"), [(4, True, True), (6, False, True), (9, False, False)]
)
def test_a_job_above_the_limit_of_its_queue_is_no_rival(system, cpu, of_wait, of_limit):
    """The limit is 4 cpu, and the second remedy raises it to 8."""
    told = answer(queue_with_older_job(system, cpu), FIT, forks=50)
    assert [bool(each.rivals) for each in told.would_help] == [of_wait, of_limit]
    assert ("behind" in told.headline) is of_wait


@pytest.mark.parametrize(("system", "is_rival"), [("volcano", True), ("kai-scheduler", False)])
def test_a_job_that_fits_no_node_is_a_rival_only_if_it_gets_quota_without_one(system, is_rival):
    told = answer(queue_with_older_job(system, 4, nodeSelector={"pool": "none"}), FIT, forks=50)
    rivals = {each.kind: bool(each.rivals) for each in told.would_help}
    assert (rivals["waitForJobs"], rivals["raiseQuota"]) == (is_rival, is_rival)


def kueue_with_older_job(name, **fields):
    template = {"spec": spec_of({"cpu": "4"}, **fields)}
    job = batch_job(name, labels={"kueue.x-k8s.io/queue-name": "main"}, template=template, suspend=True)
    spec = {"queueName": "main", "podSets": [{"name": "main", "count": 1, "template": template}]}
    workload = thing("Workload", f"job-{name}", api=KUEUE_API, spec=spec)
    for each in (job, workload):
        each["metadata"]["creationTimestamp"] = "2025-12-31T00:00:00Z"
    return [*full_kueue_queue(), job, owned(workload, job)]


@pytest.mark.parametrize("system", ["kueue", "volcano"])
@pytest.mark.parametrize("selector", [{}, {"pool": "none"}], ids=["fits", "fits no node"])
def test_a_job_ahead_is_awaited_only_if_it_can_start(system, selector):
    if system == "kueue":
        objects = kueue_with_older_job("older", nodeSelector=selector)
    else:
        objects = queue_with_older_job(system, 4, nodeSelector=selector)

    told = answer(objects, FIT, forks=50)

    (wait,) = (each for each in told.would_help if each.is_wait_for_jobs)
    assert wait.change.startswith("wait for Job older") is not bool(selector)
    assert ("Job older cannot start" in told.findings[0].text) is bool(selector)
    assert ("find out why Job older cannot start, and get it fixed" in changes(told)) is bool(selector)
    assert list(wait.rivals) == ["Job/team/older"]


def test_of_two_jobs_ahead_only_the_one_that_can_start_is_awaited():
    *_, job, workload = kueue_with_older_job("sound")
    told = answer(
        [*kueue_with_older_job("older", nodeSelector={"pool": "none"}), job, workload], FIT, forks=50
    )
    (wait,) = (each.change for each in told.would_help if each.is_wait_for_jobs)
    assert wait.startswith("wait for Job sound, which is ahead")
    assert "Job older cannot start" in told.findings[0].text


@pytest.mark.parametrize("without", ["", "older-0"], ids=["with its Pod", "before its Pod"])
def test_a_job_that_has_quota_but_fits_no_node_is_neither_awaited_nor_a_rival_of_its_deletion(without):
    cluster = []
    for each in queue_with_older_job("volcano", 4, nodeSelector={"pool": "none"}):
        if each["metadata"]["name"] == "pg":
            each["status"] = {"phase": "Inqueue"}
        if each["kind"] == "Queue":
            each["spec"] = {"capability": {"cpu": "8"}}
        if each["metadata"]["name"] != without:
            cluster.append(each)

    told = answer(cluster, FIT, forks=50)

    remedies = {each.kind: each for each in told.would_help}
    assert "wait for Job older" not in remedies["waitForJobs"].change
    assert (remedies["delete"].change, list(remedies["delete"].rivals)) == ("delete Job older", [])
    assert told.findings[0].text.count("Job older cannot start") == 1


def test_gangs_in_a_deadlock_are_not_told_to_become_gangs():
    objects = [node("p"), node("q")]
    for name in "pq":
        objects += [gang(name, 2), member(name, 0, 8, name), member(name, 1, 8)]
    told = answer(objects, "PodGroup/team/p", forks=50)
    assert told.findings[0].code == "scheduling.deadlock"
    assert "useGangs" not in {each.kind for each in told.would_help}
    assert any(each.startswith("lower minCount of PodGroup p to 1, if") for each in changes(told))


@pytest.mark.parametrize("subject", ["Training/team/ring", "PodGroup/team/ring", "Pod/team/ring-0"])
def test_nobody_is_told_to_create_a_pod_of_an_operator(subject):
    job = thing("Training", "ring", api="example.com/v1")
    job["metadata"]["uid"] += "-job"
    made = [owned(each, job) for each in (gang("ring", 3), member("ring", 0, 1), member("ring", 1, 1))]
    told = changes(answer([node("n"), job, *made], subject, forks=50))
    assert told
    assert not any(each.startswith("create") for each in told)


def test_the_annotation_is_named_from_which_a_webhook_makes_the_affinity():
    annotation, template = (
        "leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology",
        {"spec": spec_of({"cpu": "1"})},
    )
    job = new_job("LeaderWorkerSet", "decode", leaderWorkerTemplate={"size": 1, "workerTemplate": template})
    job["metadata"]["annotations"] = {annotation: "pool"}
    term = {"labelSelector": {"matchLabels": {"subgroup": "a"}}, "topologyKey": "pool"}
    pod = bare_pod(
        "decode-0", 1, affinity={"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    )
    pod["metadata"]["labels"] = {"leaderworkerset.sigs.k8s.io/worker-index": "0"}
    told = answer([node("n"), job, owned(pod, job)], "LeaderWorkerSet/team/decode", forks=50)
    (again,) = (each.change for each in told.would_help if each.kind == "resubmit")
    assert f"without the annotation {annotation}" in again


@pytest.mark.parametrize(("generation", "origin"), [(1, "webhook or policy"), (2, "an earlier template")])
def test_a_rule_that_an_edited_template_lacks_may_be_left_from_before(generation, origin):
    template = {"spec": spec_of({"cpu": "1"})}
    job = new_job("LeaderWorkerSet", "decode", leaderWorkerTemplate={"size": 1, "workerTemplate": template})
    job["metadata"]["generation"] = generation
    pod = bare_pod("decode-0", 1, nodeSelector={"pool": "gone"})
    pod["metadata"]["labels"] = {"leaderworkerset.sigs.k8s.io/worker-index": "0"}
    told = answer([node("n"), job, owned(pod, job)], "LeaderWorkerSet/team/decode", forks=50)
    assert any(origin in each for each in changes(told))


def test_a_flavor_without_a_topology_needs_one_and_no_selector():
    *objects, job, _ = full_kueue_queue()
    annotations = {"kueue.x-k8s.io/podset-preferred-topology": "rack"}
    job["spec"]["template"]["metadata"] = {"annotations": annotations}
    racks = thing("Topology", "racks", api=KUEUE_API, namespace="", spec={"levels": [{"nodeLabel": "rack"}]})
    told = answer([racks, job, *objects], "Job/team/fit", forks=50)
    assert told.findings[0].code == "queue.noFlavor"
    assert [each.partition(",")[0] for each in changes(told)] == ["set topologyName of ResourceFlavor any"]


@pytest.mark.parametrize(
    ("schedules", "program"),
    [
        (None, "ganger run or ganger serve"),
        (("default-scheduler",), "ganger schedule"),
        (("ganger",), "kube-scheduler"),
        ((), "kube-scheduler"),
    ],
)
def test_the_default_scheduler_is_the_program_that_serves_that_name(schedules, program):
    with case_of([node("n"), *waiting_job("train", 1)], "Job/team/train") as case:
        state = case.state
        state.observed = None if schedules is None else replace(state.observed, schedules=schedules)
        assert scheduler_component(state, "default-scheduler").name == program


def test_objects_that_were_only_given_to_whatif_are_not_created_again(tmp_path, capsys, monkeypatch):
    leader = bare_pod("leader", 1, nodeSelector={"pool": "b"}, schedulingGroup={"podGroupName": "g"})
    workers = batch_job("workers", template={"spec": leader["spec"]})
    new = [gang("g", 2), workers, leader]
    for each in new:
        each.pop("status", None)
        each["metadata"] = {"name": each["metadata"]["name"]}
    for name, items in (("cluster", [node("n")]), ("new", new)):
        (tmp_path / f"{name}.json").write_text(
            json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
        )
    asked = ("whatif", "-f", str(tmp_path / "new.json"), "--from", str(tmp_path / "cluster.json"))
    told = " ".join(Ganger(capsys, monkeypatch)(*asked).out.split())
    assert "remove the nodeSelector from Pod leader, and the template of Job workers" in told
    assert " again" not in told
