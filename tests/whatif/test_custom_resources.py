"""No start is predicted for a custom resource that its CRD, a webhook or its operator rejects or misreads."""

import pytest

from ganger.domain.errors import BadRequest
from ganger.interpreting.workloads.jobs.registry import READER_OF
from ganger.interpreting.workloads.validation.manifest_faults import describe_possible_mistakes
from ganger.testing.manifests import GPU
from ganger.whatif.manifest_checks import validate_submitted_manifest
from support.objects.job_objects import new_job
from support.objects.sample_jobs import job_spec, ray_spec, runtime, step, template_of
from support.objects.submitted_jobs import QUEUE, cluster_of, kueue, volcano_queues

IN_QUEUE = {"labels": {QUEUE: "main"}}
ELASTIC = {"annotations": {"kueue.x-k8s.io/elastic-job": "true"}}


def job_of(kind, metadata=(), **spec):
    job = new_job(kind, **spec)
    return job | {"metadata": {"name": "train", "namespace": "default", **dict(metadata)}}


def on_ray(kind, metadata, names=("w",), **fields):
    cluster = ray_spec(2, 0) | fields
    cluster["workerGroupSpecs"] = [cluster["workerGroupSpecs"][0] | {"groupName": name} for name in names]
    spec = {
        "RayCluster": cluster,
        "RayJob": {"rayClusterSpec": cluster, "shutdownAfterJobFinishes": True},
        "RayService": {"rayClusterConfig": cluster},
    }
    return job_of(kind, metadata, **spec[kind])


def job_set(metadata=(), jobs=1, **fields):
    template = {"spec": job_spec(1, 0)}
    replicated = [{"name": f"w{index}", "template": template, **fields} for index in range(jobs)]
    return job_of("JobSet", metadata, replicatedJobs=replicated)


def train_job(**trainer):
    return job_of("TrainJob", runtimeRef={"name": "torch"}, trainer=trainer)


def with_container(**fields):
    template = template_of(1)
    template["spec"]["containers"][0] |= fields
    return template


def pytorch_job(**fields):
    return job_of("PyTorchJob", pytorchReplicaSpecs={"Worker": {"template": with_container(**fields)}})


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("kind", ["RayCluster", "RayJob", "RayService"])
@pytest.mark.parametrize(
    ("fields", "named"),
    [
        ({"enableInTreeAutoscaling": True}, "enableInTreeAutoscaling: "),
        ({"names": ["w", "head"]}, r"workerGroupSpecs\[1\].groupName: "),
        ({"names": [f"w{index}" for index in range(18)]}, "workerGroupSpecs: .* at most 17"),
    ],
)
def test_kueue_rejects_ray_autoscaling_and_invalid_worker_groups(submit, kind, fields, named):
    with pytest.raises(BadRequest, match=named):
        submit(cluster_of(*kueue(8)), on_ray(kind, IN_QUEUE, **fields))


@pytest.mark.parametrize("metadata", [{}, IN_QUEUE | ELASTIC])
def test_ray_autoscaling_is_allowed_without_a_queue_or_in_an_elastic_job(submit, metadata):
    job = on_ray("RayCluster", metadata, enableInTreeAutoscaling=True)
    job["spec"]["headGroupSpec"]["template"] = template_of(1)
    cluster = cluster_of(*kueue(8))
    cluster[-2]["spec"]["resourceGroups"][0]["coveredResources"] += ["cpu", "memory"]
    quotas = [{"name": name, "nominalQuota": "100G"} for name in ("cpu", "memory")]
    cluster[-2]["spec"]["resourceGroups"][0]["flavors"][0]["resources"] += quotas
    assert submit(cluster, job)[0].starts


@pytest.mark.parametrize("jobs", [18, 19])
def test_job_set_in_kueue_starts_only_with_at_most_18_pod_sets(submit, jobs):
    (found,) = submit(cluster_of(*kueue(8)), job_set(IN_QUEUE, jobs))
    assert (bool(found.starts), "PodSets" in repr(found)) == (jobs == 18, jobs == 19)


@pytest.mark.parametrize(
    ("manifest", "named"),
    [
        (runtime(jobs=[step("node", "trainer", {GPU: 1})]), f"resources.{GPU}: .*unknown field"),
        (runtime(jobs=[step("node", "trainer", {"limits": {"memory": "1GB"}})]), "limits.memory: "),
        (train_job(resourcesPerNode={GPU: 16}), f"resourcesPerNode.{GPU}: .*unknown field"),
        (
            job_of("LeaderWorkerSet", leaderWorkerTemplate={"workerTemplate": template_of(1, "Never")}),
            "workerTemplate.spec.restartPolicy: ",
        ),
    ],
)
def test_check_manifest_rejects_invalid_nested_field_of_custom_resource(manifest, named):
    with pytest.raises(BadRequest, match=named):
        validate_submitted_manifest(manifest)


def test_training_runtime_without_an_image_is_accepted():
    node = step("node", "trainer")
    node["template"]["spec"]["parallelism"] = 2
    del node["template"]["spec"]["template"]["spec"]["containers"][0]["image"]
    validate_submitted_manifest(runtime(jobs=[node]))


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("is_submitted", [False, True])
@pytest.mark.parametrize("depth", ["JobSet", "Job", "Pod"])
def test_queue_label_in_training_runtime_makes_start_unknown(submit, depth, is_submitted):
    its_runtime = runtime()
    of_set = its_runtime["spec"]["template"]
    of_job = of_set["spec"]["replicatedJobs"][0]["template"]
    template = {"JobSet": of_set, "Job": of_job, "Pod": of_job["spec"]["template"]}[depth]
    template.setdefault("metadata", {}).setdefault("labels", {})[QUEUE] = "missing"
    stored, new = ([], [its_runtime]) if is_submitted else ([its_runtime], [])
    (found,) = submit(cluster_of(*kueue(8), *stored), *new, train_job())
    assert (found.starts, "the queue missing" in found.cause) == (None, True)


def test_unknown_field_that_the_crd_preserves_gets_a_warning(submit):
    job = job_of("SparkApplication", driver={"template": with_container(colour="red")})
    (found,) = submit(cluster_of(), job)
    assert ["containers[0].colour is an unknown field" in each for each in found.warnings] == [True]


@pytest.mark.parametrize(
    ("fields", "is_doubted"),
    [
        ({"colour": "red"}, False),
        ({"limits": {GPU: 1}}, True),
        ({"resource": {"requests": {"cpu": 1}}}, True),
        ({"resources": {GPU: 1}}, True),
    ],
)
def test_accepted_unknown_field_is_flagged_only_if_it_is_about_resources(fields, is_doubted):
    validate_submitted_manifest(job := pytorch_job(**fields), is_accepted=True)
    assert ["misplaced" in each for each in describe_possible_mistakes(job, READER_OF)] == [True] * is_doubted


def test_accepted_manifest_may_have_unknown_fields_but_no_invalid_values():
    with pytest.raises(BadRequest, match="colour: "):
        validate_submitted_manifest(pytorch_job(colour="red"))
    validate_submitted_manifest(pytorch_job(colour="red"), is_accepted=True)
    with pytest.raises(BadRequest, match="imagePullPolicy: "):
        validate_submitted_manifest(pytorch_job(colour="red", imagePullPolicy="Seldom"), is_accepted=True)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("job", "names"),
    [
        (job_set(replica=4), ("replicatedJobs[0].replica ", "replicas")),
        (job_set(relpicas=4), ("relpicas", "replicas")),
        (job_set(REPLICAS=4), ("REPLICAS", "replicas")),
        (job_of("AppWrapper", components=[{"template": job_set(replica=4)}]), ("replica ", "replicas")),
        (train_job(numNode=2), ("trainer.numNode ", "numNodes")),
        (job_set(replica=4, replicas=1), ("replicatedJobs[0].replica was not checked",)),
        (job_set(groupName="a"), ()),
    ],
)
def test_misspelled_field_makes_start_unknown_and_suggests_right_name(submit, job, names):
    (found,) = submit(cluster_of(runtime()), job)
    assert found.starts is (None if names else True), found.cause
    assert all(name in found.cause for name in names)


def with_minimum(kind, least):
    role = {"replicas": 2, "template": with_container(name="pytorch")}
    if kind == "AppWrapper":
        return job_of(kind, components=[{"template": with_minimum("PyTorchJob", least)}])
    if kind == "PyTorchJob":
        policy = {"schedulingPolicy": {"minAvailable": least}}
        return job_of(kind, pytorchReplicaSpecs={"Worker": role}, runPolicy=policy)
    return job_of(kind, tasks=[role | {"name": "w"}], minAvailable=least)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("kind", ["Job-volcano", "PyTorchJob", "AppWrapper"])
def test_min_available_above_the_pod_count_makes_start_unknown(submit, kind):
    cluster = cluster_of(*volcano_queues(8))
    assert submit(cluster, with_minimum(kind, 2))[0].starts
    (found,) = submit(cluster, with_minimum(kind, 3))
    assert (found.starts, "minimum is 3 Pods" in found.cause) == (None, True)
