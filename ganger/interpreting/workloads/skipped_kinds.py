"""Finds the manifests that do not affect scheduling, such as a Helm chart's Services and ConfigMaps."""

from typing import Any, Final

from ganger.domain.kube.kinds import KINDS

POD_CHANGING_KINDS: Final = frozenset({"LimitRange", "ResourceQuota", "RuntimeClass"})
"""Skipped kinds by which a cluster changes or refuses Pods before they are scheduled."""

_SKIPPED_CORE_KINDS: Final = POD_CHANGING_KINDS | {
    "ConfigMap",
    "Endpoints",
    "Event",
    "PodTemplate",
    "Secret",
    "Service",
    "ServiceAccount",
}

_SUPPORTED_KINDS: Final = frozenset(kind.name.lower() for kind in KINDS)

_WORKLOAD_GROUPS: Final = frozenset({"apps", "batch"})

_SUPPORTED_GROUPS: Final = frozenset(kind.group for kind in KINDS) - {""}

_KINDS_WITHOUT_PODS: Final = frozenset(
    {"CustomResourceDefinition", "ExternalSecret", "HorizontalPodAutoscaler", "SealedSecret", "RuntimeClass"}
)

_POD_FIELD_NAMES: Final = frozenset(
    {"containers", "image", "podTemplate", "replicas", "replicatedJobs", "runtimeRef", "template"}
)


def is_skipped_kind(manifest: dict[str, Any]) -> bool:
    """Return whether `manifest` is of a kind that ganger does not support, and that creates no Pods.

    A misspelt kind is not skipped, so that the user gets an error. For a custom resource, the kind's name and
    the spec's fields decide whether it may create Pods.
    """
    kind, api_version = manifest.get("kind"), manifest.get("apiVersion")
    if not isinstance(kind, str) or not isinstance(api_version, str) or kind.lower() in _SUPPORTED_KINDS:
        return False
    group = api_version.rpartition("/")[0]
    if not group:
        return kind in _SKIPPED_CORE_KINDS
    if kind in _KINDS_WITHOUT_PODS:
        return True
    if (
        group in _WORKLOAD_GROUPS
        or group in _SUPPORTED_GROUPS
        or kind.endswith(("Job", "JobSet", "Run", "Workflow"))
    ):
        return False
    return not _has_pod_fields(manifest.get("spec"))


def _has_pod_fields(value: Any) -> bool:
    if isinstance(value, dict):
        return not _POD_FIELD_NAMES.isdisjoint(value) or any(map(_has_pod_fields, value.values()))
    return isinstance(value, list) and any(map(_has_pod_fields, value))
