"""KAI's scheduler has chosen a node for a Pod, and KAI's binder has not bound the Pod.

The scheduler writes a BindRequest, and reports nothing in the Pod. The binder writes the phase of the
request, and the Event BindingError if it fails. The scheduler then replaces the request, so a request without
a phase can follow a failure. Source: KAI 0.17.0, pkg/binder/controllers/bindrequest_controller.go.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.objects import Pod
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl, kubectl_on_object
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Quoted, Remedy
from ganger.interpreting.workloads.jobs.operators import OperatorSignature
from ganger.interpreting.workloads.read_kinds.gang_queues import BIND_REQUEST, KAI_LAST_START, KAI_POD_GROUP
from ganger.interpreting.workloads.read_kinds.pod_status import stored_failed_conditions
from ganger.interpreting.workloads.reporters.binder import parse_bind_failure
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.common.in_the_way import diagnose_obstacle
from ganger.why.checks.common.outages import outage_of
from ganger.why.checks.common.pod_faults import (
    PodFault,
    findings_from_pod_faults,
    unbound_pods,
    untested_remedy,
)
from ganger.why.checks.common.program_logs import ClusterComponent, check_program_runs_remedy

KAI_BINDER: Final = ClusterComponent("KAI's binder", OperatorSignature("binder"))
_BINDER_TIMEOUT_US: Final = 60 * SECOND
"""A binder that works has an answer by then: it waits 40 seconds for a reservation Pod."""
_RESERVATION_POD_PATTERN: Final = re.compile(r"reservation pod to allocate: ([\w.-]+/[\w.-]+)")
_FIND_BINDER: Final = kubectl("get", "pods", "-A", "-l", "app=binder")


class UnboundByKaiBinderCheck(Check):
    """KAI's binder has not bound a Pod.

    - `binding.binderFailed`: KAI's binder reports an error. For a Pod that shares a GPU, check that KAI's
      reservation Pod starts.
    - `binding.waitsForBinder`: KAI's scheduler has made a BindRequest, and no binder has answered it. After a
      minute, or if the binder does not run, the status becomes `blocks`.
    """

    codes = (Code.BINDING_BINDER_FAILED, Code.BINDING_WAITS_FOR_BINDER)

    def run(self, case: Case) -> list[Finding]:
        return case.cached(_binder_findings)


def waits_for_kai_binder(case: Case) -> bool:
    """Return True if KAI's scheduler chose nodes for some Pods that its binder has not bound."""
    return bool(case.cached(_binder_findings))


def _binder_findings(case: Case) -> list[Finding]:
    if not (gangs := kai_pod_groups(case)):
        return []
    # Without BindRequests, only the time in the PodGroup shows it. It is about the gang's first Pods.
    uses_start_time = not case.has_read_kind(BIND_REQUEST) and not case.job.bound
    started = min(map(kai_last_start_time, gangs)) if uses_start_time else 0
    faults = ((pod, _find_binder_fault(case, pod, started)) for pod in unbound_pods(case))
    return list(findings_from_pod_faults(case, ((pod, fault) for pod, fault in faults if fault is not None)))


def _find_binder_fault(case: Case, pod: Pod, started: int) -> PodFault | None:
    request, events = case.get(BIND_REQUEST, pod.name), case.kube_events_about(pod.uid)
    if request and any(each["uid"] != pod.uid for each in request["metadata"].get("ownerReferences", ())):
        request = None  # it is left over from an earlier Pod of this name
    requested_at = _bind_request_creation_time(request) if request else 0
    status = request.get("status", {}) if request else {}
    conditions = (replace(each.said, by="binder") for each in stored_failed_conditions(case.state, pod))
    error = next((each for each in (*events, *conditions) if each.reason == "BindingError"), None)
    if error is None and status.get("phase") == "Failed":
        message = status.get("reason", "")
        error = Quoted(
            by="binder", reason="BindingError", message=message, since=requested_at, last=requested_at
        )
    refused = max((each.last for each in events if each.reason == "Unschedulable"), default=0)
    refused = max(refused, pod.condition.since if pod.condition else 0)
    if error is not None and (status.get("phase") == "Failed" or error.last >= refused):
        is_over = (
            request
            and not status.get("phase")
            and case.now - max(error.last, requested_at) > 2 * _BINDER_TIMEOUT_US
        )
        if not is_over:
            return _binder_failed_fault(case, error)
    if request is not None:
        return (
            None
            if status.get("phase") == "Succeeded"
            else _waiting_for_binder_fault(case, requested_at, "the BindRequests have no status")
        )
    # A refusal that repeats retains its first time, so only a Pod that was never refused is certain.
    if started and started >= pod.created_us and not refused:
        return _waiting_for_binder_fault(case, started, "KAI wrote a start time into its PodGroup")
    return None


def _bind_request_creation_time(request: Mapping[str, Any]) -> int:
    written = request["metadata"].get("creationTimestamp")
    return parse_rfc3339(written) if written else 0


def _waiting_for_binder_fault(case: Case, since: int, evidence: str) -> PodFault:
    is_late = bool(since) and case.now - since > _BINDER_TIMEOUT_US
    clauses: tuple[Phrase, ...] = ((f"{evidence}, and a healthy binder responds within a minute",),)
    cause: Phrase = ("KAI's scheduler chose a node, but KAI's binder has not made the binding",)
    if outage := outage_of(case, KAI_BINDER.pods):
        cause = ("KAI's scheduler chose a node, but KAI's binder is not running",)
        clauses = (outage.clause, *clauses)
        remedy = outage.remedy
    else:
        check = check_program_runs_remedy(case, KAI_BINDER)
        remedy = check if check.subjects else replace(check, commands=(_FIND_BINDER,))
    return PodFault(
        UnboundByKaiBinderCheck.codes[1],
        cause,
        clauses,
        (replace(remedy, kind=Fix.START_BINDER),),
        status=Effect.BLOCKS if is_late or outage else Effect.WAITS,
        since=since,
    )


def _binder_failed_fault(case: Case, error: Quoted) -> PodFault:
    failure = parse_bind_failure(error.message, is_known=True)
    is_lasting = error.last - error.since > _BINDER_TIMEOUT_US or (failure is not None and failure.is_denied)
    why: Phrase = ("KAI's scheduler chose a node, but KAI's binder failed to make the binding",)
    clauses: tuple[Phrase, ...] = (("the binder keeps retrying",),)
    remedies = untested_remedy(
        Fix.FIX_BINDING, "fix what the binder reports, and read its log for details", _FIND_BINDER
    )
    if found := _RESERVATION_POD_PATTERN.search(error.message):
        why = ("KAI's binder cannot reserve a shared GPU because its reservation Pod did not start",)
        clause, remedy = _diagnose_reservation_pod(case, Ref.parse(f"Pod/{found[1]}"))
        clauses = (clause,)
        remedies = (remedy,)
        is_lasting = True
    status = Effect.BLOCKS if is_lasting else Effect.WAITS
    return PodFault(UnboundByKaiBinderCheck.codes[0], why, clauses, remedies, error, status)


def _diagnose_reservation_pod(case: Case, pod: Ref) -> tuple[Phrase, Remedy]:
    """Return a clause on the reservation Pod, and its remedy. The binder deletes it after each failure."""
    real = case.original or case
    if pod.key in real.state.pods and (obstacle := diagnose_obstacle(real, pod)):
        return (pod, " is not running", obstacle.reason), obstacle.remedy(Fix.FIX_BINDING)
    phrase = ("read the Events of ", pod, " to see why KAI's reservation Pods do not start")
    remedy = Remedy(kind=Fix.FIX_BINDING, phrase=phrase, commands=(kubectl_on_object("describe", pod),))
    return ("that is ", pod), remedy


def kai_pod_groups(case: Case) -> list[dict[str, Any]]:
    """Return the stored manifests of the job's KAI PodGroups."""
    found = ((group, case.get(KAI_POD_GROUP, group.name)) for group in case.gangs if group.foreign)
    return [gang for group, gang in found if gang is not None and gang["metadata"]["uid"] == group.uid]


def kai_last_start_time(gang: Mapping[str, Any]) -> int:
    """Return KAI's last start time of a gang, from its annotation, in microseconds; 0 if unknown."""
    try:
        return parse_rfc3339(gang["metadata"]["annotations"][KAI_LAST_START])
    except KeyError, ValueError:  # KAI ignores a time that it cannot read, too
        return 0
