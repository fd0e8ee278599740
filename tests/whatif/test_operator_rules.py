"""`whatif` refuses what KubeRay 1.7 and LeaderWorkerSet 0.10 refuse. The rows follow their source."""

import json
import re

import pytest

from ganger.domain.errors import BadRequest
from ganger.interpreting.workloads.validation.operators.registry import operator_doubts
from ganger.testing.manifests import pod
from ganger.whatif.manifest_checks import validate_submitted_manifest
from support.commands.cli_world import Ganger
from support.objects.submitted_jobs import cluster_of
from support.objects.submitted_manifests import manifest

CLUSTER, JOB, SERVICE, LWS = "RayCluster", "RayJob", "RayService", "LeaderWorkerSet"
NAME = "metadata.name"
NOTES = "metadata.annotations"
HEAD = "spec.headGroupSpec"
ENV = f"{HEAD}.template.spec.containers.0.env"
WORKER = "spec.workerGroupSpecs.0"
GROUP = "spec.leaderWorkerTemplate"
SUBGROUP = f"{GROUP}.subGroupPolicy.subGroupSize"
ROLLING = "spec.rolloutStrategy.rollingUpdateConfiguration"
DELETION = "spec.deletionStrategy"
RULES = f"{DELETION}.deletionRules"
GCS = "spec.gcsFaultToleranceOptions"
UPGRADE = "spec.upgradeStrategy.clusterUpgradeOptions"
SCALED = {"spec.enableInTreeAutoscaling": True}
V2 = {**SCALED, "spec.autoscalerOptions.version": "v2"}
V2_VARIABLE = {ENV: [{"name": "RAY_enable_autoscaler_v2", "value": "1"}]}
REDIS = {ENV: [{"name": "RAY_REDIS_ADDRESS", "value": "redis"}]}
SHUTDOWN = "spec.shutdownAfterJobFinishes"
SIDECAR = {"spec.submissionMode": "SidecarMode"}
INCREMENTAL = {
    "spec.rayClusterConfig.enableInTreeAutoscaling": True,
    "spec.upgradeStrategy.type": "NewClusterWithIncrementalUpgrade",
    UPGRADE: {"gatewayClassName": "a", "intervalSeconds": 1, "stepSizePercent": 20},
}
DELETING = {
    RULES: [
        {"policy": policy, "condition": {"jobStatus": "FAILED", "ttlSeconds": 9}}
        for policy in ("DeleteWorkers", "DeleteSelf")
    ]
}
KEEPING = {f"{DELETION}.{end}.policy": "DeleteNone" for end in ("onSuccess", "onFailure")}

# A kind, changes that leave it valid, a further change that does not, and the field that is blamed.
ROWS = [
    (CLUSTER, {NAME: "a" * 53}, {NAME: "a" * 54}, NAME),
    (JOB, {NAME: "a" * 47}, {NAME: "a" * 48}, NAME),
    (SERVICE, {}, {NAME: "llama-3.1"}, NAME),
    (LWS, {}, {NAME: "70b"}, NAME),
    (CLUSTER, {f"{HEAD}.rayStartParams.num-cpus": "0"}, {f"{HEAD}.rayStartParams.num-cpus": 0}, "num-cpus"),
    (CLUSTER, {f"{HEAD}.rayStartParams.num-cpus": "0"}, {f"{HEAD}.resources.CPU": "1"}, "num-cpus"),
    (CLUSTER, {f"{WORKER}.labels.a": "b"}, {f"{WORKER}.labels.a": "b c"}, "labels"),
    (CLUSTER, {}, {f"{WORKER}.rayStartParams.labels": ""}, "labels"),
    (CLUSTER, {f"{WORKER}.groupName": "gpuGroup"}, {f"{WORKER}.groupName": "gpu_group"}, "groupName"),
    (CLUSTER, {f"{WORKER}.minReplicas": 2}, {f"{WORKER}.maxReplicas": 1}, "minReplicas"),
    (CLUSTER, {**SCALED, **V2_VARIABLE, f"{WORKER}.idleTimeoutSeconds": 0}, {ENV: None}, "Seconds"),
    (CLUSTER, {**V2, f"{WORKER}.priority": 0}, {f"{WORKER}.priority": 1}, "rayVersion"),
    (CLUSTER, {f"{WORKER}.template.spec.restartPolicy": "Always"}, V2, "restartPolicy"),
    (CLUSTER, {f"{WORKER}.suspend": True}, SCALED, "suspend"),
    (CLUSTER, V2, {"spec.autoscalerOptions.volumeMounts": [{"name": "a"}]}, "mountPath"),
    (CLUSTER, V2, V2_VARIABLE, "env[0].name"),
    (CLUSTER, {}, V2_VARIABLE, "env[0].name"),
    (CLUSTER, {**REDIS, NOTES: {"ray.io/ft-enabled": "True"}}, {NOTES: None}, "env[0].name"),
    (CLUSTER, {f"{HEAD}.rayStartParams.redis-password": "a"}, {GCS: {}}, "redis-password"),
    (CLUSTER, {f"{GCS}.redisAddress": "a"}, {f"{GCS}.backend": "rocksdb"}, "redisAddress"),
    (CLUSTER, {"spec.authOptions.mode": "token"}, {"spec.rayVersion": "2.9.0"}, "rayVersion"),
    (CLUSTER, {}, {"spec.authOptions.enableK8sTokenAuth": True}, "enableK8sTokenAuth"),
    (CLUSTER, {}, {"spec.networkPolicy.workerGroups": [{"groupName": "b"}]}, "groupName"),
    (JOB, {SHUTDOWN: True, "spec.ttlSecondsAfterFinished": 9}, {SHUTDOWN: None}, "AfterFinished"),
    (JOB, {"spec.ttlSecondsAfterFinished": 0}, {"spec.suspend": True}, "suspend"),
    (JOB, {"spec.backoffLimit": 1}, {"spec.submissionMode": "InteractiveMode"}, "backoffLimit"),
    (JOB, SIDECAR, {"spec.submitterConfig": {}}, "submitterConfig"),
    (JOB, {}, {"spec.clusterSelector.app": "a"}, "ray.io/cluster"),
    (JOB, {}, {"spec.rayClusterSpec.upgradeStrategy.type": "None"}, "type"),
    (JOB, {"spec.entrypointNumCpus": 0.5}, {"spec.preRunningDeadlineSeconds": 0}, "Seconds"),
    (JOB, {"spec.runtimeEnvYAML": "pip: [a]\npip: [b]"}, {"spec.runtimeEnvYAML": "pip: [a"}, "YAML"),
    (JOB, {"spec.runtimeEnvYAML": "# none"}, {"spec.runtimeEnvYAML": "env.yaml"}, "YAML"),
    (JOB, DELETING, {SHUTDOWN: True}, "deletionRules"),
    (JOB, DELETING, {f"{RULES}.1.condition.ttlSeconds": 8}, "ttlSeconds"),
    (JOB, DELETING, {f"{RULES}.0.policy": "DeleteSelf"}, "[1].policy"),
    (JOB, DELETING, {"spec.rayClusterSpec.enableInTreeAutoscaling": True}, "[0].policy"),
    (JOB, KEEPING, {SHUTDOWN: True}, "onSuccess.policy"),
    (JOB, KEEPING, {f"{DELETION}.onFailure": None}, "onFailure.policy"),
    (SERVICE, INCREMENTAL, {f"{UPGRADE}.maxSurgePercent": 19}, "stepSizePercent"),
    (SERVICE, INCREMENTAL, {"spec.rayClusterConfig.enableInTreeAutoscaling": False}, "type"),
    (SERVICE, {}, {"spec.rayClusterConfig.headGroupSpec.headService.metadata.name": "a"}, NAME),
    (
        SERVICE,
        {NOTES: {"ray.io/initializing-timeout": "9"}},
        {NOTES: {"ray.io/initializing-timeout": "1d"}},
        "timeout",
    ),
    (LWS, {SUBGROUP: 6}, {SUBGROUP: 7}, SUBGROUP),
    (LWS, {SUBGROUP: 5}, {SUBGROUP: 4}, SUBGROUP),
    (LWS, {SUBGROUP: 1}, {SUBGROUP: 0}, SUBGROUP),
    (LWS, {SUBGROUP: 3}, {f"{GROUP}.subGroupPolicy.subGroupPolicyType": "LeaderExcluded"}, SUBGROUP),
    (LWS, {f"{ROLLING}.maxUnavailable": "25%", "spec.replicas": 4}, {"spec.replicas": 3}, "maxUnavailable"),
    (
        LWS,
        {f"{ROLLING}.maxUnavailable": 0, f"{ROLLING}.maxSurge": "1%"},
        {f"{ROLLING}.maxSurge": "1"},
        "maxSurge",
    ),
    (LWS, {f"{GROUP}.restartPolicy": "None"}, {f"{GROUP}.restartPolicy": "Always"}, "restartPolicy"),
    (LWS, {}, {f"{GROUP}.persistentVolumeClaimRetentionPolicy.whenScaled": "Keep"}, "whenScaled"),
]


def job_of(kind, changes):
    def template():
        return {"spec": {"containers": [{"name": "main", "image": "i"}]}}

    workers = [{"groupName": "a", "replicas": 1, "template": template()}]
    cluster = {"rayVersion": "2.52.0", "headGroupSpec": {"template": template()}, "workerGroupSpecs": workers}
    specs = {
        CLUSTER: cluster,
        JOB: {"rayClusterSpec": cluster},
        SERVICE: {"rayClusterConfig": cluster},
        LWS: {"leaderWorkerTemplate": {"size": 6, "workerTemplate": template()}},
    }
    api = "leaderworkerset.x-k8s.io/v1" if kind == LWS else "ray.io/v1"
    return manifest(kind, {"apiVersion": api, "spec": specs[kind], **changes})


def wrapped(job):
    spec = {"components": [{"template": job}]}
    return manifest("AppWrapper", {"apiVersion": "workload.codeflare.dev/v1beta2", "spec": spec})


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(("kind", "valid", "mistake", "field"), ROWS)
def test_valid_job_passes_and_a_mistake_is_refused_with_its_field(kind, valid, mistake, field):
    validate_submitted_manifest(job_of(kind, valid))
    assert list(operator_doubts(job_of(kind, valid))) == []
    invalid = job_of(kind, valid | mistake)
    for job in (invalid, wrapped(invalid)):
        with pytest.raises(BadRequest, match=f"{re.escape(field)}: .*by the rules of"):
            validate_submitted_manifest(job)


def test_dry_run_overrules_the_crd_and_the_webhook_but_not_the_controller():
    newer = job_of(LWS, {SUBGROUP: 4, f"{GROUP}.restartPolicy": "Newer"})
    validate_submitted_manifest(newer, is_accepted=True)
    with pytest.raises(BadRequest, match="needs shutdownAfterJobFinishes"):
        validate_submitted_manifest(job_of(JOB, {"spec.ttlSecondsAfterFinished": 9}), is_accepted=True)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("kind", "changes", "starts", "text"),
    [
        (JOB, DELETING, True, "RayJob"),
        (CLUSTER, {"spec.networkPolicy": {}}, None, "RayClusterNetworkPolicy"),
        (CLUSTER, {f"{GCS}.backend": "rocksdb"}, None, "GCSFaultToleranceEmbeddedStorage"),
        (
            CLUSTER,
            {**V2, "spec.autoscalerOptions.volumeMounts": [{"name": "a", "mountPath": "/a"}]},
            None,
            "mounts",
        ),
        (LWS, {"spec.rolloutStrategy.rollingUpdate.maxSurge": 1}, None, "rolloutStrategy.rollingUpdate"),
    ],
)
def test_start_is_unknown_only_if_validity_depends_on_the_cluster(
    kind, changes, starts, text, tmp_path, capsys, monkeypatch
):
    node = manifest(
        "Node",
        {
            "apiVersion": "v1",
            "metadata": {"name": "a"},
            "spec": {},
            "status.allocatable": {"cpu": "8", "memory": "8Gi", "pods": "9"},
        },
    )
    dump, change = tmp_path / "cluster.json", tmp_path / "job.json"
    dump.write_text(json.dumps(node))
    change.write_text(json.dumps(job_of(kind, changes)))
    _, out, _ = Ganger(capsys, monkeypatch)("whatif", "-f", str(change), "--from", str(dump), "-o", "json")
    assert json.loads(out)["submitted"][0]["starts"] is starts
    assert text in out


@pytest.mark.parametrize(
    ("node", "changes", "text"),
    [
        ("n0", {}, "is already running, but KubeRay 1.7 would reject this manifest: metadata.name"),
        ("n0", {f"{WORKER}.minReplicas": 3, f"{WORKER}.maxReplicas": 2}, "is invalid: spec.workerGroupSpecs"),
        (None, {}, "is invalid: metadata.name"),
    ],
)
def test_a_running_job_is_refused_only_for_a_new_fault(node, changes, text, tmp_path, capsys, monkeypatch):
    identity = {"name": "a" * 54, "uid": "ray"}
    old = {"metadata": {**identity, "namespace": "default"}}
    head = pod("head", node=node, namespace="default")
    head["metadata"]["ownerReferences"] = [
        {"apiVersion": "ray.io/v1", "kind": CLUSTER, "controller": True, **identity}
    ]
    dump, change = tmp_path / "cluster.json", tmp_path / "job.json"
    dump.write_text(
        json.dumps({"apiVersion": "v1", "kind": "List", "items": cluster_of(job_of(CLUSTER, old), head)})
    )
    change.write_text(json.dumps(job_of(CLUSTER, old | changes)))
    _, out, err = Ganger(capsys, monkeypatch)("whatif", "-f", str(change), "--from", str(dump))
    assert text in " ".join((out + err).split())
