"""Deletion: which objects are deleted at once, and which ones stay for some time.

A Pod on a node has a grace period, after which the kubelet ends it. Finalizers block any deletion. A PodGroup
stays while unfinished Pods refer to it, a CompositePodGroup while it has children. Source: k8s.io/apiserver,
registry/rest; Kubernetes 1.37, podgroupprotection; KEP-6012.
"""

from collections.abc import Mapping
from typing import Any

import msgspec

from ganger.domain.kube.kinds import (
    COMPOSITE_POD_GROUP,
    POD,
    POD_GROUP,
    PRIORITY_CLASS,
    Kind,
    not_found_error,
)
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.domain.objects import TERMINAL_PHASES
from ganger.interpreting.admission.admit import AdmissionView
from ganger.interpreting.admission.faults import forbidden_error
from ganger.interpreting.admission.groups import PROTECTION_FINALIZER
from ganger.interpreting.admission.pods import DEFAULT_GRACE_SECONDS
from ganger.interpreting.admission.priority import SYSTEM_CLASSES


class Removal(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a delete request.

    `object` is None if the object is gone. Otherwise it is the terminating object, with a grace period of
    `grace` seconds. `changed` is False if the object was already terminating and the request had no effect.
    """

    kind: Kind
    key: str
    object: dict[str, Any] | None
    grace: int = 0
    changed: bool = True


def delete(world: AdmissionView, kind: Kind, key: str, *, now: int, grace: int | None = None) -> Removal:
    """Delete an object as a user does, with `grace` seconds or its default grace period.

    Raises NotFound, or Forbidden for a PriorityClass that every cluster has.
    """
    name = key.rpartition("/")[2]
    if kind is PRIORITY_CLASS and name in SYSTEM_CLASSES:
        raise forbidden_error(kind, name, "this is a system priority class and cannot be deleted")
    stored = world.get(kind.name, key)
    if stored is None:
        raise not_found_error(kind, name)
    seconds = _grace_seconds(kind, stored, grace)
    metadata = stored["metadata"]
    if metadata.get("deletionTimestamp") is not None:
        return _handle_repeated_delete(world, kind, key, stored, seconds)
    left = _remaining_finalizers(world, kind, key, metadata.get("finalizers") or [])
    if seconds == 0 and not left and not _is_composite_with_children(world, kind, key):
        return Removal(kind=kind, key=key, object=None)
    marked = _with_finalizers(stored, left)
    marked["metadata"]["deletionTimestamp"] = rfc3339(now + seconds * SECOND)
    marked["metadata"]["deletionGracePeriodSeconds"] = seconds
    if "generation" in metadata:
        marked["metadata"]["generation"] += 1
    return Removal(kind=kind, key=key, object=marked, grace=seconds)


def finish_group_deletion(world: AdmissionView, kind: Kind, key: str) -> Removal | None:
    """Continue the deletion of a terminating group, after one of its Pods ended or a child was deleted.

    Returns None if nothing changes: the group is not terminating, or its deletion is still blocked.
    """
    stored = world.get(kind.name, key)
    if stored is None or stored["metadata"].get("deletionTimestamp") is None:
        return None
    finalizers = stored["metadata"].get("finalizers") or []
    left = _remaining_finalizers(world, kind, key, finalizers)
    if not left and not _is_composite_with_children(world, kind, key):
        return Removal(kind=kind, key=key, object=None)
    if left == finalizers:
        return None
    return Removal(kind=kind, key=key, object=_with_finalizers(stored, left))


def finish_pod_deletion(world: AdmissionView, key: str) -> Removal:
    """Delete a Pod whose deletion the kubelet has completed, unless it has finalizers. Raises NotFound."""
    return delete(world, POD, key, now=0, grace=0)


def _handle_repeated_delete(
    world: AdmissionView, kind: Kind, key: str, stored: Mapping[str, Any], seconds: int
) -> Removal:
    """Handle a repeated delete request, which can only shorten the grace period."""
    metadata = stored["metadata"]
    before = metadata.get("deletionGracePeriodSeconds") or 0
    finalizers = metadata.get("finalizers") or []
    left = _remaining_finalizers(world, kind, key, finalizers)
    if seconds == 0 and not left and not _is_composite_with_children(world, kind, key):
        return Removal(kind=kind, key=key, object=None)
    marked = _with_finalizers(stored, left)
    if seconds < before:
        requested = parse_rfc3339(metadata["deletionTimestamp"]) - before * SECOND
        marked["metadata"]["deletionTimestamp"] = rfc3339(requested + seconds * SECOND)
        marked["metadata"]["deletionGracePeriodSeconds"] = seconds
    changed = seconds < before or left != finalizers
    return Removal(kind=kind, key=key, object=marked, grace=min(seconds, before), changed=changed)


def _grace_seconds(kind: Kind, stored: Mapping[str, Any], requested: int | None) -> int:
    """Return the deletion grace period in seconds; 0 for anything but an unfinished Pod on a node."""
    spec = stored.get("spec") or {}
    ended = (stored.get("status") or {}).get("phase") in TERMINAL_PHASES
    if kind is not POD or not spec.get("nodeName") or ended:
        return 0
    seconds = (
        spec.get("terminationGracePeriodSeconds", DEFAULT_GRACE_SECONDS) if requested is None else requested
    )
    return seconds if seconds >= 0 else 1


def _remaining_finalizers(world: AdmissionView, kind: Kind, key: str, finalizers: list[str]) -> list[str]:
    """Return the finalizers, minus the PodGroup protection finalizer if the group has no active Pods."""
    if kind is not POD_GROUP or PROTECTION_FINALIZER not in finalizers or world.has_active_pods(key):
        return finalizers
    return [finalizer for finalizer in finalizers if finalizer != PROTECTION_FINALIZER]


def _is_composite_with_children(world: AdmissionView, kind: Kind, key: str) -> bool:
    return kind is COMPOSITE_POD_GROUP and world.has_child_groups(key)


def _with_finalizers(stored: Mapping[str, Any], finalizers: list[str]) -> dict[str, Any]:
    """Return a copy of the object with these finalizers. Only the copy's metadata is safe to mutate."""
    copied = {**stored, "metadata": dict(stored["metadata"])}
    if finalizers:
        copied["metadata"]["finalizers"] = finalizers
    else:
        copied["metadata"].pop("finalizers", None)
    return copied
