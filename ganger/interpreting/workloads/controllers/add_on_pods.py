"""Tells the Pods of an installed add-on from users' Pods. Any user can name a Pod after an add-on.

Source: the Helm charts of Cluster Autoscaler, Karpenter and HAMi.
"""

import re
from collections.abc import Iterable
from typing import Final

from ganger.domain.objects import Pod
from ganger.domain.state.state import State

_APP_LABELS: Final = ("app.kubernetes.io/name", "app.kubernetes.io/component", "app", "k8s-app")
_CLOUD_PREFIX: Final = re.compile("^(?:aws|azure|clusterapi|gce|magnum)-")
"""The chart of Cluster Autoscaler begins the application's name with the cloud provider."""
_SYSTEM_PRIORITY: Final = 2_000_000_000


def pods_with_key_like(state: State, programs: re.Pattern[str]) -> list[Pod]:
    """Return the Pods with one of `programs` in their namespace or name. It is quick among many Pods."""
    return [state.pods[key] for key in filter(programs.search, state.pods)]


def is_add_on_pod(
    programs: re.Pattern[str], name: str, namespace: str, labels: Iterable[tuple[str, str]], priority: int
) -> bool:
    """Whether a Pod has the name of one of `programs`, and also its namespace, its priority or its label."""
    if (program := programs.search(name)) is None:
        return False
    if namespace in ("kube-system", program[0]) or priority >= _SYSTEM_PRIORITY:
        return True
    return any(key in _APP_LABELS and _CLOUD_PREFIX.sub("", value) == program[0] for key, value in labels)
