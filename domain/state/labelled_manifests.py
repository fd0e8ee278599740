"""Recognizes labelled gangs in manifests, which need not be valid."""

from collections.abc import Mapping, Sequence
from typing import Any

from ganger.domain.state.gating import GANG_NAME, LABELS_SYSTEM
from ganger.domain.state.stored_manifests import SYSTEM_ANNOTATION


def is_derived_from_labels(group: Mapping[str, Any]) -> bool:
    """Return whether ganger has made a stored PodGroup for the gang labels of Pods.

    A copy that a user has applied is an ordinary PodGroup. Admission has given it a preemption policy.
    """
    match group:
        case {"metadata": {"annotations": {**annotations}}, "spec": {**spec}}:
            return annotations.get(SYSTEM_ANNOTATION) == LABELS_SYSTEM and "preemptionPolicy" not in spec
        case _:
            return False


def gang_declared_by(manifest: Mapping[str, Any]) -> str | None:
    """Return the gang in a Pod's label; None if the Pod names a PodGroup, and for other objects."""
    match manifest:
        case {"spec": {"schedulingGroup": {"podGroupName": str()}}}:
            return None
        case {"metadata": {"labels": {**labels}}, "spec": {"containers": _}} if labels.get(GANG_NAME):
            return str(labels[GANG_NAME])
        case _:
            return None


def gang_shown_by(manifest: Mapping[str, Any]) -> str | None:
    """Return the value of the gang label that a PodGroup stands for; None for other objects."""
    if not is_derived_from_labels(manifest):
        return None
    return str(manifest["metadata"].get("name")).removesuffix(f"@{LABELS_SYSTEM}")


def groups_implied_by_pods(manifests: Sequence[Mapping[str, Any]]) -> set[int]:
    """Return the indexes of the PodGroups that only stand for the labels of Pods in `manifests`."""
    shown = {index: gang for index, each in enumerate(manifests) if (gang := gang_shown_by(each))}
    if not shown:
        return set()
    declared = {(_namespace_of(each), gang) for each in manifests if (gang := gang_declared_by(each))}
    return {index for index, gang in shown.items() if (_namespace_of(manifests[index]), gang) in declared}


def _namespace_of(manifest: Mapping[str, Any]) -> str:
    return str(manifest["metadata"].get("namespace"))
