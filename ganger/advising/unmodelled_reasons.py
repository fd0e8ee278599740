"""Finds the reasons in kube-scheduler's messages that ganger does not model."""

import re
from collections.abc import Iterable, Iterator, Sequence

from ganger.advising.unread_kinds import needs_devices, unread_kinds_needed_by
from ganger.domain.kube.kinds import (
    CSI_DRIVER,
    CSI_NODE,
    CSI_STORAGE_CAPACITY,
    DEVICE_KINDS,
    VOLUME_ATTACHMENT,
    VOLUME_KINDS,
    Kind,
)
from ganger.domain.kube.resources import PODS, insufficient_text
from ganger.domain.nodes.plugins import inter_pod_affinity, node_ports, pod_topology_spread
from ganger.domain.nodes.plugins.claims import (
    dynamic_resources,
    node_volume_limits,
    volume_binding,
    volume_restrictions,
    volume_zone,
)
from ganger.domain.nodes.plugins.node_declared_features import NodeDeclaredFeatures
from ganger.domain.nodes.plugins.registry import NODE_FILTERS
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import never_read_kinds
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.describing.rejection_reasons import (
    REASONS_PREFIX,
    parse_reason_counts,
    to_kube_scheduler_format,
)
from ganger.interpreting.workloads.controllers.unlisted_capacity import (
    allocatable_resource_names,
    scheduler_resource_pairs,
)

_LATE_PLUGIN_FAILURE = re.compile(r'running (?:Reserve|Permit|PreBind|Bind) plugin "[^"]*"')
"""The scheduler has found a node too, and a later step has failed."""

_EXTENDER_FAILURE = re.compile(r"\bextender\b|^(?:Post|Failed) .*https?://", re.IGNORECASE)
"""The call of a scheduler extender has failed."""

_FEATURES_REASON = NodeDeclaredFeatures.reason
"""ganger can check it only if the log shows the features, which older records do not."""

_JUDGED_PREFIXES = (
    *(plugin.reason.removesuffix("(s)") for plugin in NODE_FILTERS if plugin.reason != _FEATURES_REASON),
    *(plugin.conflict for plugin in NODE_FILTERS if plugin.conflict),
    node_ports.REASON,
    pod_topology_spread.REASON,
    inter_pod_affinity.AFFINITY_UNMET,
    inter_pod_affinity.ANTI_AFFINITY_UNMET,
    inter_pod_affinity.EXISTING_ANTI_AFFINITY,
    insufficient_text(PODS),
    insufficient_text(""),
    "node(s) didn't satisfy plugin",
    "node(s) had taint",
    "node(s) didn't match node selector",
    "optimistic rejection in",
    "rejection in",
    "Preemption is not helpful",
    "No preemption victims found",
)
"""The beginnings of reasons that ganger judges, too, or that name no cause.

The latter are those of older schedulers, rejections of a whole gang, and results of preemption.
"""

_CLAIM_PREFIX = 'persistentvolumeclaim "'
_CLAIM_NOT_FOUND = re.compile(rf'{_CLAIM_PREFIX}[^"]*" not found')

_VOLUME_REASONS = (
    volume_binding.UNBOUND_IMMEDIATE,
    volume_binding.OUT_OF_REACH,
    volume_binding.NO_VOLUME,
    volume_binding.NO_STORAGE,
    volume_restrictions.CLAIM_IN_USE,
    volume_zone.OTHER_ZONE,
    "node(s) had volume node affinity conflict",
    _CLAIM_PREFIX,
)
"""The limit of a node is not among them: kube-scheduler also counts in-tree disks, and ganger does not."""

_DEVICE_REASONS = (
    dynamic_resources.CANNOT_ALLOCATE,
    dynamic_resources.NOT_AVAILABLE,
    dynamic_resources.INVALID_POOLS,
)

_KAI_REASONS = (
    "node is unschedulable",
    *(f"node(s) didn't have enough resources{each}" for each in ("", ": GPUs", ": GPU memory")),
)

_KINDS_BY_REASON = {
    node_volume_limits.TOO_MANY_VOLUMES: (CSI_NODE, VOLUME_ATTACHMENT),
    volume_binding.NO_STORAGE: (CSI_DRIVER, CSI_STORAGE_CAPACITY),
    "CSI driver is not installed": (CSI_DRIVER, CSI_NODE),
}
"""Many clusters have no object of these kinds. Only the reason of a scheduler shows that they are missing."""


def unmodelled_reasons_for_pods(
    state: State, pods: Sequence[Pod], messages: Iterable[str]
) -> tuple[str, ...]:
    """Return the reasons in `messages` that ganger cannot check for `pods` with the objects it read."""
    unread, judged = set(unread_kinds_needed_by(state, pods)), list[str]()
    if unread.isdisjoint(VOLUME_KINDS) and any(pod.spec.volumes is not None for pod in pods):
        judged += _VOLUME_REASONS
    if unread.isdisjoint(DEVICE_KINDS) and any(needs_devices(state, pod) for pod in pods):
        judged += _DEVICE_REASONS
    if any(pod.spec.shape.features for pod in pods) and all(
        state.nodes.facts(name).features is not None for name in state.node_records
    ):
        judged.append(_FEATURES_REASON)
    return tuple(
        reason
        for reason in unmodelled_reasons(messages)
        if unread_kinds_for_reason(state, reason) or not any(text in reason for text in judged)
    )


def extender_managed_resources(state: State, pods: Sequence[Pod], messages: Sequence[str]) -> tuple[str, ...]:
    """Return the Pods' extended resources that a scheduler extender appears to manage.

    NodeResourcesFit skips such resources. One qualifies if no node lists it, the scheduler does not call it
    insufficient, and there is evidence: the scheduler has bound Pods that request it, reports an extender
    failure, or gives a custom reason while nodes list other resources of the same vendor.
    """
    requested = {
        name for spec in {pod.spec for pod in pods} for name, _ in spec.shape.requests if "/" in name
    }
    listed = allocatable_resource_names(state) if requested else frozenset()
    vendors, reasons = {name.partition("/")[0] for name in listed}, unmodelled_reasons(messages)
    has_own_reason = CauseKind.PLUGIN in map(classify_reason, reasons)
    return tuple(
        name
        for name in sorted(requested - listed)
        if state.devices.class_for_extended_resource(name) is None
        and not any(insufficient_text(name) in each for each in messages)
        if (has_own_reason and name.partition("/")[0] in vendors)
        or any(map(_EXTENDER_FAILURE.search, reasons))
        or (pods[0].spec.scheduler, name) in scheduler_resource_pairs(state)
    )


def are_known_scheduler_phrases(reasons: Iterable[str]) -> bool:
    """Return whether each reason is a fixed kube-scheduler phrase with a count, rather than free text."""
    return all(
        each.lstrip("0123456789 ") in (*_VOLUME_REASONS, *_DEVICE_REASONS, *_KINDS_BY_REASON)
        for each in reasons
    )


def sanitized_reasons(message: str, pods: Sequence[Pod]) -> list[str]:
    """Extract the reasons from a scheduler message, such as `2 Insufficient nvidia.com/gpu`.

    Each is cut to kube-scheduler's fixed phrase, since other words could name another tenant's objects. The
    list is empty if any reason is unknown.
    """
    requested = {name for spec in {pod.spec for pod in pods} for name, _ in spec.shape.requests}
    phrases = {
        *_JUDGED_PREFIXES,
        _FEATURES_REASON,
        *_VOLUME_REASONS,
        *_DEVICE_REASONS,
        *_KINDS_BY_REASON,
        *_KAI_REASONS,
        *map(insufficient_text, requested),
    }
    phrases -= {insufficient_text(""), _CLAIM_PREFIX}
    sanitized = []
    for count, reason in parse_reason_counts(to_kube_scheduler_format(message)):
        if _CLAIM_NOT_FOUND.fullmatch(reason):
            sanitized.append("persistentvolumeclaim not found")
        elif phrase := max(filter(reason.startswith, phrases), key=len, default=""):
            sanitized.append(count + phrase)
        else:
            return []
    return sanitized


def unread_kinds_for_reason(state: State, reason: str) -> list[Kind]:
    """Return the kinds of objects that a scheduler's reason refers to, but that ganger never read."""
    return [
        kind
        for text, kinds in _KINDS_BY_REASON.items()
        if text in reason
        for kind in never_read_kinds(state, *kinds)
    ]


def unmodelled_reasons(messages: Iterable[str]) -> tuple[str, ...]:
    """Return the distinct reasons in scheduler messages that Nodes and Pods alone cannot explain.

    Example: `2 node(s) didn't match PersistentVolume's node affinity`.
    """
    return tuple(dict.fromkeys(reason for message in messages for reason in _unmodelled_reasons_in(message)))


def _unmodelled_reasons_in(message: str) -> Iterator[str]:
    if step := _LATE_PLUGIN_FAILURE.search(message):
        yield f"{step[0]} failed"
    if REASONS_PREFIX not in message and _EXTENDER_FAILURE.search(message):
        yield "a scheduler extender failed"
    yield from (
        count + reason
        for count, reason in parse_reason_counts(message)
        if not reason.startswith(_JUDGED_PREFIXES)
    )


def classify_reason(reason: str) -> CauseKind:
    """Classify a reason of kube-scheduler: volumes, resource claims, or another plugin."""
    text = reason.lower()
    if any(word in text for word in ("volume", "pvc", "storage")):
        return CauseKind.VOLUMES
    return CauseKind.RESOURCE_CLAIMS if "claim" in text or "dynamicresources" in text else CauseKind.PLUGIN
