"""Volcano, which also schedules for Spark, Ray, Kubeflow and LeaderWorkerSet."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from ganger.domain.kube.quantities import canonical_quantity, to_milli
from ganger.domain.kube.resources import parse_amounts
from ganger.interpreting.workloads.gang_systems.adapter import ForeignGang, GangSystemAdapter, PodSet
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    Quantity,
    Trimmed,
    TrimmedCondition,
    TrimmedContainer,
    TrimmedEvent,
    TrimmedMetadata,
    TrimmedPod,
    TrimmedPodSpec,
    TrimmedResources,
)
from ganger.interpreting.workloads.trimming.verdicts import (
    ADMITTED,
    SCHEDULED,
    ReportedVerdict,
    refusal_from_event,
    repeat_count_verdict,
    verdict_from_condition,
)

VOLCANO_GROUP = "scheduling.k8s.io/group-name"
"""The annotation in which a Pod names its PodGroup."""

MINIMUM_OF_TASKS = "spec.minTaskMember"
"""A field that matters only if some Pods of the gang get no node."""

NETWORK_TOPOLOGY = "spec.networkTopology"

_SCHEDULER = "volcano"
_GANG_MESSAGE_PART = " tasks in gang unschedulable: "
"""A part of the message of Volcano's gang plugin: in a condition, and in an Event even when the gang
starts.
"""


class _VolcanoTopology(Trimmed):
    mode: str = "hard"


class _VolcanoSubGroup(Trimmed):
    network_topology: _VolcanoTopology | None = None


class _VolcanoSpec(Trimmed):
    min_member: int = 1
    min_resources: dict[str, Quantity] = msgspec.field(default_factory=dict)
    min_task_member: dict[str, int] = msgspec.field(default_factory=dict)
    network_topology: _VolcanoTopology | None = None
    priority_class_name: str = ""
    sub_group_policy: tuple[_VolcanoSubGroup, ...] = ()


class _VolcanoStatus(Trimmed):
    conditions: tuple[TrimmedCondition, ...] = ()
    phase: str = ""


class _VolcanoPodGroup(Trimmed):
    spec: _VolcanoSpec = msgspec.field(default_factory=_VolcanoSpec)
    status: _VolcanoStatus = msgspec.field(default_factory=_VolcanoStatus)


class Volcano(GangSystemAdapter):
    """Reads Volcano's PodGroups, which have a `minMember`. A Pod names its PodGroup in an annotation.

    Volcano creates the Pods of a Volcano Job only after it has admitted the PodGroup to its queue (phase
    Inqueue). Only Events report why a PodGroup is not admitted.
    """

    system = "Volcano"
    kinds = frozenset({("scheduling.volcano.sh", "PodGroup")})
    form = _VolcanoPodGroup
    schedulers = frozenset({_SCHEDULER})
    has_queues = True
    not_admitted = "not admitted to its queue"
    lets_go = "Volcano admits it"
    vague = re.compile(r"^(?!.*Origin reason).*(pod group is (not )?ready|can possibly be assigned to)", re.S)

    def parse_gang(self, metadata: TrimmedMetadata, body: dict[str, Any]) -> ForeignGang:
        group = msgspec.convert(body, _VolcanoPodGroup)
        requests = filter_pod_requests(group.spec.min_resources)
        pod_sets = _infer_pod_sets(group.spec, requests)
        return ForeignGang(
            group.spec.min_member,
            verdicts=list(_verdicts_from_status(group.status)),
            priority_class=group.spec.priority_class_name,
            pod_sets=pod_sets,
            requests={} if pod_sets else requests,
            not_judged=list(_unmodelled_fields(group.spec)),
            unplaceable=_hard_topology_field(group.spec),
            task_minimums=_task_minimums(group.spec),
        )

    def gang_name_of(self, pod: TrimmedPod) -> str | None:
        return (pod.metadata.annotations or {}).get(VOLCANO_GROUP)

    def verdict_from_event(self, event: TrimmedEvent) -> ReportedVerdict | None:
        """Parse an Event of Volcano: why a PodGroup is not admitted, or how often scheduling failed."""
        if event.subject_ref.kind != "PodGroup" or event.reason != "Unschedulable":
            return None
        if _GANG_MESSAGE_PART in event.text:
            return repeat_count_verdict(event, SCHEDULED, _SCHEDULER)
        return refusal_from_event(event, ADMITTED, _SCHEDULER)


def _verdicts_from_status(status: _VolcanoStatus) -> Iterator[ReportedVerdict]:
    """Yield an admission verdict from the phase, and a scheduling verdict from the newest condition.

    Older conditions are ignored, since `Unschedulable` stays on a PodGroup that runs.
    """
    if status.phase:
        admitted = "False" if status.phase == "Pending" else "True"
        yield ReportedVerdict(ADMITTED, admitted, status.phase, "", _SCHEDULER)
    newest = max(status.conditions, key=lambda each: each.last_transition_time or "", default=None)
    if newest is not None and newest.type in ("Unschedulable", "Scheduled"):
        scheduled = "False" if newest.type == "Unschedulable" else "True"
        yield verdict_from_condition(newest, _SCHEDULER)._replace(condition=SCHEDULED, status=scheduled)


def _task_minimums(spec: _VolcanoSpec) -> dict[str, int]:
    """Return `minTaskMember`; empty if its sum is 0 or exceeds `minMember`, as it then has no effect."""
    return spec.min_task_member if 0 < sum(spec.min_task_member.values()) <= spec.min_member else {}


def _unmodelled_fields(spec: _VolcanoSpec) -> Iterator[str]:
    if _task_minimums(spec):
        yield MINIMUM_OF_TASKS
    if _is_hard_topology(spec.network_topology):
        yield NETWORK_TOPOLOGY
    if spec.sub_group_policy:
        yield "spec.subGroupPolicy"


def _hard_topology_field(spec: _VolcanoSpec) -> str:
    if _is_hard_topology(spec.network_topology):
        return NETWORK_TOPOLOGY
    is_in_parts = any(_is_hard_topology(each.network_topology) for each in spec.sub_group_policy)
    return "spec.subGroupPolicy.networkTopology" if is_in_parts else ""


def _is_hard_topology(topology: _VolcanoTopology | None) -> bool:
    return topology is not None and topology.mode == "hard"


def filter_pod_requests(resources: Mapping[str, Quantity]) -> dict[str, str]:
    """Return the entries of a resource list of Volcano that are requests of Pods.

    `minResources` names most resources twice, as `cpu` and `requests.cpu`, and counts Pods like a resource.
    """
    return {
        name: canonical_quantity(str(amount))
        for name, amount in resources.items()
        if name != "pods" and not name.startswith(("requests.", "limits.", "count/"))
    }


def _infer_pod_sets(spec: _VolcanoSpec, requests: dict[str, str]) -> list[PodSet]:
    """Split the gang's total requests evenly into one PodSet; empty unless all Pods are of one task."""
    count, tasks = max(spec.min_member, 1), list(spec.min_task_member.values())
    if len(tasks) != 1 or tasks[0] < count or not requests:
        return []
    if any(amount < 0 or amount % count for amount in parse_amounts(requests).values()):
        return []
    each: dict[str, Quantity] = {name: f"{to_milli(amount) // count}m" for name, amount in requests.items()}
    container = TrimmedContainer(resources=TrimmedResources(requests=each))
    return [PodSet(count, TrimmedPodSpec(containers=[container]))]
