"""KAI, the scheduler of NVIDIA and Run:ai."""

import re
from collections.abc import Iterator
from typing import Any

import msgspec

from ganger.domain.events.unchecked_names import sanitize_name
from ganger.domain.objects import TopologyDomainRequest
from ganger.interpreting.gpus.fractions import FRACTION, MEMORY
from ganger.interpreting.workloads.gang_systems.adapter import ForeignGang, GangSystemAdapter, SubGroup
from ganger.interpreting.workloads.reporters.kai import KAI_SCHEDULER
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    Trimmed,
    TrimmedCondition,
    TrimmedEvent,
    TrimmedMetadata,
    TrimmedPod,
)
from ganger.interpreting.workloads.trimming.verdicts import (
    EVENT,
    SCHEDULED,
    ReportedVerdict,
    refusal_from_event,
    repeat_count_verdict,
    verdict_from_condition,
)

KAI_GROUP = "pod-group-name"
"""The annotation in which a Pod names its PodGroup."""


class _KaiTopology(Trimmed):
    preferred_topology_level: str = ""
    required_topology_level: str | None = None
    topology: str = ""

    @property
    def preference(self) -> TopologyDomainRequest | None:
        level = self.preferred_topology_level
        return TopologyDomainRequest(level, is_required=False, topology=self.topology) if level else None


class _KaiSubGroup(Trimmed):
    min_member: int | None = None
    min_sub_group: int | None = None
    name: str = ""
    parent: str | None = None
    topology_constraint: _KaiTopology = msgspec.field(default_factory=_KaiTopology)


class _KaiSpec(_KaiSubGroup):
    priority_class_name: str = ""
    sub_groups: tuple[_KaiSubGroup, ...] = ()


class _KaiReason(Trimmed):
    message: str = ""
    reason: str = ""


class _KaiCondition(TrimmedCondition):
    reasons: tuple[_KaiReason, ...] = ()


class _KaiStatus(Trimmed):
    scheduling_conditions: tuple[_KaiCondition, ...] = ()


class _KaiPodGroup(Trimmed):
    spec: _KaiSpec = msgspec.field(default_factory=_KaiSpec)
    status: _KaiStatus = msgspec.field(default_factory=_KaiStatus)


class Kai(GangSystemAdapter):
    """Reads KAI's PodGroups, which have a `minMember` or a tree of `subGroups`.

    A Pod names its PodGroup in an annotation, and its leaf subgroup in a label.
    """

    system = "KAI"
    kinds = frozenset({("scheduling.run.ai", "PodGroup")})
    form = _KaiPodGroup
    schedulers = frozenset({KAI_SCHEDULER})
    vague = re.compile(r"^(Node-Pool '[^']*': )?\s*Unable to schedule pod(group)?[.:\s]*$")
    has_queues = True
    requests_in = (FRACTION, MEMORY)
    topology_aliases = "Topology"

    def parse_gang(self, metadata: TrimmedMetadata, body: dict[str, Any]) -> ForeignGang:
        group = msgspec.convert(body, _KaiPodGroup)
        spec = group.spec
        return ForeignGang(
            spec.min_sub_group if spec.sub_groups else spec.min_member or 1,
            verdicts=list(_verdicts_from_status(group.status)),
            priority_class=spec.priority_class_name,
            subgroups=[_parse_subgroup(metadata.name, each) for each in spec.sub_groups],
            topology_key=spec.topology_constraint.required_topology_level,
            preference=spec.topology_constraint.preference,
        )

    def gang_name_of(self, pod: TrimmedPod) -> str | None:
        """Return the PodGroup in the Pod's annotation, joined with the subgroup in its label."""
        group = (pod.metadata.annotations or {}).get(KAI_GROUP)
        subgroup = (pod.metadata.labels or {}).get("kai.scheduler/subgroup-name")
        return _subgroup_name(group, subgroup) if group and subgroup else group

    def verdict_from_event(self, event: TrimmedEvent) -> ReportedVerdict | None:
        """Parse an Event of KAI: the gang is below its minimum, or was tried so many times."""
        match event.subject_ref.kind, event.reason:
            case "PodGroup", "NotReady":
                return refusal_from_event(event, EVENT, KAI_SCHEDULER)
            case "PodGroup", "Unschedulable":
                return repeat_count_verdict(event, SCHEDULED, KAI_SCHEDULER)
            case _:
                return None


def _subgroup_name(group: str, subgroup: str) -> str:
    """Return `GROUP.SUBGROUP`, the name that identifies a subgroup within its namespace."""
    return sanitize_name(f"{group}.{subgroup}")


def _parse_subgroup(group: str, spec: _KaiSubGroup) -> SubGroup:
    return SubGroup(
        name=_subgroup_name(group, spec.name),
        parent=_subgroup_name(group, spec.parent) if spec.parent else None,
        minimum=spec.min_sub_group or spec.min_member,
        topology_key=spec.topology_constraint.required_topology_level,
        preference=spec.topology_constraint.preference,
    )


def _verdicts_from_status(status: _KaiStatus) -> Iterator[ReportedVerdict]:
    """Yield a verdict from the newest scheduling condition, whose reasons have the queue's figures.

    KAI removes the condition once the gang runs. Without a condition, the verdict is Unknown.
    """
    conditions = status.scheduling_conditions
    newest = max(conditions, key=lambda each: each.last_transition_time or "", default=None)
    if newest is None:
        yield ReportedVerdict(SCHEDULED, "Unknown", "", "", KAI_SCHEDULER)
        return
    verdict = verdict_from_condition(newest, KAI_SCHEDULER)
    yield verdict._replace(
        condition=SCHEDULED,
        status="False" if newest.status == "True" else "True",
        reason=", ".join(each.reason for each in newest.reasons if each.reason) or newest.reason,
        message=" ".join(each.message for each in newest.reasons if each.message) or newest.message,
    )
