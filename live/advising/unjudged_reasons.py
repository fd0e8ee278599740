"""Reasons in the messages of kube-scheduler that are about things ganger does not judge."""

from collections.abc import Iterable, Iterator

from ganger.domain.explaining.explanation import CauseKind
from ganger.domain.kube.resources import PODS, shortage
from ganger.domain.nodes.plugins import inter_pod_affinity, node_ports, pod_topology_spread
from ganger.domain.nodes.plugins.registry import NODE_FILTERS

_BEFORE_REASONS = "nodes are available: "

_JUDGED = (
    *(plugin.reason.removesuffix("(s)") for plugin in NODE_FILTERS),
    *(plugin.conflict for plugin in NODE_FILTERS if plugin.conflict),
    node_ports.REASON,
    pod_topology_spread.REASON,
    inter_pod_affinity.FAR,
    inter_pod_affinity.AVOIDED,
    inter_pod_affinity.REPELLED,
    shortage(PODS),
    shortage(""),
    "node(s) didn't satisfy plugin",
    "node(s) had taint",
    "node(s) didn't match node selector",
    "optimistic rejection in",
    "rejection in",
    "Preemption is not helpful",
    "No preemption victims found",
)
"""How the reasons begin that ganger judges, too, or that name no cause: those of older schedulers, rejections
of a whole gang, and what preemption found."""


def unjudged_reasons(messages: Iterable[str]) -> tuple[str, ...]:
    """The reasons in `messages` that ganger does not judge, with their counts, each once.

    Example: `2 node(s) didn't match PersistentVolume's node affinity`.
    """
    return tuple(dict.fromkeys(reason for message in messages for reason in _unjudged(message)))


def _unjudged(message: str) -> Iterator[str]:
    _, found, rest = message.partition(_BEFORE_REASONS)
    if not found:
        return
    for item in rest.partition(". ")[0].removesuffix(".").split(", "):
        count, _, reason = item.partition(" ")
        if not (reason if count.isdecimal() else item).startswith(_JUDGED):
            yield item


def kind_of_reason(reason: str) -> CauseKind:
    """What a reason of kube-scheduler is about: volumes, resource claims, or something else."""
    text = reason.lower()
    if any(word in text for word in ("volume", "pvc", "storage")):
        return CauseKind.VOLUMES
    return CauseKind.RESOURCE_CLAIMS if "claim" in text else CauseKind.PLUGIN
