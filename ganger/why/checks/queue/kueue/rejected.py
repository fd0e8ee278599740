"""An AdmissionCheck has rejected a Workload. This needs no model of the queues.

Kueue deactivates such a Workload, and then resets its checks to Pending. From then on, only the condition
Evicted has the reason. Source: Kueue 0.19, reconcileCheckBasedEviction and resetChecksOnEviction.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.state.stored_manifests import parse_time_or
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Quoted, Remedy
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.why.case.case import Case
from ganger.why.case.kueue.retries import rejecting_check, was_rejected_by_check
from ganger.why.case.kueue.stored import stored_workload_manifest
from ganger.why.checks.check import Check
from ganger.why.checks.queue.kueue.remedies import activation_remedy


class RejectedWorkloadCheck(Check):
    """Finds a Workload that an AdmissionCheck has rejected. No copy shows what the check says next time."""

    codes = (Code.QUEUE_DEACTIVATED, Code.QUEUE_ADMISSION_CHECK)

    def run(self, case: Case) -> Iterator[Finding]:
        workload = stored_workload_manifest(case)
        if workload is None or not was_rejected_by_check(case):
            return
        ref = Ref(KUEUE_WORKLOAD.kind.name, case.ref.namespace, workload["metadata"]["name"])
        is_active = workload.get("spec", {}).get("active", True)
        clause: Phrase = (
            f"Kueue {'will deactivate' if is_active else 'has deactivated'} ",
            ref,
            " and will not retry it",
        )
        check = rejecting_check(case)
        rejecter = f"AdmissionCheck {check.get('name')}" if check else "an AdmissionCheck of Kueue"
        yield Finding(
            code=Code.QUEUE_ADMISSION_CHECK if is_active else Code.QUEUE_DEACTIVATED,
            status=Effect.BLOCKS,
            summary=(f"{rejecter} rejected it",),
            clauses=(clause,),
            said=_quote_rejection(case) if case.forked_at is None else None,
            remedies=(_remove_cause_remedy(ref),),
        )


def _quote_rejection(case: Case) -> Quoted | None:
    if check := rejecting_check(case):
        at = parse_time_or(check.get("lastTransitionTime"), case.now)
        by = f"AdmissionCheck {check.get('name')}"
        return Quoted(by=by, reason=check["state"], message=check.get("message", ""), since=at, last=at)
    return None if case.unit is None else case.unit.reported.refusal_quote


def _remove_cause_remedy(workload: Ref) -> Remedy:
    activation = activation_remedy(workload)
    phrase = ("fix what the AdmissionCheck reports, and then ", *activation.phrase)
    return replace(activation, phrase=phrase, edits=())
