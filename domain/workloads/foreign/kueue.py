"""Kueue, which admits jobs by quota and leaves it to another scheduler to place their Pods."""

import re
from collections.abc import Iterable
from sys import intern
from typing import Any

import msgspec

from ganger.domain.workloads.foreign.adapter import Adapter, ForeignGang, PodSet, size_in
from ganger.domain.workloads.kept.kept_objects import (
    Kept,
    KeptCondition,
    KeptEvent,
    KeptMetadata,
    KeptPod,
    KeptPodSpec,
)
from ganger.domain.workloads.kept.verdicts import ADMITTED, EVENT, Verdict, how_often, verdict_in, verdict_of

_SCHEDULER = "kueue"
GROUP_NAME = "kueue.x-k8s.io/pod-group-name"
GROUP_SIZE = "kueue.x-k8s.io/pod-group-total-count"
MANAGED = "kueue.x-k8s.io/managed"
_DEACTIVATED = "Deactivated"
"""What the reason of a Workload begins with whose `spec.active` is false."""


class _KueueTemplateMetadata(Kept):
    labels: dict[str, str] = msgspec.field(default_factory=dict)


class _KueueTemplate(Kept):
    metadata: _KueueTemplateMetadata = msgspec.field(default_factory=_KueueTemplateMetadata)
    spec: KeptPodSpec = msgspec.field(default_factory=KeptPodSpec)


class _KueueTopologyRequest(Kept):
    pod_set_slice_required_topology: str = ""
    podset_slice_required_topology_constraints: tuple[Any, ...] = ()
    required: str = ""


class _KueuePodSet(Kept):
    count: int = 1
    min_count: int | None = None
    name: str = ""
    template: _KueueTemplate = msgspec.field(default_factory=_KueueTemplate)
    topology_request: _KueueTopologyRequest = msgspec.field(default_factory=_KueueTopologyRequest)


class _KueueSpec(Kept):
    active: bool = True
    pod_sets: tuple[_KueuePodSet, ...] = ()


class _KueueAssignment(Kept):
    count: int | None = None
    name: str = ""


class _KueueAdmission(Kept):
    pod_set_assignments: tuple[_KueueAssignment, ...] = ()


class _KueueCheck(Kept):
    message: str = ""
    name: str = ""
    state: str = ""


class _KueueStatus(Kept):
    admission: _KueueAdmission = msgspec.field(default_factory=_KueueAdmission)
    admission_checks: tuple[_KueueCheck, ...] = ()
    conditions: tuple[KeptCondition, ...] = ()


class _KueueWorkload(Kept):
    spec: _KueueSpec = msgspec.field(default_factory=_KueueSpec)
    status: _KueueStatus = msgspec.field(default_factory=_KueueStatus)


class Kueue(Adapter):
    """A Workload of Kueue, which needs quota for all its podSets.

    A Job has no Pods until its Workload is admitted. Pods without a job wait with a scheduling gate. They
    name their group, and Kueue makes a Workload once all of them exist.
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

    def given_up(self, name: str, reason: str) -> str:
        """Set `spec.active`: without it a Workload is never admitted."""
        if not reason.startswith(_DEACTIVATED):
            return ""
        return f"Kueue does not try it again: set spec.active of Workload {name} to true, once there is room"

    def gang(self, metadata: KeptMetadata, body: dict[str, Any]) -> ForeignGang:
        """Its Workload."""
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
            verdicts=[_admission(workload)],
            owners=[owner.uid for owner in metadata.owner_references or ()],
            pod_sets=[_pod_set(each) for each in sets],
            not_judged=["spec.podSets.topologyRequest"] if is_unread else (),
            topology_key=level or None,
            is_inferred=True,
        )

    def gang_of(self, pod: KeptPod) -> str | None:
        """The group of a Pod without a job, or the Workload of an admitted job.

        Since Kueue 0.18, an annotation can name the group. It comes before the label.
        """
        annotations = pod.metadata.annotations or {}
        group = annotations.get(GROUP_NAME) or (pod.metadata.labels or {}).get(GROUP_NAME)
        return group or annotations.get("kueue.x-k8s.io/workload")

    def owners_of(self, pod: KeptPod) -> Iterable[str]:
        """The Pod itself if Kueue manages it, its job, or the JobSet of that."""
        labels = pod.metadata.labels or {}
        if MANAGED in labels:
            yield pod.metadata.uid
        for owner in pod.metadata.owner_references or ():
            if owner.controller:
                yield intern(owner.uid)
        if jobset := labels.get("jobset.sigs.k8s.io/jobset-uid"):
            yield jobset

    def implied_by(self, pod: KeptPod) -> ForeignGang | None:
        """A group of Pods that has no Workload yet."""
        size = size_in(pod, GROUP_SIZE)
        return None if size is None else ForeignGang(size, is_inferred=True)

    def said(self, event: KeptEvent) -> Verdict | None:
        """Why there is no Workload for a Pod, and how often one was not admitted."""
        match event.about.kind, event.reason:
            case "Pod", "ErrWorkloadCompose":
                return verdict_of(event, EVENT, _SCHEDULER)
            case "Workload", "Pending":
                return how_often(event, ADMITTED, _SCHEDULER)
            case _:
                return None


def _pod_set(pods: _KueuePodSet) -> PodSet:
    spec = pods.template.spec
    spec.scheduling_gates = None
    return PodSet(pods.min_count or pods.count, spec, pods.template.metadata.labels)


def _admission(workload: _KueueWorkload) -> Verdict:
    """Whether a Workload is admitted, and if not, why."""
    found = {each.type: each for each in workload.status.conditions}

    def is_true(condition: str) -> bool:
        return condition in found and found[condition].status == "True"

    if not workload.spec.active and not is_true("Finished"):
        return _deactivated(found.get("Evicted"))
    if is_true("Evicted") and is_true("Admitted"):
        return _refusal(found["Evicted"])
    if is_true("Admitted") or is_true("Finished"):
        return Verdict(ADMITTED, "True", "Admitted", "", _SCHEDULER)
    if "QuotaReserved" in found and not is_true("QuotaReserved"):
        return _refusal(found["QuotaReserved"])
    checks = [
        ": ".join(filter(None, (each.name, each.state, each.message)))
        for each in workload.status.admission_checks
        if each.state != "Ready"
    ]
    if checks:
        text = f"waiting for admission checks: {'; '.join(checks)}"
        return Verdict(ADMITTED, "False", "AdmissionChecks", text, _SCHEDULER)
    return Verdict(ADMITTED, "False", "", "", _SCHEDULER)


def _deactivated(evicted: KeptCondition | None) -> Verdict:
    """A Workload that Kueue or a user has deactivated. `evicted` may say why."""
    if evicted is None or evicted.status != "True":
        return Verdict(ADMITTED, "False", _DEACTIVATED, "the workload is deactivated", _SCHEDULER)
    said = _refusal(evicted)
    return said if said.reason.startswith(_DEACTIVATED) else said._replace(reason=_DEACTIVATED)


def _refusal(condition: KeptCondition) -> Verdict:
    return verdict_in(condition, _SCHEDULER)._replace(condition=ADMITTED, status="False")
