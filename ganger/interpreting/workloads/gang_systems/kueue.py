"""Kueue, which admits jobs by quota and leaves it to another scheduler to place their Pods."""

import re
from collections.abc import Iterable
from sys import intern
from typing import Any

import msgspec

from ganger.interpreting.workloads.gang_systems.adapter import (
    ForeignGang,
    GangSystemAdapter,
    PodSet,
    gang_size_annotation,
)
from ganger.interpreting.workloads.reporters.disruptions import DEACTIVATED
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    Trimmed,
    TrimmedCondition,
    TrimmedEvent,
    TrimmedMetadata,
    TrimmedPod,
    TrimmedPodSpec,
)
from ganger.interpreting.workloads.trimming.verdicts import (
    ADMITTED,
    EVENT,
    ReportedVerdict,
    refusal_from_event,
    repeat_count_verdict,
    verdict_from_condition,
)

_SCHEDULER = "kueue"
WORKLOAD_NAME = "kueue.x-k8s.io/workload"
GROUP_NAME = "kueue.x-k8s.io/pod-group-name"
GROUP_SIZE = "kueue.x-k8s.io/pod-group-total-count"
MANAGED = "kueue.x-k8s.io/managed"
OWNER_UID = "kueue.x-k8s.io/job-uid"
TIME_EXCEEDED = "DeactivatedDueToMaximumExecutionTimeExceeded"
MORE_TIME_ADVICE = "submit it again with a higher value of the label kueue.x-k8s.io/max-exec-time-seconds"


class _KueueTemplateMetadata(Trimmed):
    labels: dict[str, str] = msgspec.field(default_factory=dict)


class _KueueTemplate(Trimmed):
    metadata: _KueueTemplateMetadata = msgspec.field(default_factory=_KueueTemplateMetadata)
    spec: TrimmedPodSpec = msgspec.field(default_factory=TrimmedPodSpec)


class _KueueTopologyRequest(Trimmed):
    pod_set_slice_required_topology: str = ""
    podset_slice_required_topology_constraints: tuple[Any, ...] = ()
    required: str = ""


class _KueuePodSet(Trimmed):
    count: int = 1
    min_count: int | None = None
    name: str = ""
    template: _KueueTemplate = msgspec.field(default_factory=_KueueTemplate)
    topology_request: _KueueTopologyRequest = msgspec.field(default_factory=_KueueTopologyRequest)


class _KueueSpec(Trimmed):
    active: bool = True
    pod_sets: tuple[_KueuePodSet, ...] = ()


class _KueueAssignment(Trimmed):
    count: int | None = None
    name: str = ""


class _KueueAdmission(Trimmed):
    pod_set_assignments: tuple[_KueueAssignment, ...] = ()


class _KueueCheck(Trimmed):
    message: str = ""
    name: str = ""
    state: str = ""


class _KueueStatus(Trimmed):
    admission: _KueueAdmission = msgspec.field(default_factory=_KueueAdmission)
    admission_checks: tuple[_KueueCheck, ...] = ()
    conditions: tuple[TrimmedCondition, ...] = ()


class _KueueWorkload(Trimmed):
    spec: _KueueSpec = msgspec.field(default_factory=_KueueSpec)
    status: _KueueStatus = msgspec.field(default_factory=_KueueStatus)


class Kueue(GangSystemAdapter):
    """Reads Kueue's Workloads as gangs. A Workload needs quota for all its podSets.

    A Job has no Pods until its Workload is admitted. Plain Pods wait behind a scheduling gate and name their
    Pod group. Kueue creates the Workload once all Pods of the group exist.
    """

    system = "Kueue"
    kinds = frozenset({("kueue.x-k8s.io", "Workload")})
    form = _KueueWorkload
    schedulers = frozenset({"kueue-admission", "pod-kueue-controller"})
    schedules = False
    minimum_is_size = True
    gate = "kueue.x-k8s.io/"
    lets_go = "Kueue admits it"
    no_room = re.compile(r'topology "[^"]*" (allows|doesn\'t allow) to fit')

    def reactivation_advice(self, name: str, reason: str) -> str:
        """Return how a deactivated Workload can run again; empty for any other Workload."""
        if not reason.startswith(DEACTIVATED):
            return ""
        if reason == TIME_EXCEEDED:
            return MORE_TIME_ADVICE
        return f"set spec.active of Workload {name} to true"

    def parse_gang(self, metadata: TrimmedMetadata, body: dict[str, Any]) -> ForeignGang:
        workload = msgspec.convert(body, _KueueWorkload)
        admitted = {each.name: each.count for each in workload.status.admission.pod_set_assignments}
        sets = workload.spec.pod_sets
        # Each pod set has a domain of its own. So only that of a single one is the domain of the gang.
        level = sets[0].topology_request.required if len(sets) == 1 else ""
        is_unread = any(each.topology_request != _KueueTopologyRequest(required=level) for each in sets)
        return ForeignGang(
            sum(
                admitted.get(each.name) or each.min_count or each.count for each in sets
            ),  # fewer can be admitted than asked for
            verdicts=[_admission_verdict(workload)],
            owners=[owner.uid for owner in metadata.owner_references or ()],
            pod_sets=[_parse_pod_set(each) for each in sets],
            not_judged=["spec.podSets.topologyRequest"] if is_unread else (),
            topology_key=level or None,
            is_inferred=True,
        )

    def gang_name_of(self, pod: TrimmedPod) -> str | None:
        """Return the name of a plain Pod's Kueue Pod group, or else of the Workload of the Pod's job.

        Since Kueue 0.18, an annotation can name the group. It takes precedence over the label.
        """
        annotations = pod.metadata.annotations or {}
        group = annotations.get(GROUP_NAME) or (pod.metadata.labels or {}).get(GROUP_NAME)
        return group or annotations.get(WORKLOAD_NAME)

    def owner_uids_of(self, pod: TrimmedPod) -> Iterable[str]:
        """Yield the uids of the Pod itself if Kueue manages it, of its job, and of that job's JobSet."""
        labels = pod.metadata.labels or {}
        if MANAGED in labels:
            yield pod.metadata.uid
        for owner in pod.metadata.owner_references or ():
            if owner.controller:
                yield intern(owner.uid)
        if jobset := labels.get("jobset.sigs.k8s.io/jobset-uid"):
            yield jobset

    def gang_implied_by(self, pod: TrimmedPod) -> ForeignGang | None:
        """Return the gang of a group of Pods that has no Workload yet."""
        size = gang_size_annotation(pod, GROUP_SIZE)
        return None if size is None else ForeignGang(size, is_inferred=True)

    def verdict_from_event(self, event: TrimmedEvent) -> ReportedVerdict | None:
        """Parse an Event of Kueue: why a Pod has no Workload, or how often admission has failed."""
        match event.subject_ref.kind, event.reason:
            case "Pod", "ErrWorkloadCompose":
                return refusal_from_event(event, EVENT, _SCHEDULER)
            case "Workload", "Pending":
                return repeat_count_verdict(event, ADMITTED, _SCHEDULER)
            case _:
                return None


def _parse_pod_set(pods: _KueuePodSet) -> PodSet:
    spec = pods.template.spec
    spec.scheduling_gates = None
    return PodSet(pods.min_count or pods.count, spec, pods.template.metadata.labels)


def _admission_verdict(workload: _KueueWorkload) -> ReportedVerdict:
    """Return whether a Workload is admitted, and if not, why."""
    conditions = {each.type: each for each in workload.status.conditions}

    def is_condition_true(condition: str) -> bool:
        return condition in conditions and conditions[condition].status == "True"

    if not workload.spec.active and not is_condition_true("Finished"):
        return _deactivated_verdict(conditions.get("Evicted"))
    if is_condition_true("Evicted") and is_condition_true("Admitted"):
        return _not_admitted_verdict(conditions["Evicted"])
    if is_condition_true("Admitted") or is_condition_true("Finished"):
        return ReportedVerdict(ADMITTED, "True", "Admitted", "", _SCHEDULER)
    if "QuotaReserved" in conditions and not is_condition_true("QuotaReserved"):
        return _not_admitted_verdict(conditions["QuotaReserved"])
    checks = [
        ": ".join(filter(None, (each.name, each.state, each.message)))
        for each in workload.status.admission_checks
        if each.state != "Ready"
    ]
    if checks:
        text = f"waiting for admission checks: {'; '.join(checks)}"
        return ReportedVerdict(ADMITTED, "False", "AdmissionChecks", text, _SCHEDULER)
    return ReportedVerdict(ADMITTED, "False", "", "", _SCHEDULER)


def _deactivated_verdict(evicted: TrimmedCondition | None) -> ReportedVerdict:
    """Return the verdict for a deactivated Workload, with the message of its Evicted condition if true."""
    if evicted is None or evicted.status != "True":
        return ReportedVerdict(ADMITTED, "False", DEACTIVATED, "the workload is deactivated", _SCHEDULER)
    said = _not_admitted_verdict(evicted)
    return said if said.reason.startswith(DEACTIVATED) else said._replace(reason=DEACTIVATED)


def _not_admitted_verdict(condition: TrimmedCondition) -> ReportedVerdict:
    return verdict_from_condition(condition, _SCHEDULER)._replace(condition=ADMITTED, status="False")
