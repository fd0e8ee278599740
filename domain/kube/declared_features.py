"""The features that a Pod needs of its node, which a kubelet lists in `status.declaredFeatures`.

Source: Kubernetes 1.37, component-helpers/nodedeclaredfeatures, InferForScheduling of each feature.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

RESTART_ALL_ACTION: Final = "RestartAllContainers"

RESTART_ALL: Final = "RestartAllContainersOnContainerExits"
USERS_ON_HOST_NETWORK: Final = "UserNamespacesHostNetworkSupport"
BIND_MOUNT_OPTIONS: Final = "VolumeBindMountOptions"

SETTING_BY_FEATURE: Final = {
    RESTART_ALL: f"restart rule {RESTART_ALL_ACTION}",
    USERS_ON_HOST_NETWORK: "hostNetwork with hostUsers: false",
    BIND_MOUNT_OPTIONS: "volume mount with bindMountOptions",
}
"""For each feature, what a Pod that needs it has."""


def needed_features(spec: Mapping[str, Any], containers: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Yield the features that a Pod with this spec and these containers needs, sorted."""
    if any(rule.get("action") == RESTART_ALL_ACTION for rule in _items(containers, "restartPolicyRules")):
        yield RESTART_ALL
    if spec.get("hostNetwork") and spec.get("hostUsers") is False:
        yield USERS_ON_HOST_NETWORK
    if any(mount.get("bindMountOptions") for mount in _items(containers, "volumeMounts")):
        yield BIND_MOUNT_OPTIONS


def _items(containers: Sequence[Mapping[str, Any]], field: str) -> Iterator[Mapping[str, Any]]:
    """Yield the objects in a list of each container. Releases have stored any value there."""
    for container in containers:
        if isinstance(items := container.get(field), list):
            yield from (each for each in items if isinstance(each, dict))
