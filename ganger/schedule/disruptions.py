"""Distinguishes ganger's own preemptions from the disruptions that it only observes.

Drains, kubelets, the taint manager and other schedulers set DisruptionTarget too, and a `podFailurePolicy`
reads it. The State shows the newest such condition, from any source, so it does not prove a decision.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from ganger.domain.kube.messages import PREEMPTED
from ganger.domain.objects import DISRUPTION_TARGET, Pod
from ganger.schedule.status_patches import find_condition


def awaits_eviction(pod: Pod) -> bool:
    """Whether the scheduler has decided to evict the Pod, but its deletion has not been observed yet."""
    return pod.deletion is not None and not pod.deletion_observed


def is_own_preemption(reason: str, message: str, schedulers: Sequence[str]) -> bool:
    """Whether a condition is from a preemption by one of `schedulers`, whose name begins its message."""
    return reason == PREEMPTED and message.partition(": ")[0] in schedulers


def has_disruption_target(manifest: Mapping[str, Any]) -> bool:
    """Whether `manifest` has the condition DisruptionTarget with the status True."""
    return find_condition(manifest, DISRUPTION_TARGET).get("status") == "True"


def is_disrupted_by_others(manifest: Mapping[str, Any], schedulers: Sequence[str]) -> bool:
    condition = find_condition(manifest, DISRUPTION_TARGET)
    return has_disruption_target(manifest) and not is_own_preemption(
        condition.get("reason", ""), condition.get("message", ""), schedulers
    )
