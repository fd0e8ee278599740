"""The plugin Coscheduling of scheduler-plugins, which Kubeflow Trainer uses, too."""

import re
from typing import Any

import msgspec

from ganger.interpreting.workloads.gang_systems.adapter import ForeignGang, GangSystemAdapter
from ganger.interpreting.workloads.trimming.trimmed_objects import Trimmed, TrimmedMetadata, TrimmedPod


class _CoschedulingSpec(Trimmed):
    min_member: int = 1


class _CoschedulingPodGroup(Trimmed):
    spec: _CoschedulingSpec = msgspec.field(default_factory=_CoschedulingSpec)


class Coscheduling(GangSystemAdapter):
    """The adapter for Coscheduling's PodGroups, which have `minMember` and which Pods join by a label.

    Its scheduler reports only on the Pods. Once one Pod of a gang fits nowhere, it rejects the others with a
    message that gives no cause.
    """

    system = "coscheduling"
    kinds = frozenset({("scheduling.x-k8s.io", "PodGroup")})
    form = _CoschedulingPodGroup
    schedulers = frozenset({"scheduler-plugins-scheduler"})
    vague = re.compile(r"\d (optimistic rejection in PostFilter|rejection in Unreserve)\b")

    def parse_gang(self, metadata: TrimmedMetadata, body: dict[str, Any]) -> ForeignGang:
        return ForeignGang(msgspec.convert(body, _CoschedulingPodGroup).spec.min_member)

    def gang_name_of(self, pod: TrimmedPod) -> str | None:
        return (pod.metadata.labels or {}).get("scheduling.x-k8s.io/pod-group")
