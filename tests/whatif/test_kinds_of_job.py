"""Each kind of job gets the Pods of its controller, and names the fields that were not evaluated."""

import json
from io import BytesIO

import pytest

from ganger.exporting.redact import redact_log
from ganger.testing.manifests import GPU, node, pod
from ganger.whatif.apply_manifests import apply_to_fork
from ganger.whatif.whatif import whatif
from support.objects.job_objects import new_job
from support.objects.sample_jobs import SAMPLES, job_spec, runtime, step, template_of
from support.questions.asking import answer, case_of, codes
from support.running.observed import added, observed

HOST = "kubernetes.io/hostname"
NODES = [node(f"n{each}", cpu="64", memory="512Gi", gpu=8, labels={HOST: f"n{each}"}) for each in range(2)]
PROBE = pod("probe", node="n0", namespace="team") | {"status": {"phase": "Running"}}
SYSTEM_POD = pod("dns", node="n0", namespace="kube-system") | {"status": {"phase": "Running"}}
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


@pytest.fixture
def submit(tmp_path):
    def submitted(*manifests, objects=()):
        with observed(tmp_path, added(*NODES, SYSTEM_POD, PROBE, *objects), listed=True) as cluster:
            return whatif(cluster, lambda fork: apply_to_fork(fork, manifests))

    return submitted


def sample(kind, size=2, gpus=1):
    return next(make for name, make in SAMPLES.items() if name.startswith(kind))(size, gpus).written[-1]


def with_field(job, path, value):
    holder = job["spec"]
    *above, last = (int(each) if each.isdecimal() else each for each in path.split("."))
    for name in above:
        holder = holder[name]
    holder[last] = value
    return job


def two_units(kind, template):
    """A job with two Jobs or groups, each of two Pods."""
    if kind == "LeaderWorkerSet":
        return new_job(kind, replicas=2, leaderWorkerTemplate={"size": 2, "workerTemplate": template})
    spec = job_spec(2, 1) | {"template": template}
    return new_job(kind, replicatedJobs=[{"name": "w", "replicas": 2, "template": {"spec": spec}}])


def test_the_pods_of_a_job_set_have_the_names_of_their_jobs(submit):
    found = submit(two_units("JobSet", template_of(1)))
    names = [each.entity.rpartition("/")[2] for each in found.differences]
    assert names == ["train-w-0-0", "train-w-0-1", "train-w-1-0", "train-w-1-1"]


@pytest.mark.parametrize(
    ("kind", "label"),
    [
        ("JobSet", "jobset.sigs.k8s.io/job-index"),
        ("JobSet", "batch.kubernetes.io/job-name"),
        ("LeaderWorkerSet", "leaderworkerset.sigs.k8s.io/group-index"),
    ],
)
def test_anti_affinity_by_match_label_keys_applies_within_one_job_or_group(submit, kind, label):
    """Four Pods share two nodes, if only those of the same unit avoid each other."""
    template = template_of(1, "Never" if kind == "JobSet" else "Always")
    term = {
        "labelSelector": {"matchLabels": {"app": "train"}},
        "matchLabelKeys": [label],
        "topologyKey": HOST,
    }
    template["spec"]["affinity"] = {
        "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
    }
    assert submit(two_units(kind, template)).submitted[0].starts


@pytest.mark.parametrize("kind", ["MPIJob", "Job-volcano"])
def test_a_launcher_does_not_take_the_node_of_a_worker(submit, kind):
    """All Pods need the same host port. The empty node with GPUs has the best score for the launcher."""
    launcher, worker = template_of(0), template_of(8)
    launcher["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "1"}}
    for template in launcher, worker:
        template["spec"]["containers"][0]["ports"] = [{"containerPort": 2222, "hostPort": 2222}]
    first, second = {"replicas": 1, "template": launcher}, {"replicas": 2, "template": worker}
    tasks = [first | {"name": "launcher", "dependsOn": {"name": ["w"]}}, second | {"name": "w"}]
    spec = {"mpiReplicaSpecs": {"Launcher": first, "Worker": second}}
    job = new_job(
        kind, **(spec if kind == "MPIJob" else {"tasks": tasks, "schedulerName": "default-scheduler"})
    )
    assert submit(job, objects=[node("small", cpu="2", memory="1Gi")]).submitted[0].starts


def wrapped(job):
    return new_job("AppWrapper", components=[{"template": job}])


LWS_CLAIMS = [{"metadata": {"name": "data"}, "spec": CLAIM | {"storageClassName": "missing"}}]
POLICIES = [{"templates": [{"metadata": {"name": "data"}, "spec": CLAIM}]}]
STORAGE = {"backend": "rocksdb", "storage": {"size": "1Gi"}}


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("kind", "path", "value", "named"),
    [
        ("LeaderWorkerSet", "leaderWorkerTemplate.volumeClaimTemplates", LWS_CLAIMS, "no known StorageClass"),
        ("JobSet", "volumeClaimPolicies", POLICIES, "spec.volumeClaimPolicies"),
        ("Job.batch.volcano", "volumes", [{"mountPath": "/d", "volumeClaim": CLAIM}], "spec.volumes"),
        ("Job.batch.volcano", "tasks.0.partitionPolicy", {"totalPartitions": 2}, "[0].partitionPolicy"),
        ("Spark", "executor.sidecars", [{"name": "proxy", "image": "i"}], "spec.executor.sidecars"),
        ("Spark", "volumes", [{"name": "d", "persistentVolumeClaim": {"claimName": "d"}}], "spec.volumes"),
        ("RayCluster", "gcsFaultToleranceOptions", STORAGE, "spec.gcsFaultToleranceOptions.storage"),
        ("RayJob", "rayClusterSpec.gcsFaultToleranceOptions", STORAGE, "Options.storage"),
        ("RayService", "rayClusterConfig.gcsFaultToleranceOptions", STORAGE, "Options.storage"),
    ],
)
def test_unevaluated_field_is_named_and_makes_start_unknown(submit, kind, path, value, named):
    job = with_field(sample(kind), path, value)
    (found,) = submit(job).submitted
    assert (found.starts, named in found.not_judged) == (None, True)
    told = answer([*NODES, PROBE, job], found.subject)
    assert ("scheduling.room", "unknown") in codes(told)


@pytest.mark.parametrize(
    ("field", "default", "other"),
    [
        ("groupIdentity", "Ordinal", "Hash"),
        ("groupReplacementPolicy", "PostTermination", "Immediate"),
        ("podTerminationPolicy", "Sequential", {"a": "b"}),
    ],
)
def test_only_the_default_of_a_newer_leader_worker_set_field_is_harmless(submit, field, default, other):
    (with_default,) = submit(with_field(sample("LeaderWorkerSet"), field, default)).submitted
    assert (with_default.starts, with_default.warnings) == (True, ())
    (with_other,) = submit(with_field(sample("LeaderWorkerSet"), field, other)).submitted
    assert (with_other.starts, with_other.not_judged) == (None, f"the field spec.{field} was not checked")


def test_unevaluated_field_inside_app_wrapper_makes_start_unknown(submit):
    (found,) = submit(wrapped(with_field(sample("JobSet"), "volumeClaimPolicies", POLICIES))).submitted
    assert (found.starts, found.not_judged) == (
        None,
        "in its spec.components[0], the field spec.volumeClaimPolicies was not checked",
    )


@pytest.mark.parametrize(
    ("path", "value"), [("volumes", [{"name": "d", "emptyDir": {}}]), ("driver.sidecars", [])]
)
def test_spark_job_with_only_empty_dir_or_no_sidecars_is_predicted_to_start(submit, path, value):
    assert submit(with_field(sample("Spark"), path, value)).submitted[0].starts


def train_job(nodes=None, gpus=None, ref=(), **spec):
    trainer = {"numNodes": nodes, "resourcesPerNode": gpus and {"limits": {GPU: gpus}}}
    return new_job("TrainJob", runtimeRef={"name": "torch", **dict(ref)}, trainer=trainer, **spec)


def mpi(*, as_node):
    launcher = step("launcher", "trainer", dependsOn=[{"name": "node", "status": "Ready"}])
    return runtime(jobs=[step("node"), launcher], mlPolicy={"mpi": {"runLauncherAsNode": as_node}})


def runtime_patch(**spec):
    job = {"name": "node", "template": {"spec": {"template": {"spec": spec}}}}
    return [
        {
            "manager": "example.com/me",
            "trainingRuntimeSpec": {"template": {"spec": {"replicatedJobs": [job]}}},
        }
    ]


WITH_GPUS = runtime(jobs=[step("node", "trainer", {"limits": {GPU: 2, "cpu": 3}})], mlPolicy={"numNodes": 4})
ON_N0 = runtime_patch(nodeSelector={HOST: "n0"})


@pytest.mark.parametrize(
    ("its_runtime", "job", "expected"),
    [
        pytest.param(WITH_GPUS, train_job(), [("node", 4, {GPU: 2, "cpu": 3})], id="as the runtime says"),
        pytest.param(WITH_GPUS, train_job(3, 8), [("node", 3, {GPU: 8, "cpu": 3})], id="merged resources"),
        pytest.param(
            mpi(as_node=True),
            train_job(3, 8),
            [("node", 2, {GPU: 8}), ("launcher", 1, {GPU: 8})],
            id="MPI as node",
        ),
        pytest.param(mpi(as_node=False), train_job(3), [("node", 3, None), ("launcher", 1, None)], id="MPI"),
        pytest.param(
            runtime(jobs=[step("data", "dataset-initializer", replicas=5), step("node", "trainer")]),
            train_job(2, 8),
            [("data", 1, None), ("node", 2, {GPU: 8})],
            id="an initializer",
        ),
    ],
)
def test_train_job_takes_pod_counts_and_limits_from_runtime_and_overrides(its_runtime, job, expected):
    def wanted(role):
        (container,) = role.template["spec"]["containers"]
        return role.name, role.number, container["resources"].get("limits")

    with case_of([*NODES, its_runtime, job], "TrainJob/team/train") as case:
        assert list(map(wanted, case.job.missing)) == expected


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("objects", "job", "starts", "cause"),
    [
        pytest.param([runtime()], train_job(2, 8), True, "", id="fits"),
        pytest.param(
            [runtime()],
            train_job(2, 8, runtimePatches=ON_N0),
            False,
            "it needs 2 nodes with kubernetes.io/hostname=n0, and there is only 1",
            id="patched",
        ),
        pytest.param([runtime()], train_job(ref={"name": "troch"}), False, "troch does not exist", id="typo"),
        pytest.param([], train_job(), None, "not read", id="no runtime was read"),
        pytest.param(
            [runtime("TrainingRuntime")], train_job(), None, "not read", id="the other kind was read"
        ),
        pytest.param(
            [runtime("TrainingRuntime")],
            train_job(ref={"kind": "TrainingRuntime"}),
            True,
            "",
            id="namespaced",
        ),
        pytest.param(
            [runtime()],
            train_job(3, 8, podTemplateOverrides=[{"targetJobs": [{"name": "node"}]}]),
            None,
            "spec.podTemplateOverrides",
            id="an older patch",
        ),
        pytest.param(
            [runtime(podGroupPolicy={"volcano": {}})],
            train_job(),
            None,
            "podGroupPolicy.volcano of its ClusterTrainingRuntime",
            id="Volcano",
        ),
    ],
)
def test_predicted_start_of_train_job_depends_on_its_training_runtime(submit, objects, job, starts, cause):
    (found,) = submit(job, objects=objects).submitted
    assert (found.starts, cause in found.cause) == (starts, True), found.cause


def test_why_reports_missing_training_runtime_as_blocking():
    told = answer([*NODES, runtime(), train_job(ref={"name": "troch"})], "TrainJob/team/train")
    assert codes(told)[0] == ("controller.objectMissing", "blocks")


def test_train_job_is_stored_without_command_or_env_and_redacted_of_names():
    program = {"command": ["hunter2"], "args": ["hunter2"], "env": [{"name": "KEY", "value": "hunter2"}]}
    trainer = step("node", "trainer")
    trainer["template"]["spec"]["template"]["spec"]["containers"][0] |= program
    job = train_job(
        runtimePatches=runtime_patch(serviceAccountName="acme", containers=[{"name": "acme", **program}])
    )
    job["spec"]["trainer"] |= program
    with case_of([*NODES, runtime(jobs=[trainer]), job], "TrainJob/team/train") as case:
        kept = json.dumps(case.job.parts[0].manifest)
        redact_log(case.cluster.log, file := BytesIO(), codes={}, spool=BytesIO)
    assert ("hunter2" in kept, "acme" in kept) == (False, True)
    assert (b"acme" in file.getvalue(), b"runtimePatches" in file.getvalue()) == (False, True)
