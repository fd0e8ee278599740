"""How KAI tells that a Queue holds a gang, and of an eviction: in an annotated Event of the PodGroup."""

from typing import Final

KAI_SCHEDULER: Final = "kai-scheduler"
EVICT: Final = "Evict"
EVICTION_ANNOTATIONS: Final = {
    "evictor-action-type": "action",
    "evictor-pod-group-name": "name",
    "evictor-pod-group-namespace": "namespace",
}
"""With the field that each has in the `eviction` of a kept Event."""

_OF_QUEUES: Final = frozenset({"NonPreemptibleOverQuota", "OverLimit", "QueueDoesNotExist"})


def is_held_by_queue(reasons: str) -> bool:
    """By the `reasons` of a verdict. Source: KAI-Scheduler, pkg/apis/scheduling/v2alpha2."""
    return not _OF_QUEUES.isdisjoint(reasons.split(", "))
