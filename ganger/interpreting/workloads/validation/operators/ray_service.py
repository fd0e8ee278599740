"""Validates a RayService. Source: KubeRay 1.7, its CRD and utils/validation.go."""

from typing import Final

from ganger.domain.kube.times import parse_duration_nanos
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.validation.operators import ray_cluster
from ganger.interpreting.workloads.validation.operators.field_checks import (
    INTEGER,
    NOT_NEGATIVE,
    POSITIVE,
    Schema,
    forbid_fields,
    refuse_value,
    require_fields,
    require_one_of,
    schema_faults,
    yaml_text_faults,
)

SPEC: Final[Schema] = {
    "deploymentUnhealthySecondThreshold": INTEGER,
    "excludeHeadPodFromServeSvc": bool,
    "rayClusterConfig": ray_cluster.SPEC,
    "rayClusterDeletionDelaySeconds": NOT_NEGATIVE,
    "serveConfigV2": str,
    "serveService": dict,
    "serviceUnhealthySecondThreshold": INTEGER,
    "upgradeStrategy": {
        "clusterUpgradeOptions": {
            "gatewayClassName": str,
            "intervalSeconds": INTEGER,
            "maxSurgePercent": INTEGER,
            "stepSizePercent": INTEGER,
        },
        "type": str,
    },
}
_INCREMENTAL: Final = "NewClusterWithIncrementalUpgrade"
_INCREMENTAL_OPTIONS: Final[Schema] = {
    "intervalSeconds": POSITIVE,
    "maxSurgePercent": range(101),
    "stepSizePercent": range(101),
}
_TIMEOUT: Final = "ray.io/initializing-timeout"


def controller_faults(job: ManifestSection) -> Faults:
    spec = job.at("spec")
    cluster = ray_cluster.cluster_of(job)
    yield from require_fields(cluster, "headGroupSpec")
    yield from ray_cluster.cluster_owner_faults(job)
    of_service = cluster.at("headGroupSpec", "headService", "metadata")
    yield from forbid_fields(of_service, "name", rule="not supported in a RayService")
    yield from _upgrade_faults(spec.at("upgradeStrategy"), cluster)
    yield from yaml_text_faults(spec, "serveConfigV2")
    annotations = job.at("metadata", "annotations")
    if timeout := annotations.text(_TIMEOUT):
        nanos = parse_duration_nanos(f"{timeout}s" if timeout.removeprefix("+").isdecimal() else timeout)
        if nanos is None or nanos <= 0:
            yield refuse_value(annotations, _TIMEOUT, "must be a positive duration, such as 5m or 300")


def _upgrade_faults(strategy: ManifestSection, cluster: ManifestSection) -> Faults:
    yield from require_one_of(strategy, "type", "NewCluster", _INCREMENTAL, "None")
    options = strategy.at("clusterUpgradeOptions")
    is_incremental = strategy.text("type") == _INCREMENTAL
    if is_incremental or "clusterUpgradeOptions" in strategy.fields:
        yield from require_fields(options, "gatewayClassName", "intervalSeconds", "stepSizePercent")
    if not is_incremental:
        return
    if not ray_cluster.is_autoscaled(cluster):
        yield refuse_value(strategy, "type", "needs enableInTreeAutoscaling: true")
    yield from schema_faults(options.fields, _INCREMENTAL_OPTIONS, options.path)
    if options.fields.get("stepSizePercent", 0) > (surge := options.fields.get("maxSurgePercent", 100)):
        yield refuse_value(options, "stepSizePercent", f"must not be greater than maxSurgePercent ({surge})")
