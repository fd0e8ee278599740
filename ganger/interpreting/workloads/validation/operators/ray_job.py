"""Validates a RayJob. Source: KubeRay 1.7, its CRD and utils/validation.go."""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Final

from ganger.interpreting.admission import faults
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.validation.operators import ray_cluster
from ganger.interpreting.workloads.validation.operators.field_checks import (
    NOT_NEGATIVE,
    POSITIVE,
    STRINGS,
    Schema,
    forbid_fields,
    path_of,
    refuse_value,
    require_fields,
    require_one_of,
    yaml_text_faults,
)

_DELETION_ORDER: Final = ("DeleteWorkers", "DeleteCluster", "DeleteSelf")
_POLICY: Final[Mapping[str, Schema]] = {"policy": (*_DELETION_ORDER, "DeleteNone")}
_STATUSES: Final[Mapping[str, Schema]] = {
    "jobStatus": ("SUCCEEDED", "FAILED"),
    "jobDeploymentStatus": ("Failed",),
}
_SHUTDOWN: Final = "shutdownAfterJobFinishes"
SPEC: Final[Schema] = {
    "activeDeadlineSeconds": POSITIVE,
    "backoffLimit": NOT_NEGATIVE,
    "clusterSelector": STRINGS,
    "deletionStrategy": {
        "deletionRules": [{**_POLICY, "condition": {**_STATUSES, "ttlSeconds": NOT_NEGATIVE}}],
        "onFailure": _POLICY,
        "onSuccess": _POLICY,
    },
    "entrypoint": str,
    "entrypointNumCpus": float,
    "jobId": str,
    "metadata": STRINGS,
    "preRunningDeadlineSeconds": POSITIVE,
    "rayClusterSpec": ray_cluster.SPEC,
    "runtimeEnvYAML": str,
    _SHUTDOWN: bool,
    "submissionMode": str,
    "submitterConfig": {"backoffLimit": NOT_NEGATIVE},
    "ttlSecondsAfterFinished": NOT_NEGATIVE,
}


def controller_faults(job: ManifestSection) -> Faults:
    spec = job.at("spec")
    yield from ray_cluster.cluster_owner_faults(job)
    for name in ("suspend", "ttlSecondsAfterFinished"):
        if spec.fields.get(name) and not spec.path_if_true(_SHUTDOWN):
            yield refuse_value(spec, name, f"needs {_SHUTDOWN}: true")
    if spec.at("clusterSelector").fields:
        yield from require_fields(spec.at("clusterSelector"), "ray.io/cluster")
        yield from forbid_fields(spec, "suspend", "backoffLimit", rule="not supported with clusterSelector")
    elif "rayClusterSpec" not in spec.fields:
        yield faults.required(path_of(spec, "rayClusterSpec"), "set it, or clusterSelector")
    yield from _submission_faults(spec)
    if "deletionStrategy" in spec.fields:
        yield from _deletion_faults(spec)
    yield from yaml_text_faults(spec, "runtimeEnvYAML")


def _submission_faults(spec: ManifestSection) -> Faults:
    yield from require_one_of(
        spec, "submissionMode", "K8sJobMode", "HTTPMode", "InteractiveMode", "SidecarMode"
    )
    mode = spec.text("submissionMode")
    rule = f"not supported with submissionMode: {mode}"
    if mode == "InteractiveMode":
        yield from forbid_fields(spec, "backoffLimit", rule=rule)
    elif mode == "SidecarMode":
        yield from forbid_fields(spec, "submitterPodTemplate", "submitterConfig", rule=rule)
        yield from forbid_fields(spec.at("clusterSelector"), "ray.io/cluster", rule=rule)
        yield from ray_cluster.restart_policy_faults(spec.at("rayClusterSpec", "headGroupSpec"), mode)


def _deletion_faults(spec: ManifestSection) -> Faults:
    strategy = spec.at("deletionStrategy")
    excluding_fields = {}  # by the policy that they exclude
    if spec.path_if_true(_SHUTDOWN):
        yield from forbid_fields(strategy, "deletionRules", rule=f"not supported with {_SHUTDOWN}")
        excluding_fields["DeleteNone"] = _SHUTDOWN
    if ray_cluster.is_autoscaled(spec.at("rayClusterSpec")):
        excluding_fields["DeleteWorkers"] = "enableInTreeAutoscaling"
    if spec.at("clusterSelector").fields:
        excluding_fields.update(DeleteWorkers="clusterSelector", DeleteCluster="clusterSelector")
    if "deletionRules" in strategy.fields:
        rules = strategy.items_of("deletionRules")
        if not rules:
            yield refuse_value(strategy, "deletionRules", "must not be empty")
        yield from forbid_fields(strategy, "onSuccess", "onFailure", rule="not supported with deletionRules")
        yield from _deletion_condition_faults(rules)
    else:
        rules = [strategy.at("onSuccess"), strategy.at("onFailure")]
    for rule in rules:
        yield from require_fields(rule, "policy")
        if field := excluding_fields.get(rule.text("policy")):
            yield refuse_value(rule, "policy", f"not supported with {field}")


def _deletion_condition_faults(rules: Sequence[ManifestSection]) -> Faults:
    """Yield errors unless each rule has one status, whose policies are distinct and act in their order."""
    conditions_by_status: dict[str, dict[str, ManifestSection]] = {}
    for rule in rules:
        condition = rule.at("condition")
        statuses = [name for name in _STATUSES if name in condition.fields]
        yield from faults.exactly_one_faults(path_of(condition), statuses, list(_STATUSES))
        status = condition.text("jobStatus") or condition.text("jobDeploymentStatus")
        conditions = conditions_by_status.setdefault(status, {})
        if rule.text("policy") in conditions:
            yield refuse_value(rule, "policy", f"must be given only once for the status {status}")
        conditions[rule.text("policy")] = condition
    for conditions in conditions_by_status.values():
        for earlier, later in pairwise(policy for policy in _DELETION_ORDER if policy in conditions):
            least = conditions[earlier].number("ttlSeconds", 0)
            if conditions[later].number("ttlSeconds", 0) < least:
                yield refuse_value(
                    conditions[later], "ttlSeconds", f"must be at least {least}, as for {earlier}"
                )
