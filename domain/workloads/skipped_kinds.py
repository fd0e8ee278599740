"""Which manifests do not matter for scheduling, such as the Services and ConfigMaps of a Helm chart."""

from typing import Any, Final

from ganger.domain.kube.kinds import KINDS

CHANGE_PODS: Final = frozenset({"LimitRange", "ResourceQuota", "RuntimeClass"})
"""Skipped kinds by which a cluster changes or refuses Pods before they are scheduled."""

_OF_CORE: Final = CHANGE_PODS | {
    "ConfigMap",
    "Endpoints",
    "Event",
    "PodTemplate",
    "Secret",
    "Service",
    "ServiceAccount",
}

_TAKEN: Final = frozenset(kind.name.lower() for kind in KINDS)

_OF_PODS: Final = frozenset({"apps", "batch"})

_OF_TAKEN: Final = frozenset(kind.group for kind in KINDS) - {""}

_WITHOUT_PODS: Final = frozenset(
    {"CustomResourceDefinition", "ExternalSecret", "HorizontalPodAutoscaler", "SealedSecret", "RuntimeClass"}
)

_SIGNS_OF_PODS: Final = frozenset(
    {"containers", "image", "podTemplate", "replicas", "replicatedJobs", "runtimeRef", "template"}
)


def is_skipped(manifest: dict[str, Any]) -> bool:
    """Whether `manifest` is of a kind that ganger does not take, and that makes no Pods.

    A misspelt kind is not skipped, so that it is refused. A custom resource is judged by its name and fields.
    """
    kind, api_version = manifest.get("kind"), manifest.get("apiVersion")
    if not isinstance(kind, str) or not isinstance(api_version, str) or kind.lower() in _TAKEN:
        return False
    group = api_version.rpartition("/")[0]
    if not group:
        return kind in _OF_CORE
    if kind in _WITHOUT_PODS:
        return True
    if group in _OF_PODS or group in _OF_TAKEN or kind.endswith(("Job", "JobSet", "Run", "Workflow")):
        return False
    return not _describes_pods(manifest.get("spec"))


def _describes_pods(value: Any) -> bool:
    if isinstance(value, dict):
        return not _SIGNS_OF_PODS.isdisjoint(value) or any(map(_describes_pods, value.values()))
    return isinstance(value, list) and any(map(_describes_pods, value))
