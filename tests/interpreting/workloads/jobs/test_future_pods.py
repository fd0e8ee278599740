"""The Pods that a new job will make: those of what it wraps, and those that are not checked."""

import json
from io import BytesIO

import pytest

from ganger.exporting.redact import redact_log
from ganger.interpreting.workloads.jobs.registry import READER_OF
from ganger.interpreting.workloads.read_kinds.field_selection import pick_declared_fields
from support.objects.job_objects import (
    NODE,
    TEMPLATE,
    batch_job,
    condition,
    new_job,
    pod,
    replicated,
    subject,
)
from support.questions.asking import answer, case_of, codes
from support.questions.creating import spec_of, thing

GPU = "nvidia.com/gpu"
WORKERS = {"groupName": "gpu", "replicas": 2, "template": TEMPLATE}
RAY = {"headGroupSpec": {"template": TEMPLATE}, "workerGroupSpecs": [WORKERS]}
FROM_ZERO = RAY | {
    "enableInTreeAutoscaling": True,
    "workerGroupSpecs": [WORKERS | {"replicas": 0, "maxReplicas": 4}],
}
SWEEP = thing("Sweep", "s", api="example.com/v1", spec={"trials": [{"pod": TEMPLATE}]})


def wrapper(*templates, **fields):
    return new_job("AppWrapper", components=[{"template": each} for each in templates], **fields)


def declaring(path, **more):
    return new_job("AppWrapper", components=[{"template": SWEEP, "podSets": [{"path": path, **more}]}])


def stages(awaited, **fields):
    later = replicated("pretrain", 1, dependsOn=[{"name": "fetch", "status": awaited}])
    return new_job("JobSet", replicatedJobs=[replicated("fetch", 1), later], **fields)


def spark(conf, **fields):
    return new_job("SparkApplication", sparkConf={f"spark.{key}": conf[key] for key in conf}, **fields)


def view(top, *others):
    with case_of([NODE, top, *others], subject(top)) as case:
        return case.job


def missing_roles(top, *others):
    return {role.name: role.number for role in view(top, *others).missing if role.template}


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("top", "roles"),
    [
        pytest.param(wrapper(batch_job(parallelism=3)), {"main": 3}, id="Job"),
        pytest.param(wrapper(new_job("RayCluster", **RAY)), {"head": 1, "gpu": 2}, id="RayCluster"),
        pytest.param(wrapper(thing("Pod", "p", **TEMPLATE)), {"main": 1}, id="Pod"),
        pytest.param(wrapper(thing("Service", "s"), batch_job()), {"main": 1}, id="with a Service"),
        pytest.param(wrapper(batch_job("a"), batch_job("b")), {"main-0": 1, "main-1": 1}, id="two Jobs"),
        pytest.param(declaring("template.spec.trials[0].pod", replicas=4), {"main": 4}, id="podSets"),
        pytest.param(new_job("RayService", rayClusterConfig=RAY), {"head": 1, "gpu": 2}, id="RayService"),
        pytest.param(spark({"executor.instances": "5"}), {"driver": 1, "executor": 5}, id="sparkConf"),
        pytest.param(
            spark({"executor.instances": "5"}, executor={"instances": 2}),
            {"driver": 1, "executor": 2},
            id="a field goes before sparkConf",
        ),
        pytest.param(
            spark({"dynamicAllocation.enabled": "true", "dynamicAllocation.minExecutors": "3"}),
            {"driver": 1, "executor": 3},
            id="dynamic allocation in sparkConf",
        ),
        pytest.param(stages("Ready"), {"fetch": 2, "pretrain": 2}, id="stages that run together"),
    ],
)
def test_all_future_pods_of_appwrapper_ray_spark_and_jobset_are_derived(top, roles):
    assert (missing_roles(top), view(top).parts[0].facts.unchecked) == (roles, ())


@pytest.mark.parametrize(
    ("top", "named"),
    [
        (stages("Complete"), "replicated job pretrain"),
        (wrapper(stages("Complete")), "replicated job pretrain"),
        (wrapper(batch_job(), SWEEP), "spec.components[1]"),
        (wrapper(batch_job(), thing("PersistentVolumeClaim", "data")), "PersistentVolumeClaim"),
        (wrapper(batch_job(suspend=True)), "suspended"),
        (declaring("template.spec.nowhere"), "spec.components[0]"),
        (new_job("RayCluster", **FROM_ZERO), "worker group gpu"),
        (new_job("RayJob", rayClusterSpec=FROM_ZERO), "worker group gpu"),
        (new_job("RayService", rayClusterConfig=FROM_ZERO), "worker group gpu"),
        (new_job("RayJob"), "RayCluster"),
        (spark({"dynamicAllocation.enabled": "true"}), "executors"),
        (spark({"kubernetes.executor.podTemplateFile": "/t.yaml"}), "podTemplateFile"),
        (spark({"kubernetes.node.selector.pool": "a"}), "node.selector"),
        (new_job("TrainJob"), "runtime"),
        (new_job("Workflow"), "steps"),
    ],
    ids=lambda value: value if isinstance(value, str) else value["kind"],
)
def test_future_pods_that_cannot_be_derived_are_listed_as_unchecked(top, named):
    (clause,) = view(top).parts[0].facts.unchecked
    assert named in clause


def test_dependent_replicated_job_is_checked_once_dependency_completes():
    top = stages("Complete", status={"replicatedJobsStatus": [{"name": "fetch", "succeeded": 1}]})
    assert view(top).parts[0].facts.unchecked == ()


def test_executors_request_what_spark_conf_says():
    conf = {"cores": "4", "memory": "8g", "memoryOverhead": "1g"}
    conf |= {"resource.gpu.amount": "2", "resource.gpu.vendor": "nvidia.com"}
    executor = view(spark({f"executor.{key}": value for key, value in conf.items()})).missing[1]
    assert executor.template["spec"]["containers"][0]["resources"] == {
        "requests": {"cpu": "4", "memory": "9216Mi"},
        "limits": {"memory": "9216Mi", GPU: "2"},
    }


@pytest.mark.parametrize(
    ("top", "problem"),
    [
        (
            spark({"executor.instances": "${N}"}),
            "spec.sparkConf.spark.executor.instances: Invalid value: '${N}'",
        ),
        (
            wrapper(batch_job(parallelism=-1)),
            "spec.components[0].template.spec.parallelism: Invalid value: -1",
        ),
    ],
)
def test_invalid_value_in_job_spec_is_reported_with_its_field_path(top, problem):
    assert view(top).parts[0].problem.startswith(problem)


def test_started_appwrapper_lacks_only_the_pods_its_child_jobs_lack():
    top, service = wrapper(batch_job(parallelism=3)), new_job("RayService", rayClusterConfig=RAY)
    job = batch_job(by=top, parallelism=3)
    assert missing_roles(top, job, pod("a", job)) == {"main": 2}
    assert view(top | {"status": {"phase": "Running"}}).wanted is None
    assert view(service | {"status": condition("Ready")}).wanted is None


def test_why_finds_that_a_wrapped_job_would_not_fit():
    top = wrapper(batch_job(template={"spec": spec_of({"cpu": "100"})}), suspend=True)
    assert [code for code, _ in codes(answer([NODE, top], subject(top))) if code.startswith("scheduling.")]


def test_kueue_reserves_quota_for_the_later_stages_of_a_wrapped_job():
    part = view(wrapper(stages("Complete"))).parts[0]
    reserved = READER_OF[part.declared.name].roles_for_quota(part.manifest, part.facts)
    assert [(role.name, role.number) for role in reserved] == [("fetch", 2), ("pretrain", 2)]


def test_trimming_drops_secrets_of_appwrapper_components_and_spark_conf():
    secret = {"containers": [{"name": "c", "env": [{"name": "TOKEN", "value": "hunter2"}]}]}
    application = spark({"hadoop.fs.s3a.secret.key": "hunter2", "executor.instances": "2"})
    parts = thing("Secret", "s", stringData={"a": "hunter2"}), thing("Pod", "p", spec=secret), application
    for top in (application, wrapper(batch_job(template={"spec": secret}), *parts)):
        declared = view(top).parts[0].declared
        kept = pick_declared_fields(declared, top).body
        assert b"hunter2" not in kept
        assert pick_declared_fields(declared, json.loads(kept)).body == kept


def test_redaction_hides_appwrapper_names_but_preserves_counts_and_requests():
    acme = {"spec": spec_of({"cpu": "1"}, nodeSelector={"acme.com/pool": "acme"})}
    other = thing("AcmeRun", "acme", api="acme.com/v1")
    top = wrapper(batch_job("acme", template=acme, parallelism=3), thing("Pod", "acme", **acme), other)
    file = BytesIO()
    with case_of([NODE, top], subject(top)) as case:
        redact_log(case.cluster.log, file, codes={}, spool=BytesIO)
    assert b"acme" not in file.getvalue().lower()
    (line,) = (each for each in file.getvalue().splitlines() if b'"wrapped"' in each)
    assert (b'"parallelism":3' in line, line.count(b'"cpu":"1"')) == (True, 2)
