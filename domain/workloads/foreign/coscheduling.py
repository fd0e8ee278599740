"""The plugin Coscheduling of scheduler-plugins, which Kubeflow Trainer uses, too."""

import re
from typing import Any

import msgspec

from ganger.domain.workloads.foreign.adapter import Adapter, ForeignGang
from ganger.domain.workloads.kept.kept_objects import Kept, KeptMetadata, KeptPod


class _CoschedulingSpec(Kept):
    min_member: int = 1


class _CoschedulingPodGroup(Kept):
    spec: _CoschedulingSpec = msgspec.field(default_factory=_CoschedulingSpec)


class Coscheduling(Adapter):
    """A PodGroup with `minMember`. Its Pods name it in a label; its scheduler speaks through them alone.

    Once one Pod of a gang fits nowhere, the others are refused with a text that does not say why.
    """

    system = "coscheduling"
    kinds = frozenset({("scheduling.x-k8s.io", "PodGroup")})
    form = _CoschedulingPodGroup
    schedulers = frozenset({"scheduler-plugins-scheduler"})
    vague = re.compile(r"\d (optimistic rejection in PostFilter|rejection in Unreserve)\b")

    def gang(self, metadata: KeptMetadata, body: dict[str, Any]) -> ForeignGang:
        """Its PodGroup."""
        return ForeignGang(msgspec.convert(body, _CoschedulingPodGroup).spec.min_member)

    def gang_of(self, pod: KeptPod) -> str | None:
        """What the label says."""
        return (pod.metadata.labels or {}).get("scheduling.x-k8s.io/pod-group")
