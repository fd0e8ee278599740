"""Validates the spec of a RayCluster, also in a RayJob or RayService.

Source: KubeRay 1.7, its CRDs, utils/validation.go and features.go. A feature gate that is on by default is
assumed to be on. The fields that ganger does not know, such as tlsOptions, give "cannot tell" anyway.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Final

from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.claims.checks import Faults, optional_name_faults
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.validation.operators.field_checks import (
    INTEGER,
    NOT_NEGATIVE,
    STRINGS,
    Schema,
    forbid_fields,
    job_name_faults,
    path_of,
    refuse_value,
    require_fields,
    require_one_of,
)

_GROUP: Final[Mapping[str, Schema]] = {
    "labels": STRINGS,
    "rayStartParams": STRINGS,
    "resources": STRINGS,
    "template": dict,
}
_VARIABLE: Final[Schema] = {"name": str, "value": str, "valueFrom": dict}
SPEC: Final[Schema] = {
    "authOptions": {"enableK8sTokenAuth": bool, "mode": ("disabled", "token"), "secretName": str},
    "autoscalerOptions": {
        "args": [str],
        "command": [str],
        "env": [_VARIABLE],
        "envFrom": [dict],
        "idleTimeoutSeconds": NOT_NEGATIVE,
        "image": str,
        "imagePullPolicy": str,
        "upscalingMode": ("Default", "Aggressive", "Conservative"),
        "version": ("v1", "v2"),
        "volumeMounts": [{"name": str}],
    },
    "enableInTreeAutoscaling": bool,
    "gcsFaultToleranceOptions": {
        "backend": ("redis", "rocksdb"),
        "externalStorageNamespace": str,
        "redisAddress": str,
        "redisPassword": _VARIABLE,
        "redisUsername": _VARIABLE,
    },
    "headGroupSpec": {
        **_GROUP,
        "enableIngress": bool,
        "headService": {"metadata": {"name": str}},
        "ingressOptions": {
            "host": str,
            "path": str,
            "pathType": ("Exact", "Prefix", "ImplementationSpecific"),
            "tls": [dict],
        },
        "serviceType": str,
    },
    "headServiceAnnotations": STRINGS,
    "networkPolicy": {
        "head": dict,
        "mode": ("DenyAll", "DenyAllIngress", "DenyAllEgress"),
        "worker": dict,
        "workerGroups": [{"groupName": str}],
    },
    "rayVersion": str,
    "upgradeStrategy": {"type": ("Recreate", "None")},
    "workerGroupSpecs": [
        {
            **_GROUP,
            "groupName": str,
            "idleTimeoutSeconds": NOT_NEGATIVE,
            "maxReplicas": NOT_NEGATIVE,
            "minReplicas": NOT_NEGATIVE,
            "priority": INTEGER,
            "scaleStrategy": {"workersToDelete": [str]},
        }
    ],
}
_LONGEST_NAME: Final = 53
_LONGEST_OWNER_NAME: Final = 47
_CLUSTER_PATHS: Final = {
    "RayCluster": ("spec",),
    "RayJob": ("spec", "rayClusterSpec"),
    "RayService": ("spec", "rayClusterConfig"),
}
_AUTOSCALER_V2: Final = "RAY_enable_autoscaler_v2"
_FAULT_TOLERANCE: Final = "gcsFaultToleranceOptions"
_ADDED_VOLUMES: Final = ("ray-logs", "shared-mem")
_VERSION: Final = re.compile(r"\s*v?([0-9]{1,19})\.([0-9]{1,19})")


def cluster_of(job: ManifestSection) -> ManifestSection:
    """Return the cluster's spec in a RayCluster, RayJob or RayService."""
    return job.at(*_CLUSTER_PATHS[job.text("kind")])


def is_autoscaled(cluster: ManifestSection) -> bool:
    return bool(cluster.path_if_true("enableInTreeAutoscaling"))


def controller_faults(job: ManifestSection) -> Faults:
    yield from job_name_faults(job, _LONGEST_NAME)
    yield from _cluster_faults(job)


def cluster_owner_faults(job: ManifestSection) -> Faults:
    """Yield the errors in the name of a RayJob or RayService, and in the RayCluster that it creates."""
    cluster = cluster_of(job)
    rule = f"not supported in a {job.text('kind')}"
    yield from job_name_faults(job, _LONGEST_OWNER_NAME)
    yield from forbid_fields(cluster.at("authOptions"), "enableK8sTokenAuth", rule=rule)
    yield from forbid_fields(cluster.at("upgradeStrategy"), "type", rule=rule)
    yield from _cluster_faults(job)


def doubts(job: ManifestSection) -> Iterator[str]:
    cluster = cluster_of(job)
    if "networkPolicy" in cluster.fields:
        yield "its networkPolicy needs KubeRay's feature gate RayClusterNetworkPolicy (off by default)"
    if cluster.at(_FAULT_TOLERANCE).text("backend") == "rocksdb":
        gate = "GCSFaultToleranceEmbeddedStorage"
        yield f"its backend rocksdb needs KubeRay's feature gate {gate} (off by default)"
    for name, count in Counter(_group_names(cluster)).items():
        if count > 1:
            yield f"it has {count} worker groups called {name}, which KubeRay's optional webhook rejects"
    if is_autoscaled(cluster):
        volumes = [each.text("name") for each in _head_pod(cluster).items_of("volumes")]
        for mount in cluster.at("autoscalerOptions").items_of("volumeMounts"):
            if mount.text("name") not in (*volumes, *_ADDED_VOLUMES):
                yield f"its autoscaler mounts the volume {mount.text('name')}, which its head does not have"


def _cluster_faults(job: ManifestSection) -> Faults:
    cluster = cluster_of(job)
    head = cluster.at("headGroupSpec")
    yield from _group_faults(head)
    yield from require_one_of(head, "serviceType", "ClusterIP", "ExternalName", "LoadBalancer", "NodePort")
    of_service = cluster.at("headServiceAnnotations")
    yield from names.annotations_faults(path_of(of_service), of_service.fields)
    for group in cluster.items_of("workerGroupSpecs"):
        yield from _group_faults(group)
        yield from _worker_group_faults(group, cluster)
    yield from _fault_tolerance_faults(cluster, job.at("metadata", "annotations"))
    yield from _autoscaler_faults(cluster)
    yield from _auth_faults(cluster)
    if "networkPolicy" in cluster.fields:
        yield from _network_policy_faults(cluster)


def _group_faults(group: ManifestSection) -> Faults:
    parameters = group.at("rayStartParams")
    if group.at("resources").fields:
        rule = "must not be set beside the group's field resources"
        yield from forbid_fields(parameters, "num-cpus", "num-gpus", "memory", "resources", rule=rule)
    if "labels" in parameters.fields:
        yield faults.forbidden(path_of(parameters, "labels"), "use the group's field labels instead")
    yield from names.labels_faults(path_of(group, "labels"), group.at("labels").fields)


def _worker_group_faults(group: ManifestSection, cluster: ManifestSection) -> Faults:
    yield from require_fields(group, "groupName")
    name = group.text("groupName")
    least = group.number("minReplicas", 0)
    has_pods = least or group.fields.get("replicas")
    if name and has_pods and (names.label_value_errors(name) or names.subdomain_errors(name.lower())):
        rule = "must be valid in a Pod's name and label: at most 63 letters and digits, joined by '-' or '.'"
        yield refuse_value(group, "groupName", rule)
    if least > (most := group.number("maxReplicas", least)):
        yield refuse_value(group, "minReplicas", f"must not be greater than maxReplicas ({most})")
    if group.fields.get("priority"):
        yield from _ray_version_faults(cluster, (2, 56), "a worker group's priority")
    if cluster.at("autoscalerOptions").text("version") != "v2" and not _enables_v2_by_variable(cluster):
        rule = "needs autoscalerOptions.version: v2"
        yield from forbid_fields(group, "priority", rule=rule)
        if "idleTimeoutSeconds" in group.fields:
            yield refuse_value(group, "idleTimeoutSeconds", rule)


def _fault_tolerance_faults(cluster: ManifestSection, annotations: ManifestSection) -> Faults:
    container = _head_container(cluster)
    parameters = cluster.at("headGroupSpec", "rayStartParams")
    rule = f"set this only in {_FAULT_TOLERANCE}"
    yield from forbid_fields(parameters, "redis-username", rule=rule)
    yield from _forbid_variables(container, "REDIS_USERNAME", rule=rule)
    if _FAULT_TOLERANCE in cluster.fields:
        yield from forbid_fields(parameters, "redis-password", rule=rule)
        yield from _forbid_variables(container, "REDIS_PASSWORD", "RAY_REDIS_ADDRESS", rule=rule)
        rule = f"must not be set beside {_FAULT_TOLERANCE}"
        yield from forbid_fields(
            annotations, "ray.io/ft-enabled", "ray.io/external-storage-namespace", rule=rule
        )
    elif annotations.text("ray.io/ft-enabled").lower() != "true":
        yield from _forbid_variables(container, "RAY_REDIS_ADDRESS", rule=rule)
    options = cluster.at(_FAULT_TOLERANCE)
    if options.text("backend") == "rocksdb":
        of_redis = ("redisAddress", "redisUsername", "redisPassword", "externalStorageNamespace")
        yield from forbid_fields(options, *of_redis, rule="needs backend: redis")
    else:
        yield from forbid_fields(options, "storage", rule="needs backend: rocksdb")


def _autoscaler_faults(cluster: ManifestSection) -> Faults:
    options = cluster.at("autoscalerOptions")
    container = _head_container(cluster)
    workers = cluster.items_of("workerGroupSpecs")
    yield from _forbid_variables(options, "KUBERAY_GEN_AUTOSCALER_START_CMD", rule="KubeRay sets it")
    for variable in options.items_of("env"):
        yield from require_fields(variable, "name")
    for mount in options.items_of("volumeMounts"):
        yield from require_fields(mount, "name", "mountPath")
    if not is_autoscaled(cluster):
        if _enables_v2_by_variable(cluster):
            yield from _forbid_variables(
                container, _AUTOSCALER_V2, rule="needs enableInTreeAutoscaling: true"
            )
        return
    yield from require_one_of(options, "imagePullPolicy", "Always", "IfNotPresent", "Never")
    for group in workers:
        yield from forbid_fields(group, "suspend", rule="not supported with enableInTreeAutoscaling")
    if options.text("version"):
        yield from _forbid_variables(container, _AUTOSCALER_V2, rule="set only autoscalerOptions.version")
    if options.text("version") == "v2":
        for group in (cluster.at("headGroupSpec"), *workers):
            yield from restart_policy_faults(group, "autoscalerOptions.version: v2")


def _auth_faults(cluster: ManifestSection) -> Faults:
    options = cluster.at("authOptions")
    if options.text("mode") != "token":
        yield from forbid_fields(options, "enableK8sTokenAuth", rule="needs mode: token")
    elif options.path_if_true("enableK8sTokenAuth"):
        yield from _ray_version_faults(cluster, (2, 55), "enableK8sTokenAuth")
        yield from forbid_fields(options, "secretName", rule="must not be set beside enableK8sTokenAuth")
    else:
        yield from _ray_version_faults(cluster, (2, 52), "authOptions.mode: token")


def _network_policy_faults(cluster: ManifestSection) -> Faults:
    policy = cluster.at("networkPolicy")
    mode = policy.text("mode")
    if unused := {"DenyAllEgress": "ingressRules", "DenyAllIngress": "egressRules"}.get(mode):
        for rules in (policy.at("head"), policy.at("worker"), *policy.items_of("workerGroups")):
            yield from forbid_fields(rules, unused, rule=f"not supported with mode: {mode}")
    for rules in policy.items_of("workerGroups"):
        yield from require_one_of(rules, "groupName", *_group_names(cluster))
    for group in cluster.items_of("workerGroupSpecs"):
        yield from optional_name_faults(
            path_of(group, "groupName"), group.text("groupName"), names.dns_label_errors
        )


def restart_policy_faults(group: ManifestSection, setting: str) -> Faults:
    """Yield an error if the Pods of `group` restart, which `setting` does not allow."""
    pod = group.at("template", "spec")
    if pod.text("restartPolicy") not in ("", "Never"):
        yield refuse_value(pod, "restartPolicy", f"must be Never or unset with {setting}")


def _ray_version_faults(cluster: ManifestSection, least: tuple[int, int], setting: str) -> Faults:
    version = _VERSION.match(cluster.text("rayVersion"))
    if version is None or (int(version[1]), int(version[2])) < least:
        yield refuse_value(cluster, "rayVersion", f"must be {least[0]}.{least[1]}.0 or later for {setting}")


def _forbid_variables(container: ManifestSection, *variables: str, rule: str) -> Faults:
    return [
        refuse_value(each, "name", rule)
        for each in container.items_of("env")
        if each.text("name") in variables
    ]


def _enables_v2_by_variable(cluster: ManifestSection) -> bool:
    variables = _head_container(cluster).items_of("env")
    values = (each.text("value") for each in variables if each.text("name") == _AUTOSCALER_V2)
    return next(values, "") in ("1", "true")


def _group_names(cluster: ManifestSection) -> list[str]:
    return [group.text("groupName") for group in cluster.items_of("workerGroupSpecs")]


def _head_pod(cluster: ManifestSection) -> ManifestSection:
    return cluster.at("headGroupSpec", "template", "spec")


def _head_container(cluster: ManifestSection) -> ManifestSection:
    return next(iter(_head_pod(cluster).items_of("containers")), ManifestSection({}))
