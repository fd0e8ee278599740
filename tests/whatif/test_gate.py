"""`whatif` says "would start" only for what it has checked."""

from copy import deepcopy
from decimal import Decimal

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.domain.errors import BadRequest
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.testing.manifests import node, pod
from support.commands.cli_world import Ganger
from support.objects.sample_jobs import OWN_KIND, SAMPLES, template_of
from support.paths import DATA
from support.questions.submitting import as_written, whatif_submit
from support.suite.rounds import rounds

HOST = "kubernetes.io/hostname"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
CLUSTER = [
    *(node(f"n{each}", cpu="64", memory="512Gi", gpu=8, labels={HOST: f"n{each}"}) for each in range(3)),
    pod("probe", node="n0", namespace="team") | {"status": {"phase": "Running"}},
    {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "team"}},
]
ON_ANY_HOST = {"nodeSelectorTerms": [{"matchExpressions": [{"key": HOST, "operator": "Exists"}]}]}
PLACEMENT = {
    "affinity": {"nodeAffinity": {REQUIRED: ON_ANY_HOST}},
    "tolerations": [{"key": "a", "operator": "Exists"}],
}
MAPS_AND_HARMLESS = {"metadata", "limits", "requests", "selector", "rayStartParams", "emptyDir"}
VALUES = st.sampled_from([0, False, {}, "rack", [{"a": 1}], {"schedulingPolicy": {"gang": {}}}])


def objects_in(value, path=()):
    if isinstance(value, dict):
        yield path, value
    for step, inner in value.items() if isinstance(value, dict) else enumerate(value):
        if isinstance(inner, dict | list) and step not in MAPS_AND_HARMLESS:
            yield from objects_in(inner, (*path, step))


def written_with(kind, **of_pods):
    written = deepcopy(list(map(as_written, SAMPLES[kind](2, 1).written)))
    for path, each in list(objects_in(written)):
        if "containers" in each or path[-1] in ("driver", "executor"):
            each.update(deepcopy(of_pods))
    return written


@pytest.mark.slow(one_in=7, ci_one_in=7)
@pytest.mark.parametrize("kind", sorted(SAMPLES.keys() - {OWN_KIND}))
@settings(max_examples=rounds(1, full=6), deadline=None)
@given(value=VALUES)
def test_job_with_an_unknown_field_anywhere_is_never_said_to_start(kind, value):
    volumes = {} if kind.startswith("Spark") else {"volumes": [{"name": "shm", "emptyDir": {}}]}
    written = written_with(kind, **PLACEMENT, **volumes)
    assert whatif_submit(CLUSTER, written).starts
    for path, each in list(objects_in(written)):
        each["rackAware"] = value
        try:
            job = whatif_submit(CLUSTER, written)
            reason = job.not_judged if job.starts is None else ""
        except BadRequest as refusal:
            reason = str(refusal)
        assert "rackAware" in reason, path
        del each["rackAware"]


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("kind", ["Job.batch", "JobSet.jobset.x-k8s.io", "RayJob.ray.io", OWN_KIND])
@pytest.mark.parametrize(
    ("part", "key", "starts"),
    [
        ("annotations", "gpu-memory", None),
        ("annotations", "nvidia.com/mig-1g.5gb", None),
        ("annotations", "nvidia.com/use-gputype", None),
        ("annotations", "yunikorn.apache.org/task-groups", None),
        ("labels", "ray.io/gang-scheduling-enabled", None),
        ("labels", "gpu-type", True),
        ("labels", "example.com/gpu-cost-center", True),
        ("annotations", "prometheus.io/scrape", True),
    ],
)
def test_key_that_asks_for_gpus_or_a_gang_is_doubted(kind, part, key, starts):
    written = written_with(kind)
    for _, each in list(objects_in(written)):
        if "containers" in each.get("spec", ()):
            each["metadata"] = {part: {key: "1"}}
    job = whatif_submit(CLUSTER, written)
    assert (job.starts, key in job.not_judged) == (starts, starts is None)


def near(rule, **term):
    return {"affinity": {rule: {REQUIRED: [{"topologyKey": HOST, **term}]}}}


BY_ROLE = {"labelSelector": {"matchLabels": {"role": "worker"}}}
BY_REVISION = {"labelSelector": {}, "matchLabelKeys": ["pod-template-hash"]}


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("kind", "of_pods", "starts"),
    [
        ("Job.batch", {"hostNetwork": True}, True),
        ("MPIJob.kubeflow.org", {"hostNetwork": True}, True),
        ("TFJob.kubeflow.org", {"hostNetwork": True}, None),
        ("RayCluster.ray.io", {"hostNetwork": True}, None),
        ("SparkApplication.sparkoperator.k8s.io", {"hostNetwork": True}, None),
        ("Job.batch", near("podAntiAffinity", **BY_ROLE), True),
        ("Job.batch", near("podAffinity", **BY_ROLE), False),
        ("RayCluster.ray.io", near("podAntiAffinity", **BY_ROLE), None),
        ("RayCluster.ray.io", near("podAffinity", **BY_ROLE), None),
        ("RayCluster.ray.io", near("podAntiAffinity", labelSelector={"matchLabels": {"app": "train"}}), True),
        ("Deployment.apps", near("podAntiAffinity", **BY_REVISION), None),
    ],
)
def test_ports_and_labels_that_a_controller_may_add_are_doubted(kind, of_pods, starts):
    assert whatif_submit(CLUSTER, written_with(kind, **of_pods)).starts is starts


def test_minimum_that_leaves_a_whole_role_without_a_node_is_no_start():
    (job,) = written_with("MPIJob.kubeflow.org")
    roles = job["spec"]["mpiReplicaSpecs"]
    roles["Launcher"] = {"replicas": 1, "template": template_of(9)}
    job["spec"]["runPolicy"] = {"schedulingPolicy": {"minAvailable": 1}}
    assert whatif_submit(CLUSTER, [job]).not_judged.endswith("but no Pod of launcher fits")


def test_job_for_another_controller_is_no_start():
    (job,) = written_with("Job.batch")
    job["spec"]["managedBy"] = "example.com/other"
    assert "example.com/other manages it" in whatif_submit(CLUSTER, [job]).not_judged


OTHER = {"managedBy": "example.com/other"}
DISK = {"volumes": [{"name": "data", "cinder": {"volumeID": "a"}}]}
STEPS = {"sparkConf": {"spark.kubernetes.executor.pod.featureSteps": "com.example.Step"}}


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("kind", "beside", "fields", "said"),
    [
        ("JobSet.jobset.x-k8s.io", "kind", {"apiVersion": "jobset.x-k8s.io/v9"}, "its version v9 is unknown"),
        ("JobSet.jobset.x-k8s.io", "parallelism", OTHER, "template.spec.managedBy"),
        ("TrainJob.trainer.kubeflow.org", "replicatedJobs", OTHER, "managedBy of its ClusterTrainingRuntime"),
        ("CronJob.batch", "parallelism", OTHER, "jobTemplate.spec.managedBy"),
        ("CronJob.batch", "parallelism", {"suspend": True}, "jobTemplate.spec.suspend"),
        ("RayService.ray.io", "headGroupSpec", OTHER, "rayClusterConfig.managedBy"),
        ("RayJob.ray.io", "headGroupSpec", OTHER, "rayClusterSpec.managedBy"),
        ("RayJob.ray.io", "headGroupSpec", {"suspend": True}, "rayClusterSpec.suspend"),
        ("RayJob.ray.io", "rayClusterSpec", {"entrypointNumGpus": 64}, "spec.entrypointNumGpus"),
        ("Job.batch.volcano.sh", "tasks", {"plugins": {"rack": [], "ssh": []}}, "spec.plugins.rack"),
        ("SparkApplication.sparkoperator.k8s.io", "driver", STEPS, "featureSteps in its sparkConf"),
        ("PyTorchJob.kubeflow.org", "image", {"name": "main"}, "requires a container called pytorch"),
        (
            "PyTorchJob.kubeflow.org",
            "pytorchReplicaSpecs",
            {"elasticPolicy": {"minReplicas": 3}},
            "is 3, but",
        ),
        ("Job.batch", "containers", {"os": {"name": "windows"}}, "need the OS windows"),
        ("Job.batch", "parallelism", {"activeDeadlineSeconds": 0}, "activeDeadlineSeconds is 0"),
        (OWN_KIND, "containers", DISK, "volumes[0].cinder"),
        (OWN_KIND, "replicaSpecs", template_of(9)["spec"], "spec.containers, which no role"),
    ],
)
def test_setting_that_can_stop_a_job_whose_pods_fit_is_doubted(kind, beside, fields, said):
    written = written_with(kind)
    next(each for _, each in objects_in(written) if beside in each).update(fields)
    job = whatif_submit(CLUSTER, written)
    assert (job.starts, said in job.not_judged) == (None, True), job


def test_master_and_workers_share_the_minimum_of_an_elastic_job():
    (job,) = written_with("PyTorchJob.kubeflow.org")
    roles = job["spec"]["pytorchReplicaSpecs"]
    roles["Master"], job["spec"]["elasticPolicy"] = roles["Worker"] | {"replicas": 1}, {"minReplicas": 3}
    assert whatif_submit(CLUSTER, [job]).starts


def test_workers_that_avoid_the_group_of_their_ray_head_need_another_node():
    apart = near("podAntiAffinity", labelSelector={"matchLabels": {"ray.io/group": "headgroup"}})
    assert (
        whatif_submit([CLUSTER[0], CLUSTER[-1]], written_with("RayCluster.ray.io", **apart)).starts is False
    )


def test_fraction_in_place_of_a_count_is_quoted_as_written():
    with pytest.raises(ValueError, match=r"cores: Invalid value: 0\.1: must"):
        ManifestSection({"cores": Decimal("0.1")}).number("cores", 1)


GANG = {"schedulingPolicy": {"gang": {"minCount": 2}}}
COSCHEDULING = "scheduling.x-k8s.io/v1alpha1"


@pytest.mark.parametrize(
    ("api", "spec", "field"),
    [
        ("scheduling.k8s.io/v1", GANG, ""),
        ("scheduling.k8s.io/v1", GANG | {"schedulingConstraint": {}}, "schedulingConstraint"),
        (COSCHEDULING, {"minResources": {"nvidia.com/gpu": 2}}, ""),
        (COSCHEDULING, {"minMembers": 3}, "minMembers"),
    ],
)
def test_unchecked_field_of_a_submitted_pod_group_is_doubted(api, spec, field):
    (job,) = written_with("Job.batch")
    template = job["spec"]["template"]
    if api == COSCHEDULING:
        template["metadata"]["labels"]["scheduling.x-k8s.io/pod-group"] = "train"
    else:
        template["spec"]["schedulingGroup"] = {"podGroupName": "train"}
    found = whatif_submit(CLUSTER, [job | {"apiVersion": api, "kind": "PodGroup", "spec": spec}, job])
    doubt = f"the field spec.{field} of PodGroup train was not checked"
    assert (found.starts, found.not_judged) == ((None, doubt) if field else (True, ""))


OF_OWN_KIND = "rl30.yaml --from cluster.yaml --kinds"


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("arguments", "code", "said"),
    [
        ("jobset-scheduling.yaml --from cluster.yaml", 1, "2 nodes with 8 nvidia.com/gpu in one rack"),
        ("jobset-delegated.yaml --from cluster.yaml", 2, "[scheduling.k8s.io/group-template-name]"),
        ("torch-host-network.yaml --from cluster.yaml", 2, "the ports that its operator adds"),
        ("mpi-job-role.yaml --from cluster.yaml", 2, "selects the label training.kubeflow.org/job-role"),
        ("job-match-label-keys.yaml --from cluster.yaml", 0, "2 Pods Scheduled, on n1, n2"),
        ("torch-min-available.yaml --from cluster.yaml", 1, "add 2 nodes like n1"),
        ("preemptor.yaml --from cluster-138-budget.yaml", 0, "Pod/default/batch"),
        ("podgroup-v1.yaml --from cluster.yaml", 1, "2 nodes with 8 nvidia.com/gpu in one rack"),
        ("gpu-fraction.yaml --from cluster-kai-one-gpu.yaml", 2, "annotations[gpu-fraction] was not checked"),
        (f"{OF_OWN_KIND} rooted-replicas.yaml", 2, ".spec.pools.size of its JobKind finds no count"),
        (f"{OF_OWN_KIND} one-role-only.yaml", 2, "spec.pools[0].template, which no role"),
        (f"{OF_OWN_KIND} one-role-only.yaml", 2, "1 Pod is assumed for learner"),
        (f"{OF_OWN_KIND} wrong-group.yaml", 2, "is not used for RLRun.ml.acme.io: it declares RLRun.acme.io"),
    ],
)
def test_gate_gives_the_exit_code_and_the_reason(arguments, code, said, capsys, monkeypatch):
    monkeypatch.chdir(DATA / "gate")
    result = Ganger(capsys, monkeypatch)("whatif", "--require-start", "-f", *arguments.split())
    assert (result.code, said in result.unwrapped) == (code, True), result


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ("rlrun/ppo -f rl30.yaml --kinds one-role-only.yaml", "1 Pod is assumed for learner"),
        ("rlrun/ppo -f rl30.yaml --kinds wrong-group.yaml", "it declares RLRun.acme.io"),
        ("unread", "for a job of a kind that is not declared, write KIND/unread"),
    ],
)
def test_why_states_an_assumed_count_and_hints_at_an_undeclared_kind(arguments, said, capsys, monkeypatch):
    monkeypatch.chdir(DATA / "gate")
    result = Ganger(capsys, monkeypatch)("why", "-f", "cluster.yaml", *arguments.split())
    assert said in result.unwrapped + result.err, result
