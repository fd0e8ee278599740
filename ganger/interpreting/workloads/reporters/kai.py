"""KAI's reports that a Queue gates a gang, and of an eviction: an annotated Event of the PodGroup."""

from typing import Final

KAI_SCHEDULER: Final = "kai-scheduler"
EVICT: Final = "Evict"
EVICTION_ANNOTATIONS: Final = {
    "evictor-action-type": "action",
    "evictor-pod-group-name": "name",
    "evictor-pod-group-namespace": "namespace",
}
"""With the field that each has in the `eviction` of a stored Event."""

_OF_QUEUES: Final = frozenset({"NonPreemptibleOverQuota", "OverLimit", "QueueDoesNotExist"})


def is_gated_by_queue(reasons: str) -> bool:
    """Whether KAI's reasons say that a gang's Queue is over quota or missing (scheduling/v2alpha2)."""
    return not _OF_QUEUES.isdisjoint(reasons.split(", "))
