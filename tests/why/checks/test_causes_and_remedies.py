"""An answer names the role, resource or object that decides, and proposes the step that an engineer takes."""

import gzip
import json
import re
from copy import deepcopy

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Audience
from ganger.domain.kube.readable_amounts import round_up_to_quota_unit
from ganger.domain.kube.times import SECOND
from ganger.interpreting.findings.finding import Effect, Finding, Stage
from ganger.why.checks.registry import checks_of
from ganger.why.checks.runner import findings_of
from ganger.why.next_steps.adding import with_next_steps
from ganger.why.question import why_job
from ganger.why.remedies.proving import with_remedies
from support.commands.cli_world import Ganger
from support.objects.job_objects import NODE, batch_job, new_job, owned, pod
from support.objects.saved import SAVED
from support.questions.asking import answer, case_of
from support.questions.creating import job, spec_of, thing

CASES = json.loads(gzip.decompress((SAVED / "advice" / "cases.json.gz").read_bytes()))
GPU = "nvidia.com/gpu"
TRAIN = "StatefulSet/team/train"
REFUSED = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/1 nodes"}
ELSE = pod("old-0", batch_job("old"))
CLAIMS = [{"metadata": {"name": "data"}, "spec": {"resources": {"requests": {"storage": "1Gi"}}}}]


def saved(name):
    return deepcopy(CASES[name]["items"])


def named_in(objects, kind, name):
    return next(each for each in objects if (each["kind"], each["metadata"]["name"]) == (kind, name))


def remedied_findings(objects, subject):
    with case_of(objects, subject) as case:
        return with_remedies(case, findings_of(case), SearchBudget(60)).findings


def texts(remedy):
    return tuple(command.text for command in remedy.commands)


def words(phrase):
    return Audience("lab").render(phrase)


def test_two_ray_jobs_without_their_heads_are_in_a_deadlock():
    main, *others = remedied_findings(saved("ray-head-no-room"), "RayJob/lab/embed")
    assert main.code == "scheduling.deadlock"
    assert "RayJob rank" in words(main.summary)
    assert re.search("16 cpu.*head Pod", words(main.sentence))
    first = main.remedies[0]
    assert (first.subjects, first.proved, first.stops_no_work) == (("RayJob/lab/rank",), True, True)
    assert any(re.search("head Pod.* 1 more node.* 4 cpu.*pool=ray", words(each.summary)) for each in others)


@pytest.mark.parametrize("part", ["Pod/lab/embed-c7-head-h4x9z", "RayCluster/lab/embed-c7"])
def test_pod_or_child_of_deadlocked_job_gets_deadlock_as_main_cause(part):
    found = remedied_findings(saved("ray-head-no-room"), part)
    assert (found[0].code, found[0].remedies[0].proved) == ("scheduling.deadlock", True)
    assert "repairOtherJob" not in {each.kind.json_name for finding in found for each in finding.remedies}


def node_with(amount, **labels):
    found = thing(
        "Node", "n", namespace="", status={"allocatable": {"cpu": amount, GPU: amount, "pods": "110"}}
    )
    found["metadata"]["labels"] = labels
    return found


def stateful_set(name, spec, phases, *, replicas=None, pod_spec=None, **fields):
    """Return a StatefulSet, and a Pod for each of `phases`. A pending Pod has no node."""
    owner = new_job("StatefulSet", name, replicas=replicas or len(phases), template={"spec": spec}, **fields)
    pods = [pod(f"{name}-{index}", owner, phase) for index, phase in enumerate(phases)]
    for each in pods:
        is_pending = each["status"]["phase"] == "Pending"
        each["spec"] = (pod_spec or spec) | ({} if is_pending else {"nodeName": "n"})
        each["status"] |= {"conditions": [REFUSED]} if is_pending else {}
        each["metadata"]["labels"] = {"controller-revision-hash": f"{name}-1"}
    return [owner, *pods]


HALF = ["Running", "Running", "Pending"]
PARALLEL = {"podManagementPolicy": "Parallel"}


@pytest.mark.parametrize(
    ("resource", "fields", "is_deadlock"),
    [
        pytest.param(GPU, PARALLEL, True, id="GPUs"),
        pytest.param(GPU, {"replicas": 4}, True, id="GPUs, and the last Pod is not created yet"),
        pytest.param("cpu", PARALLEL, True, id="Pods that start together"),
        pytest.param("cpu", {}, False, id="replicas that are ready one by one"),
        pytest.param("cpu", {**PARALLEL, "volumeClaimTemplates": CLAIMS}, False, id="a database"),
    ],
)
def test_half_started_stateful_sets_block_each_other_unless_they_are_services(resource, fields, is_deadlock):
    spec = spec_of({resource: "1"}, {resource: "1"})
    sets = [each for name in ("train", "other") for each in stateful_set(name, spec, HALF, **fields)]
    main = remedied_findings([node_with("4"), *sets], TRAIN)[0]
    assert (main.code == "scheduling.deadlock") is is_deadlock
    removals = [(each.subjects, each.proved) for each in main.remedies if each.stops_no_work]
    assert removals == [(("StatefulSet/team/other",), True)] * is_deadlock


@pytest.mark.parametrize("replicas", [9, 30_000, 2**31 - 1])
@pytest.mark.parametrize("memory", ["0", "1Ti"])
def test_the_shortage_of_a_huge_job_has_its_true_number_of_pods(replicas, memory):
    spec = spec_of({GPU: "1", "memory": memory}, {GPU: "1"})
    node = node_with("2")
    node["status"]["allocatable"]["memory"] = "8Ti"
    main = answer([node, *stateful_set("train", spec, HALF, replicas=replicas)], TRAIN).findings[0]
    assert re.search(f" {replicas} Pods .*1 {GPU}", main.summary)


@pytest.mark.parametrize(("kind", "is_deadlock"), [("ReplicaSet", True), ("Job", False)])
def test_deadlock_is_reported_if_third_workload_is_replica_set_not_job(kind, is_deadlock):
    spec = spec_of({GPU: "1"}, {GPU: "1"})
    sets = [each for name in ("train", "other") for each in stateful_set(name, spec, HALF, **PARALLEL)]
    third = new_job(kind, "third", template={"spec": spec})
    holder = pod("third-0", third) | {"spec": spec | {"nodeName": "n"}}
    holder["spec"]["restartPolicy"] = "Always" if is_deadlock else "Never"
    with case_of([node_with("5"), *sets, third, holder], TRAIN) as case:
        assert (findings_of(case)[0].code == "scheduling.deadlock") is is_deadlock


def half_created(kind, name, size):
    """Return a job that wants `size` Pods with one GPU each, and its two running Pods."""
    template = {"spec": spec_of({GPU: "1"}, {GPU: "1"})}
    owner = new_job(kind, name, parallelism=size, completions=size, template=template)
    if kind == "PyTorchJob":
        owner = new_job(kind, name, pytorchReplicaSpecs={"Worker": {"replicas": size, "template": template}})
    running = {"spec": template["spec"] | {"nodeName": "n"}}
    return [owner, *(pod(f"{name}-worker-{index}", owner) | running for index in range(2))]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("kind", "sizes", "hard", "victims"),
    [
        pytest.param("PyTorchJob", [4, 4], 4, 1, id="two jobs"),
        pytest.param("PyTorchJob", [4, 4, 4], 6, 1, id="one of two rivals is enough"),
        pytest.param("PyTorchJob", [6, 4, 4], 6, 2, id="both rivals must go"),
        pytest.param("PyTorchJob", [4, 2], 4, 0, id="the other has all its Pods"),
        pytest.param("PyTorchJob", [4, 3], 5, 0, id="the other can complete"),
        pytest.param("PyTorchJob", [5, 4], 4, 0, id="too large even alone"),
        pytest.param("Job", [4, 4], 4, 0, id="Pods that end one by one"),
    ],
)
def test_half_created_jobs_sharing_resource_quota_are_in_deadlock(kind, sizes, hard, victims):
    quota = thing("ResourceQuota", "team", spec={"hard": {f"requests.{GPU}": str(hard)}})
    jobs = [each for index, size in enumerate(sizes) for each in half_created(kind, f"j{index}", size)]
    main = remedied_findings([node_with("16"), quota, *jobs], f"{kind}/team/j0")[0]
    assert main.code == ("creation.deadlock" if victims else "creation.quotaExceeded")
    if victims:
        first = main.remedies[0]
        assert (len(first.subjects), first.proved, first.stops_no_work) == (victims, True, True)


def test_borrowed_cpu_that_prevents_reclaim_is_named_with_quota_remedy():
    main = remedied_findings(saved("kueue-reclaim-needs-cpu"), "Job/lab/asr")[0]
    assert re.search("must borrow cpu.* 16 cpu.*nominalQuota is 8", words(main.sentence))
    wait, *others = answer(saved("kueue-reclaim-needs-cpu"), "Job/lab/asr", forks=100).would_help
    assert wait.kind == "waitForJobs"
    raised = next(each for each in others if "from 8 to 16 cpu" in each.change)
    assert (raised.proved, bool(raised.loses), raised.level) == (True, True, 2)


@pytest.mark.parametrize("quota", ["100", "13"], ids=["with quota", "quota is in use too"])
def test_impossible_required_topology_gets_preferred_topology_remedy(quota):
    objects = saved("kueue-one-host-required")
    (flavor,) = named_in(objects, "ClusterQueue", "research")["spec"]["resourceGroups"][0]["flavors"]
    next(each for each in flavor["resources"] if each["name"] == GPU)["nominalQuota"] = quota
    main = remedied_findings(objects, "PyTorchJob/lab/finetune")[0]
    assert (main.code, main.never, main.is_contention) == ("queue.topology", True, False)
    assert "podset-preferred-topology" in words(main.remedies[0].phrase)
    assert main.remedies[0].proved is (quota == "100")


def test_topology_occupied_by_other_jobs_is_not_marked_never_fitting():
    objects = saved("kueue-one-host-required")
    holder = next(each for each in objects if each["kind"] == "Pod" and "evals" in each["metadata"]["name"])
    named_in(objects, "Node", holder["spec"]["nodeName"])["status"]["allocatable"][GPU] = "12"
    main = remedied_findings(objects, "PyTorchJob/lab/finetune")[0]
    assert (main.code, main.never, main.is_contention) == ("queue.topology", False, True)


def test_suspended_child_job_is_main_cause_with_proved_resume_remedy():
    told = answer(saved("ray-submitter-suspended"), "RayJob/lab/embed", forks=20)
    assert told.findings[0].code == "controller.childSuspended"
    assert (told.would_help[0].change, told.would_help[0].proved) == ("resume Job embed", True)


def test_dropping_device_selector_of_dra_claim_is_a_proved_remedy(tmp_path, capsys, monkeypatch):
    ganger = Ganger(capsys, monkeypatch)
    (dump := tmp_path / "cluster.json").write_text(json.dumps({"kind": "List", **CASES["dra-mig-profile"]}))
    told = json.loads(ganger("why", "job/infer", "-n", "lab", "-f", str(dump), "-o", "json")[1])
    assert [each["proved"] for each in told["wouldHelp"] if "without the selector" in each["change"]] == [
        True
    ]


@pytest.mark.parametrize(
    ("name", "subject", "step", "command"),
    [
        (
            "dra-score-error",
            "Job/lab/ring",
            "read the log of kube-scheduler$",
            "logs -l component=kube-sched",
        ),
        ("kueue-ungate-refused", "Pod/lab/probe", "read the log of Kueue.*webhook", "logs kueue-controller-"),
        ("jobset-dead-node", "JobSet/lab/tune", "bring gpu-2 back.*out-of-service", "describe node gpu-2"),
    ],
)
def test_long_wait_gets_one_unconditional_next_step_with_command(name, subject, step, command):
    (only,) = answer(saved(name), subject, forks=20).would_help
    assert re.match(step, only.change)
    assert only.commands[0].startswith(f"kubectl {command}")


@pytest.mark.parametrize(("seconds", "is_conditional"), [(10, True), (1500, False)])
def test_next_step_drops_its_if_that_lasts_prefix_after_long_wait(seconds, is_conditional):
    suspended = batch_job(suspend=True, labels={"kueue.x-k8s.io/queue-name": "main"})
    with case_of([NODE, suspended], "Job/team/train") as case:
        told = why_job(case.cluster, case.ref, now=case.now + seconds * SECOND, budget=SearchBudget(20))
    (step,) = (each for each in told.would_help if "Kueue" in each.change)
    assert step.change.startswith("if that lasts") is is_conditional


@pytest.mark.parametrize("status", [Effect.BLOCKS, Effect.UNKNOWN])
def test_each_step_that_says_to_read_a_log_has_a_logs_command(status):
    every = {code for stage in Stage for check in checks_of(stage) for code in check.codes}
    with case_of([NODE, batch_job(), pod("a", batch_job(), "Pending")], "Job/team/train") as case:
        bare = (Finding(code=code, status=status, summary=(), clauses=()) for code in sorted(every))
        steps = [step for each in bare for step in with_next_steps(case, [each])[0].remedies]
    reading = [each for each in steps if re.search(r"\bread\b.*\blog\b", words(each.phrase))]
    assert reading
    assert [each for each in reading if not "".join(texts(each)).startswith("kubectl logs ")] == []


SMALL, LARGE = (spec_of({"cpu": each}) for each in ("1", "9"))
ELSEWHERE = SMALL | {"nodeSelector": {"pool": "gone"}}


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("template", "own", "revision", "is_outdated"),
    [
        pytest.param(SMALL, LARGE, "", True, id="a smaller request"),
        pytest.param(SMALL | {"nodeSelector": {"pool": "a"}}, ELSEWHERE, "", True, id="another selector"),
        pytest.param(SMALL, ELSEWHERE, "train-2", True, id="a selector of an earlier revision"),
        pytest.param(SMALL, ELSEWHERE, "train-1", False, id="a selector that a webhook adds"),
        pytest.param(LARGE, LARGE, "train-1", False, id="no difference"),
    ],
)
def test_first_remedy_deletes_pod_that_differs_from_its_template(template, own, revision, is_outdated):
    objects = stateful_set("train", template, ["Pending"], pod_spec=own, status={"updateRevision": revision})
    first = remedied_findings([node_with("4", pool="a"), *objects], TRAIN)[0].remedies[0]
    is_deletion = texts(first) == ("kubectl delete pod train-0 -n team",)
    assert (is_deletion and first.proved and first.stops_no_work) is is_outdated


def test_first_remedy_deletes_pod_with_outdated_image():
    fixed = {"containers": [{"name": "main", "image": "app:2"}]}
    typo = {"containers": [{"name": "main", "image": "app:22"}]}
    owner, stuck = stateful_set("train", fixed, ["Running"], pod_spec=typo)
    pulling = {"name": "main", "image": "app:22", "state": {"waiting": {"reason": "ImagePullBackOff"}}}
    stuck["status"] = {"phase": "Pending", "containerStatuses": [pulling]}
    main = remedied_findings([NODE, owner, stuck], TRAIN)[0]
    assert "the template has the image app:2" in words(main.sentence)
    assert (texts(main.remedies[0]), main.remedies[0].proved) == (
        ("kubectl delete pod train-0 -n team",),
        False,
    )


def test_no_pod_of_a_job_is_outdated_since_its_template_cannot_change():
    owner = job(SMALL, 1)
    changed = owned(
        thing("Pod", "a", spec=LARGE, status={"phase": "Pending", "conditions": [REFUSED]}), owner
    )
    found = remedied_findings([node_with("4"), owner, changed], "Job/team/train")
    assert [each for finding in found for each in finding.remedies if each.stops_no_work] == []


def test_template_remedy_ranks_before_limit_range_remedy():
    bounds = thing("LimitRange", "small", spec={"limits": [{"type": "Container", "max": {"cpu": "2"}}]})
    main = remedied_findings(
        [NODE, ELSE, bounds, job(spec_of({"cpu": "4"}, {"cpu": "4"}))], "Job/team/train"
    )[0]
    assert [each.kind.json_name for each in main.remedies] == ["changeTemplate", "changeLimitRange"]


def test_quota_remedy_rounds_new_limit_up():
    quota = thing("ResourceQuota", "team", spec={"hard": {"requests.memory": "4Gi"}})
    main = remedied_findings([NODE, ELSE, quota, job(spec_of({"memory": "2148Mi"}))], "Job/team/train")[0]
    assert [(each.after, each.proved) for each in main.remedies] == [("5Gi", True)]
    assert [round_up_to_quota_unit("cpu", 2500), round_up_to_quota_unit(GPU, 7)] == [3000, 7]


def test_volcano_pod_group_without_job_gets_add_nodes_remedy():
    gang = {"minMember": 2, "minTaskMember": {"worker": 2}, "minResources": {GPU: "2"}}
    group = thing(
        "PodGroup", "train", api="scheduling.volcano.sh/v1beta1", spec=gang, status={"phase": "Pending"}
    )
    found = remedied_findings([node_with("1"), group], "PodGroup/team/train")
    assert "addNodes" in {each.kind.json_name for finding in found for each in finding.remedies}
