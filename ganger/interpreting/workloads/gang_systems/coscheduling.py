"""The plugin Coscheduling of scheduler-plugins, which Kubeflow Trainer uses, too."""

import re
from typing import Any, Final

import msgspec

from ganger.domain.kube.quantities import canonical_quantity
from ganger.interpreting.workloads.gang_systems.adapter import ForeignGang, GangSystemAdapter
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    Quantity,
    Trimmed,
    TrimmedMetadata,
    TrimmedPod,
)

POD_GROUP_LABEL: Final = "scheduling.x-k8s.io/pod-group"
RESOURCE_GAP: Final = "resource gap"
"""The words with which Coscheduling refuses a Pod for the `minResources` of its PodGroup."""


class _CoschedulingSpec(Trimmed):
    min_member: int = 1
    min_resources: dict[str, Quantity] = msgspec.field(default_factory=dict)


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
        spec = msgspec.convert(body, _CoschedulingPodGroup).spec
        amounts = {name: canonical_quantity(str(amount)) for name, amount in spec.min_resources.items()}
        return ForeignGang(spec.min_member, min_resources=amounts)

    def gang_name_of(self, pod: TrimmedPod) -> str | None:
        return (pod.metadata.labels or {}).get(POD_GROUP_LABEL)
