"""LeaderWorkerSet without another scheduler."""

from ganger.domain.workloads.foreign.adapter import Adapter, ForeignGang, size_in
from ganger.domain.workloads.kept.kept_objects import KeptPod


class LeaderWorkerSet(Adapter):
    """A leader and its workers, known by their labels alone.

    Nothing starts them together: that is for Volcano or another scheduler, which then has a group of its own.
    A group is called as its leader is: `serve-0` is the first one of `serve`.
    """

    system = "LeaderWorkerSet"
    schedules = False
    minimum_is_size = True

    def gang_of(self, pod: KeptPod) -> str | None:
        """What the labels say, which also have a key of the group, a hash."""
        labels = pod.metadata.labels or {}
        name = labels.get("leaderworkerset.sigs.k8s.io/name")
        index = labels.get("leaderworkerset.sigs.k8s.io/group-index")
        return f"{name}-{index}" if name and index else None

    def implied_by(self, pod: KeptPod) -> ForeignGang | None:
        """The group of the Pod, with as many as the annotation says; None if that is no number."""
        size = size_in(pod, "leaderworkerset.sigs.k8s.io/size")
        return ForeignGang(size) if size else None
