"""Whether a node is ready."""

from collections.abc import Iterable, Mapping
from typing import Any

from ganger.domain.kube.taints import NOT_READY_TAINTS, Taint


def is_ready(conditions: Iterable[Mapping[str, Any]], taints: Iterable[Taint]) -> bool:
    """The condition Ready decides. A node without that condition is judged by its taints."""
    for condition in conditions:
        if condition.get("type") == "Ready":
            return bool(condition.get("status") == "True")
    return not any(taint.key in NOT_READY_TAINTS for taint in taints)
