"""LeaderWorkerSet without another scheduler."""

from ganger.domain.workloads.gang_systems.adapter import ForeignGang, GangSystemAdapter, gang_size_annotation
from ganger.domain.workloads.trimming.trimmed_objects import TrimmedPod


class LeaderWorkerSet(GangSystemAdapter):
    """A leader and its workers, known by their labels alone.

    Nothing starts them together: that is for Volcano or another scheduler, which then has a group of its own.
    A group is called as its leader is: `serve-0` is the first one of `serve`.
    """

    system = "LeaderWorkerSet"
    schedules = False
    minimum_is_size = True

    def gang_name_of(self, pod: TrimmedPod) -> str | None:
        """Return `name-index` from the labels, and not the hash that they also have as the group's key."""
        labels = pod.metadata.labels or {}
        name = labels.get("leaderworkerset.sigs.k8s.io/name")
        index = labels.get("leaderworkerset.sigs.k8s.io/group-index")
        return f"{name}-{index}" if name and index else None

    def gang_implied_by(self, pod: TrimmedPod) -> ForeignGang | None:
        """Return a gang with the size in the Pod's annotation; None if that is no number."""
        size = gang_size_annotation(pod, "leaderworkerset.sigs.k8s.io/size")
        return ForeignGang(size) if size else None
