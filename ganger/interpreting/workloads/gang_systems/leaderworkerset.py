"""LeaderWorkerSet without another scheduler."""

from ganger.interpreting.workloads.gang_systems.adapter import (
    ForeignGang,
    GangSystemAdapter,
    gang_size_annotation,
)
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedPod


class LeaderWorkerSet(GangSystemAdapter):
    """Reads each group of a LeaderWorkerSet (a leader and its workers) as a gang, from Pod labels.

    Only a gang scheduler such as Volcano starts the Pods together, and then they have a PodGroup too. A group
    has the name of its leader Pod: `serve-0` is the first group of `serve`.
    """

    system = "LeaderWorkerSet"
    schedules = False
    minimum_is_size = True

    def gang_name_of(self, pod: TrimmedPod) -> str | None:
        """Return `NAME-INDEX` from the Pod's labels for the set's name and the group's index, or None."""
        labels = pod.metadata.labels or {}
        name = labels.get("leaderworkerset.sigs.k8s.io/name")
        index = labels.get("leaderworkerset.sigs.k8s.io/group-index")
        return f"{name}-{index}" if name and index else None

    def gang_implied_by(self, pod: TrimmedPod) -> ForeignGang | None:
        """Return a gang with the size in the Pod's annotation; None if that is no number."""
        size = gang_size_annotation(pod, "leaderworkerset.sigs.k8s.io/size")
        return ForeignGang(size) if size else None
