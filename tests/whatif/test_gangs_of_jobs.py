"""`whatif` and `why` for jobs whose controllers make PodGroups of Kubernetes, in a saved cluster."""

import json
from pathlib import Path

import pytest

from ganger.interpreting.workloads.jobs.pods_of_jobs import MADE_FOR_ROLE, expand_job
from ganger.testing import manifests
from support.commands.odd_input import ganger, no_settings
from support.objects import gang_jobs as jobs
from support.objects.gang_jobs import GANG, IN_RACK, WAYS, gang_jobs, nodes_in_racks, with_minimum
from tests.why.checks.test_refused_objects import CLASSES, first_on_template, workload_of_parent
from tests.why.checks.test_refused_objects import job as new_job

URGENT = {"priorityClassName": "urgent"}
ACCELERATOR = {"name": "a", "resourceClaimTemplateName": "accelerator"}


@pytest.fixture(autouse=True)
def _in_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with no_settings():
        yield


def save(name, objects):
    Path(name).write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return name


def whatif(cluster, change):
    """With Pods in two namespaces, a dump is taken to have all Pods."""
    node = cluster[0]["metadata"]["name"]
    cluster = [*cluster, *(manifests.pod("agent", namespace=each, node=node) for each in ("logs", "dns"))]
    result = ganger(
        "whatif", "--from", save("cluster.json", cluster), "-f", save("job.json", change), "-o", "json"
    )
    assert result.out, result.err
    return json.loads(result.out)


def submitted(cluster, change):
    (job,) = whatif(cluster, change)["submitted"]
    return job


def why(cluster, name):
    return json.loads(ganger("why", name, "-f", save("cluster.json", cluster), "-o", "json").out)


def full_cluster(*racks):
    nodes = nodes_in_racks(*racks, minor=38)
    pods = [
        manifests.pod(f"low-{index}", gpu=8, node=each["metadata"]["name"])
        for index, each in enumerate(nodes)
    ]
    return [*nodes, manifests.priority_class("urgent", 100), *pods]


def victims(answer):
    return [pod for each in answer["differences"] for pod in (each["with"] or {}).get("evicted", ())]


def waiting(job, *given):
    """The job as a dump has it, with its groups and its pending Pods."""
    workloads = {each["metadata"]["name"]: each for each in given if each["kind"] == "Workload"}
    made = expand_job(job, lambda: workloads, [each for each in given if each["kind"] != "Workload"])
    for pod in made.pods:
        pod["metadata"]["labels"][MADE_FOR_ROLE] = _role_of(pod, made.facts.roles)  # no child Job counts it
        pod["spec"]["containers"][0]["resources"]["requests"]["nvidia.com/gpu"] = "8"
    stored = {**job, "metadata": {**job["metadata"], "uid": made.owner["uid"]}}
    return [stored, *given, *made.objects, *made.pods]


def _role_of(pod, roles):
    return next((each.name for each in roles if f"-{each.name}-" in pod["metadata"]["name"]), roles[0].name)


NATIVE_WAYS = [way for way in WAYS if gang_jobs(2, 1, 1, GANG)[way].gangs is not None]
PROPOSED_WAYS = ["tree of a JobSet", "tree of a LeaderWorkerSet", "Deployment", "RayCluster"]
WITH_OWN_LEADER = ("JobSet by role", "LeaderWorkerSet by role")


@pytest.mark.parametrize("way", [each for each in NATIVE_WAYS if each not in WITH_OWN_LEADER])
def test_a_gang_that_cannot_fit_preempts_no_pod(way):
    answer = whatif(full_cluster(3), gang_jobs(4, 4, 1, GANG, **URGENT)[way].objects)
    assert (answer["submitted"][0]["starts"], victims(answer), answer["endedForGood"]) == (False, [], [])


@pytest.mark.parametrize("way", ["Job", "JobSet by Job", "LeaderWorkerSet by replica", "TrainJob"])
def test_a_gang_that_fits_after_a_preemption_starts(way):
    answer = whatif(full_cluster(3), gang_jobs(2, 2, 1, GANG, **URGENT)[way].objects)
    assert (answer["submitted"][0]["starts"], len(answer["endedForGood"])) == (True, 2)


@pytest.mark.parametrize("nodes", [3, 8])
@pytest.mark.parametrize("way", PROPOSED_WAYS)
def test_a_gang_that_is_only_proposed_gets_no_verdict_and_no_victims(way, nodes):
    answer = whatif(full_cluster(nodes), gang_jobs(4, 2, 1, GANG, **URGENT)[way].objects)
    assert (answer["submitted"][0]["starts"], victims(answer), answer["endedForGood"]) == (None, [], [])


def _in_order(job_set):
    job_set["spec"]["startupPolicy"] = {"startupPolicyOrder": "InOrder"}


def _after_first(job_set):
    job_set["spec"]["replicatedJobs"][1]["dependsOn"] = [{"name": "a", "status": "Ready"}]


def _one_rack_each(job_set):
    job_set["metadata"]["annotations"] = {"alpha.jobset.sigs.k8s.io/exclusive-topology": jobs.RACK}


@pytest.mark.parametrize("create_later", [_in_order, _after_first, _one_rack_each])
def test_a_gang_that_may_wait_for_itself_gets_no_verdict_and_no_victims(create_later):
    roles = [jobs.replicated(name, 1, 2, **URGENT) for name in "ab"]
    job_set = jobs.job_set(roles, {"replicatedJobs": [{"targetReplicatedJobs": ["a", "b"]}]})
    create_later(job_set)
    answer = whatif(full_cluster(2, 2), [job_set])
    assert (answer["submitted"][0]["starts"], victims(answer)) == (None, [])


def test_no_size_is_tested_that_the_min_count_of_a_role_would_contradict():
    job = jobs.leader_worker_set(1, 4, {"replica": {"worker": with_minimum(GANG, 3)}})
    remedies = submitted(nodes_in_racks(3, minor=38), [job])["wouldHelp"]
    assert [each["kind"] for each in remedies if each["proved"]] == ["addNodes"]


@pytest.mark.parametrize("owner", [("v1", "Pod"), ("v1", "ConfigMap")])
def test_a_group_whose_owner_is_no_job_can_be_patched(owner):
    group = manifests.group("train", 2)
    reference = {"apiVersion": owner[0], "kind": owner[1], "name": "x", "uid": "x", "controller": True}
    group["metadata"]["ownerReferences"] = [reference]
    pods = [manifests.pod(name, gpu=8, group="train") for name in "ab"]
    remedies = why([*nodes_in_racks(1, minor=38), group, *pods], "podgroup/train")["wouldHelp"]
    assert any("patch podgroup" in command for each in remedies for command in each["commands"])


def test_the_runtime_of_a_train_job_needs_a_cluster_that_serves_its_groups():
    runtime = jobs.runtime(GANG)
    runtime["spec"]["template"]["spec"]["scheduling"] = runtime["spec"].pop("scheduling")
    job = submitted([*nodes_in_racks(2, minor=34), runtime], [jobs.train_job(2)])
    assert "spec.template.spec.scheduling of its runtime" in job["notJudged"]


def test_a_mistyped_topology_in_a_dump_is_named():
    job_set = jobs.job_set([jobs.replicated("a", 1, 2)], {"schedulingConstraints": {"topology": ["rack"]}})
    assert "topology: Invalid value" in json.dumps(why([*nodes_in_racks(2), job_set], "jobset/train"))


def test_the_spare_pods_of_one_gang_do_not_start_another():
    job = submitted(nodes_in_racks(4, minor=38), gang_jobs(4, 2, 2, GANG)["JobSet by Job"].objects)
    assert job["starts"] is False


@pytest.mark.parametrize(("minor", "starts"), [(37, True), (38, False)])
@pytest.mark.parametrize("way", ["CronJob", "Jobs of a JobSet", "Job in a Workload"])
def test_an_owned_or_joining_job_gets_its_group_from_1_38_on(way, minor, starts):
    job = submitted(nodes_in_racks(2, 2, minor=minor), gang_jobs(3, 3, 1, IN_RACK)[way].objects)
    assert job["starts"] is starts
    assert any("Before 1.38" in each for each in job["assumed"]) is starts


def test_in_1_37_a_job_joins_the_workload_of_its_owner():
    workload, job = jobs.workload(IN_RACK, 3), jobs.joining_job(3, {jobs.TEMPLATE_NAME: "ranks"})
    workload["spec"]["controllerRef"] = {"apiGroup": "example.org", "kind": "Flow", "name": "flow"}
    owner = {"apiVersion": "example.org/v1", "kind": "Flow", "name": "flow", "uid": "u", "controller": True}
    job["metadata"]["ownerReferences"] = [owner]
    assert submitted([*nodes_in_racks(2, 2, minor=37), workload], [job])["starts"] is False


@pytest.mark.parametrize(
    ("annotations", "has_workloads", "starts", "cause"),
    [
        ({jobs.TEMPLATE_NAME: "ranks"}, True, False, f"but not {jobs.WORKLOAD_NAME}"),
        ({jobs.WORKLOAD_NAME: "shapes", jobs.TEMPLATE_NAME: "x"}, True, False, "has no template x"),
        ({jobs.WORKLOAD_NAME: "x", jobs.TEMPLATE_NAME: "ranks"}, True, False, "Workload x does not exist"),
        ({jobs.WORKLOAD_NAME: "x", jobs.TEMPLATE_NAME: "ranks"}, False, None, "Workload x was not read"),
    ],
)
def test_a_job_that_cannot_join_its_workload_does_not_start(annotations, has_workloads, starts, cause):
    cluster = [*nodes_in_racks(2, minor=38), *[jobs.workload(GANG, 2)] * has_workloads]
    job = submitted(cluster, [jobs.joining_job(2, annotations)])
    assert job["starts"] is starts
    assert cause in job["findings"][0]["summary"]


def with_one_device_each(nodes):
    device_class = {"apiVersion": "resource.k8s.io/v1", "kind": "DeviceClass", "metadata": {"name": "accel"}}
    request = {
        "name": "a",
        "exactly": {"deviceClassName": "accel", "count": 1, "allocationMode": "ExactCount"},
    }
    template = {"spec": {"devices": {"requests": [request]}}}
    objects = [
        device_class,
        jobs.manifest("resource.k8s.io/v1", "ResourceClaimTemplate", template, "accelerator"),
    ]
    for name in (node["metadata"]["name"] for node in nodes):
        pool = {"name": name, "generation": 1, "resourceSliceCount": 1}
        spec = {"driver": "accel.example.org", "nodeName": name, "pool": pool, "devices": [{"name": "d"}]}
        objects.append({**device_class, "kind": "ResourceSlice", "metadata": {"name": name}, "spec": spec})
    return [*nodes, *objects]


def sharing_jobs(cpu):
    containers = [{"name": "main", "image": "app", "resources": {"requests": {"cpu": cpu}}}]
    pod = {"containers": containers, "resourceClaims": [ACCELERATOR]}
    block = {**GANG, "resourceClaims": [ACCELERATOR]}
    group = jobs.manifest("scheduling.k8s.io/v1beta1", "PodGroup", with_minimum(block, 3), "mine")
    by_job = {"replicatedJobs": [{"targetReplicatedJobs": ["ranks"], "job": block}]}
    return {
        "Job": [jobs.job(3, block, **pod)],
        "own PodGroup": [group, jobs.job(3, None, schedulingGroup={"podGroupName": "mine"}, **pod)],
        "two Jobs of a JobSet": [jobs.job_set([jobs.replicated("ranks", 2, 3, **pod)], by_job)],
    }


@pytest.mark.parametrize(("cpu", "starts"), [("10", True), ("11", False)])
@pytest.mark.parametrize("way", list(sharing_jobs("1")))
def test_the_pods_of_a_group_share_its_claim_and_so_its_node(way, cpu, starts):
    """A node has 32 cpu and one device. With a claim for each Pod, three Pods would need three nodes."""
    nodes = nodes_in_racks(2 if starts else 6, minor=38)
    assert submitted(with_one_device_each(nodes), sharing_jobs(cpu)[way])["starts"] is starts


@pytest.mark.parametrize("way", list(sharing_jobs("1")))
def test_why_does_not_count_a_shared_claim_for_each_missing_pod(way):
    *group, job = sharing_jobs("10")[way]
    job["spec"]["suspend"] = True
    cluster = [*with_one_device_each(nodes_in_racks(2, minor=38)), *group, job]
    findings = why(cluster, f"{job['kind'].lower()}/train")["findings"]
    assert [
        each for each in findings if each["stage"] == "scheduling" and each["status"] == "wouldBlock"
    ] == []


@pytest.mark.parametrize("subject", ["job", "pod", "podgroup"])
@pytest.mark.parametrize("way", [each for each in NATIVE_WAYS if each != "Job with minCount"])
def test_no_remedy_changes_a_group_that_a_controller_has_made(way, subject):
    *given, job = gang_jobs(4, 4, 1, IN_RACK)[way].objects
    objects = waiting(job, *given)
    if way in WITH_OWN_LEADER:
        next(each for each in objects if each["kind"] == "Pod")["spec"]["nodeName"] = "r0-0"
    target = (
        job if subject == "job" else next(each for each in objects[::-1] if each["kind"].lower() == subject)
    )
    name = f"{target['kind'].lower()}/{target['metadata']['name']}"
    remedies = why([*nodes_in_racks(2, 2, 2, minor=38), *objects], name)["wouldHelp"]
    on_rules = [each for each in remedies if each["kind"] in ("lowerMinimum", "dropConstraint")]
    source = "Workload/default/shapes" if way == "Job in a Workload" else f"{job['kind']}/default/train"
    assert "dropConstraint" in {each["kind"] for each in on_rules}
    assert {subject for each in on_rules for subject in each["subjects"]} == {source}
    assert not any("podgroup" in command for each in remedies for command in each["commands"])


def test_a_new_replica_gets_a_group_of_its_own():
    nodes = nodes_in_racks(2, 2, minor=38)
    objects = waiting(jobs.leader_worker_set(1, 2, {"replica": IN_RACK}))
    for pod, node in zip(objects[-2:], nodes, strict=False):
        pod["spec"]["nodeName"] = node["metadata"]["name"]
    for replicas, starts in ((2, True), (3, False)):
        larger = jobs.leader_worker_set(replicas, 2, {"replica": IN_RACK})
        assert submitted([*nodes, *objects], [larger])["starts"] is starts


@pytest.mark.parametrize(("minimum", "starts"), [(4, False), (3, True)])
def test_the_group_of_a_waiting_job_follows_its_new_min_count(minimum, starts):
    cluster = [*nodes_in_racks(3, minor=38), *waiting(jobs.job(5, with_minimum(GANG, 5)))]
    assert submitted(cluster, [jobs.job(5, with_minimum(GANG, minimum))])["starts"] is starts


@pytest.mark.parametrize(("block", "starts"), [(GANG, True), (IN_RACK, False)])
def test_a_gang_without_min_count_follows_a_partial_admission_by_kueue(block, starts):
    def of_kueue(kind, spec):
        made = jobs.manifest("kueue.x-k8s.io/v1beta2", kind, spec, "all")
        if kind != "LocalQueue":
            del made["metadata"]["namespace"]
        return made

    quotas = [{"name": "cpu", "nominalQuota": "100"}, {"name": "nvidia.com/gpu", "nominalQuota": "32"}]
    resources = {
        "coveredResources": ["cpu", "nvidia.com/gpu"],
        "flavors": [{"name": "all", "resources": quotas}],
    }
    queues = [
        of_kueue("ResourceFlavor", {}),
        of_kueue("ClusterQueue", {"namespaceSelector": {}, "resourceGroups": [resources]}),
        of_kueue("LocalQueue", {"clusterQueue": "all"}),
    ]
    job = jobs.job(6, block)
    job["metadata"]["labels"] = {"kueue.x-k8s.io/queue-name": "all"}
    job["metadata"]["annotations"] = {"kueue.x-k8s.io/job-min-parallelism": "2"}
    assert submitted([*nodes_in_racks(2, 2, minor=38), *queues], [job])["starts"] is starts


def test_of_two_new_jobs_on_one_template_only_the_first_starts_in_1_37():
    both = [new_job(name, way="joins second") for name in "ab"]
    answer = whatif([*nodes_in_racks(1, minor=37), workload_of_parent("shared")], both)
    assert [each["starts"] for each in answer["submitted"]] == [True, False]


def test_whatif_cannot_tell_for_a_job_that_never_preempts_if_no_group_shows_the_gate():
    assert submitted([*nodes_in_racks(1, minor=37), *CLASSES], [new_job("a", "polite")])["starts"] is None


@pytest.mark.parametrize("is_new", [False, True], ids=["in the cluster", "submitted too"])
@pytest.mark.parametrize(("minor", "starts"), [(36, False), (37, True)])
def test_a_single_pod_gets_its_own_request_after_that_of_a_limit_range_since_1_37(minor, starts, is_new):
    limits = [{"type": "Container", "defaultRequest": {"cpu": "100m"}}]
    spec = {"containers": [{"name": "main", "image": "app"}], "resources": {"limits": {"cpu": "64"}}}
    cluster, change = nodes_in_racks(1, minor=minor), [jobs.manifest("v1", "Pod", spec)]
    (change if is_new else cluster).append(jobs.manifest("v1", "LimitRange", {"limits": limits}))
    assert submitted(cluster, change)["starts"] is starts


@pytest.mark.parametrize(("priority_class", "starts"), [("high", True), ("system-cluster-critical", False)])
def test_the_group_of_the_first_job_of_a_cron_job_is_validated(priority_class, starts):
    workload = workload_of_parent("train", priority_class)
    workload["spec"]["controllerRef"] |= {"apiGroup": "batch", "kind": "CronJob"}
    made = new_job("train", priority_class, "joins")
    template = {"metadata": {"annotations": made["metadata"]["annotations"]}, "spec": made["spec"]}
    cron_job = jobs.manifest("batch/v1", "CronJob", {"schedule": "0 * * * *", "jobTemplate": template})
    cluster = [*nodes_in_racks(1, minor=37), *CLASSES, *first_on_template(), workload]
    assert submitted(cluster, [cron_job])["starts"] is starts
